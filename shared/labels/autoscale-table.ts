// Describes the `autoscale.*` labels, whose keys `model/autoscale/keys.ts` defines. They are separate from `table.ts`
// because a key can contain a name that the user chooses. The text is Markdown.

/** One label, or several related labels. A leading dot continues the previous label's prefix. */
type Row = readonly [labels: string, value: string, defaultValue: string];

export const AUTOSCALE_LABELS: readonly Row[] = [
  ['`autoscale.max`', 'Maximum number of replicas, at least 1.', '**required**'],
  [
    '`autoscale.min`',
    'Minimum number of replicas. A minimum of 0 requires the metric `requests`, `connections`, `concurrency` or `latency`, or an external source.',
    '1',
  ],
  ['`autoscale.enable`', '`false` disables autoscaling.', '`true`'],
  [
    '`autoscale.mode`',
    '`active`, `recommend` (records decisions without applying them) or `off`.',
    '`active`',
  ],
  [
    '**Metrics**',
    'With several metrics, the autoscaler uses the one that requires the most replicas.',
    '`autoscale.cpu=70%`',
  ],
  [
    '`autoscale.cpu`',
    "Target CPU usage per task, as an amount (`0.5`, `500m`, `12 cores`) or a percentage (`70%`). A percentage refers to the task's reservation, or to its limit if it has no reservation.",
    '',
  ],
  [
    '`autoscale.memory`',
    "Target memory usage per task, as a size (`512MiB`) or a percentage (`80%`). A percentage refers to the task's reservation, or to its limit if it has no reservation.",
    '',
  ],
  [
    '`autoscale.network`',
    'Target network traffic per task, sent plus received, such as `10MiB/s`.',
    '',
  ],
  ['`autoscale.pids`', 'Target number of processes and threads per task.', ''],
  [
    '`autoscale.requests`',
    "Target rate of requests per task, such as `200/s`, counted at the service's address. Rates per minute (`/m`) and per hour (`/h`) also work.",
    '',
  ],
  [
    '`autoscale.connections`',
    "Target rate of new connections per task, such as `50/s`, counted at the service's address.",
    '',
  ],
  [
    '`autoscale.concurrency`',
    'Target number of requests in progress per task, including open WebSockets. Requires an HTTP route.',
    '',
  ],
  [
    '`autoscale.latency`',
    'Target response time, such as `200ms`, measured at the proxies until the response headers arrive. Requires an HTTP route.',
    '',
  ],
  [
    '`autoscale.latency.percentile`',
    'The percentile of the response time that `autoscale.latency` applies to, from `p50` to `p99.9`.',
    '`p95`',
  ],
  [
    '**External sources**',
    'Use `autoscale.KIND.SETTING`, or `autoscale.KIND.NAME.SETTING` for several sources of one kind.',
    '',
  ],
  [
    '`autoscale.bullmq`, `autoscale.celery`, `autoscale.sidekiq`',
    'Requires `.address`, as for `autoscale.redis-list`, and `.queues`, which are separated by commas. Optional: `.prefix`, `.database`, `.tls`, `.sentinel`.',
    "the library's default prefix",
  ],
  [
    '`autoscale.redis-list`',
    'Requires `.address`, and `.key` or `.keys`. The lengths of `.keys`, which are separated by commas, are added up. Optional: `.database`, `.tls`, `.sentinel`. The address is host:port, or `rediss://` for TLS. Separate several addresses with commas.',
    'database 0, no TLS',
  ],
  [
    '`autoscale.redis-stream`',
    'Requires `.address` and `.stream`. Optional: `.group`, `.database`, `.tls`, `.sentinel`.',
    "without a group, the stream's length",
  ],
  ['`autoscale.nats`', 'Requires `.url` (nats:// or tls://), `.stream` and `.consumer`.', ''],
  ['`autoscale.prometheus`', 'Requires `.url` and `.query`.', ''],
  [
    '`autoscale.http`',
    'Requires `.url`. `.path` selects a value in the JSON response, such as `queue.depth`.',
    'without a path, the whole response',
  ],
  [
    'All sources',
    '`.per-replica`: the amount of the metric that one replica handles.',
    '**required**',
  ],
  ['', '`.activation`: the value above which a service with 0 replicas starts one.', '0'],
  [
    '',
    '`.username`, and `.password-secret` and `.token-secret`, which name secrets in the cluster.',
    '',
  ],
  [
    '',
    '`.ca-secret`: CA certificates (PEM). `.certificate-secret`: a client certificate and key (PEM).',
    "the host's CA certificates",
  ],
  ['', '`.credentials-secret`: for NATS, a credentials file or an nkey seed.', ''],
  ['**Scaling behavior**', '', ''],
  [
    '`autoscale.tolerance`',
    'The replica count does not change while the load is within this percentage of the target. `.tolerance.up` and `.tolerance.down` set separate tolerances for scaling up and down. If all metrics are `bullmq`, `celery` or `sidekiq`, the default for scaling up is 0%.',
    '10%',
  ],
  [
    '`autoscale.up.stabilize`',
    'Stabilization window for scaling up, such as `30s`. The service scales up only to the lowest replica count that was recommended during the window.',
    '0s',
  ],
  [
    '`autoscale.down.stabilize`',
    'Stabilization window for scaling down. The service scales down only to the highest replica count that was recommended during the window.',
    '1m30s',
  ],
  [
    '`autoscale.up.policies`',
    'Maximum increase per period, in tasks or as a percentage of the count, such as `4/15s,100%/15s`.',
    '`4/5s,100%/5s`',
  ],
  ['`autoscale.down.policies`', 'Maximum decrease per period, in the same format.', '`100%/15s`'],
  [
    '`autoscale.up.select`, `.down.select`',
    'Selects the policy that allows the largest change (`max`) or the smallest change (`min`). `disabled` prevents scaling in that direction.',
    '`max`',
  ],
  [
    '`autoscale.fast.window`',
    'Length of the fast window, from 1s to 14s. This short averaging window detects load spikes and only scales up.',
    '2s',
  ],
  [
    '`autoscale.fast.threshold`',
    'Load above this percentage of the target during the fast window triggers a scale-up.',
    '120%',
  ],
  ['`autoscale.fast.disable`', '`true` disables the fast window.', '`false`'],
  [
    '`autoscale.forecast`',
    '`false` disables the [forecast](autoscaling.md#forecasts) and discards what was learned.',
    '`true`',
  ],
  [
    '`autoscale.warmup`',
    'Time after a task becomes ready during which its CPU usage is ignored, and a trial is not evaluated.',
    '5s',
  ],
  [
    '`autoscale.cooldown-to-zero`',
    'Time from the last observed load until the service scales to zero.',
    '5m',
  ],
  [
    '`autoscale.on-error.after`, `.replicas`',
    'If reading a metric fails `.after` times in a row, the service scales to `.replicas` replicas.',
    'keep the current count',
  ],
  ['**Schedules**', '', ''],
  [
    '`autoscale.schedule.NAME.cron`, `.for`, `.min`',
    'A start time in cron syntax, a duration, and the minimum number of replicas during that period, such as `0 8 * * 1-5`, `10h` and `5`.',
    '',
  ],
  [
    '`autoscale.schedule.NAME.max`, `.timezone`',
    'The maximum number of replicas during the scheduled period, and the IANA time zone of the schedule.',
    '`autoscale.max`, UTC',
  ],
];
