// Describes every label that Shoal reads or writes. `docs/reference/labels.md` is generated from this table, in this
// order. The text is Markdown.

import * as names from './names.ts';

type Names = typeof names;
export type LabelName = Names[Extract<keyof Names, `${string}_LABEL`>];

export type LabelInfo = Readonly<{
  /** The section of docs/reference/labels.md that lists the label. */
  topic:
    | 'networking'
    | 'containers'
    | 'http'
    | 'updates'
    | 'placement'
    | 'storage'
    | 'jobs'
    | 'swarm-autoscaler'
    | 'configs'
    | 'docker'
    | 'migration'
    | 'internal';
  /** The kinds of object that carry the label. */
  objects: readonly (
    | 'service'
    | 'job'
    | 'container'
    | 'network'
    | 'volume'
    | 'secret'
    | 'config'
    | 'node'
    | 'image'
  )[];
  setBy: 'user' | 'Shoal' | 'stack deploy' | 'Docker Compose' | 'shoal migrate';
  format: string;
  /** The value or behavior that applies without the label. Omitted if the label's absence only turns a feature off. */
  default?: string;
  description: string;
}>;

const setting = (topic: LabelInfo['topic'], ...objects: LabelInfo['objects']) =>
  ({ topic, objects, setBy: 'user' }) as const;
const migration = (...objects: LabelInfo['objects']) =>
  ({ topic: 'migration', objects, setBy: 'shoal migrate' }) as const;
const TASK_CONTAINER = { topic: 'docker', objects: ['container'], setBy: 'Shoal' } as const;
const NEIGHBOR_LIST = 'Service names, each optionally with `by node.labels.KEY`';

