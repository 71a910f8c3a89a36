// The table of version gates. A gate rejects a feature while a node that would drop or ignore it is in the cluster.
// `docs/reference/versions.md` is generated from this table.

import { isExisting } from '../csi/existing-volume.ts';
import type {
  BackupSchedule,
  ClusterSpec,
  ConfigSpec,
  ImagePolicy,
  NetworkSpec,
  SecretSpec,
  ServiceSpec,
  Task,
  TaskSpec,
  User,
} from '../gen/shoal/v1/objects.ts';
import type { VolumeSpec } from '../gen/shoal/v1/storage.ts';
import {
  ALLOW_FROM_LABEL,
  AVAILABILITY_GROUP_LABEL,
  BINDS_LABEL,
  CANARY_ANALYSIS_LABEL,
  CANARY_SHARE_LABEL,
  CRON_PREFIX,
  CRON_SCHEDULE_LABEL,
  EVENT_SINK_LABEL,
  HTTP_HOST_LABEL,
  LIFECYCLE_LABEL,
  MAY_FINISH_LABEL,
  PARTITION_LABEL,
  PLACE_COPIES_LABEL,
  PLACE_GROUP_LABEL,
  PLACE_GROUP_RESERVE_LABEL,
  PLACE_VOLUME_LABEL,
  REBALANCE_AFTER_LABEL,
  STACK_VALUES_LABEL,
  VOLUME_REPLICATE_LABEL,
} from '../labels/names.ts';
import { needsRoute } from '../model/autoscale/autoscale.ts';
import { isJobQueue } from '../model/autoscale/job-queues.ts';
import { specInLabels } from '../model/autoscale/labels.ts';
import { hasAlertFilter, isAlertSink, isHeartbeat } from '../model/cluster/alert-sink.ts';
import { usesContainerOptions } from '../model/container/container-options.ts';
import { GPU_RESOURCE } from '../model/container/devices.ts';
import { hasCustomIngressSettings } from '../model/http/ingress-settings.ts';
import { ROUTE_OPTION_NAMES, ROUTE_OPTIONS, type RouteGate } from '../model/http/route-options.ts';
import { routeGates } from '../model/http/routes.ts';
import { routesOfSpec, routesOfTask } from '../model/http/service-routes.ts';
import { isJob } from '../model/jobs/jobs.ts';
import { isAlsoOnBridge } from '../model/network/bridged.ts';
import { isEncrypted } from '../model/network/network-options.ts';
import { isNodeLocal } from '../model/network/node-local.ts';
import { hasHostAddress } from '../model/network/port-address.ts';
import { hasComposeLifecycle, mayFinish } from '../model/service/lifecycle.ts';
import { isOneOff } from '../model/service/one-off.ts';
import { partitionPolicyOf } from '../model/service/partition.ts';
import { isPreStart } from '../model/service/pre-start.ts';
import { clusterMounts } from '../model/volume/cluster-mounts.ts';

/** The stored data that can use a feature, by the name of its table. */
export type Subjects = Readonly<{
  cluster: ClusterSpec;
  network: NetworkSpec;
  service: ServiceSpec;
  secret: Pick<SecretSpec, 'driver' | 'labels'>;
  config: Pick<ConfigSpec, 'labels' | 'data'>;
  user: User;
  volume: VolumeSpec;
}>;

/** Facts about a task that are stored in other objects. */
export type TaskContext = Readonly<{
  hasDriverSecrets?: boolean;
  isDrill?: boolean;
  imagePolicy?: ImagePolicy | undefined;
}>;

/** A value of `NodeDescription.networkFeatures`. Unlike a feature, a capability can depend on the host's kernel. */
export type NetworkCapability = 'ipv6' | 'encrypted' | 'allow-from' | 'bridge' | 'node-local';

export type VersionGate = Readonly<{
  /** The feature's name in error messages, where it follows "cannot use". */
  title: string;
  /** How a user turns the feature on, in Markdown. */
  usage: string;
  /** The first version in which every release announces the feature. */
  since: string;
  /**
   * One function per kind of object, which returns a falsy value if the object does not use the feature. Otherwise it
   * returns `true` or the feature's settings, in which case a change of the settings is checked like a first use.
   */
  detect: { readonly [K in keyof Subjects]?: (subject: Subjects[K]) => unknown };
  /**
   * Whether Raft entries that use the feature list it as required. A manager that does not support the feature then
   * stops, instead of silently dropping the data.
   */
  requiredInLog: boolean;
  /**
   * The name of another feature whose announcement proves support. It covers a release that has this feature but does
   * not announce it.
   */
  impliedBy?: string;
  /** Set if workers must also support the feature before it is accepted. Managers always must. */
  requiresAllNodes?: true;
  /** Reports whether a task can run only on a node that supports the feature. */
  restrictsTask?: (task: Task, context: TaskContext) => boolean;
  /**
   * The capability that a node needs for tasks on a network that uses the feature. `remedy` is the advice for a host
   * that lacks a prerequisite.
   */
  network?: Readonly<{ capability: NetworkCapability; remedy?: string }>;
}>;

