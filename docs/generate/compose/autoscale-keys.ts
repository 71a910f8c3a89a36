// Describes the autoscaler's settings for the references of the Compose keys and of the labels. The text is Markdown.
import type {
  COMMON_LEAVES,
  MetricKey,
  RULES,
  SCHEDULE,
  SINGLE,
} from '../../../shared/model/autoscale/keys.ts';
import type { SourceKey, SourceLeaf } from '../../../shared/model/autoscale/sources.ts';

/** `example` is a value in YAML. */
export type Setting = readonly [example: string, description: string, defaultValue?: string];

type Scalar = keyof typeof SINGLE | MetricKey | `${'up' | 'down'}.${keyof typeof RULES}`;

const REQUIRED = '**required**';
const OF_RESERVATION =
  "A percentage refers to the task's reservation, or to its limit if it has no reservation.";

export const SCALAR_SETTINGS: Readonly<Record<Scalar, Setting>> = {
  max: ['10', 'Maximum number of replicas, at least 1.', REQUIRED],
  min: [
    '2',
    'Minimum number of replicas. A minimum of 0 requires the metric `requests`, `connections`, `concurrency` or `latency`, or an external source.',
    '1',
  ],
  cpu: [
    '70%',
    `Target CPU usage per task, as a percentage or an amount (\`0.5\`, \`500m\`, \`12 cores\`). ${OF_RESERVATION}`,
    '`70%` if no metric is set',
  ],
  memory: ['512MiB', `Target memory usage per task, as a size or a percentage. ${OF_RESERVATION}`],
  latency: [
    '200ms',
    'Target response time. The HTTP proxies measure the time until they receive the response headers. Requires an HTTP route.',
  ],
  'latency.percentile': [
    'p99',
    'The percentile of the response time that the target applies to, from `p50` to `p99.9`.',
    '`p95`',
  ],
  concurrency: [
    '10',
    'Target number of requests in progress per task, including open WebSockets. Requires an HTTP route.',
  ],
  requests: [
    '200/s',
    "Target rate of requests per task, counted at the service's virtual IP. Rates per minute (`/m`) and per hour (`/h`) also work.",
  ],
  connections: [
    '50/s',
    "Target rate of new connections per task, counted at the service's virtual IP.",
  ],
  network: ['10MiB/s', 'Target network traffic per task, sent plus received.'],
  pids: ['100', 'Target number of processes and threads per task.'],
  'cooldown-to-zero': [
    '15m',
    'Time from the last observed load until the service scales to zero.',
    '`5m`',
  ],
  enable: ['false', '`false` disables autoscaling.', '`true`'],
  mode: [
    'recommend',
    'With `active`, the autoscaler scales the service. With `recommend`, it only records what it would do. `off` disables it.',
    '`active`',
  ],
  tolerance: [
    '20%',
    'The replica count does not change while the load is within this percentage of the target.',
    '`10%`',
  ],
  'tolerance.up': [
    '0%',
    'Like `tolerance`, but only for scaling up. If all metrics are `bullmq`, `celery` or `sidekiq`, the default is 0%.',
  ],
  'tolerance.down': ['30%', 'Like `tolerance`, but only for scaling down.'],
  'up.stabilize': [
    '30s',
    'Delays scaling up. The service scales up only to the lowest replica count that the autoscaler has computed during this time, so a shorter spike adds no replicas.',
    '`0s`',
  ],
  'down.stabilize': [
    '5m',
    'Delays scaling down. The service scales down only to the highest replica count that the autoscaler has computed during this time, so a shorter dip removes no replicas.',
    '`1m30s`',
  ],
  'up.policies': [
    '[4/15s, 100%/15s]',
    'Maximum increase per period, in tasks or as a percentage of the replica count. For example, `4/15s` allows four more tasks every 15 seconds.',
    '`4/5s,100%/5s`',
  ],
  'down.policies': [
    '[1/30s]',
    'Maximum decrease per period, in the format of `up.policies`.',
    '`100%/15s`',
  ],
  'up.select': [
    'min',
    'If `up.policies` has several entries, this key selects the entry that allows the largest change (`max`) or the smallest change (`min`). `disabled` prevents scaling up.',
    '`max`',
  ],
  'down.select': ['disabled', 'Like `up.select`, but for scaling down.', '`max`'],
  'fast.window': [
    '5s',
    'Length of the fast window, from 1s to 14s. The autoscaler averages the load over this short window to detect spikes, and uses the result only to scale up.',
    '`2s`',
  ],
  'fast.threshold': [
    '150%',
    'Load above this percentage of the target during the fast window triggers a scale-up.',
    '`120%`',
  ],
  'fast.disable': ['true', '`true` disables the fast window.', '`false`'],
  forecast: [
    'false',
    '`false` disables the [forecast](autoscaling.md#forecasts) and discards the load history that it has learned.',
    '`true`',
  ],
  warmup: [
    '30s',
    'Time that a new task needs to warm up after it becomes ready. During this time, Shoal ignores its CPU usage, and does not evaluate whether the added replicas have helped.',
    '`5s`',
  ],
  'on-error.after': [
    '3',
    'If a metric cannot be read this many times in a row, the service scales to `on-error.replicas`.',
  ],
  'on-error.replicas': [
    '4',
    'The number of replicas while a metric cannot be read.',
    'keep the current count',
  ],
};

