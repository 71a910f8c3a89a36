import { isShoalError } from '../../errors.ts';
import type { ConfigSpec } from '../../gen/shoal/v1/objects.ts';
import { jsonFields } from '../../json/fields.ts';
import { EVENT_SINK_LABEL } from '../../labels/names.ts';
import { decodeJsonText } from '../../text/text.ts';

/** The types of event sinks that receive alerts as readable messages, instead of CloudEvents. */
export const ALERT_SINK_TYPES = ['slack', 'discord', 'ntfy', 'email'] as const;
export type AlertSinkType = (typeof ALERT_SINK_TYPES)[number];

export function isAlertSinkType(type: unknown): type is AlertSinkType {
  return ALERT_SINK_TYPES.some((known) => known === type);
}

/** Reports whether a config declares an alert sink. The other settings are not validated. */
export function isAlertSink(spec: Pick<ConfigSpec, 'labels' | 'data'> | undefined): boolean {
  if (spec?.labels[EVENT_SINK_LABEL] === undefined) return false;
  try {
    return isAlertSinkType(jsonFields(decodeJsonText(spec.data)).type);
  } catch (error) {
    if (isShoalError(error, 'invalid-argument')) return false; // The data is not text.
    throw error;
  }
}