/**
 * Settings for features that release b03e9246 supports but does not announce. That release announces `users`. Raft
 * entries must not require these features, because its managers would stop at a name that they do not recognize.
 */
const OLDER_THAN_USERS = { since: '0.2.0', impliedBy: 'users', requiredInLog: false } as const;

/** The keys are the names that nodes announce and that Raft entries contain, so they must never change. */
const TABLE = {
  'scheduled-jobs': {
    ...OLDER_THAN_USERS,
    title: 'scheduled jobs',
    usage: `A job with the label \`${CRON_SCHEDULE_LABEL}\``,
    detect: { service: cronLabels },
  },
  'event-sinks': {
    ...OLDER_THAN_USERS,
    title: 'event sinks',
    usage: `A config with the label \`${EVENT_SINK_LABEL}\``,
    detect: { config: ({ labels }) => EVENT_SINK_LABEL in labels },
  },
  'backup-schedules': {
    ...OLDER_THAN_USERS,
    title: 'scheduled backups',
    usage: '`shoal backup schedule`',
    // `requests` counts the backups that were requested manually. It is not a setting.
    detect: {
      cluster: ({ backupSchedule }) => backupSchedule?.target && { ...backupSchedule, requests: 0 },
    },
  },
  'image-policy': {
    ...OLDER_THAN_USERS,
    title: 'a cluster-wide image policy',
    usage: '`shoal image policy`',
    detect: { cluster: ({ imagePolicy }) => isEnforced(imagePolicy) && imagePolicy },
    requiresAllNodes: true,
    // An older node that joins later would run images without checking them against the image policy.
    restrictsTask: ({ spec }, { imagePolicy }) =>
      spec?.container !== undefined && isEnforced(imagePolicy),
  },
  users: {
    title: 'user accounts',
    usage: '`shoal user add`',
    since: '0.2.0',
    detect: { user: () => true },
    requiredInLog: true,
  },
  'provider-accounts': {
    title: 'users that are bound to OpenID Connect accounts',
    usage:
      'Signing in with an identity provider. Until all managers support the feature, users can sign in, but Shoal does not bind a user to their account at the provider.',
    since: '0.2.0',
    detect: { user: ({ providerAccount }) => providerAccount !== undefined },
    // Raft entries do not list account binding as a required feature, because a sign-in must never prevent a downgrade.
    requiredInLog: false,
  },
  'external-ca': {
    title: 'external certificate authorities',
    usage: '`--external-ca`',
    since: '0.2.0',
    detect: { cluster: ({ externalCas }) => externalCas.length > 0 },
    requiredInLog: true,
  },
  's3-options': {
    title: 'credentials profiles or virtual-hosted addressing for backups',
    usage: '`shoal backup schedule` with `--profile` or `--virtual-hosted`',
    since: '0.2.0',
    detect: { cluster: ({ backupSchedule }) => usesS3Options(backupSchedule) },
    requiredInLog: true,
  },
  'volume-backups': {
    title: 'scheduled backups of volumes',
    usage: '`shoal backup schedule` with `--volume` or `--labeled-volumes`',
    since: '0.2.0',
    detect: { cluster: ({ backupSchedule }) => backupSchedule?.volumes },
    requiredInLog: true,
  },
  'backup-selection': {
    title: 'backups of all volumes or of a stack',
    usage: '`shoal backup schedule` with `--all-volumes`, `--stack` or `--exclude`',
    since: '0.4.0',
    detect: {
      cluster: ({ backupSchedule }) => {
        const { all = false, stacks = [], excluded = [] } = backupSchedule?.volumes ?? {};
        return all || stacks.length + excluded.length > 0;
      },
    },
    requiredInLog: true,
  },
  'backup-guards': {
    title: 'a suspended backup schedule, or accepted backups',
    usage:
      'A cluster that was restored from a backup, until you run `shoal backup resume`. `shoal backup accept` also uses the feature.',
    since: '0.3.0',
    detect: {
      cluster: ({ backupSchedule }) => backupSchedule?.suspended || backupSchedule?.accepted.length,
    },
    requiredInLog: true,
  },
  drills: {
    title: 'recovery drills',
    usage: 'A restore with `--drill`',
    since: '0.3.0',
    detect: { cluster: ({ drill }) => drill },
    requiredInLog: true,
    // An older node would let the task connect to other systems.
    restrictsTask: (_task, { isDrill = false }) => isDrill,
  },
  'backup-verification': {
    title: 'scheduled verification of backups',
    usage: '`shoal backup schedule` with `--verify`',
    since: '0.3.0',
    detect: { cluster: ({ backupSchedule }) => backupSchedule?.verifySchedule },
    requiredInLog: true,
  },
  recovery: {
    title: 'disaster recovery',
    usage: '`shoal backup recover`, until the recovery has allowed all services to start',
    since: '0.3.0',
    // An older leader would start the held services without their data.
    detect: {},
    requiredInLog: true,
  },
  maintenance: {
    title: 'cluster upgrades and coordinated reboots',
    usage:
      '`shoal cluster upgrade` or `shoal cluster reboot`. The managers do not upgrade or reboot a worker that lacks the feature. `shoal cluster upgrade` [upgrades 0.2.0 over SSH](../upgrade-notes.md#upgrade-from-020) instead.',
    since: '0.3.0',
    // An older leader would drop the plan, and replace the tasks of a node that reboots.
    detect: {},
    requiredInLog: true,
  },
  'move-images': {
    title: 'fetching images before a volume move',
    usage:
      "Automatic. When a local volume moves, the destination node fetches the images of the volume's tasks before those tasks stop.",
    since: '0.4.0',
    detect: {},
    requiredInLog: false,
  },
  problems: {
    title: 'the list of problems',
    usage:
      'Automatic. While the leader runs an older version, `shoal status` reports the problem `health-unknown`.',
    since: '0.4.0',
    detect: {},
    requiredInLog: false,
  },
  'restic-targets': {
    title: 'backups to a restic repository',
    usage: '`shoal backup schedule` with `--to restic:REPOSITORY`',
    since: '0.4.0',
    detect: { cluster: ({ backupSchedule }) => backupSchedule?.target.startsWith('restic:') },
    requiredInLog: true,
  },
  'secret-drivers': {
    title: 'secret drivers',
    usage: '`docker secret create --driver`',
    since: '0.2.0',
    detect: { secret: ({ driver }) => driver !== undefined },
    requiredInLog: true,
    // An older node would mount an empty secret.
    restrictsTask: (_task, { hasDriverSecrets = false }) => hasDriverSecrets,
  },
  'node-local-networks': {
    title: 'swarm-scoped bridge, macvlan and ipvlan networks',
    usage: '`docker network create --scope swarm` with one of these drivers',
    since: '0.2.0',
    detect: { network: isNodeLocal },
    requiredInLog: true,
    network: { capability: 'node-local' },
  },
  'ipv6-networks': {
    title: 'IPv6 networks',
    usage: '`docker network create --ipv6` for a network of the cluster',
    since: '0.2.0',
    detect: { network: ({ ipv6 }) => ipv6 },
    requiredInLog: true,
    network: { capability: 'ipv6', remedy: 'enable IPv6 in its kernel' },
  },
  'encrypted-networks': {
    title: 'encrypted networks',
    usage: '`docker network create --opt encrypted`',
    since: '0.2.0',
    detect: { network: ({ driverOptions }) => isEncrypted(driverOptions) },
    requiredInLog: true,
    network: {
      capability: 'encrypted',
      remedy:
        'install wireguard-tools on the node, and also wireguard-go if its kernel lacks WireGuard',
    },
  },
  'network-policies': {
    title: 'network policies',
    usage: `A service or network with the label \`${ALLOW_FROM_LABEL}\``,
    since: '0.2.0',
    // An older manager would not send the network policy to the nodes.
    detect: {
      service: ({ labels }) => ALLOW_FROM_LABEL in labels,
      network: ({ labels }) => ALLOW_FROM_LABEL in labels,
    },
    requiredInLog: true,
    network: { capability: 'allow-from' },
  },
  'partition-policies': {
    title: 'partition policies',
    usage: `A service with \`${PARTITION_LABEL}\` set to \`stop-after\` or \`replace-after\`. Only \`stop-after\` also requires support on the nodes that run the tasks.`,
    since: '0.2.0',
    detect: { service: ({ labels }) => partitionPolicyOf(labels).kind !== 'keep' },
    requiredInLog: true,
    // An older node would keep running a task that the managers have replaced on the assumption that it has stopped.
    restrictsTask: ({ serviceLabels }) => partitionPolicyOf(serviceLabels).kind === 'stop-after',
  },
  'bridge-beside-networks': {
    title: 'the "bridge" network together with other networks',
    usage: 'A service with `--network bridge` and another network',
    since: '0.2.0',
    detect: { service: ({ task }) => isAlsoOnBridge(task?.networks) },
    requiredInLog: true,
    network: { capability: 'bridge' },
  },
  'task-options': {
    title: 'driver-opt, bind-recursive or tmpfs options',
    usage:
      'A service with `driver-opt` in `--network`, with `bind-recursive=writable` or `readonly` in `--mount`, or with tmpfs `Options`',
    since: '0.2.0',
    detect: { service: ({ task }) => usesTaskOptions(task) },
    requiredInLog: true,
    // An older node would run the task without its network and mount options.
    restrictsTask: ({ spec }) => usesTaskOptions(spec),
  },
  'extended-specs': {
    title: '64-bit integers or named resource reservations',
    usage:
      'An integer above 2^53 in a service, a generic resource that is reserved by name, or a certificate expiry above 104 days',
    since: '0.2.0',
    detect: { service: isExtended, cluster: ({ longCertExpiryMs }) => Boolean(longCertExpiryMs) },
    requiredInLog: true,
  },
  'route-certificates': {
    title: 'certificates for HTTP routes',
    usage:
      '`shoal cert acme enable`, or a certificate that the cluster has stored for an HTTP route',
    since: '0.2.0',
    detect: { cluster: ({ acme }) => acme?.directory && acme },
    requiredInLog: true,
  },
  'acme-profiles': {
    title: 'ACME profiles',
    usage: '`shoal cert acme enable --profile`',
    since: '0.3.0',
    detect: { cluster: ({ acme }) => acme?.profile },
    requiredInLog: true,
  },
  'default-routes': {
    title: 'a default route or certificate',
    usage:
      '`shoal route proxy update --default-route` or `--default-certificate`. The proxies on workers with an older version ignore both settings.',
    since: '0.3.0',
    detect: {
      cluster: ({ httpIngress }) => httpIngress?.defaultRoute || httpIngress?.defaultCertificate,
    },
    requiredInLog: true,
  },
  'paced-sessions': {
    title: 'paced sessions',
    usage:
      'Automatic. In a large cluster, nodes send heartbeats less often, and reconnect to the managers at staggered times instead of all at once.',
    since: '0.2.0',
    detect: {},
    requiredInLog: false,
  },
  'canary-traffic': {
    title: 'canary shares or canary analysis',
    usage: `A service with the label \`${CANARY_SHARE_LABEL}\` or \`${CANARY_ANALYSIS_LABEL}\``,
    since: '0.2.0',
    // An older leader would neither split the requests nor hold an update that is under analysis.
    detect: {
      service: ({ labels }) => CANARY_SHARE_LABEL in labels || CANARY_ANALYSIS_LABEL in labels,
    },
    requiredInLog: true,
  },
  'subnet-growth': {
    title: 'networks that grow automatically',
    usage:
      'An overlay network without `--subnet` that has used three quarters of its addresses. Until all nodes support the feature, Shoal does not add addresses to such a network.',
    since: '0.2.0',
    // The allocator checks this gate. Every version can use a network that has already grown.
    detect: {},
    requiredInLog: false,
    requiresAllNodes: true,
  },
  'load-forecasts': {
    title: 'load forecasts',
    usage:
      'Automatic. Until all managers support the feature, the autoscaler makes no forecast and `autoscale.forecast` is rejected.',
    since: '0.2.0',
    // An older manager would ignore all autoscaling labels because of the unknown one. The stored models do not prevent
    // a downgrade, because an older manager drops them and scales without them.
    detect: {
      service: ({ autoscale, labels }) =>
        (autoscale?.forecast ?? specInLabels(labels)?.forecast) !== undefined,
    },
    requiredInLog: true,
  },
  'http-autoscaling': {
    title: 'autoscaling on latency or concurrency',
    usage: 'A service with `autoscale.latency` or `autoscale.concurrency`',
    since: '0.2.0',
    detect: { service: usesRouteMetrics },
    requiredInLog: true,
  },
  'http-routes': {
    title: 'HTTP routes',
    usage: `A service with the label \`${HTTP_HOST_LABEL}\` or with \`x-http\`, or \`shoal route proxy update\`. A node with an older version runs neither the tasks of such a service nor an HTTP proxy.`,
    since: '0.2.0',
    detect: {
      service: (spec) => routesOfSpec(spec).length > 0,
      cluster: (spec) => hasCustomIngressSettings(spec) && spec.httpIngress,
    },
    requiredInLog: true,
    // An older node would not admit the proxies' connections to the task.
    restrictsTask: (task) => routesOfTask(task).length > 0,
  },
  'route-options': {
    title: 'these options of HTTP routes',
    usage: `A route with ${optionsOfGate('route-options')}. If a node with an older version joins later, it does not run an HTTP proxy as long as such a route exists.`,
    since: '0.3.0',
    detect: { service: ({ labels }) => routeGates(labels).includes('route-options') },
    requiredInLog: true,
    // An older proxy would serve the route without the option.
    requiresAllNodes: true,
    // An older node would find no routes in the task's labels.
    restrictsTask: ({ serviceLabels }) => routeGates(serviceLabels).includes('route-options'),
  },
  'automatic-update-order': {
    title: 'start-first updates by default',
    usage:
      "Automatic. An HTTP route can change a service's default update order to `start-first`. If the service got its first route before all managers supported the feature, its default order remains `stop-first`.",
    since: '0.3.0',
    // An older manager drops the service's marker and updates it stop-first, which is safe.
    detect: {},
    requiredInLog: false,
  },
  'access-log': {
    title: 'the access log',
    usage:
      '`shoal route proxy update --access-log yes`. Nodes with an older version do not log their requests.',
    since: '0.3.0',
    detect: {
      cluster: ({ httpIngress }) => httpIngress?.accessLog || httpIngress?.accessLogDriver,
    },
    requiredInLog: true,
  },
  'stack-binds': {
    title: 'shipped files and lists of nodes',
    usage:
      'A [bind mount](compose.md#binds) for which `shoal stack deploy` uploads project files, or restricts the service to the nodes that have the path. A constraint that lists several nodes, as in `node.id==ID1|ID2`, also uses the feature. Until all managers support the feature, every bind mount refers to a path on the host.',
    since: '0.3.0',
    detect: {
      service: ({ labels, task }) =>
        BINDS_LABEL in labels ||
        task?.placement?.constraints.some((text) => /^\s*node\.id\b.*\|/i.test(text)),
    },
    requiredInLog: true,
    // An older node would mount the archive instead of its files.
    restrictsTask: ({ serviceLabels }) =>
      /"kind":"(shipped|volume)"/.test(serviceLabels[BINDS_LABEL] ?? ''),
  },
  'stack-releases': {
    title: 'stack releases',
    usage:
      "`shoal stack deploy` and `shoal stack rollback`. Until all managers support the feature, the client performs the steps of a deployment instead of the managers, and the deployment is not recorded in the stack's history.",
    since: '0.3.0',
    detect: {},
    requiredInLog: true,
  },
  'stack-sources': {
    title: 'stored Compose files',
    usage:
      '`shoal deploy` and the dashboard. Until all managers support the feature, the cluster does not store the Compose files of a deployment.',
    since: '0.4.0',
    detect: {},
    // Without the files, the dashboard generates one from the services.
    requiredInLog: false,
  },
  'volume-copies': {
    title: 'tasks that follow their local volumes',
    usage: `A service with \`${PLACE_VOLUME_LABEL}: follow\` or \`${PLACE_GROUP_LABEL}\`, or \`shoal node drain --keep-volumes\`. Once all managers support the feature, they record which node has each local volume. To move a volume, both the source node and the destination node must support the feature.`,
    since: '0.3.0',
    detect: {
      service: ({ labels }) =>
        labels[PLACE_VOLUME_LABEL]?.trim() === 'follow' ||
        PLACE_GROUP_LABEL in labels ||
        PLACE_GROUP_RESERVE_LABEL in labels,
    },
    requiredInLog: true,
  },
  'port-addresses': {
    title: 'host addresses for published ports',
    usage: 'A service that publishes a port on a host address, such as `127.0.0.1:5432:5432`',
    since: '0.3.0',
    detect: { service: ({ endpoint }) => endpoint?.ports.some(hasHostAddress) },
    requiredInLog: true,
    // An older node would publish a host-mode port on all addresses.
    restrictsTask: ({ ports }) => ports.some(hasHostAddress),
  },
  'container-options': {
    title: 'devices, GPUs, privileged mode, shared namespaces or secrets as variables',
    usage:
      'A service with `devices`, `device_cgroup_rules`, `gpus`, `privileged`, `pid`, `ipc`, `cgroup`, `network_mode: service:NAME`, or `x-env` on a secret',
    since: '0.3.0',
    detect: {
      service: ({ task }) =>
        usesContainerOptions(task) ||
        task?.resources?.reservations?.generic.some(({ kind }) => kind === GPU_RESOURCE),
    },
    requiredInLog: true,
    // An older node would run the task without these options.
    restrictsTask: ({ spec }) => usesContainerOptions(spec),
  },
  'compose-lifecycle': {
    title: 'the Compose life cycle',
    usage: `A service with the label \`${LIFECYCLE_LABEL}\` or \`${MAY_FINISH_LABEL}\`. Until all nodes support the feature, \`shoal stack deploy\` does not set these labels.`,
    since: '0.4.0',
    detect: { service: ({ labels }) => hasComposeLifecycle(labels) || mayFinish(labels) },
    requiredInLog: true,
    // Otherwise the services of a new stack would silently avoid the older workers.
    requiresAllNodes: true,
    // An older node would stop a task that is still initializing its data.
    restrictsTask: ({ serviceLabels }) => hasComposeLifecycle(serviceLabels),
  },
  'pre-start': {
    title: 'pre_start steps',
    usage: 'A service with `pre_start`',
    since: '0.3.0',
    detect: { service: ({ preStart }) => preStart !== undefined },
    requiredInLog: true,
    // An older node could run a step again after losing its container.
    restrictsTask: isPreStart,
  },
  'one-off-tasks': {
    title: 'one-off tasks',
    usage: '`shoal run`',
    since: '0.4.0',
    detect: {},
    requiredInLog: true,
    // An older node would not pass the end of the client's input to the command.
    restrictsTask: isOneOff,
  },
  'log-exclusion': {
    title: 'inverted log searches',
    usage: '`shoal logs --exclude`',
    since: '0.5.0',
    detect: {},
    requiredInLog: false,
  },
  'cluster-volumes': {
    title: 'cluster volumes',
    usage: 'A CSI volume or a replicated volume, or a service that mounts one',
    since: '0.2.0',
    detect: { volume: () => true, service: ({ task }) => clusterMounts(task).length > 0 },
    requiredInLog: true,
    // An older node cannot mount the volume.
    restrictsTask: ({ spec }) => clusterMounts(spec).length > 0,
  },
  'alert-sinks': {
    title: 'alert sinks',
    usage:
      '`shoal alert sink add`, or an event sink of the type `slack`, `discord`, `ntfy` or `email`',
    since: '0.3.0',
    // An older leader would send no messages, and would let operators use the sink's secrets.
    detect: { config: isAlertSink },
    requiredInLog: true,
  },
  'sink-options': {
    title: 'heartbeat URLs and alert filters',
    usage: 'A sink of the type `heartbeat`, or a sink with `min-severity` or `previews`',
    since: '0.4.0',
    // An older leader would reject the config and send nothing to the sink.
    detect: { config: (spec) => isHeartbeat(spec) || hasAlertFilter(spec) },
    requiredInLog: true,
  },
  'existing-volumes': {
    title: 'existing CSI volumes',
    usage: 'A volume with the label `shoal.volume.existing-name` or `shoal.volume.existing-id`',
    since: '0.3.0',
    // An older leader would create an empty volume, or delete the existing one.
    detect: { volume: isExisting },
    requiredInLog: true,
  },
  'token-api': {
    title: 'the token API',
    usage: '`shoal cluster update --token-api`',
    since: '0.3.0',
    detect: { cluster: ({ tokenApi }) => tokenApi },
    requiredInLog: true,
  },
  'cluster-dashboard': {
    title: 'the dashboard as a cluster setting',
    usage: '`shoal cluster update --dashboard`',
    since: '0.4.0',
    detect: { cluster: ({ dashboard }) => dashboard },
    requiredInLog: true,
  },
  mesh: {
    title: 'the encrypted mesh',
    usage:
      '`shoal cluster init`, `shoal cluster create` or `shoal cluster update --mesh`. While the feature is in use, nodes with an older version cannot connect to the managers.',
    since: '0.3.0',
    detect: { cluster: ({ mesh }) => mesh },
    requiredInLog: true,
    // An older node would send its traffic in clear text.
    requiresAllNodes: true,
  },
  'address-ranges': {
    title: 'other address ranges than the defaults',
    usage:
      '`shoal cluster init --address-range`. Shoal also chooses a different range automatically if a default range overlaps a network of the first node. While the feature is in use, nodes with an older version cannot connect to the managers.',
    since: '0.4.0',
    detect: { cluster: ({ addressRanges }) => addressRanges },
    requiredInLog: true,
    requiresAllNodes: true,
  },
  'availability-groups': {
    title: 'availability groups',
    usage: `A service with \`x-availability-group\` or the label \`${AVAILABILITY_GROUP_LABEL}\``,
    since: '0.5.0',
    // An older leader would stop all members at once.
    detect: { service: ({ labels }) => AVAILABILITY_GROUP_LABEL in labels },
    requiredInLog: true,
  },
  'release-plans': {
    title: "the managers' check of a release's plan",
    usage:
      '`shoal deploy`, `shoal rollback` and the dashboard. Until all managers support the feature, only the client checks a deployment for destructive changes, and a rollback cannot recreate a network that has been removed.',
    since: '0.5.0',
    detect: {},
    // Without its copy of a network, a release behaves like one that an older version has recorded.
    requiredInLog: false,
  },
  'data-carries': {
    title: 'the copy of data to a renamed volume',
    usage:
      '`shoal deploy --keep-data` and `shoal rollback --keep-data`. The node that stores the data must also support the feature.',
    since: '0.5.0',
    detect: {},
    requiredInLog: true,
  },
  'zstd-backups': {
    title: 'zstd in the backups of volumes',
    usage:
      'Scheduled backups. Until all nodes support the feature, volume backups are compressed with gzip instead of zstd.',
    since: '0.5.0',
    detect: {},
    requiredInLog: false,
    requiresAllNodes: true,
  },
  'route-probes': {
    title: 'the probe settings of HTTP routes',
    usage:
      'A route with the option `probe`. If a node with an older version joins later, it does not run an HTTP proxy as long as such a route exists.',
    since: '0.5.0',
    detect: { service: ({ labels }) => routeGates(labels).includes('route-probes') },
    requiredInLog: true,
    requiresAllNodes: true,
    // An older node would find no routes in the task's labels.
    restrictsTask: ({ serviceLabels }) => routeGates(serviceLabels).includes('route-probes'),
  },
  'volume-replacement': {
    title: "the replacement of a volume's content",
    usage:
      '`shoal backup restore --replace`, `shoal volume empty` and `shoal volume revert`. The node that stores the volume must also support the feature.',
    since: '0.5.0',
    // An older leader would start tasks between the replacements of two volumes.
    detect: {},
    requiredInLog: true,
  },
  'volume-conversion': {
    title: 'x-replicate',
    usage:
      'A volume with the Compose key `x-replicate`, or a command that replaces the content of a replicated volume, such as `shoal backup restore --replace`. The node that stores the data must also support the feature.',
    since: '0.5.0',
    detect: { volume: ({ labels }) => VOLUME_REPLICATE_LABEL in labels },
    requiredInLog: true,
  },
  'dns-records': {
    title: 'DNS records',
    usage: '`shoal dns enable`',
    since: '0.5.0',
    detect: { cluster: ({ dns }) => dns?.provider && dns },
    requiredInLog: true,
  },
  'working-versions': {
    title: 'the fallback to the last working version',
    usage:
      'Automatic. After an update has failed, additional replicas start with the last version of the service that worked. If the update began before all managers supported the feature, they start with the version that failed.',
    since: '0.6.0',
    // An older manager drops the record, and creates tasks from the current spec.
    detect: {},
    requiredInLog: false,
  },
  'data-identity': {
    title: 'the records of retired copies and of the volumes of replicas',
    usage:
      'Automatic. After `--keep-data` has copied a volume, the managers mark the original volume as [retired](local-volumes.md#carrying-data-over), so that it is no longer used. Until all managers support the feature, the original volume is not marked.',
    since: '0.6.0',
    // An older manager removes the records, which name no volume for it.
    detect: {},
    requiredInLog: false,
  },
  'data-deletion': {
    title: "the deletion of a stack's volumes",
    usage: '`shoal stack rm --volumes`, and `shoal deploy --expire-volumes`.',
    since: '0.7.0',
    // An older manager removes the records of deletions, so the remaining copies stay.
    detect: {},
    requiredInLog: false,
    requiresAllNodes: true,
  },
  'image-checks': {
    title: 'the check for newer images',
    usage:
      '`shoal cluster update --no-image-checks`. The daily check itself needs no setting. It skips a service whose tasks all run on nodes with an older version.',
    since: '0.7.0',
    detect: { cluster: ({ imageChecksOff }) => imageChecksOff },
    // An older manager makes no checks.
    requiredInLog: false,
  },
  'stack-values': {
    title: 'the stored values of a stack',
    usage: '`shoal env set`, `shoal env import`, and `x-generate`.',
    since: '0.7.0',
    // An older manager would report that a stack has no values, and a deployment would run without them.
    detect: { secret: ({ labels }) => STACK_VALUES_LABEL in labels },
    requiredInLog: true,
  },
  'replica-copies': {
    title: 'replicas that share one copy of a volume',
    usage: `A service with \`${PLACE_COPIES_LABEL}\`, which the Compose key \`x-copies\` sets. Once all managers support the feature, they also record which nodes have a copy of a volume that several replicas mount.`,
    since: '0.7.0',
    detect: { service: ({ labels }) => PLACE_COPIES_LABEL in labels },
    requiredInLog: true,
  },
  'release-conversions': {
    title: 'conversions as steps of a release',
    usage:
      'Automatic. A deployment can convert a local volume to a replicated volume, or the reverse. Until all managers support the feature, the client converts the volume before the deployment starts, and a rollback by `--atomic` does not undo the conversion.',
    since: '0.6.0',
    detect: {},
    requiredInLog: false,
  },
  'bind-restores': {
    title: 'restores between a bind and a named volume',
    usage:
      '`shoal backup restore`, if you restore the backup of a bind mount into a named volume, or the backup of a named volume into a bind mount.',
    since: '0.6.0',
    detect: {},
    requiredInLog: false,
    requiresAllNodes: true,
  },
  'task-sizes': {
    title: 'scheduling by measured memory use',
    usage:
      "Automatic. Until all managers support the feature, the scheduler considers only the tasks' memory reservations, and not their measured memory use.",
    since: '0.6.0',
    // An older manager takes the record of a size for a decision of the autoscaler.
    detect: {},
    requiredInLog: false,
  },
  'default-rebalancing': {
    title: 'rebalancing by default',
    usage:
      '`shoal.rebalance-after: never`. By default, Shoal does not rebalance tasks that were deployed before all managers supported the feature.',
    since: '0.6.0',
    // An older leader rejects every update of a service with this value.
    detect: { service: ({ labels }) => labels[REBALANCE_AFTER_LABEL]?.trim() === 'never' },
    requiredInLog: false,
  },
  'degraded-growth': {
    title: 'the growth of a replicated volume that has one current copy',
    usage:
      'Automatic. Until all managers and both nodes that store the volume support the feature, a replicated volume can be expanded only while both of its copies are up to date.',
    since: '0.6.0',
    // An older node returns with its old size, and DRBD then refuses the connection.
    detect: {},
    requiredInLog: false,
  },
  'site-visits': {
    title: 'the failure of a release that breaks a site',
    usage:
      'Automatic. At the end of a deployment, Shoal [checks that routes and published ports respond](http-routes.md#probes). Until all managers support the feature, a failed check causes a warning instead of failing the deployment. Published ports are not checked on nodes with an older version.',
    since: '0.6.0',
    // An older leader drops the addresses that worked, and finishes the release without a visit.
    detect: {},
    requiredInLog: false,
  },
  'release-verdicts': {
    title: 'the verdict of a release',
    usage:
      "Automatic. A [verdict](releases.md#the-verdict) is the report of a deployment's results. Until all managers support the feature, no verdict is stored. A leader with an older version also does not fail a deployment after which a site has stopped responding.",
    since: '0.7.0',
    // An older leader drops the verdict, and the history then has none.
    detect: {},
    requiredInLog: false,
  },
  'git-sources': {
    title: 'deployment from Git',
    usage: '`shoal git follow`',
    since: '0.7.0',
    detect: {},
    requiredInLog: true,
  },
  'backup-targets': {
    title: 'the identity and the pruning of a backup target',
    usage:
      '`shoal backup prune`. Until all managers support the feature, the leader does not check that the earlier backups still exist at the backup destination.',
    since: '0.5.0',
    // An older manager drops the identity, and the next backup adopts the target again.
    detect: {},
    requiredInLog: false,
  },
  'route-queues': {
    title: 'the queue settings of HTTP routes',
    usage:
      'A route with the option `queue`. If a node with an older version joins later, it does not run an HTTP proxy as long as such a route exists.',
    since: '0.7.0',
    detect: { service: ({ labels }) => routeGates(labels).includes('route-queues') },
    requiredInLog: true,
    requiresAllNodes: true,
    // An older node would find no routes in the task's labels.
    restrictsTask: ({ serviceLabels }) => routeGates(serviceLabels).includes('route-queues'),
  },
  'internal-routes': {
    title: 'internal HTTP routes',
    usage:
      'A route with the option `internal`. If a node with an older version joins later, it does not run an HTTP proxy as long as such a route exists.',
    since: '0.7.0',
    detect: { service: ({ labels }) => routeGates(labels).includes('internal-routes') },
    requiredInLog: true,
    requiresAllNodes: true,
    restrictsTask: ({ serviceLabels }) => routeGates(serviceLabels).includes('internal-routes'),
  },
  'job-queues': {
    title: 'autoscaling on a job queue or on several keys',
    usage:
      'A service with `autoscale.bullmq`, `autoscale.celery`, `autoscale.sidekiq` or `autoscale.redis-list.keys`',
    since: '0.7.0',
    detect: { service: usesJobQueues },
    requiredInLog: true,
  },
  'bind-merges': {
    title: 'updates of single files in a bind',
    usage:
      'Automatic. A deployment copies the project files that you have changed into the volume of a [writable bind mount](compose.md#updates-of-writable-binds). If a task has written to that volume, a node with an older version cannot copy any file into it, and the deployment reports a conflict.',
    since: '0.7.0',
    detect: {},
    requiredInLog: false,
  },
  'fallback-logins': {
    title: 'registry logins without --with-registry-auth',
    usage:
      'Automatic. Until all managers support the feature, a deployment sends your registry login only with `--with-registry-auth`.',
    since: '0.8.0',
    // An older leader would replace the login that a service has stored.
    detect: {},
    requiredInLog: false,
  },
  'format-2': {
    title: 'data format 2',
    usage:
      "Automatic. The leader migrates the cluster's state once all managers support the format.",
    since: '0.8.0',
    detect: {},
    requiredInLog: true,
  },
} satisfies Record<string, VersionGate>;

