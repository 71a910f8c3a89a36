// Describes the `autoscale.*` labels, whose keys `model/autoscale/keys.ts` defines. They are separate from `table.ts`
// because a key can contain a name that the user chooses. The text is Markdown.

/** One label, or several related labels. A leading dot continues the previous label's prefix. */
type Row = readonly [labels: string, value: string, defaultValue: string];

export const AUTOSCALE_LABELS: readonly Row[] = [
  ['`autoscale.max`', 'Maximum number of replicas, at least 1.', '**required**'],
  [
    '`autoscale.min`',
    'Minimum number of replicas. 0 requires `requests`, `connections` or an external source.',
    '1',
  ],
  ['`autoscale.enable`', '`false` disables autoscaling.', '`true`'],
  [
    '`autoscale.mode`',
    '`active`, `recommend` (records decisions without applying them) or `off`.',
    '`active`',
  ],
  ['**Metrics**', 'The metric that proposes the most replicas wins.', '`autoscale.cpu=70%`'],
  [
    '`autoscale.cpu`',
    "A percentage of the task's reservation, or of its limit if it has no reservation (`70%`), or an amount (`0.5`, `500m`, `12 cores`).",
    '',
  ],
  [
    '`autoscale.memory`',
    "A percentage of the task's reservation, or of its limit if it has no reservation (`80%`), or a size (`512MiB`).",
    '',
  ],
  ['`autoscale.network`', 'Traffic per task in both directions, such as `10MiB/s`.', ''],
  ['`autoscale.pids`', 'Number of processes and threads per task.', ''],
  [
    '`autoscale.requests`',
    "Requests to the service's address per task, such as `200/s`. `/m` and `/h` also work.",
    '',
  ],
  [
    '`autoscale.connections`',
    "New connections to the service's address per task, such as `50/s`.",
    '',
  ],
  [
    '**External sources**',
    'Use `autoscale.KIND.SETTING`, or `autoscale.KIND.NAME.SETTING` for several sources of one kind.',
    '',
  ],
  [
    '`autoscale.redis-list`',
    'Requires `.address` and `.key`. Optional: `.database`, `.tls`, `.sentinel`. The address is host:port, or `rediss://` for TLS. Separate several addresses with commas.',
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
    'The count does not change while the load is this close to the target. `.tolerance.up` and `.tolerance.down` set one direction.',
    '10%',
  ],
  [
    '`autoscale.up.stabilize`',
    'Scale up to the lowest recommendation within this window, such as `30s`.',
    '0s',
  ],
  [
    '`autoscale.down.stabilize`',
    'Scale down to the highest recommendation within this window.',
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
    'Which of several policies applies, `max` or `min`. `disabled` prevents scaling in that direction.',
    '`max`',
  ],
  [
    '`autoscale.fast.window`',
    'Length of a second, short window that only scales up, from 1s to 14s.',
    '2s',
  ],
  [
    '`autoscale.fast.threshold`',
    'Load above this percentage of the target activates the fast window.',
    '120%',
  ],
  ['`autoscale.fast.disable`', '`true` disables the fast window.', '`false`'],
  [
    '`autoscale.warmup`',
    'Time after a task becomes ready during which its CPU usage is ignored.',
    '5s',
  ],
  [
    '`autoscale.cooldown-to-zero`',
    'Time from the last observed load until the service scales to zero.',
    '5m',
  ],
  [
    '`autoscale.on-error.after`, `.replicas`',
    'After this many consecutive failed readings, scale to this many replicas.',
    'keep the current count',
  ],
  ['**Schedules**', '', ''],
  [
    '`autoscale.schedule.NAME.cron`, `.for`, `.min`',
    'A start time, a duration, and the minimum during that period, such as `0 8 * * 1-5`, `10h` and `5`.',
    '',
  ],
  [
    '`autoscale.schedule.NAME.max`, `.timezone`',
    'The maximum during that period, and an IANA time zone name.',
    '`autoscale.max`, UTC',
  ],
];
