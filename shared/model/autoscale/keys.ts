import { SOURCES, type SourceDescription, sourceByKey } from './sources.ts';
import {
  amount,
  anyText,
  count,
  cpuTarget,
  duration,
  flag,
  memoryTarget,
  percentile,
  policies,
  rate,
  share,
  throughput,
  type ValueCodec,
  word,
} from './values.ts';

const perTask: ValueCodec<number> = amount;
export const METRICS = {
  cpu: cpuTarget,
  memory: memoryTarget,
  network: throughput,
  pids: perTask,
  requests: rate,
  connections: rate,
  concurrency: perTask,
  latency: { ...duration, expected: 'a duration, like 200ms' },
} as const;
export type MetricKey = keyof typeof METRICS;
export const METRIC_KEYS = Object.keys(METRICS) as MetricKey[];

export const RULES = {
  stabilize: duration,
  policies,
  select: word('max', 'min', 'disabled'),
} as const;

export const SINGLE = {
  enable: flag,
  mode: word('active', 'recommend', 'off'),
  min: count,
  max: count,
  'latency.percentile': percentile,
  tolerance: share,
  'tolerance.up': share,
  'tolerance.down': share,
  'fast.window': duration,
  'fast.threshold': share,
  'fast.disable': flag,
  forecast: flag,
  warmup: duration,
  'cooldown-to-zero': duration,
  'on-error.after': count,
  'on-error.replicas': count,
} as const;

export const SCHEDULE = {
  cron: anyText('a five-field cron expression, like 0 8 * * 1-5'),
  for: duration,
  min: count,
  max: count,
  timezone: anyText('an IANA name, like Europe/Paris'),
} as const;

export const secret = anyText('the name of a secret');
export const COMMON_LEAVES = {
  'per-replica': amount,
  activation: amount,
  username: anyText('a name'),
  'password-secret': secret,
  'token-secret': secret,
  'ca-secret': secret,
  'credentials-secret': secret,
  'certificate-secret': secret,
} as const;

/** A valid name for a schedule or source within a setting key. */
export const PART = /^[A-Za-z0-9][A-Za-z0-9_-]{0,62}$/;

export const SCALARS: ReadonlySet<string> = new Set([
  ...Object.keys(SINGLE),
  ...METRIC_KEYS,
  ...['up', 'down'].flatMap((direction) =>
    Object.keys(RULES).map((rule) => `${direction}.${rule}`),
  ),
]);

export function isSource(kind: string): boolean {
  return sourceByKey(kind) !== undefined;
}

/** Returns the last parts of the keys of a source. */
export function leavesOf({ fields }: SourceDescription): string[] {
  return [...Object.keys(fields), ...Object.keys(COMMON_LEAVES)];
}

/** Reports whether a string is a setting key or a prefix of one, such as `up` or `redis-list.mails`. */
export function isKnownPrefix(prefix: string): boolean {
  const [kind = ''] = prefix.split('.', 1);
  if (isSource(kind) || kind === 'schedule') return true;
  return [...SCALARS].some((key) => key === prefix || key.startsWith(`${prefix}.`));
}

/** Returns the valid keys from which to suggest a correction for `key`. A source or schedule name in `key` is kept. */
export function knownNear(key: string): string[] {
  const parts = key.split('.');
  const name = parts.length === 3 ? `.${parts[1]}` : '';
  return [
    ...SCALARS,
    ...SOURCES.flatMap((source) => leavesOf(source).map((leaf) => `${source.key}${name}.${leaf}`)),
    ...(name === '' ? [] : Object.keys(SCHEDULE).map((leaf) => `schedule${name}.${leaf}`)),
  ];
}
