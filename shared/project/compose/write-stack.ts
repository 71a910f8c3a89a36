import type { ClusterVolumeBody } from '../../docker/api/cluster-volume.ts';
import type { StringMap } from '../../docker/api/common.ts';
import type {
  ContainerSpecJson,
  FileReferenceJson,
  MountJson,
  PortJson,
  ResourcesJson,
  ServiceSpecJson,
  UpdateConfigJson,
} from '../../docker/api/service-spec.ts';
import { formatSingleUnitDuration } from '../../docker/duration.ts';
import { isSameImageName, withoutDigest, withTag } from '../../docker/reference.ts';
import { formatExactSize } from '../../docker/size.ts';
import {
  AVAILABILITY_GROUP_LABEL,
  BUILD_INPUTS_LABEL,
  IMAGE_PULLED_AT_LABEL,
  MAY_FINISH_LABEL,
  STACK_IMAGE_LABEL,
  STACK_LABEL,
  STACK_MEANING_LABEL,
} from '../../labels/names.ts';
import { hostAddressesOf } from '../../model/network/port-address.ts';
import { hasHealthcheck, mayFinish } from '../../model/service/lifecycle.ts';
import { groupOfSource } from '../../model/volume/cluster-mounts.ts';
import { withOptionKeys } from './container-options.ts';
import { escaped } from './interpolate.ts';
import { type MeaningOf, withoutLifecycle, writableMeanings } from './meaning.ts';
import { BIND_RECURSIVE, hasTmpfsOptions } from './mount-options.ts';
import { writePreStart } from './pre-start.ts';
import { writePrivilegesAndSwap } from './privileges.ts';
import { isTree, type Tree } from './reader.ts';
import { withoutDefaults } from './without-defaults.ts';
import { writeClusterVolume } from './x-cluster-spec.ts';

/**
 * Generates a Compose file from running services. `readStack` converts it back to the same specs, except for settings
 * that Compose cannot express. The file declares every network, volume, secret and config that the services refer to.
 * `volumes` provides the settings of cluster volumes, which are not part of their mounts. `meaningOf` is the meaning with
 * which the file will be read.
 */
export function writeStack(
  services: readonly ServiceSpecJson[],
  stack: string,
  networkName: (id: string) => string,
  volumes: readonly ClusterVolumeBody[] = [],
  meaningOf: MeaningOf = writableMeanings(services, stack),
): Tree {
  const keyOf = (service: string) =>
    services.some(({ Name }) => Name === service) ? shortName(service, stack) : undefined;
  const parts = new Parts(stack, volumes);
  const written = services.map(withoutDefaults).map((spec) => {
    const name = shortName(spec.Name, stack);
    const meaning = meaningOf(name);
    const write = meaning === 'compose' ? lifecycleTree : serviceTree;
    const service = write(name, spec, parts, networkName);
    return [name, meaning === 'swarm' ? service : tree(withOptionKeys(service, keyOf))] as const;
  });
  return escapedTree({ services: Object.fromEntries(written), ...parts.trees() }) as Tree;
}

function shortName(name: string, stack: string): string {
  return stack !== '' && name.startsWith(`${stack}_`) ? name.slice(stack.length + 1) : name;
}

type Kind = 'networks' | 'volumes' | 'secrets' | 'configs';

/** Collects the top-level networks, volumes, secrets and configs that the services refer to. */
class Parts {
  readonly #stack: string;
  readonly #volumes: readonly ClusterVolumeBody[];
  readonly #found = new Map<Kind, Map<string, Tree>>();

  constructor(stack: string, volumes: readonly ClusterVolumeBody[]) {
    this.#stack = stack;
    this.#volumes = volumes;
  }

  /** Declares the cluster volumes that a mount's source selects, and returns the source for the Compose file. */
  clusterSource(source: string): string | undefined {
    const group = groupOfSource(source);
    if (group === undefined) {
      const volume = this.#volumes.find(({ Name }) => Name === source);
      return volume && this.#clusterVolume(volume);
    }
    for (const volume of this.#volumes) {
      const isOwn = volume.Labels[STACK_LABEL] === this.#stack;
      if (isOwn && volume.ClusterVolumeSpec.Group === group) this.#clusterVolume(volume);
    }
    return source;
  }