export type Feature = keyof typeof TABLE;
export const VERSION_GATES: Readonly<Record<Feature, VersionGate>> = TABLE;
/** The features that this version supports and announces. */
export const FEATURES = Object.keys(TABLE) as readonly Feature[];

/** Reports whether a backup schedule has options that apply only to S3 targets and that older managers would drop. */
export function usesS3Options(
  schedule: Pick<BackupSchedule, 'credentialsProfile' | 'virtualHosted'> | undefined,
): boolean {
  return schedule !== undefined && (schedule.credentialsProfile !== '' || schedule.virtualHosted);
}

function cronLabels(spec: ServiceSpec): Readonly<Record<string, string>> | undefined {
  if (!isJob(spec) || !(CRON_SCHEDULE_LABEL in spec.labels)) return undefined;
  return Object.fromEntries(
    Object.entries(spec.labels).filter(([label]) => label.startsWith(CRON_PREFIX)),
  );
}

function optionsOfGate(gate: RouteGate): string {
  const options = ROUTE_OPTION_NAMES.filter((option) => ROUTE_OPTIONS[option].gate === gate);
  return `one of the options ${options.map((option) => `\`${option}\``).join(', ')}`;
}

function usesRouteMetrics({ autoscale, labels }: ServiceSpec): boolean {
  return [autoscale, specInLabels(labels)].some((spec) => spec?.metrics.some(needsRoute));
}

function usesJobQueues({ autoscale, labels }: ServiceSpec): boolean {
  return [autoscale, specInLabels(labels)]
    .flatMap((spec) => spec?.metrics ?? [])
    .some(
      (metric) =>
        isJobQueue(metric) ||
        (metric.kind?.$case === 'redisList' && metric.kind.value.keys !== undefined),
    );
}

function isEnforced(policy: ImagePolicy | undefined): boolean {
  return policy !== undefined && (policy.keysPem.length > 0 || policy.vulnerabilityDb !== '');
}

function usesTaskOptions(task: TaskSpec | undefined): boolean {
  const { container, networks = [] } = task ?? {};
  return (
    networks.some(({ driverOptions }) => Object.keys(driverOptions).length > 0) ||
    (container?.mounts ?? []).some(
      ({ bind, tmpfs }) =>
        bind?.readOnlyNonRecursive || bind?.readOnlyForceRecursive || tmpfs?.options.length,
    )
  );
}

function isExtended({ task, update, rollback }: ServiceSpec): boolean {
  return (
    [task, update, rollback].some((part) => part?.largeIntegers !== undefined) ||
    (task?.resources?.reservations?.generic ?? []).some(({ value }) => value?.$case === 'named')
  );
}
