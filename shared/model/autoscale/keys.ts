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

export const address = anyText('host:port, like redis:6379');
export const url = anyText('a URL, like http://prometheus:9090');
const sentinel = anyText('the name of a Sentinel master');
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
const JOB_QUEUE = {
  address,
  queues: anyText('the names of queues, like mail,reports'),
  prefix: anyText('a key prefix'),
  database: count,
  tls: flag,
  sentinel,
} as const;
/** The external metric sources with their specific keys. Required keys are listed first. */
export const SOURCES = {
  'redis-list': {
    address,
    key: anyText('a key'),
    keys: anyText('keys, like jobs,jobs:running'),
    database: count,
    tls: flag,
    sentinel,
  },
  'redis-stream': {
    address,
    stream: anyText('a stream'),
    group: anyText('a consumer group'),
    database: count,
    tls: flag,
    sentinel,
  },
  nats: { url, stream: anyText('a stream'), consumer: anyText('a consumer') },
  prometheus: { url, query: anyText('a query') },
  http: { url, path: anyText('a path into the JSON response, like queue.depth') },
  bullmq: JOB_QUEUE,
  celery: JOB_QUEUE,
  sidekiq: JOB_QUEUE,
} as const;
export type SourceKey = keyof typeof SOURCES;
export const SOURCE_KEYS = Object.keys(SOURCES) as SourceKey[];
export const OPTIONAL_LEAVES: ReadonlySet<string> = new Set([
  'database',
  'tls',
  'sentinel',
  'group',
  'path',
  'key',
  'keys',
  'prefix',
]);

/** A valid name for a schedule or source within a setting key. */
export const PART = /^[A-Za-z0-9][A-Za-z0-9_-]{0,62}$/;

export const SCALARS: ReadonlySet<string> = new Set([
  ...Object.keys(SINGLE),
  ...METRIC_KEYS,
  ...['up', 'down'].flatMap((direction) =>
    Object.keys(RULES).map((rule) => `${direction}.${rule}`),
  ),
]);

export function isSource(kind: string): kind is SourceKey {
  return Object.hasOwn(SOURCES, kind);
}

export function hasLeaf(kind: SourceKey, leaf: string): boolean {
  return Object.hasOwn(SOURCES[kind], leaf) || Object.hasOwn(COMMON_LEAVES, leaf);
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
  const leavesOf = (kind: SourceKey) => [
    ...Object.keys(SOURCES[kind]),
    ...Object.keys(COMMON_LEAVES),
  ];
  return [
    ...SCALARS,
    ...SOURCE_KEYS.flatMap((kind) => leavesOf(kind).map((leaf) => `${kind}${name}.${leaf}`)),
    ...(name === '' ? [] : Object.keys(SCHEDULE).map((leaf) => `schedule${name}.${leaf}`)),
  ];
}
