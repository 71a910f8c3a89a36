import { isShoalError, ShoalError } from '../../../shared/errors.ts';
import type { SourceAuth } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { Config } from '../../../shared/gen/shoal/v1/objects.ts';
import { isObject } from '../../../shared/json/fields.ts';
import { EVENT_SINK_LABEL } from '../../../shared/labels/names.ts';
import { isAlertSinkType } from '../../../shared/model/cluster/alert-sink.ts';
import { parseHttpUrl, parseNatsUrls, parseRedisAddresses } from '../../../shared/net/address.ts';
import { SEVERITIES } from '../../../shared/problems/kinds.ts';
import { decodeText } from '../../../shared/text/decode.ts';
import { textData } from '../../model/secret-data.ts';
import { type AlertFilter, DEFAULT_FILTER } from './alert-changes.ts';
import { isMailAddress, parseMailServer } from './messages/mail.ts';
import type { HttpService } from './messages/services.ts';

type AlertTarget =
  | Readonly<{ kind: HttpService; urlSecret: string }>
  | Readonly<{ kind: 'email'; url: string; from: string; to: readonly string[] }>;

export type SinkTarget =
  | AlertTarget
  | Readonly<{ kind: 'webhook'; url: string; signatureSecret: string }>
  | Readonly<{ kind: 'nats'; url: string; subject: string }>
  | Readonly<{ kind: 'redis'; url: string; stream: string; maxLength: number }>;

export type SinkSettings = Readonly<{
  target: SinkTarget;
  /** Credentials, given as names of cluster secrets. */
  auth: SourceAuth;
  /** The event types to send. An empty list selects all types. */
  events: readonly string[];
  filter: AlertFilter;
  /** How long a task can be pending before it raises an alert. */
  pendingSeconds: number;
}>;

export type AlertSinkSettings = Omit<SinkSettings, 'target'> & Readonly<{ target: AlertTarget }>;

export const DEFAULT_PENDING_SECONDS = 60;
const DEFAULT_MAX_LENGTH = 100_000;
/** An SMTP server must accept this many recipients (RFC 5321). */
const MAX_RECIPIENTS = 100;
const EVENT_TYPES = ['service', 'node', 'network', 'secret', 'config', 'cluster', 'host', 'alert'];
const FILTER = ['min-severity', 'previews', 'deployments', 'pending-seconds'];
const COMMON = ['type', 'url', 'events', ...FILTER, 'ca-secret', 'certificate-secret'];
const ALERTS = ['type', ...FILTER, 'ca-secret'];
const LOGIN = ['username', 'password-secret', 'token-secret'];
const KEYS: Readonly<Record<SinkTarget['kind'], readonly string[]>> = {
  webhook: [...COMMON, ...LOGIN, 'signature-secret'],
  nats: [...COMMON, ...LOGIN, 'credentials-secret', 'subject'],
  redis: [...COMMON, 'username', 'password-secret', 'stream', 'max-length'],
  slack: [...ALERTS, 'url-secret'],
  discord: [...ALERTS, 'url-secret'],
  ntfy: [...ALERTS, 'url-secret', ...LOGIN],
  email: [...ALERTS, 'url', 'from', 'to', 'username', 'password-secret'],
  heartbeat: ['type', 'ca-secret', 'url-secret'],
};

export function isSink(config: Config | undefined): boolean {
  return config?.spec?.labels[EVENT_SINK_LABEL] !== undefined;
}

/** Parses a sink config. Throws ShoalError `invalid-argument` with the name of the invalid key. */
export function parseSink(data: Uint8Array): SinkSettings {
  const values = parseObject(data);
  const kind = values.type;
  if (kind !== 'webhook' && kind !== 'nats' && kind !== 'redis' && !isAlertSinkType(kind)) {
    throw invalidSetting(
      'type',
      'use "webhook", "nats", "redis", "slack", "discord", "ntfy", "email" or "heartbeat"',
    );
  }
  const unknown = Object.keys(values).find((key) => !KEYS[kind].includes(key));
  if (unknown !== undefined) {
    throw invalidSetting(
      unknown.slice(0, 100),
      `unknown key for a ${kind} sink: use ${KEYS[kind].join(', ')}`,
    );
  }
  const text = (key: string, fallback = ''): string => {
    const value = values[key] ?? fallback;
    if (typeof value !== 'string') throw invalidSetting(key, 'must be a string');
    return value;
  };
  const count = (key: string, fallback: number): number => {
    const value = values[key] ?? fallback;
    if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 1) {
      throw invalidSetting(key, 'must be a positive integer');
    }
    return value;
  };
  return {
    target: isAlertSinkType(kind)
      ? alertTargetOf(kind, text, values.to)
      : targetOf(kind, text, count),
    auth: {
      username: text('username'),
      passwordSecret: text('password-secret'),
      tokenSecret: text('token-secret'),
      caSecret: text('ca-secret'),
      credentialsSecret: text('credentials-secret'),
      certificateSecret: text('certificate-secret'),
    },
    events: eventTypes(values.events),
    filter: filterOf(values),
    pendingSeconds: count('pending-seconds', DEFAULT_PENDING_SECONDS),
  };
}