  #clusterVolume(volume: ClusterVolumeBody): string {
    const options = deepTree({ ...writeClusterVolume(volume), labels: withoutOwn(volume.Labels) });
    return this.keyOf('volumes', volume.Name, options, volume.Labels);
  }

  /**
   * Declares an object and returns its key in the Compose file, which is its name without the stack prefix. `labels`
   * identify an object that belongs to the stack but has a custom name.
   */
  keyOf(kind: Kind, name: string, options: Tree = {}, labels: StringMap = {}): string {
    if (this.#stack === '') return name;
    const key = shortName(name, this.#stack);
    const isOwn = key !== name && (kind === 'networks' || kind === 'volumes');
    const all = this.#found.get(kind) ?? new Map<string, Tree>();
    this.#found.set(kind, all);
    if (isOwn) all.set(key, options);
    else if (labels[STACK_LABEL] === this.#stack) all.set(key, { name, ...options });
    else all.set(key, { external: true, ...(key !== name && { name }) });
    return key;
  }

  trees(): Tree {
    const isPlain = ([key, tree]: readonly [string, Tree]) =>
      key === 'default' && Object.keys(tree).length === 0;
    const entries = [...this.#found].map(([kind, all]) => {
      return [kind, Object.fromEntries([...all].filter((each) => !isPlain(each)))] as const;
    });
    return Object.fromEntries(entries.filter(([, all]) => Object.keys(all).length > 0));
  }
}

/** Returns the fields without those that are undefined or empty. */
function tree(fields: Readonly<Record<string, unknown>>): Tree {
  return Object.fromEntries(
    Object.entries(fields).filter(([, value]) => {
      if (Array.isArray(value)) return value.length > 0;
      return isTree(value) ? Object.keys(value).length > 0 : value !== undefined && value !== '';
    }),
  );
}

/** Like `tree`, at every depth. */
function deepTree(fields: Tree): Tree {
  const entries = Object.entries(fields).map(([key, each]) => [
    key,
    isTree(each) ? deepTree(each) : each,
  ]);
  return tree(Object.fromEntries(entries));
}

/** Like `serviceTree`, for the meaning that derives the labels of the life cycle from the file. */
function lifecycleTree(...[name, spec, ...others]: Parameters<typeof serviceTree>): Tree {
  const { Labels, Mode, TaskTemplate } = spec;
  const isJob = Mode.ReplicatedJob !== undefined || Mode.GlobalJob !== undefined;
  const isChecked = hasHealthcheck(TaskTemplate.ContainerSpec);
  const restartsAlways = !isJob && !TaskTemplate.RestartPolicy && !mayFinish(Labels) && !isChecked;
  const plain = withoutLifecycle(spec);
  // A deployed service can have both the label and a health check, which a file has to state explicitly.
  const kept = isChecked && mayFinish(Labels) && { [MAY_FINISH_LABEL]: 'true' };
  return {
    ...serviceTree(name, { ...plain, Labels: { ...plain.Labels, ...kept } }, ...others),
    ...(restartsAlways && { restart: 'always' }),
  };
}

function serviceTree(
  name: string,
  spec: ServiceSpecJson,
  parts: Parts,
  networkName: (id: string) => string,
): Tree {
  const { TaskTemplate: task, EndpointSpec: endpoint } = spec;
  const container = task.ContainerSpec ?? {};
  const networks = (task.Networks ?? []).map(({ Target = '', Aliases = [], DriverOpts }) => {
    const key = parts.keyOf('networks', networkName(Target));
    // Clients append the service name to the aliases. Remove only that last occurrence, because the file may list the
    // name too.
    const aliases = Aliases.filter((_, index) => index !== Aliases.lastIndexOf(name));
    return [key, tree({ aliases, driver_opts: DriverOpts })] as const;
  });
  const { [AVAILABILITY_GROUP_LABEL]: group, ...labels } = spec.Labels ?? {};
  const isDefault = networks.length === 1 && networks[0]?.[0] === 'default';
  const hasOptions = networks.some(([, options]) => Object.keys(options).length > 0);
  return tree({
    image: imageOf(spec),
    ...containerTree(container, parts),
    ...writePrivilegesAndSwap(task),
    networks:
      isDefault && !hasOptions
        ? undefined
        : hasOptions
          ? Object.fromEntries(networks)
          : networks.map(([key]) => key),
    ports: (endpoint?.Ports ?? []).flatMap(portEntries),
    logging: tree({ driver: task.LogDriver?.Name, options: task.LogDriver?.Options }),
    pre_start: writePreStart(spec),
    deploy: deployTree({ ...spec, Labels: labels }),
    'x-availability-group': group,
  });
}

/** Returns the image name as written in the original Compose file, unless the image has been changed since. */
function imageOf({ Labels, TaskTemplate }: ServiceSpecJson): string | undefined {
  const named = Labels?.[STACK_IMAGE_LABEL];
  const image = TaskTemplate.ContainerSpec?.Image;
  const live = image === undefined ? undefined : withoutDigest(image);
  const isSame = named !== undefined && isSameImageName(withoutDigest(withTag(named)), live ?? '');
  return isSame ? named : live;
}

const OWN_LABELS = [
  STACK_LABEL,
  STACK_IMAGE_LABEL,
  STACK_MEANING_LABEL,
  IMAGE_PULLED_AT_LABEL,
  BUILD_INPUTS_LABEL,
];

function withoutOwn(labels: StringMap = {}): StringMap {
  return Object.fromEntries(Object.entries(labels).filter(([key]) => !OWN_LABELS.includes(key)));
}

function containerTree(container: ContainerSpecJson, parts: Parts): Tree {
  const { Healthcheck: health, DNSConfig: dns, Mounts: mounts = [] } = container;
  return {
    entrypoint: container.Command,
    command: container.Args,
    hostname: container.Hostname,
    environment: environment(container.Env ?? []),
    working_dir: container.Dir,
    user: container.User,
    group_add: container.Groups,
    oom_score_adj: container.OomScoreAdj || undefined,
    labels: withoutOwn(container.Labels),
    stop_signal: container.StopSignal,
    stop_grace_period: duration(container.StopGracePeriod),
    tty: container.TTY,
    stdin_open: container.OpenStdin,
    read_only: container.ReadOnly,
    init: container.Init,
    extra_hosts: (container.Hosts ?? []).map((line) => {
      const [address, name] = line.split(/\s+/);
      return `${name}:${address}`;
    }),
    dns: dns?.Nameservers,
    dns_search: dns?.Search,
    dns_opt: dns?.Options,
    sysctls: container.Sysctls,
    cap_add: container.CapabilityAdd,
    cap_drop: container.CapabilityDrop,
    ulimits: Object.fromEntries(
      (container.Ulimits ?? []).map(({ Name, Soft, Hard }) => [
        Name,
        Soft === Hard ? Soft : { soft: Soft, hard: Hard },
      ]),
    ),
    healthcheck: health && {
      ...(health.Test?.[0] === 'NONE'
        ? { disable: true }
        : tree({
            test: health.Test?.[0] === 'CMD-SHELL' ? health.Test[1] : health.Test,
            interval: duration(health.Interval),
            timeout: duration(health.Timeout),
            start_period: duration(health.StartPeriod),
            start_interval: duration(health.StartInterval),
            retries: health.Retries,
          })),
    },
    volumes: mounts.filter((each) => !hasTmpfsOptions(each)).map((each) => mount(each, parts)),
    tmpfs: mounts.filter(hasTmpfsOptions).map(shortTmpfs),
    secrets: (container.Secrets ?? []).map((each) => file('secrets', each, parts)),
    configs: (container.Configs ?? []).map((each) => file('configs', each, parts)),
  };
}

/** Writes the environment as a mapping, or as a list if a name occurs more than once. */
function environment(lines: readonly string[]): unknown {
  const pairs = lines.map((line) => {
    const at = line.indexOf('=');
    return at < 0 ? [line, null] : [line.slice(0, at), line.slice(at + 1)];
  });
  const map = Object.fromEntries(pairs);
  return Object.keys(map).length === lines.length ? map : lines;
}

function mount(each: MountJson, parts: Parts): unknown {
  const { Type = 'volume', Source = '', Target = '', ReadOnly, BindOptions: bind } = each;
  const driver = each.VolumeOptions?.DriverConfig;
  const isNamed = ['volume', 'cluster'].includes(Type) && Source !== '';
  const source = isNamed
    ? (parts.clusterSource(Source) ??
      parts.keyOf(
        'volumes',
        Source,
        tree({
          driver: driver?.Name,
          driver_opts: driver?.Options,
          labels: withoutOwn(each.VolumeOptions?.Labels),
        }),
        each.VolumeOptions?.Labels,
      ))
    : Source;
  const volume = tree({
    nocopy: each.VolumeOptions?.NoCopy || undefined,
    subpath: each.VolumeOptions?.Subpath,
  });
  const options = {
    consistency: each.Consistency,
    bind: tree({
      propagation: bind?.Propagation,
      create_host_path: bind?.CreateMountpoint || undefined,
      recursive: BIND_RECURSIVE.find(([, field]) => bind?.[field])?.[0],
    }),
    volume,
  };
  const isPlain = Object.keys(tree(options)).length === 0 && !/[:,]/.test(Source + Target);
  if (isPlain && ((Type === 'volume' && source !== '') || Type === 'bind')) {
    return `${source}:${Target}${ReadOnly ? ':ro' : ''}`;
  }
  return tree({
    type: Type,
    source,
    target: Target,
    read_only: ReadOnly,
    ...options,
    tmpfs: tree({ size: each.TmpfsOptions?.SizeBytes, mode: octal(each.TmpfsOptions?.Mode) }),
  });
}

function shortTmpfs({ Target, ReadOnly, TmpfsOptions }: MountJson): string {
  const { SizeBytes, Mode, Options = [] } = TmpfsOptions ?? {};
  const words = [
    ...(ReadOnly ? ['ro'] : []),
    ...(SizeBytes ? [`size=${SizeBytes}`] : []),
    ...(Mode ? [`mode=${octal(Mode)}`] : []),
    ...Options.map((option) => option.join('=')),
  ];
  return `${Target}:${words.join(',')}`;
}

function octal(mode: number | undefined): string | undefined {
  return mode ? mode.toString(8) : undefined;
}

function file(kind: 'secrets' | 'configs', reference: FileReferenceJson, parts: Parts): unknown {
  const name = reference.SecretName ?? reference.ConfigName ?? '';
  const key = parts.keyOf(kind, name);
  const { Name = '', UID = '0', GID = '0', Mode = 0o444 } = reference.File ?? {};
  const isUsual = Name === key;
  if (isUsual && UID === '0' && GID === '0' && Mode === 0o444) return key;
  return tree({
    source: key,
    target: Name,
    uid: UID === '0' ? undefined : UID,
    gid: GID === '0' ? undefined : GID,
    mode: Mode === 0o444 ? undefined : Mode,
  });
}

function portEntries(given: PortJson): unknown[] {
  const addresses = hostAddressesOf({ name: given.Name });
  return addresses.length === 0
    ? [port(given, '')]
    : addresses.map((address) => port(given, address));
}

function port(
  { Protocol = 'tcp', TargetPort, PublishedPort, PublishMode }: PortJson,
  address: string,
): unknown {
  if (PublishMode === 'host') {
    return tree({
      host_ip: address,
      target: TargetPort,
      published: PublishedPort,
      protocol: Protocol === 'tcp' ? undefined : Protocol,
      mode: 'host',
    });
  }
  const suffix = Protocol === 'tcp' ? '' : `/${Protocol}`;
  if (address !== '') return `${address}:${PublishedPort || ''}:${TargetPort}${suffix}`;
  return `${PublishedPort ? `${PublishedPort}:` : ''}${TargetPort}${suffix}`;
}

function deployTree(spec: ServiceSpecJson): Tree {
  const { Resources, RestartPolicy: restart, Placement: placement } = spec.TaskTemplate;
  return tree({
    ...modeTree(spec.Mode),
    endpoint_mode: spec.EndpointSpec?.Mode === 'dnsrr' ? 'dnsrr' : undefined,
    labels: withoutOwn(spec.Labels),
    resources: tree({
      limits: resources(Resources?.Limits),
      reservations: resources(Resources?.Reservations),
    }),
    restart_policy: tree({
      condition: restart?.Condition,
      delay: duration(restart?.Delay),
      max_attempts: restart?.MaxAttempts,
      window: duration(restart?.Window),
    }),
    placement: tree({
      constraints: placement?.Constraints,
      preferences: (placement?.Preferences ?? []).map(({ Spread }) => ({
        spread: Spread?.SpreadDescriptor,
      })),
      max_replicas_per_node: placement?.MaxReplicas || undefined,
    }),
    update_config: updateTree(spec.UpdateConfig),
    rollback_config: updateTree(spec.RollbackConfig),
  });
}

function modeTree(mode: ServiceSpecJson['Mode']): Tree {
  if (mode?.Global) return { mode: 'global' };
  if (mode?.GlobalJob) return { mode: 'global-job' };
  if (mode?.ReplicatedJob) {
    return { mode: 'replicated-job', replicas: mode.ReplicatedJob.TotalCompletions };
  }
  return { replicas: mode?.Replicated?.Replicas ?? 1 };
}

function updateTree(update: UpdateConfigJson | undefined): Tree {
  return tree({
    parallelism: update?.Parallelism,
    delay: duration(update?.Delay || undefined),
    failure_action: update?.FailureAction,
    monitor: duration(update?.Monitor || undefined),
    max_failure_ratio: update?.MaxFailureRatio || undefined,
    order: update?.Order,
  });
}

function resources(given: ResourcesJson | undefined): Tree {
  const generic = (given?.GenericResources ?? []).flatMap(({ DiscreteResourceSpec: discrete }) =>
    discrete ? { discrete_resource_spec: { kind: discrete.Kind, value: discrete.Value } } : [],
  );
  return tree({
    cpus: given?.NanoCPUs ? String(given.NanoCPUs / 1e9) : undefined,
    memory: given?.MemoryBytes ? sizeText(given.MemoryBytes) : undefined,
    pids: given?.Pids || undefined,
    generic_resources: generic,
  });
}

const sizeText = (bytes: number) => formatExactSize(bytes, ['', 'k', 'm', 'g']);

function duration(ns: number | undefined): string | undefined {
  return ns === undefined ? undefined : formatSingleUnitDuration(ns);
}

/** Escapes dollar signs in all strings, so that they are not interpolated when the file is loaded. */
function escapedTree(value: unknown): unknown {
  if (typeof value === 'string') return escaped(value);
  if (Array.isArray(value)) return value.map(escapedTree);
  if (!isTree(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, escapedTree(each)]));
}
