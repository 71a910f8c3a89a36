// Classifies every field and label of services, networks, secrets, configs and volumes. A field that is added to the protocol does not
// compile until it has a rule here. Labels in Shoal's namespaces and options without a rule require the admin role.

import type { Named } from '../../../../shared/access/scope.ts';
import type {
  AutoscaleSpec,
  ExternalTarget,
  ScalingRules,
  SourceAuth,
} from '../../../../shared/gen/shoal/v1/autoscale.ts';
import type {
  ConfigSpec,
  ContainerSpec,
  FileTarget,
  Mount,
  NetworkSpec,
  Resources,
  SecretSpec,
  ServiceSpec,
  TaskSpec,
  UpdateConfig,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { VolumeSpec } from '../../../../shared/gen/shoal/v1/storage.ts';
import {
  ALLOW_FROM_LABEL,
  AUTOMATIC_OOM_SCORE_LABEL,
  AVAILABILITY_GROUP_LABEL,
  BINDS_LABEL,
  BLOCK_MAINTENANCE_LABEL,
  CANARY_ANALYSIS_LABEL,
  CANARY_ERROR_TOLERANCE_LABEL,
  CANARY_INCONCLUSIVE_LABEL,
  CANARY_LATENCY_TOLERANCE_LABEL,
  CANARY_MIN_REQUESTS_LABEL,
  CANARY_SHARE_LABEL,
  CGROUP_LABEL,
  CPU_SHARES_LABEL,
  CRON_CATCH_UP_LABEL,
  CRON_CONCURRENCY_LABEL,
  CRON_KEEP_COMPLETED_LABEL,
  CRON_KEEP_FAILED_LABEL,
  CRON_PREFIX,
  CRON_SCHEDULE_LABEL,
  CRON_SUSPEND_LABEL,
  CRON_TIME_ZONE_LABEL,
  DEVICE_RULES_LABEL,
  DEVICES_LABEL,
  DRAIN_DELAY_LABEL,
  EVENT_SINK_LABEL,
  GPUS_LABEL,
  IPC_LABEL,
  LIFECYCLE_LABEL,
  MAY_FINISH_LABEL,
  MIGRATE_BEFORE_LABEL,
  MIGRATE_SOURCE_LABEL,
  NETWORK_OF_LABEL,
  PARTITION_LABEL,
  PID_LABEL,
  PLACE_APART_LABEL,
  PLACE_COPIES_LABEL,
  PLACE_DISPLACES_LABEL,
  PLACE_GROUP_LABEL,
  PLACE_GROUP_RESERVE_LABEL,
  PLACE_NEAR_LABEL,
  PLACE_ORDER_LABEL,
  type PLACE_PREFIX,
  PLACE_PRIORITY_LABEL,
  PLACE_VOLUME_LABEL,
  PORT_PROBE_LABEL,
  PRE_STOP_LABEL,
  PRIVILEGED_LABEL,
  REBALANCE_AFTER_LABEL,
  REBALANCE_BUDGET_LABEL,
  REQUESTED_IMAGE_LABEL,
  SECRET_ENV_LABEL,
  SHARED_MOUNTS_LABEL,
  SHIPPED_BLOB_LABEL,
  SHIPPED_LABEL,
  SIGN_IN_LABEL,
  STACK_IMAGE_LABEL,
  STACK_LABEL,
  STACK_MEANING_LABEL,
  STACK_VALUES_LABEL,
  STACK_VARIABLES_LABEL,
  SUPERSEDED_LABEL,
  UPDATE_CANARY_LABEL,
  UPDATE_DEADLINE_LABEL,
  VERSION_LABEL,
  VERSION_OF_LABEL,
  VOLUME_BACKUP_LABEL,
  VOLUME_EXISTING_ID_LABEL,
  VOLUME_EXISTING_NAME_LABEL,
  VOLUME_WATCHDOG_LABEL,
} from '../../../../shared/labels/names.ts';
import { specInLabels } from '../../../../shared/model/autoscale/labels.ts';
import type { OptionLabel } from '../../../../shared/model/container/container-options.ts';
import { GPU_RESOURCE } from '../../../../shared/model/container/devices.ts';
import type { CronLabel } from '../../../../shared/model/jobs/cron-labels.ts';
import { isJob } from '../../../../shared/model/jobs/jobs.ts';
import {
  INTERFACE_OPTION,
  SYSCTLS_OPTION,
} from '../../../../shared/model/network/endpoint-options.ts';
import {
  ENCRYPTED_OPTION,
  MTU_OPTION,
  optionEffect,
  VXLAN_OPTION,
} from '../../../../shared/model/network/network-options.ts';
import type { RolloutLabel } from '../../../../shared/model/service/rollout-labels.ts';
import { REPLICATED_DRIVER } from '../../../../shared/model/volume/cluster-mounts.ts';
import type { PlacementRules } from '../../../model/services/placement-labels.ts';
import type { RebalanceLabel } from '../../../model/services/rebalance-labels.ts';
import { capturedAuthentication } from './forward-auth.ts';
import { logDriver, logOptions, subnet, sysctls, ulimit } from './hosts.ts';
import { image } from './images.ts';
import { capturedConnections, clusterSecret, metricSource, sourceSecret } from './managers.ts';
import { aliases, hostname, serviceName } from './network-names.ts';
import {
  antiAffinity,
  availabilityGroup,
  cpuWeight,
  objectName,
  placementGroup,
  preemption,
  stack,
  versionOf,
} from './other-teams.ts';
import { publishedPort } from './ports.ts';
import { configUse, networkUse, readsLabels, secretUse, volumeUse } from './references.ts';
import { isRouteLabel, routeLabels } from './routes.ts';
import {
  type Context,
  classify,
  entryOf,
  type Finding,
  grant,
  own,
  type Rule,
  setting,
  type Table,
  unclassified,
  wholeObject,
  workload,
} from './rules.ts';
import {
  clusterSourceUse,
  driverService,
  snapshotOrigin,
  volumeGroup,
  volumeName,
  volumeSecret,
} from './volumes.ts';

type Strings = Readonly<Record<string, string>>;
type KeyRules<Spec extends Named, Key extends string = string> = Readonly<
  Record<Key, Rule<string, Strings, Spec>>
>;
type OfService<Message> = Table<Message, ServiceSpec>;

// ---- Permission rules for labels ------------------------------------------------------------

/** Labels outside the `shoal.` and `io.shoal.` namespaces have no meaning to Shoal, unless they have a rule below. */
const SHOAL_LABEL = /^(io\.)?shoal\./;

const SERVICE_LABELS: KeyRules<ServiceSpec> &
  KeyRules<
    ServiceSpec,
    `${typeof PLACE_PREFIX}${keyof PlacementRules}` | RolloutLabel | RebalanceLabel | CronLabel
  > = {
  [STACK_LABEL]: stack,
  [STACK_IMAGE_LABEL]: own,
  [BINDS_LABEL]: own,
  [STACK_MEANING_LABEL]: own,
  [SHARED_MOUNTS_LABEL]: own,
  [LIFECYCLE_LABEL]: own,
  [MAY_FINISH_LABEL]: own,
  [REQUESTED_IMAGE_LABEL]: own,
  [ALLOW_FROM_LABEL]: own,
  [AVAILABILITY_GROUP_LABEL]: availabilityGroup,
  [BLOCK_MAINTENANCE_LABEL]: () => [setting('hosts', `the label ${BLOCK_MAINTENANCE_LABEL}`)],
  [AUTOMATIC_OOM_SCORE_LABEL]: own,
  [CPU_SHARES_LABEL]: cpuWeight,
  [DRAIN_DELAY_LABEL]: own,
  [PARTITION_LABEL]: own,
  [PRE_STOP_LABEL]: workload,
  [PLACE_NEAR_LABEL]: own,
  [PLACE_APART_LABEL]: antiAffinity,
  [PLACE_ORDER_LABEL]: own,
  [PLACE_PRIORITY_LABEL]: preemption,
  [PLACE_DISPLACES_LABEL]: preemption,
  [PLACE_VOLUME_LABEL]: own,
  [PLACE_COPIES_LABEL]: own,
  [PLACE_GROUP_LABEL]: placementGroup,
  [PLACE_GROUP_RESERVE_LABEL]: own,
  [UPDATE_DEADLINE_LABEL]: own,
  [UPDATE_CANARY_LABEL]: own,
  [CANARY_SHARE_LABEL]: own,
  [CANARY_ANALYSIS_LABEL]: own,
  [CANARY_ERROR_TOLERANCE_LABEL]: own,
  [CANARY_LATENCY_TOLERANCE_LABEL]: own,
  [CANARY_MIN_REQUESTS_LABEL]: own,
  [CANARY_INCONCLUSIVE_LABEL]: own,
  [PORT_PROBE_LABEL]: own,
  [REBALANCE_AFTER_LABEL]: own,
  [REBALANCE_BUDGET_LABEL]: own,
  [CRON_SCHEDULE_LABEL]: own,
  [CRON_TIME_ZONE_LABEL]: own,
  [CRON_CONCURRENCY_LABEL]: own,
  [CRON_CATCH_UP_LABEL]: own,
  [CRON_KEEP_COMPLETED_LABEL]: own,
  [CRON_KEEP_FAILED_LABEL]: own,
  [CRON_SUSPEND_LABEL]: own,
  [MIGRATE_SOURCE_LABEL]: migrationMark,
  [MIGRATE_BEFORE_LABEL]: migrationMark,
  // The rules for the labels shoal.http.* are in `routes.ts`.
  // The labels autoscale.* and swarm.autoscaler* are parsed into an autoscaling spec, whose rules are in `AUTOSCALE`.
};

/** The labels of a service have no effect on a container or a volume. */
const INERT_LABELS: KeyRules<ServiceSpec> = Object.fromEntries(
  Object.keys(SERVICE_LABELS).map((label) => [label, own]),
);

const OPTION_RULES: KeyRules<ServiceSpec, OptionLabel> = {
  [PRIVILEGED_LABEL]: (value) => (value === 'false' ? [] : hostGrant(value, 'privileged mode')),
  [DEVICES_LABEL]: (value) => hostGrant(value, `the devices ${value}`),
  [DEVICE_RULES_LABEL]: (value) => hostGrant(value, `the device cgroup rules ${value}`),
  [GPUS_LABEL]: (value) => hostGrant(value, 'GPUs'),
  [PID_LABEL]: (value) => hostGrant(value, "the host's PID namespace"),
  [IPC_LABEL]: (value) => hostGrant(value, "the host's IPC namespace"),
  [CGROUP_LABEL]: (value) =>
    value === 'private' ? workload(value) : hostGrant(value, "the host's cgroup namespace"),
  // The other service can be on any network, including the host's, and can change its networks later.
  [NETWORK_OF_LABEL]: (value) => hostGrant(value, `the network namespace of service ${value}`),
  // A variable can only refer to a secret that the service mounts.
  [SECRET_ENV_LABEL]: workload,
};

const NETWORK_LABELS: KeyRules<NetworkSpec> = { [STACK_LABEL]: stack, [ALLOW_FROM_LABEL]: own };

const FILE_LABELS: KeyRules<Named> = {
  [STACK_LABEL]: stack,
  [VERSION_LABEL]: own,
  // These labels make a node unpack a secret instead of mounting it, which gives no access to other data.
  [SHIPPED_LABEL]: own,
  // `files.ts` rejects this label for every caller.
  [STACK_VALUES_LABEL]: own,
  [STACK_VARIABLES_LABEL]: own,
  [SHIPPED_BLOB_LABEL]: own,
  [VERSION_OF_LABEL]: versionOf,
};

const CONFIG_LABELS: KeyRules<Named> = {
  ...FILE_LABELS,
  [SUPERSEDED_LABEL]: own,
  [EVENT_SINK_LABEL]: () => [wholeObject('admin', "the cluster's events")],
  [SIGN_IN_LABEL]: () => [wholeObject('admin', "control of the cluster's sign-in configuration")],
};

// ---- Permission rules for the fields of a service spec --------------------------------------

const FILE_TARGET: OfService<FileTarget> = {
  name: workload,
  uid: workload,
  gid: workload,
  mode: workload,
};

export const MOUNT: OfService<Mount> = {
  type: (type, _, { source }) => [
    ...workload(type),
    ...(['volume', 'tmpfs', 'cluster'].includes(type)
      ? []
      : [grant('hosts', `the mount of ${source}`)]),
  ],
  source: (source, context, { type }) => [
    ...workload(source),
    ...(type === 'volume' ? volumeUse(source, context) : []),
    ...(type === 'cluster' ? clusterSourceUse(source, context) : []),
  ],
  target: workload,
  readOnly: workload,
  consistency: own,
  // The options of a bind mount need no permission of their own, because every bind mount already requires one.
  bind: {
    propagation: workload,
    nonRecursive: workload,
    createMountpoint: workload,
    readOnlyNonRecursive: workload,
    readOnlyForceRecursive: workload,
  },
  volume: {
    noCopy: workload,
    labels: labels<ServiceSpec>({ ...INERT_LABELS, [VOLUME_BACKUP_LABEL]: own }),
    // Volume drivers other than `local` and `replicated` are plugins that run on the host.
    driver: (driver) =>
      driver === 'local' || driver === REPLICATED_DRIVER
        ? []
        : hostGrant(driver, `the volume driver ${driver}`),
    // Options of the local driver can mount any directory or device.
    driverOptions: (options, { spec }, volume) => {
      if (volume.driver === REPLICATED_DRIVER) return [];
      const mount = spec.task?.container?.mounts.find((each) => each.volume === volume);
      return hostGrant(options, `the options of volume ${mount?.source}`);
    },
    subpath: workload,
  },
  // A tmpfs counts against the container's memory, and validation rejects propagation options.
  tmpfs: { sizeBytes: own, mode: workload, options: workload },
};

const CONTAINER: OfService<ContainerSpec> = {
  // A new image does not inherit the stored registry credentials of another repository. See ../services/registry-login.ts.
  image,
  registryAuth: own,
  labels: keys(
    'label',
    { ...INERT_LABELS, ...OPTION_RULES },
    (label) => SHOAL_LABEL.test(label) && !isRouteLabel(label),
  ),
  command: workload,
  args: workload,
  hostname: (name, context) => [...workload(name), ...hostname(name, context)],
  env: workload,
  dir: workload,
  user: workload,
  groups: workload,
  tty: workload,
  openStdin: workload,
  readOnly: workload,
  init: workload,
  stopSignal: workload,
  stopGracePeriodNs: own,
  mounts: MOUNT,
  secrets: { secretId: secretUse, secretName: secretUse, file: FILE_TARGET },
  configs: { configId: configUse, configName: configUse, file: FILE_TARGET },
  hosts: workload,
  dns: { nameservers: workload, search: workload, options: workload },
  healthcheck: {
    test: workload,
    intervalNs: own,
    timeoutNs: own,
    startPeriodNs: own,
    startIntervalNs: own,
    retries: own,
  },
  sysctls: (values) => [...workload(values), ...sysctls(values)],
  capabilityAdd: (names) => names.flatMap((name) => hostGrant(name, `the capability ${name}`)),
  capabilityDrop: workload,
  ulimits: { name: (_name, _, limit) => ulimit(limit), hard: own, soft: own },
  oomScoreAdj: (score) =>
    score < 0 ? hostGrant(score, 'an OOM score below that of other containers') : [],
  isolation: own,
  privileges: {
    noNewPrivileges: workload,
    seccompMode: confinement,
    seccompProfile: confinement,
    apparmorMode: confinement,
    selinux: {
      disable: selinuxLabel,
      user: selinuxLabel,
      role: selinuxLabel,
      type: selinuxLabel,
      level: selinuxLabel,
    },
  },
};

/**
 * Shoal has no quotas, so every operator can reserve any capacity and any generic resource that an administrator has
 * declared. Nodes advertise their GPUs automatically, so those require a permission.
 */
const RESOURCES: OfService<Resources> = {
  nanoCpus: own,
  memoryBytes: own,
  pids: own,
  generic: {
    kind: (kind) => (kind === GPU_RESOURCE ? hostGrant(kind, 'GPUs') : []),
    value: { discrete: own, named: own },
  },
};

const TASK: OfService<TaskSpec> = {
  container: CONTAINER,
  resources: { limits: RESOURCES, reservations: RESOURCES, swapBytes: own, memorySwappiness: own },
  restart: { condition: own, delayNs: own, maxAttempts: own, windowNs: own },
  placement: {
    constraints: own,
    spreadOver: own,
    maxReplicasPerNode: own,
    platforms: { architecture: own, os: own },
  },
  networks: {
    target: networkUse,
    aliases,
    driverOptions: keys(
      'endpoint option',
      { [INTERFACE_OPTION]: workload, [SYSCTLS_OPTION]: workload },
      (option) => option.startsWith('com.docker.network.'),
    ),
  },
  logDriver: { name: logDriver, options: logOptions },
  forceUpdate: own,
  runtime: (runtime) =>
    runtime === 'container' ? [] : [unclassified(`the runtime ${runtime}`, runtime)],
  largeIntegers: { digits: own },
};

const UPDATE: OfService<UpdateConfig> = {
  parallelism: own,
  delayNs: own,
  failureAction: own,
  monitorNs: own,
  maxFailureRatio: own,
  order: own,
  largeIntegers: { digits: own },
};

const SOURCE_AUTH: OfService<SourceAuth> = {
  username: own,
  passwordSecret: sourceSecret,
  tokenSecret: sourceSecret,
  caSecret: sourceSecret,
  credentialsSecret: sourceSecret,
  certificateSecret: sourceSecret,
};
const TARGET: OfService<ExternalTarget> = { perReplica: own, activation: own };
/**
 * If any field of a metric source other than its target changes, `metricSource` and `sourceSecret` check the
 * permissions again.
 */
const SOURCE = { auth: SOURCE_AUTH, target: TARGET };
const REDIS = { ...SOURCE, address: metricSource, sentinel: metricSource, database: own, tls: own };
const JOB_QUEUE = { ...REDIS, queues: own, prefix: own };
const SCALING: OfService<ScalingRules> = {
  stabilizeNs: own,
  select: own,
  policies: { change: { tasks: own, share: own }, periodNs: own },
};

const AUTOSCALE: OfService<AutoscaleSpec> = {
  mode: own,
  min: own,
  max: own,
  metrics: {
    name: own,
    kind: {
      cpu: { utilization: own, average: own },
      memory: { utilization: own, average: own },
      network: { perReplica: own },
      pids: { perReplica: own },
      requests: { perReplica: own },
      connections: { perReplica: own },
      concurrency: { perReplica: own },
      latency: { targetNs: own, percentile: own },
      redisList: { ...REDIS, key: own, keys: own },
      bullmq: JOB_QUEUE,
      celery: JOB_QUEUE,
      sidekiq: JOB_QUEUE,
      redisStream: { ...REDIS, stream: own, group: own },
      nats: { ...SOURCE, url: metricSource, stream: own, consumer: own },
      prometheus: { ...SOURCE, url: metricSource, query: own },
      http: { ...SOURCE, url: metricSource, path: own },
    },
  },
  toleranceUp: own,
  toleranceDown: own,
  up: SCALING,
  down: SCALING,
  fast: { disabled: own, windowNs: own, threshold: own },
  warmupNs: own,
  onError: { after: own, replicas: own },
  cooldownToZeroNs: own,
  forecast: own,
  schedules: { cron: own, forNs: own, min: own, max: own, timezone: own },
};

export const SERVICE: OfService<ServiceSpec> = {
  name: (name, context) => [
    ...objectName(name, context),
    ...serviceName(name, context),
    ...capturedConnections(context),
    ...capturedAuthentication(context),
  ],
  labels: serviceLabels,
  task: TASK,
  mode: {
    replicated: { replicas: own },
    global: {},
    replicatedJob: { maxConcurrent: own, totalCompletions: own },
    globalJob: {},
  },
  update: UPDATE,
  rollback: UPDATE,
  endpoint: {
    mode: own,
    ports: { name: own, protocol: own, targetPort: own, publishedPort, publishMode: own },
  },
  autoscale: AUTOSCALE,
  preStart: {
    steps: {
      image,
      command: workload,
      args: workload,
      env: workload,
      dir: workload,
      user: workload,
      privileged: (value) => hostGrant(value, 'a privileged pre_start step'),
      timeoutNs: own,
    },
  },
};

// ---- Permission rules for the fields of network, secret, config and volume specs ------------

export const NETWORK: Table<NetworkSpec, NetworkSpec> = {
  name: objectName,
  labels: labels(NETWORK_LABELS),
  // Network drivers other than `overlay` create interfaces on the hosts' own links.
  driver: (driver) => (driver === 'overlay' ? [] : [setting('admin', `the driver ${driver}`)]),
  driverOptions: keys(
    'network option',
    {
      [MTU_OPTION]: own,
      [ENCRYPTED_OPTION]: own,
      // Other software on the hosts can use the same VXLAN id.
      [VXLAN_OPTION]: (id) => [setting('hosts', `the VXLAN id ${id}`)],
    },
    (option, value) => optionEffect(option, value) !== 'none',
  ),
  internal: own,
  attachable: own,
  ingress: () => [wholeObject('admin', 'the ingress traffic of all services')],
  ipv6: own,
  // Only the subnet needs a rule, because validation keeps the range, gateway and auxiliary addresses inside it.
  ipam: { subnet, range: own, gateway: own, auxAddresses: own },
  configFrom: (name) => [setting('admin', `the configuration of the host-local network ${name}`)],
};

export const SECRET: Table<SecretSpec, SecretSpec> = {
  name: (name, context) => [
    ...objectName(name, context),
    ...clusterSecret(name, context).map((reason) => wholeObject('admin', reason)),
  ],
  labels: labels(FILE_LABELS),
  data: own,
  // A template can only read the variables, secrets and configs of the task that mounts it.
  templating: own,
  driver: { name: secretDriver, options: secretDriver },
};

export const CONFIG: Table<ConfigSpec, ConfigSpec> = {
  name: objectName,
  labels: labels(CONFIG_LABELS),
  data: own,
  templating: own,
};

export const VOLUME: Table<VolumeSpec, VolumeSpec> = {
  name: (name, context) => [...objectName(name, context), ...volumeName(name, context)],
  labels: labels<VolumeSpec>({
    [STACK_LABEL]: stack,
    [VOLUME_BACKUP_LABEL]: own,
    [VOLUME_WATCHDOG_LABEL]: own,
    // An existing volume can hold the data of any team.
    [VOLUME_EXISTING_NAME_LABEL]: (name) => [setting('hosts', `the existing volume ${name}`)],
    [VOLUME_EXISTING_ID_LABEL]: (id) => [setting('hosts', `the existing volume ${id}`)],
  }),
  // Only administrators deploy CSI drivers.
  driver: own,
  // The parameters of a CSI driver can select any server, share or existing disk.
  driverOptions: (options, _, { driver }) =>
    driver === REPLICATED_DRIVER ? [] : [setting('hosts', 'options of a CSI driver', options)],
  group: volumeGroup,
  access: {
    scope: own,
    sharing: own,
    block: own,
    fsType: (type) =>
      ['ext4', 'xfs'].includes(type) ? [] : [setting('hosts', `the file system ${type}`)],
    mountFlags: (flags) => [setting('hosts', 'mount flags', flags)],
  },
  requiredBytes: own,
  limitBytes: own,
  requisite: { segments: own },
  preferred: { segments: own },
  secrets: { key: own, secret: volumeSecret },
  availability: own,
  // Control replaces the driver's id with the id of the stored snapshot.
  source: { volume: snapshotOrigin, snapshot: own, driverSnapshotId: own },
};

// ---- Functions that implement the permission rules in the tables above ----------------------

/**
 * Returns the permission rule for a string map, such as labels or driver options. `hasMeaning` selects the keys that
 * are denied if they have no entry in `rules`.
 */
function keys<Spec extends Named>(
  what: string,
  rules: KeyRules<Spec>,
  hasMeaning: (key: string, value: string) => boolean,
) {
  return (map: Strings, context: Context<Spec>): Finding[] =>
    Object.keys(map)
      .sort()
      .flatMap((key) => {
        const value = map[key] ?? '';
        const rule = entryOf(rules, key);
        if (rule !== undefined) return rule(value, context, map);
        return hasMeaning(key, value) ? [unclassified(`the ${what} ${key}`, value)] : [];
      });
}

function labels<Spec extends Named>(rules: KeyRules<Spec>) {
  return keys('label', rules, (label) => SHOAL_LABEL.test(label));
}

function serviceLabels(map: Strings, context: Context<ServiceSpec>): Finding[] {
  const autoscale = specInLabels(map);
  const hasMeaning = (label: string) =>
    (SHOAL_LABEL.test(label) && !isRouteLabel(label)) ||
    (label.startsWith(CRON_PREFIX) && isJob(context.spec));
  return [
    ...keys('label', SERVICE_LABELS, hasMeaning)(map, context),
    // Validation rejects unknown autoscale labels, and the autoscaler ignores labels that it cannot parse.
    ...(autoscale ? classify(AUTOSCALE, autoscale, context) : []),
    ...routeLabels(context),
    ...driverService(context),
    ...(readsLabels(context) ? workload(map) : []),
  ];
}

/** `shoal migrate` acts on these labels with an administrator's permissions. */
function migrationMark(value: string): Finding[] {
  return [setting('admin', 'a label that is reserved for shoal migrate', value)];
}

function hostGrant(value: unknown, reason: string): Finding[] {
  return [...workload(value), grant('hosts', reason)];
}

function confinement(value: unknown): Finding[] {
  return value === 'default' ? [] : hostGrant(value, 'a non-default security profile');
}

function selinuxLabel(value: unknown): Finding[] {
  return hostGrant(value, 'SELinux labels other than the default');
}

/** The name and the labels of the secret select what the plugin reads, whatever the caller's scope is. */
function secretDriver(): Finding[] {
  return [wholeObject('hosts', 'a value from a secret driver')];
}
