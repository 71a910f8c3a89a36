import { isShoalError } from '../../errors.ts';
import { type JsonFields, jsonFields } from '../../json/fields.ts';
import { EVENT_SINK_LABEL } from '../../labels/names.ts';
import { decodeText } from '../../text/decode.ts';

/** The dashboard imports this file, and the generated types need Node. */
type Config = Readonly<{
  spec: Readonly<{ labels: Readonly<Record<string, string>>; data: Uint8Array }> | undefined;
  utf8Copy?: Readonly<{ data: Uint8Array }> | undefined;
}>;

/**
 * The types of event sinks that `shoal alert sink` manages. They receive alerts as readable messages instead of
 * CloudEvents, except for `heartbeat`, which receives a periodic request.
 */
export const ALERT_SINK_TYPES = ['slack', 'discord', 'ntfy', 'email', 'heartbeat'] as const;
export type AlertSinkType = (typeof ALERT_SINK_TYPES)[number];

export function isAlertSinkType(type: unknown): type is AlertSinkType {
  return ALERT_SINK_TYPES.some((known) => known === type);
}

/** The secrets that `shoal alert sink add` can create, by the start of their key in the sink's settings. */
const SINK_SECRET_KEYS = ['url', 'password', 'token', 'ca'];

export function sinkSecretName(sink: string, key: string): string {
  return `alert-sink-${sink}.${key}`;
}

/** Reports whether a name is reserved for the secret of an alert sink, or for a version of that secret. */
export function isSinkSecretName(name: string): boolean {
  const [first = '', ...rest] = name.split('.');
  return first.startsWith('alert-sink-') && rest.some((part) => SINK_SECRET_KEYS.includes(part));
}

/** Reports whether a config declares an alert sink. The other settings are not validated. */
export function isAlertSink(config: Config): boolean {
  return isAlertSinkType(settingsOf(config).type);
}

export function isHeartbeat(config: Config): boolean {
  return settingsOf(config).type === 'heartbeat';
}

/** Reports whether the config of a sink has the setting `deployments`, with any value. */
export function hasDeploymentsSetting(config: Config): boolean {
  return settingsOf(config).deployments !== undefined;
}

function settingsOf({ spec, utf8Copy }: Config): JsonFields {
  if (spec?.labels[EVENT_SINK_LABEL] === undefined) return {};
  try {
    return jsonFields(decodeText((utf8Copy ?? spec).data));
  } catch (error) {
    if (isShoalError(error, 'invalid-argument')) return {}; // The data is not text.
    throw error;
  }
}