export const SOURCE_DESCRIPTIONS: Readonly<Record<SourceKey, string>> = {
  bullmq: 'Counts the waiting, due and running jobs of BullMQ.',
  celery: 'Counts the waiting, due and running jobs of Celery in Redis.',
  sidekiq: 'Counts the waiting, due and running jobs of Sidekiq.',
  nats: 'Counts the pending and unacknowledged messages of a JetStream consumer.',
  'redis-list':
    'Counts the elements of lists, sets, sorted sets or hashes. Requires `key` or `keys`.',
  'redis-stream': 'Counts the entries of a Redis stream.',
  prometheus: 'Runs a Prometheus query.',
  http: 'Reads a number from a JSON response.',
};

export const SOURCE_SETTINGS: Readonly<Record<SourceLeaf | keyof typeof COMMON_LEAVES, Setting>> = {
  'per-replica': ['5', 'The amount of the metric that one replica handles.', REQUIRED],
  activation: [
    '10',
    'A service that is scaled to zero starts its first replica when the metric exceeds this value.',
    '0',
  ],
  address: [
    '"redis:6379"',
    'The host and port of Redis. To use TLS, start the address with `rediss://`. Separate several addresses with commas.',
  ],
  url: ['"nats://nats:4222"', 'The URL of the source. NATS accepts `nats://` and `tls://`.'],
  queues: ['[mail, reports]', 'The queues whose jobs are added up.'],
  prefix: [
    'shop',
    'The prefix of the Redis keys that the queue library uses.',
    "the library's default",
  ],
  key: ['jobs', 'The key whose length is read.'],
  keys: ['[jobs, "jobs:running"]', 'Several keys, whose lengths are added up.'],
  stream: ['jobs', 'The name of the stream.'],
  group: [
    'workers',
    'The consumer group of a Redis stream. The source counts the entries that this group has not read or not acknowledged yet.',
    'none, so the source counts all entries',
  ],
  consumer: ['workers', 'The durable consumer of a JetStream stream.'],
  query: ['sum(jobs_waiting)', 'A PromQL query. A result without a series counts as 0.'],
  path: [
    'queue.depth',
    'The path of the number in the JSON response, with dots between the keys.',
    'the whole response',
  ],
  database: ['1', 'The number of the Redis database.', '0'],
  tls: ['true', 'Connects to Redis with TLS.', '`false`'],
  sentinel: [
    'mymaster',
    'The name of the master in Redis Sentinel. With this key, `address` must list the Sentinels instead of the Redis servers.',
  ],
  username: ['shoal', 'The user name with which Shoal authenticates to the source.'],
  'password-secret': ['redis_password', 'The secret that holds the password for the source.'],
  'token-secret': [
    'metrics_token',
    'The secret that holds a token with which Shoal authenticates to the source.',
  ],
  'ca-secret': [
    'ca',
    "The secret that holds the CA certificates (PEM) with which Shoal verifies the source's certificate.",
    "the host's CA certificates",
  ],
  'certificate-secret': ['client', 'The secret with a client certificate and its key (PEM).'],
  'credentials-secret': ['nats_user', 'For NATS, the secret with a credentials file or nkey seed.'],
};

export const SCHEDULE_SETTINGS: Readonly<Record<keyof typeof SCHEDULE, Setting>> = {
  cron: ['"0 8 * * 1-5"', 'The start of the period, in cron syntax.'],
  for: ['10h', 'The length of the period.'],
  min: ['5', 'The minimum number of replicas during the period.'],
  max: ['20', 'The maximum number of replicas during the period.', "the service's maximum"],
  timezone: ['Europe/Berlin', 'The IANA time zone of the schedule.', 'UTC'],
};