export const LABELS: Readonly<Record<LabelName, LabelInfo>> = {
  [names.ALLOW_FROM_LABEL]: {
    ...setting('networking', 'service', 'network'),
    format: 'Service names, such as `web,api`',
    default: 'the value of this label on the network, or else all services',
    description: 'Lists the services that are allowed to connect to the service.',
  },
  [names.DRAIN_DELAY_LABEL]: {
    ...setting('networking', 'service'),
    format: 'A duration up to `1h`',
    default: '`0s`',
    description:
      'When Shoal stops a task, it first stops sending new connections to the task. It then waits for this long before it sends the stop signal.',
  },
  [names.PARTITION_LABEL]: {
    ...setting('networking', 'service'),
    format: '`keep`, `stop-after DURATION` or `replace-after DURATION`, from `10s` to `24h`',
    default: '`keep`',
    description: 'Controls what happens to the tasks on a node that cannot reach any manager.',
  },

  [names.CPU_SHARES_LABEL]: {
    ...setting('containers', 'service'),
    format: 'A positive integer',
    default: '1024, plus 1024 for each reserved CPU',
    description: "Sets the tasks' relative CPU weight, like `cpu_shares`.",
  },
  [names.AUTOMATIC_OOM_SCORE_LABEL]: {
    ...setting('containers', 'service'),
    format: '`true` or `false`',
    default: '`true`',
    description:
      'By default, Shoal assigns an OOM score to each task that does not set `oom_score_adj`. Set this label to `false` to leave that score at 0.',
  },
  [names.PRIVILEGED_LABEL]: {
    ...setting('containers', 'container'),
    format: '`true` or `false`',
    description: 'Grants the container all capabilities and all devices of its node.',
  },
  [names.DEVICES_LABEL]: {
    ...setting('containers', 'container'),
    format: 'Devices, such as `/dev/dri,/dev/ttyUSB0:/dev/zigbee:rw`, or CDI names',
    description: 'Adds devices of the node to the container.',
  },
  [names.DEVICE_RULES_LABEL]: {
    ...setting('containers', 'container'),
    format: 'Rules, such as `c 189:* rwm`',
    description: "Adds rules to the container's device cgroup.",
  },
  [names.GPUS_LABEL]: {
    ...setting('containers', 'container'),
    format: '`all`, or IDs such as `0,1`',
    description: 'Adds GPUs to the container without reserving them.',
  },
  [names.PID_LABEL]: {
    ...setting('containers', 'container'),
    format: '`host`',
    description: "Runs the container in the node's PID namespace.",
  },
  [names.IPC_LABEL]: {
    ...setting('containers', 'container'),
    format: '`host`',
    description: "Runs the container in the node's IPC namespace.",
  },
  [names.CGROUP_LABEL]: {
    ...setting('containers', 'container'),
    format: '`host` or `private`',
    description: "Selects the container's cgroup namespace.",
  },
  [names.NETWORK_OF_LABEL]: {
    ...setting('containers', 'container'),
    format: 'A service name',
    description:
      "Runs the container in the network namespace of another service's task on the same node. The value names the other service. The service that has this label must use the network `none`.",
  },
  [names.SECRET_ENV_LABEL]: {
    ...setting('containers', 'container'),
    format:
      "`VARIABLE=TARGET` pairs, where the target is the secret's file name in the container, such as `DB_PASSWORD=db_password`",
    description: 'Sets environment variables to the content of secrets.',
  },

  [names.HTTP_HOST_LABEL]: {
    ...setting('http', 'service'),
    format: 'Host names, such as `shop.example.com,*.example.org`',
    description: 'Serves the service under these host names.',
  },
  [names.PORT_PROBE_LABEL]: {
    ...setting('http', 'service'),
    format: 'A path, or `false`',
    default: '`/`',
    description:
      "The path that Shoal requests from new tasks and at the end of a deployment, to [check that the service's web ports respond](http-routes.md#probes). `false` turns the check off.",
  },
  [names.HTTP_PORT_LABEL]: {
    ...setting('http', 'service'),
    format: 'A port number',
    default: '`80`',
    description: 'The port that the tasks listen on.',
  },
  [names.HTTP_PATH_LABEL]: {
    ...setting('http', 'service'),
    format: 'A path prefix, such as `/api`',
    default: '`/`',
    description: 'Restricts the route to this path and the paths below it.',
  },
  [names.HTTP_PROTOCOL_LABEL]: {
    ...setting('http', 'service'),
    format: '`http`, `h2c` or `grpc`',
    default: '`http`',
    description: 'The protocol between the proxy and the tasks.',
  },
  [names.HTTP_REDIRECT_LABEL]: {
    ...setting('http', 'service'),
    format: '`true` or `false`',
    default: '`true`',
    description: 'Redirects requests from HTTP to HTTPS.',
  },
  [names.HTTP_STICKY_LABEL]: {
    ...setting('http', 'service'),
    format: '`true` or `false`',
    default: '`false`',
    description: "Sets a cookie that sends a client's requests to the same task.",
  },
  [names.HTTP_ALLOW_LABEL]: {
    ...setting('http', 'service'),
    format: 'Addresses or ranges, such as `192.0.2.0/24`',
    default: 'all clients',
    description: 'Lists the client addresses that are allowed to use the route.',
  },
  [names.HTTP_BASIC_AUTH_LABEL]: {
    ...setting('http', 'service'),
    format: 'The name of a secret',
    description: 'Requires a user name and password from the htpasswd file in this secret.',
  },
  [names.HTTP_MAX_BODY_LABEL]: {
    ...setting('http', 'service'),
    format: 'A size, such as `10MB`',
    default: 'no limit',
    description: 'Maximum size of a request body.',
  },
  [names.HTTP_TIMEOUT_LABEL]: {
    ...setting('http', 'service'),
    format: 'A duration from `1ms` to `24h`',
    default: '`60s`',
    description: "Maximum time that the proxy waits for a task's response.",
  },
  [names.HTTP_CERTIFICATE_LABEL]: {
    ...setting('http', 'service'),
    format: 'The name of a secret',
    default: 'a certificate that the managers obtain',
    description: 'Presents the certificate chain and key in this secret.',
  },
  [names.HTTP_REQUEST_HEADERS_LABEL]: {
    ...setting('http', 'service'),
    format: '`Name: value` on each line. An empty value removes the header.',
    description: 'Sets or removes headers of the requests that the tasks receive.',
  },
  [names.HTTP_RESPONSE_HEADERS_LABEL]: {
    ...setting('http', 'service'),
    format: '`Name: value` on each line. An empty value removes the header.',
    description: "Sets or removes headers of the tasks' responses.",
  },
  [names.HTTP_HSTS_LABEL]: {
    ...setting('http', 'service'),
    format: '`true`, `false` or a duration, optionally followed by `subdomains` and `preload`',
    default: '`false`',
    description: 'Adds `Strict-Transport-Security` to responses over HTTPS.',
  },
  [names.HTTP_CORS_ORIGINS_LABEL]: {
    ...setting('http', 'service'),
    format: 'Origins, such as `https://app.example.com`, or `*`',
    description:
      'Allows browsers to send requests from these origins, and makes the proxy respond to their CORS preflight requests.',
  },
  [names.HTTP_CORS_METHODS_LABEL]: {
    ...setting('http', 'service'),
    format: 'Methods, such as `GET,PUT`',
    default: 'the common methods',
    description: 'Lists the HTTP methods that the response to a CORS preflight request allows.',
  },
  [names.HTTP_CORS_HEADERS_LABEL]: {
    ...setting('http', 'service'),
    format: 'Header names',
    default: 'all headers',
    description: 'Lists the request headers that the response to a CORS preflight request allows.',
  },
  [names.HTTP_CORS_EXPOSE_HEADERS_LABEL]: {
    ...setting('http', 'service'),
    format: 'Header names',
    description: 'Lists additional response headers that scripts of other origins can read.',
  },
  [names.HTTP_CORS_CREDENTIALS_LABEL]: {
    ...setting('http', 'service'),
    format: '`true` or `false`',
    default: '`false`',
    description: 'Allows requests from other origins to include cookies.',
  },
  [names.HTTP_CORS_MAX_AGE_LABEL]: {
    ...setting('http', 'service'),
    format: 'A duration up to `24h`',
    default: "the browser's default",
    description: 'How long a browser can cache the response to a CORS preflight request.',
  },
  [names.HTTP_REDIRECT_TO_LABEL]: {
    ...setting('http', 'service'),
    format: 'A URL, optionally followed by `temporary`',
    description:
      "Redirects all requests of the route to this URL. The part of the request's path after the route's path, and the query string, are appended to the URL.",
  },
  [names.HTTP_STRIP_PREFIX_LABEL]: {
    ...setting('http', 'service'),
    format: "The route's path or its leading segments, such as `/api`",
    description:
      "Removes this prefix from a request's path before the proxy forwards the request to a task.",
  },
  [names.HTTP_COMPRESS_LABEL]: {
    ...setting('http', 'service'),
    format: '`true` or `false`',
    default: '`false`',
    description: 'Compresses text responses with gzip.',
  },
  [names.HTTP_RATE_LIMIT_LABEL]: {
    ...setting('http', 'service'),
    format: 'Requests per period, such as `10/s` or `600/m burst 20`',
    default: 'no limit',
    description:
      'Limits the request rate of each client. The proxy on each node counts the requests separately.',
  },
  [names.HTTP_FORWARD_AUTH_LABEL]: {
    ...setting('http', 'service'),
    format: "A URL with a service's full name, such as `http://sso_auth:4180/`",
    description:
      'Makes the proxy check each request with the authentication service at this URL, which allows or denies the request.',
  },
  [names.HTTP_FORWARD_AUTH_HEADERS_LABEL]: {
    ...setting('http', 'service'),
    format: 'Header names',
    description:
      "Copies these headers from the authentication service's response to the request that the task receives.",
  },
  [names.HTTP_PROBE_LABEL]: {
    ...setting('http', 'service'),
    format: 'A path, or `false`',
    description:
      "The path that the proxy requests from a task [to check the route](http-routes.md#probes). The default is the route's own path.",
  },
  [names.HTTP_QUEUE_LABEL]: {
    ...setting('http', 'service'),
    format: '`true`, `false`, or a number',
    description:
      'Lets requests [wait in the proxy](http-routes.md#request-queue) while the tasks are busy. With `true`, the proxy limits a task only while requests wait unread in that task. A number sets how many concurrent requests each proxy sends to each task. The default is `true` for a service that autoscales on latency or concurrency.',
  },
  [names.HTTP_INTERNAL_LABEL]: {
    ...setting('http', 'service'),
    format: '`true` or `false`',
    description:
      "Makes this an [internal route](../guides/internal-routes.md). When another task connects to the service on the route's port, its requests pass through the HTTP proxy on the calling task's node. An internal route has no host name.",
  },

  [names.AVAILABILITY_GROUP_LABEL]: {
    ...setting('updates', 'service'),
    format: 'A name',
    description:
      "Adds the service to an [availability group](../guides/availability-groups.md), which consists of the services of a stack that have the same value in this label. Updates, drains and reboots stop only one of the group's replicas at a time, and the scheduler spreads the replicas across nodes. The Compose key `x-availability-group` sets this label.",
  },
  [names.UPDATE_DEADLINE_LABEL]: {
    ...setting('updates', 'service'),
    format: 'A duration from `1s` to `24h`',
    default: 'no deadline',
    description:
      'During an update, a new task counts as failed if it is not running within this time.',
  },
  [names.UPDATE_CANARY_LABEL]: {
    ...setting('updates', 'service'),
    format: 'An integer from 0 to 10000',
    default: '`0`',
    description:
      'Updates only this number of tasks (the canary), and then pauses the update until you run `shoal rollout promote` or `shoal rollout abort`. If you set a traffic share or an analysis period for the canary, the default is 1.',
  },
  [names.CANARY_SHARE_LABEL]: {
    ...setting('updates', 'service'),
    format: 'A percentage from `0.1%` to `99%`',
    default: "the canary's share of the tasks",
    description:
      "The percentage of the service's HTTP requests that the proxies send to the canary tasks.",
  },
  [names.CANARY_ANALYSIS_LABEL]: {
    ...setting('updates', 'service'),
    format: 'A duration from `5s` to `24h`',
    default: 'no analysis',
    description:
      'Compares the error rate and latency of the canary tasks with those of the old version for this long. Depending on the result, Shoal then updates the remaining tasks or rolls the update back.',
  },
  [names.CANARY_ERROR_TOLERANCE_LABEL]: {
    ...setting('updates', 'service'),
    format: 'A percentage from `0%` to `100%`',
    default: '`1%`',
    description:
      "The percentage points by which the canary's error rate can exceed that of the old version.",
  },
  [names.CANARY_LATENCY_TOLERANCE_LABEL]: {
    ...setting('updates', 'service'),
    format: 'A percentage from `25%` to `10000%`',
    default: '`50%`',
    description:
      "How much the canary's median and 95th percentile latency can exceed those of the old version.",
  },
  [names.CANARY_MIN_REQUESTS_LABEL]: {
    ...setting('updates', 'service'),
    format: 'An integer from 1 to 1000000000',
    default: '`100`',
    description:
      'The number of requests that each version must answer before the canary is promoted.',
  },
  [names.CANARY_INCONCLUSIVE_LABEL]: {
    ...setting('updates', 'service'),
    format: '`pause`, `promote` or `rollback`',
    default: '`pause`',
    description:
      'What Shoal does with the update if the comparison of the canary with the old version has no clear result after three analysis periods.',
  },
  [names.PRE_STOP_LABEL]: {
    ...setting('updates', 'service'),
    format: 'A shell command, or a JSON array of arguments',
    description: "Runs a command in a task's container before the stop signal.",
  },

  [names.PLACE_NEAR_LABEL]: {
    ...setting('placement', 'service'),
    format: NEIGHBOR_LIST,
    description:
      'Places tasks only on nodes where the listed services have a task (affinity). With `by node.labels.KEY`, any node with the same value of that node label qualifies, such as a node in the same zone.',
  },
  [names.PLACE_APART_LABEL]: {
    ...setting('placement', 'service'),
    format: NEIGHBOR_LIST,
    description:
      'Places tasks only on nodes where the listed services have no task (anti-affinity). With `by node.labels.KEY`, all nodes with the same value of that node label are avoided, such as a whole zone.',
  },
  [names.PLACE_ORDER_LABEL]: {
    ...setting('placement', 'service'),
    format: '`spread` or `pack`',
    default: '`spread`',
    description: 'Spreads tasks across the nodes, or fills one node before using the next.',
  },
  [names.PLACE_PRIORITY_LABEL]: {
    ...setting('placement', 'service'),
    format: 'An integer from -1000 to 1000',
    default: '`0`',
    description:
      "The scheduling priority of the service's tasks. If no node has the capacity for a task, the task preempts tasks that have a lower priority.",
  },
  [names.PLACE_DISPLACES_LABEL]: {
    ...setting('placement', 'service'),
    format: 'An integer from 0 to 100',
    default: '`3`',
    description: 'Maximum number of tasks that one task can preempt.',
  },
  [names.BLOCK_MAINTENANCE_LABEL]: {
    ...setting('placement', 'service', 'node'),
    format: 'Any text, which is shown as the reason',
    description:
      "[Delays the reboot, upgrade and removal](blockers.md) of the node, or of the nodes that run the service's tasks.",
  },
  [names.PUBLIC_ADDRESS_LABEL]: {
    ...setting('placement', 'node'),
    format: 'IPv4 and IPv6 addresses, separated by commas, or `none`',
    default: "the node's advertised address or SSH address, if one of them is public",
    description: 'The addresses that [DNS records](../guides/dns.md) publish for the node.',
  },
  [names.PLACE_VOLUME_LABEL]: {
    ...setting('placement', 'service'),
    format: '`follow`, `prefer`, `require` or `ignore`',
    default: '`follow`',
    description:
      'Controls what happens to a task when the node with its local volumes is drained or down. See [Local volumes](../guides/local-volumes.md) for the meaning of each value.',
  },
  [names.PLACE_COPIES_LABEL]: {
    ...setting('placement', 'service'),
    format: '`one` or `per-node`',
    default: "one copy, except for Docker's client and with `max_replicas_per_node`",
    description:
      'With `one`, all replicas run on one node and [share its local volumes](../guides/local-volumes.md#several-replicas). With `per-node`, each node has its own copy of the volumes. The Compose key `x-copies` of a volume sets this label.',
  },
  [names.PLACE_GROUP_LABEL]: {
    ...setting('placement', 'service'),
    format: 'A name',
    description:
      'Adds the service to a [placement group](local-volumes.md#placement-groups). All services of a stack that have the same value in this label run on the same node. The label does not apply to a service whose replicas have [separate copies](local-volumes.md#copies-of-replicas).',
  },
  [names.PLACE_GROUP_RESERVE_LABEL]: {
    ...setting('placement', 'service'),
    format: 'CPUs and bytes, such as `cpus=1.5,memory=1073741824`',
    description:
      "The combined CPU and memory reservations of all services in the placement group. The group's first task is placed only on a node that has this much capacity free.",
  },
  [names.REBALANCE_AFTER_LABEL]: {
    ...setting('placement', 'service'),
    format: 'A duration from `5s` to `24h`, or `never`',
    description:
      "Moves the service's tasks to even out the nodes' load, once the nodes and tasks have not changed for this long. With a duration, a task can move even if it does not meet the [additional conditions for automatic moves](scheduling.md#rebalancing). `never` turns automatic rebalancing off for the service.",
  },
  [names.REBALANCE_BUDGET_LABEL]: {
    ...setting('placement', 'service'),
    format: 'An integer from 1 to 1000',
    default: '`10`',
    description: 'Maximum number of tasks that automatic rebalancing moves per hour.',
  },

  [names.CSI_ID_LABEL]: {
    ...setting('storage', 'service'),
    format: 'A driver name',
    description:
      'Runs the service as a CSI driver. The value is the driver name that you specify when you create a volume.',
  },
  [names.CSI_TYPE_LABEL]: {
    ...setting('storage', 'service'),
    format: '`controller`, `node` or `monolith`',
    description:
      'Specifies which CSI services the driver provides. `monolith` means both the controller service and the node service.',
  },
  [names.CSI_SOCKET_LABEL]: {
    ...setting('storage', 'service'),
    format: 'An absolute path',
    description: "Specifies the driver's socket in its container. The default is `/csi/csi.sock`.",
  },
  [names.CSI_FENCING_LABEL]: {
    ...setting('storage', 'service'),
    format: '`detach`',
    description:
      "Set this label on a CSI driver's controller service to declare that a node can no longer write to a volume once the volume is detached. Shoal can then detach the volumes of a node that is down, and attach them to another node.",
  },
  [names.VOLUME_BACKUP_LABEL]: {
    ...setting('storage', 'volume'),
    format: '`pause`, `live` or `off`',
    description:
      "Controls how backups treat the volume. `pause` pauses the volume's containers during the backup, `live` leaves them running, and `off` excludes the volume from scheduled backups. A schedule with `--labeled-volumes` backs up the volumes that have the value `pause` or `live`. The value also applies to volumes that `--all-volumes` or `--stack` selects.",
  },
  [names.VOLUME_WATCHDOG_LABEL]: {
    ...setting('storage', 'volume'),
    format: 'A duration between `10s` and `1h`',
    description:
      'If a node cannot reach the managers for this long, the node kills its tasks that use this CSI volume. The volume can then be attached to another node safely.',
  },
  [names.VOLUME_EXISTING_NAME_LABEL]: {
    ...setting('storage', 'volume'),
    format: 'The name in the storage system',
    description:
      'Attaches an existing CSI volume by its name, such as a volume that Swarm created. Shoal never deletes its data.',
  },
  [names.VOLUME_EXISTING_ID_LABEL]: {
    ...setting('storage', 'volume'),
    format: "The driver's volume ID",
    description:
      "Attaches an existing CSI volume or share by its ID. Shoal passes the volume's driver options to the driver as the CSI volume context, and never deletes the volume's data.",
  },

  [names.CRON_SCHEDULE_LABEL]: {
    ...setting('jobs', 'job'),
    format: 'Five cron fields, or `@hourly`, `@daily`, `@weekly`, `@monthly` or `@yearly`',
    description: 'Runs the job on this schedule, instead of when it is created or updated.',
  },
  [names.CRON_TIME_ZONE_LABEL]: {
    ...setting('jobs', 'job'),
    format: 'An IANA name, such as `Europe/Berlin`',
    default: 'UTC',
    description: 'The time zone of the schedule.',
  },
  [names.CRON_CONCURRENCY_LABEL]: {
    ...setting('jobs', 'job'),
    format: '`forbid`, `replace` or `allow`',
    default: '`forbid`',
    description:
      'What happens if a run is due while the previous run is still active. `forbid` skips the new run, `replace` stops the previous run, and `allow` runs both.',
  },
  [names.CRON_CATCH_UP_LABEL]: {
    ...setting('jobs', 'job'),
    format: 'A duration from `1m` to `744h`',
    default: '`10m`',
    description:
      'If a run could not start at its scheduled time, Shoal starts the run late, but only within this period after the scheduled time.',
  },
  [names.CRON_KEEP_COMPLETED_LABEL]: {
    ...setting('jobs', 'job'),
    format: 'An integer from 0 to 100',
    default: '`3`',
    description: 'Number of completed runs to keep, in addition to the newest run.',
  },
  [names.CRON_KEEP_FAILED_LABEL]: {
    ...setting('jobs', 'job'),
    format: 'An integer from 0 to 100',
    default: '`1`',
    description: 'Number of failed runs to keep, in addition to the newest run.',
  },
  [names.CRON_SUSPEND_LABEL]: {
    ...setting('jobs', 'job'),
    format: '`true` or `false`',
    default: '`false`',
    description: 'Suspends the schedule.',
  },

  [names.SWARM_AUTOSCALER_LABEL]: {
    ...setting('swarm-autoscaler', 'service'),
    format: '`true`',
    description: 'Enables autoscaling by CPU usage, unless the service has `autoscale.*` labels.',
  },
  [names.SWARM_AUTOSCALER_MINIMUM_LABEL]: {
    ...setting('swarm-autoscaler', 'service'),
    format: 'An integer',
    default: '`1`',
    description: 'Minimum number of replicas.',
  },
  [names.SWARM_AUTOSCALER_MAXIMUM_LABEL]: {
    ...setting('swarm-autoscaler', 'service'),
    format: 'An integer',
    default: '**required**',
    description: 'Maximum number of replicas.',
  },

  [names.EVENT_SINK_LABEL]: {
    ...setting('configs', 'config'),
    format: 'Any value',
    description: 'Marks a config that holds the settings of an event sink.',
  },
  [names.SIGN_IN_LABEL]: {
    ...setting('configs', 'config'),
    format: 'Any value',
    description:
      'Marks the config that holds the settings of the OpenID Connect identity provider.',
  },

  [names.BINDS_LABEL]: {
    topic: 'internal',
    objects: ['service'],
    setBy: 'Shoal',
    format: 'JSON',
    description:
      'Records how Shoal provides each [bind mount](compose.md#binds) of the Compose file: as a path on the host, as files uploaded from the project, or as a volume.',
  },
  [names.IMAGE_VOLUME_LABEL]: {
    topic: 'internal',
    objects: ['volume'],
    setBy: 'Shoal',
    format: '`true`',
    description: 'Marks a volume that Shoal has created for a `VOLUME` instruction of an image.',
  },
  [names.IMAGE_PULLED_AT_LABEL]: {
    topic: 'internal',
    objects: ['service'],
    setBy: 'Shoal',
    format: 'An RFC 3339 time',
    description:
      "Records when the service's image tag was last resolved to a digest. Only a service whose `pull_policy` is an interval, such as `daily`, has this label.",
  },
  [names.BUILD_INPUTS_LABEL]: {
    topic: 'internal',
    objects: ['service'],
    setBy: 'Shoal',
    format: 'A hash',
    description:
      "Identifies the files and settings from which the service's image was built in a Git checkout, so that a deployment from Git can keep the image.",
  },
  [names.STACK_VALUES_LABEL]: {
    topic: 'internal',
    objects: ['secret'],
    setBy: 'Shoal',
    format: 'The name of a stack',
    description:
      "Marks the secret that holds a stack's [stored values](../guides/values.md), such as the variables from `shoal env set`.",
  },
  [names.STACK_VARIABLES_LABEL]: {
    topic: 'internal',
    objects: ['secret'],
    setBy: 'Shoal',
    format: '`true`',
    description:
      'Marks a secret that holds the variables and env files with which a release of a stack was deployed.',
  },
  [names.SHIPPED_LABEL]: {
    topic: 'internal',
    objects: ['secret'],
    setBy: 'Shoal',
    format: 'The source path of the bind mount',
    description:
      "Marks a secret that holds the project files that a deployment has uploaded for a bind mount. Nodes unpack the files at the mount's path in the container.",
  },
  [names.SHIPPED_BLOB_LABEL]: {
    topic: 'internal',
    objects: ['secret'],
    setBy: 'Shoal',
    format: 'A SHA-256 digest',
    description:
      'Large uploads of project files are stored as an encrypted archive on the managers, and the secret holds only the encryption key. This label identifies that archive.',
  },
  [names.LIFECYCLE_LABEL]: {
    topic: 'internal',
    objects: ['service'],
    setBy: 'Shoal',
    format: '`compose`',
    description:
      "Makes the service's new tasks [start and stop like the containers of `docker compose up`](compose.md#life-cycle).",
  },
  [names.MAY_FINISH_LABEL]: {
    topic: 'internal',
    objects: ['service'],
    setBy: 'Shoal',
    format: '`true`',
    description:
      'Marks a stack service that can [finish](compose.md#life-cycle). If a task of the service exits with 0, Shoal does not restart it, unless the service has a published port or a route.',
  },
  [names.SINGLE_NODE_LABEL]: {
    topic: 'internal',
    objects: ['container'],
    setBy: 'stack deploy',
    format: '`true` or a host name',
    description: 'Records the value of `x-single-node` in the Compose file.',
  },
  [names.VOLUME_REPLICATE_LABEL]: {
    topic: 'internal',
    objects: ['volume'],
    setBy: 'stack deploy',
    format: '`true`',
    description:
      'Marks a replicated volume that the Compose key `x-replicate` has created, or has converted from a local volume. Shoal expands such a volume automatically. For its copies, Shoal prefers nodes that meet the constraints of the services that mount it, and that hold the other volumes of those services.',
  },
  [names.STACK_MEANING_LABEL]: {
    topic: 'internal',
    objects: ['service'],
    setBy: 'Shoal',
    format: '`compose` or `swarm`',
    description:
      "Marks a service that Shoal has deployed, and records whether Shoal interprets the service's Compose keys like `docker compose` or [like `docker stack deploy`](compose.md#the-swarm-meaning).",
  },
  [names.SHARED_MOUNTS_LABEL]: {
    ...setting('storage', 'service'),
    format: 'Paths in the container, such as `/uploads,/cache`',
    description:
      'Lists the mounts that are safe for [several writers at the same time](safety.md#one-writer), such as the old and the new task during an update, or the services of different stacks. The Compose key `x-shared` sets this label.',
  },
  [names.STACK_LABEL]: {
    topic: 'docker',
    objects: ['service', 'container', 'network', 'volume', 'secret', 'config'],
    setBy: 'stack deploy',
    format: 'A stack name',
    description: "Names the object's stack, which is also the prefix of the stack's service names.",
  },
  [names.STACK_IMAGE_LABEL]: {
    topic: 'docker',
    objects: ['service'],
    setBy: 'stack deploy',
    format: 'An image reference',
    description:
      'Holds the image as written in the Compose file, before it was pinned to a digest.',
  },
  [names.TASK_LABEL]: {
    ...TASK_CONTAINER,
    format: 'Empty',
    description: 'Marks the container of a task.',
  },
  [names.TASK_ID_LABEL]: {
    ...TASK_CONTAINER,
    format: 'An ID',
    description: 'Identifies the task that the container runs.',
  },
  [names.TASK_NAME_LABEL]: {
    ...TASK_CONTAINER,
    format: 'A name, such as `web.3.ID`',
    description: 'Names the task that the container runs.',
  },
  [names.SERVICE_ID_LABEL]: {
    ...TASK_CONTAINER,
    format: 'An ID',
    description: "Identifies the task's service.",
  },
  [names.SERVICE_NAME_LABEL]: {
    ...TASK_CONTAINER,
    format: 'A name',
    description: "Names the task's service.",
  },
  [names.NODE_ID_LABEL]: {
    ...TASK_CONTAINER,
    format: 'An ID',
    description: 'Identifies the node that runs the task.',
  },
  [names.COMPOSE_PROJECT_LABEL]: {
    topic: 'docker',
    objects: ['container'],
    setBy: 'Docker Compose',
    format: 'A name',
    description: 'Names the Compose project, which the dashboard and the container metrics show.',
  },
  [names.COMPOSE_SERVICE_LABEL]: {
    topic: 'docker',
    objects: ['container'],
    setBy: 'Docker Compose',
    format: 'A name',
    description: 'Names the Compose service, which the container metrics show.',
  },
  [names.ANONYMOUS_VOLUME_LABEL]: {
    topic: 'docker',
    objects: ['volume'],
    setBy: 'Shoal',
    format: 'Empty',
    description:
      'Marks a volume that was created without a name, even if it has since been named after a slot.',
  },

  [names.MIGRATE_SOURCE_LABEL]: {
    ...migration('service', 'container'),
    format:
      "The digest of the Swarm service's spec, or the ID of the Docker container. After the migration is rolled back, the value is `parked`.",
    description: 'Identifies the Docker object from which this object was migrated.',
  },
  [names.MIGRATE_STARTS_LABEL]: {
    ...migration('container'),
    format: 'Empty',
    description:
      'Marks a migrated container that was running in Docker, so that a resumed migration starts the container.',
  },
  [names.MIGRATE_POLICY_LABEL]: {
    ...migration('container'),
    format: 'A JSON object',
    description:
      'Records the restart policy of the Docker container, so that a rollback can restore it.',
  },
  [names.MIGRATE_VERIFIED_LABEL]: {
    ...migration('volume'),
    format: 'A JSON object',
    description:
      "Records the Docker host of a copied volume, the digest of the volume's files, and the time at which they were read.",
  },
  [names.MIGRATE_COPY_LABEL]: {
    ...migration('volume'),
    format: '`whole`, or `in-use` if the files could change during the copy',
    description: 'Marks a volume that was copied from Docker.',
  },
  [names.MIGRATE_STOPPED_LABEL]: {
    ...migration('volume'),
    format: 'Comma-separated container names',
    description:
      'Lists the running containers that were stopped so that the volume could be copied.',
  },
  [names.MIGRATE_BEFORE_LABEL]: {
    ...migration('service'),
    format: 'A JSON object',
    description:
      'Records the replica count and hosts of a Swarm service that the migration stopped.',
  },
  [names.MIGRATE_HELPER_LABEL]: {
    ...migration('service', 'container'),
    format: '`secrets` or `volume`',
    description: 'Marks a temporary object that the migration created in Docker.',
  },

  [names.VERSION_LABEL]: {
    topic: 'internal',
    objects: ['secret', 'config'],
    setBy: 'Shoal',
    format: 'A hash of the content',
    description:
      'Identifies the content of the secret or config. If the content changes, Shoal stores it as a new object named `NAME.VERSION`.',
  },
  [names.VERSION_OF_LABEL]: {
    topic: 'internal',
    objects: ['secret', 'config'],
    setBy: 'Shoal',
    format: 'A name',
    description: 'Holds the original name of a rotated secret or config.',
  },
  [names.ROTATED_LABEL]: {
    topic: 'internal',
    objects: ['secret'],
    setBy: 'Shoal',
    format: 'Hashes, separated by commas',
    description:
      'Lists the versions that `secret rotate` has replaced, so that a deployment does not accidentally bring back an old value of the secret.',
  },
  [names.SUPERSEDED_LABEL]: {
    topic: 'internal',
    objects: ['config'],
    setBy: 'Shoal',
    format: 'The ID by which services refer to the content',
    description:
      'Marks an earlier version of a config that is kept for a rollback. The managers remove that version once no service refers to it in its current or previous spec.',
  },
  [names.POOL_HOST_LABEL]: {
    topic: 'internal',
    objects: ['node'],
    setBy: 'Shoal',
    format: 'The name under which the host was provisioned',
    description: 'Marks a node that node autoscaling provisioned.',
  },
  [names.PRIVATE_NETWORK_LABEL]: {
    topic: 'internal',
    objects: ['node'],
    setBy: 'Shoal',
    format: 'Any name',
    description:
      'Nodes that have the same value in this label share a private network, so the [WireGuard mesh](../guides/mesh.md) connects them through their private addresses. `shoal node add` sets the label after it has tested the private network.',
  },
  [names.PRIVATE_ADDRESS_LABEL]: {
    topic: 'internal',
    objects: ['node'],
    setBy: 'Shoal',
    format: "An IPv4 address of one of the node's interfaces",
    description: "The node's address in the network that `shoal.private-network` names.",
  },
  [names.REPLACES_LABEL]: {
    topic: 'internal',
    objects: ['node'],
    setBy: 'Shoal',
    format: '`ID:ROLE`',
    description:
      'While `shoal node replace` is in progress, this label records the ID and the role of the node that is being replaced.',
  },
  [names.RESTORED_LABEL]: {
    topic: 'internal',
    objects: ['node'],
    setBy: 'Shoal',
    format: 'Names of volumes, separated by commas',
    description:
      'Marks a node whose disk was restored from a snapshot, so its volumes may have outdated data. Remove the label to clear the [problem](problems.md) `node-restored`.',
  },
  [names.SSH_ADDRESS_LABEL]: {
    topic: 'internal',
    objects: ['node'],
    setBy: 'Shoal',
    format: 'An address, such as `ssh://root@203.0.113.1`',
    description:
      'Records the SSH address that `shoal cluster init` or `shoal node add` used to connect to the node. If you used a host alias from your SSH configuration, the label has the real address.',
  },
  [names.PRE_START_STEP_LABEL]: {
    topic: 'internal',
    objects: ['container'],
    setBy: 'Shoal',
    format: 'A number',
    description:
      'Marks the container of a `pre_start` step or of a `shoal run` command. The value is the number of the step, starting at 1, or 0 for `shoal run`.',
  },
  [names.RECOVERY_MOUNT_LABEL]: {
    topic: 'internal',
    objects: ['service'],
    setBy: 'Shoal',
    format: "A volume's name",
    description:
      'Marks a temporary service that mounts a cluster volume for `shoal backup recover`.',
  },
  [names.REQUESTED_IMAGE_LABEL]: {
    topic: 'internal',
    objects: ['service'],
    setBy: 'Shoal',
    format: 'An image reference',
    description:
      'Holds the image reference as the client sent it, before Shoal added a digest. Clients such as Terraform expect to read back the same reference that they sent.',
  },
  [names.PULLED_LABEL]: {
    topic: 'internal',
    objects: ['image'],
    setBy: 'Shoal',
    format: '`true`',
    description:
      'Marks an image in containerd that was pulled from, or pushed to, the registry that its name refers to.',
  },
  [names.DISPOSABLE_LABEL]: {
    topic: 'internal',
    objects: ['image'],
    setBy: 'Shoal',
    format: '`pending` or `deployed`',
    description:
      'Marks an image in containerd that was built or uploaded for a deployment, and that is removed when the cluster no longer needs it.',
  },
  [names.SPARE_LABEL]: {
    topic: 'internal',
    objects: ['image'],
    setBy: 'Shoal',
    format: '`true`',
    description:
      'Marks an image in containerd as the second copy of an image from a registry, which is removed when disk space is low.',
  },
  [names.LOCAL_MANIFEST_LABEL]: {
    topic: 'internal',
    objects: ['image'],
    setBy: 'Shoal',
    format: '`true`',
    description:
      "Marks an image manifest in containerd that was created on this host. When you push the image, Shoal is allowed to rewrite such a manifest, which changes the image's digest.",
  },
};