/** Like `parseSink`, for a config that is known to declare an alert sink. */
export function parseAlertSink(data: Uint8Array): AlertSinkSettings {
  const { target, ...settings } = parseSink(data);
  if (target.kind === 'email' || 'urlSecret' in target) return { ...settings, target };
  throw new TypeError(`a ${target.kind} sink is not an alert sink`);
}

/** Returns the names of the secrets that a sink uses. */
export function secretsOf({ target, auth: { username: _, ...secrets } }: SinkSettings): string[] {
  return [
    'urlSecret' in target ? target.urlSecret : '',
    target.kind === 'webhook' ? target.signatureSecret : '',
    ...Object.values<string>(secrets),
  ].filter((name) => name !== '');
}

/**
 * Returns how long a task can be pending before the sink gets an alert. Returns the default if the config is invalid,
 * which is possible if it got the sink label before sink configs were validated. This function runs in a commit
 * listener and must not throw.
 */
export function pendingSecondsOf(config: Config): number {
  try {
    return parseSink(textData(config)).pendingSeconds;
  } catch (error) {
    if (!isShoalError(error)) throw error;
    return DEFAULT_PENDING_SECONDS;
  }
}

function targetOf(
  kind: Exclude<SinkTarget, AlertTarget>['kind'],
  text: (key: string, fallback?: string) => string,
  count: (key: string, fallback: number) => number,
): SinkTarget {
  const url = text('url');
  if (url === '') throw invalidSetting('url', 'is required');
  switch (kind) {
    case 'webhook':
      parseHttpUrl(url);
      return { kind, url, signatureSecret: text('signature-secret') };
    case 'nats': {
      parseNatsUrls(url);
      const subject = text('subject', 'shoal.events');
      // Wildcards and whitespace have special meanings in the NATS protocol.
      if (!/^[^\s.*>]+(\.[^\s.*>]+)*$/.test(subject)) {
        throw invalidSetting('subject', 'must be dot-separated words, for example shoal.events');
      }
      return { kind, url, subject };
    }
    default: {
      parseRedisAddresses(url);
      const stream = text('stream', 'shoal:events');
      if (stream === '') throw invalidSetting('stream', 'cannot be empty');
      return { kind, url, stream, maxLength: count('max-length', DEFAULT_MAX_LENGTH) };
    }
  }
}

function alertTargetOf(
  kind: AlertTarget['kind'],
  text: (key: string) => string,
  recipients: unknown,
): AlertTarget {
  if ((text('username') === '') !== (text('password-secret') === ''))
    throw invalidSetting('username', 'must be set together with password-secret');
  if (kind !== 'email') {
    if (text('token-secret') !== '' && text('username') !== '')
      throw invalidSetting('token-secret', 'cannot be combined with username');
    const urlSecret = text('url-secret');
    // The check keeps a pasted URL out of the config, which every viewer can read.
    if (!/^[\w.-]+$/.test(urlSecret))
      throw invalidSetting('url-secret', 'must be the name of a secret that holds the URL');
    return { kind, urlSecret };
  }
  const [url, from] = [text('url'), text('from')];
  if (parseMailServer(url).tls === 'none' && text('username') !== '')
    throw invalidSetting('url', 'a password requires TLS: use smtp:// or smtps://');
  if (!isMailAddress(from))
    throw invalidSetting('from', 'must be an address such as shoal@example.com');
  const to: readonly unknown[] = Array.isArray(recipients) ? recipients : [];
  if (to.length === 0 || to.length > MAX_RECIPIENTS || !to.every(isMailAddress))
    throw invalidSetting(
      'to',
      `must be a list of 1 to ${MAX_RECIPIENTS} addresses such as ops@example.com`,
    );
  return { kind, url, from, to };
}

function filterOf(values: Readonly<Record<string, unknown>>): AlertFilter {
  const {
    'min-severity': wanted = DEFAULT_FILTER.minSeverity,
    previews = DEFAULT_FILTER.previews,
    deployments = DEFAULT_FILTER.deployments,
  } = values;
  const minSeverity = SEVERITIES.find((severity) => severity === wanted);
  if (minSeverity === undefined)
    throw invalidSetting('min-severity', `must be one of ${SEVERITIES.join(', ')}`);
  if (typeof previews !== 'boolean') throw invalidSetting('previews', 'must be true or false');
  if (typeof deployments !== 'boolean')
    throw invalidSetting('deployments', 'must be true or false');
  return { minSeverity, previews, deployments };
}

function eventTypes(value: unknown): string[] {
  if (value === undefined) return [];
  const isList = Array.isArray(value) && value.every((type) => EVENT_TYPES.includes(type));
  if (!isList) throw invalidSetting('events', `must be a list of ${EVENT_TYPES.join(', ')}`);
  return value;
}

function parseObject(data: Uint8Array): Readonly<Record<string, unknown>> {
  const text = decodeText(data, 'event sink: the config');
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw new ShoalError('invalid-argument', 'event sink: the config is not valid JSON', {
      cause: error,
    });
  }
  if (!isObject(value)) {
    throw new ShoalError(
      'invalid-argument',
      'event sink: the config must be a JSON object with "type" and "url"',
    );
  }
  return value;
}

function invalidSetting(key: string, why: string): ShoalError {
  return new ShoalError('invalid-argument', `event sink: ${key}: ${why}`);
}
