import { withoutPrefix } from '../../../shared/model/cidr.ts';
import type { HealthView } from '../../container/health-book.ts';
import type { ImageConfig } from '../../image/types.ts';
import type { DockerJson, StandaloneRecord } from '../../runtime/standalone-record.ts';
import type {
  ContainerConfig,
  ContainerEndpoint,
  ContainerMount,
  ContainerNetwork,
  ContainerState,
} from '../../runtime/types.ts';
import { humanDuration } from './human.ts';
import { healthcheckJson } from './image.ts';
import { rfc3339 } from './meta.ts';
import { portMapJson, portsJson } from './ports.ts';

/** A container as clients see it. */
export type ShownContainer = Readonly<{
  config: ContainerConfig;
  state: Omit<ContainerState, 'status'> &
    Readonly<{ status: ContainerState['status'] | 'restarting' }>;
}>;

/** Docker's word for where a container's network comes from. */
export function networkMode({ network, standalone }: ContainerConfig): string {
  if (standalone !== undefined) return String(standalone.hostConfig.NetworkMode ?? 'default');
  if (network.mode !== 'netns') return network.mode;
  return network.endpoints[0]?.networkName ?? 'default';
}

export function endpointsOf(network: ContainerNetwork): readonly ContainerEndpoint[] {
  return network.mode === 'netns' ? network.endpoints : [];
}

/** "Up 3 seconds (healthy)", "Exited (137) 2 minutes ago". */
export function statusText(
  state: ShownContainer['state'],
  nowMs: number,
  health: HealthView | undefined = undefined,
): string {
  const since = (ms: number) => humanDuration(Math.max(0, nowMs - ms));
  switch (state.status) {
    case 'running':
      return `Up ${since(state.startedAtMs)}${healthText(health)}`;
    case 'paused':
      return `Up ${since(state.startedAtMs)} (Paused)`;
    case 'restarting':
      return `Restarting (${state.exitCode}) ${since(state.finishedAtMs)} ago`;
    case 'exited':
      return `Exited (${state.exitCode}) ${since(state.finishedAtMs)} ago`;
    case 'dead':
      return 'Dead';
    default:
      return 'Created';
  }
}

function healthText(health: HealthView | undefined): string {
  if (health === undefined) return '';
  return health.status === 'starting' ? ' (health: starting)' : ` (${health.status})`;
}

/** One row of `GET /containers/json`. */
export function containerSummaryJson(
  { config, state }: ShownContainer,
  nowMs: number,
  image: ImageConfig | undefined,
  health: HealthView | undefined = undefined,
) {
  return {
    Id: config.id,
    Names: [`/${config.name}`],
    Image: config.image,
    ImageID: config.imageId,
    Command: [...config.entrypoint, ...config.cmd].join(' '),
    Created: Math.floor(config.createdAtMs / 1000),
    Ports: state.pid > 0 ? portsJson(config, exposedBy(config, image)) : [],
    Labels: config.labels,
    State: state.status,
    Status: statusText(state, nowMs, health),
    HostConfig: {
      NetworkMode: networkMode(config),
      ...(config.annotations && { Annotations: config.annotations }),
    },
    NetworkSettings: { Networks: networksJson(config, state.pid > 0) },
    Mounts: config.mounts.filter((mount) => mount.type !== 'tmpfs').map(mountPointJson),
  };
}

/** Ports that a container says it listens on, whether or not they are published. */
function exposedBy({ standalone }: ContainerConfig, image: ImageConfig | undefined) {
  const own = standalone?.config.ExposedPorts;
  return own === undefined ? (image?.exposedPorts ?? []) : Object.keys(own ?? {});
}

/** What inspect shows beside what a container is and does. */
export type ContainerFacts = Readonly<{
  health?: HealthView | undefined;
  /** The folder of its log, hosts and other files. */
  folder?: string;
  execIds?: readonly string[];
  /** The program that makes this host's containers. */
  ociRuntime?: string;
}>;

/** `GET /containers/{id}/json`. */
export function containerJson(
  { config, state }: ShownContainer,
  image: ImageConfig | undefined,
  { health, folder = '', execIds = [], ociRuntime = 'runc' }: ContainerFacts = {},
) {
  const [path = '', ...args] = [...config.entrypoint, ...config.cmd];
  const isUp = state.pid > 0;
  const portMap = portMapJson(config, exposedBy(config, image));
  const endpoint = endpointsOf(config.network).find(() => isUp);
  const isRestarting = state.status === 'restarting';
  const file = (name: string) => folder && `${folder}/${name}`;
  return {
    Id: config.id,
    Created: rfc3339(config.createdAtMs),
    Path: path,
    Args: args,
    State: {
      Status: state.status,
      // One that waits to be started again counts as running.
      Running: state.status === 'running' || state.status === 'paused' || isRestarting,
      Paused: state.status === 'paused',
      Restarting: isRestarting,
      OOMKilled: state.oomKilled,
      Dead: state.status === 'dead',
      Pid: state.pid,
      ExitCode: state.exitCode,
      Error: state.error,
      StartedAt: rfc3339(state.startedAtMs),
      FinishedAt: rfc3339(state.finishedAtMs),
      ...(health && { Health: healthJson(health) }),
    },
    Image: config.imageId,
    ResolvConfPath: file('resolv.conf'),
    HostnamePath: file('hostname'),
    HostsPath: file('hosts'),
    LogPath: config.logDriver === 'none' ? '' : file('logs/log'),
    Name: `/${config.name}`,
    RestartCount: config.standalone?.restartCount ?? 0,
    Driver: 'overlayfs',
    Platform: 'linux',
    MountLabel: '',
    ProcessLabel: '',
    AppArmorProfile: config.security?.apparmor ?? '',
    ExecIDs: execIds.length > 0 ? execIds : null,
    HostConfig: config.standalone?.hostConfig ?? hostConfigJson(config, ociRuntime),
    GraphDriver: { Name: 'overlayfs', Data: null },
    Mounts: config.mounts.filter((mount) => mount.type !== 'tmpfs').map(mountPointJson),
    Config: config.standalone?.config ?? taskConfigJson(config, portMap, health),
    NetworkSettings: {
      Bridge: '',
      SandboxID: isUp ? config.id : '',
      SandboxKey: isUp && config.network.mode === 'netns' ? config.network.path : '',
      Ports: isUp ? portMap : {},
      HairpinMode: false,
      LinkLocalIPv6Address: '',
      LinkLocalIPv6PrefixLen: 0,
      SecondaryIPAddresses: null,
      SecondaryIPv6Addresses: null,
      // Of the default bridge, for clients that know no other network.
      ...defaultEndpointJson(endpoint?.networkName === DEFAULT_BRIDGE ? endpoint : undefined),
      MacAddress: endpoint?.macAddress ?? '',
      Networks: networksJson(config, isUp),
    },
  };
}

const DEFAULT_BRIDGE = 'bridge';

function defaultEndpointJson(endpoint: ContainerEndpoint | undefined) {
  return { EndpointID: endpoint?.endpointId ?? '', ...addressesJson(endpoint) };
}

function addressesJson(endpoint: ContainerEndpoint | undefined) {
  const [address = '', prefix = '0'] = endpoint?.address.split('/') ?? [];
  const [address6 = '', prefix6 = '0'] = endpoint?.address6?.split('/') ?? [];
  return {
    Gateway: endpoint?.gateway ?? '',
    IPAddress: address,
    IPPrefixLen: Number(prefix),
    IPv6Gateway: endpoint?.gateway6 ?? '',
    GlobalIPv6Address: address6,
    GlobalIPv6PrefixLen: Number(prefix6),
  };
}

/** What the container of a task was asked to run. */
function taskConfigJson(
  config: ContainerConfig,
  portMap: ReturnType<typeof portMapJson>,
  health: HealthView | undefined,
) {
  return {
    Hostname: config.hostname,
    Domainname: '',
    User: config.user,
    AttachStdin: false,
    AttachStdout: false,
    AttachStderr: false,
    ...(Object.keys(portMap).length > 0 && {
      ExposedPorts: Object.fromEntries(Object.keys(portMap).map((port) => [port, {}])),
    }),
    Tty: config.tty,
    OpenStdin: config.openStdin,
    StdinOnce: false,
    Env: config.env,
    Cmd: config.cmd.length > 0 ? config.cmd : null,
    ...(health && { Healthcheck: healthcheckJson(health.check) }),
    Image: config.image,
    Volumes: null,
    WorkingDir: config.workingDir,
    Entrypoint: config.entrypoint.length > 0 ? config.entrypoint : null,
    OnBuild: null,
    Labels: config.labels,
    ...(config.stopSignal !== '' && { StopSignal: config.stopSignal }),
    StopTimeout: Math.ceil(config.stopGraceMs / 1000),
  };
}

function healthJson({ status, failingStreak, log }: HealthView) {
  return {
    Status: status,
    FailingStreak: failingStreak,
    Log: log.map((probe) => ({
      Start: rfc3339(probe.startedAtMs),
      End: rfc3339(probe.endedAtMs),
      ExitCode: probe.exitCode,
      Output: probe.output,
    })),
  };
}

/** A container that does not run has no addresses, but the networks that it will get them on. */
function networksJson(config: ContainerConfig, isUp: boolean) {
  const { network, standalone } = config;
  const asked = standalone && networksAsked(standalone, networkMode(config));
  const request = (name: string, id = '') => endpointAsked(standalone?.networkingConfig, name, id);
  if (network.mode !== 'netns') {
    return { [network.mode]: endpointJson(config, undefined) };
  }
  const wired = isUp || asked === undefined ? network.endpoints : [];
  return Object.fromEntries([
    ...(isUp ? [] : (asked ?? [])).map((name) => {
      // Compose makes a container anew that is on another network than the one of now.
      const last = network.endpoints.find(({ networkName }) => networkName === name);
      const shown = { ...endpointJson(config, undefined), NetworkID: last?.networkId ?? '' };
      return [name, { ...shown, ...request(name) }];
    }),
    ...wired.map((endpoint) => {
      const { networkName: name, networkId } = endpoint;
      return [name, { ...endpointJson(config, endpoint), ...request(name, networkId) }];
    }),
  ]);
}

/** Addresses and names that a client chose, as it gave them; nothing of those that it left open. */
function endpointAsked(networkingConfig: DockerJson | undefined, name: string, id: string) {
  const all = networkingConfig?.EndpointsConfig as Record<string, AskedEndpoint> | undefined;
  const { IPAMConfig, Links, Aliases, MacAddress, DriverOpts } = all?.[name] ?? all?.[id] ?? {};
  const addresses = Object.entries(IPAMConfig ?? {}).filter(([, value]) => value?.length);
  return {
    ...(addresses.length > 0 && { IPAMConfig: Object.fromEntries(addresses) }),
    ...(Links?.length && { Links }),
    ...(Aliases?.length && { Aliases }),
    ...(MacAddress && { MacAddress }),
    ...(Object.keys(DriverOpts ?? {}).length > 0 && { DriverOpts }),
  };
}

type AskedEndpoint = Readonly<{
  IPAMConfig?: Readonly<Record<string, string | readonly string[]>> | null;
  Links?: readonly string[] | null;
  Aliases?: readonly string[] | null;
  MacAddress?: string;
  DriverOpts?: Readonly<Record<string, string>> | null;
}>;

/** Names of the networks that it was asked to be on; none in another container's namespace. */
function networksAsked(
  { networkingConfig, isOffNetworks }: StandaloneRecord,
  mode: string,
): string[] {
  if (mode.startsWith('container:') || isOffNetworks) return [];
  const named = Object.keys(networkingConfig.EndpointsConfig ?? {}).map((name) =>
    name === 'default' ? DEFAULT_BRIDGE : name,
  );
  return named.length > 0 ? named : [mode];
}

function endpointJson(config: ContainerConfig, endpoint: ContainerEndpoint | undefined) {
  const address = withoutPrefix(endpoint?.address ?? '');
  const isTask = config.standalone === undefined;
  const names = isTask ? [config.name, config.id.slice(0, 12)] : (endpoint?.dnsNames ?? null);
  return {
    IPAMConfig: endpoint === undefined || !isTask ? null : { IPv4Address: address },
    Links: null,
    Aliases: endpoint?.aliases.length === 0 ? null : (endpoint?.aliases ?? null),
    MacAddress: endpoint?.macAddress ?? '',
    DriverOpts: null,
    GwPriority: 0,
    NetworkID: endpoint?.networkId ?? '',
    EndpointID: endpoint === undefined ? '' : (endpoint.endpointId ?? config.id),
    ...addressesJson(endpoint),
    DNSNames: endpoint === undefined ? null : names,
  };
}

function mountPointJson(mount: ContainerMount) {
  const common = { Type: mount.type, Destination: mount.target, RW: !mount.readOnly };
  switch (mount.type) {
    case 'bind':
      return {
        ...common,
        Source: mount.source,
        Mode: '',
        Propagation: mount.propagation || 'rprivate',
      };
    case 'volume':
      return {
        ...common,
        Name: mount.name,
        Source: mount.source,
        Driver: mount.driver || 'local',
        Mode: 'z',
        Propagation: '',
      };
    default:
      return { ...common, Source: '', Mode: '', Propagation: '' };
  }
}

function hostConfigMount(mount: ContainerMount) {
  return {
    Type: mount.type,
    ...(mount.type === 'bind' && { Source: mount.source }),
    ...(mount.type === 'volume' && { Source: mount.name }),
    Target: mount.target,
    ...(mount.readOnly && { ReadOnly: true }),
    ...(mount.type === 'tmpfs' && {
      TmpfsOptions: { SizeBytes: mount.sizeBytes, Mode: mount.mode },
    }),
  };
}

function securityOptions({ security = {} }: ContainerConfig): string[] | null {
  const { noNewPrivileges, seccomp, apparmor, labels = [] } = security;
  const options = [
    ...(noNewPrivileges ? ['no-new-privileges'] : []),
    ...(seccomp ? [`seccomp=${seccomp}`] : []),
    ...(apparmor ? [`apparmor=${apparmor}`] : []),
    ...labels.map((label) => `label=${label}`),
  ];
  return options.length > 0 ? options : null;
}

function hostConfigJson(config: ContainerConfig, ociRuntime: string) {
  const { resources } = config;
  return {
    Binds: null,
    ContainerIDFile: '',
    LogConfig: {
      Type: config.logDriver ?? 'json-file',
      Config:
        config.logDriver === 'none'
          ? {}
          : (config.logOptions ?? {
              'max-size': String(config.logMaxBytes),
              'max-file': String(config.logMaxFiles),
            }),
    },
    NetworkMode: networkMode(config),
    PortBindings: portMapJson(config, [], ''),
    RestartPolicy: { Name: 'no', MaximumRetryCount: 0 },
    AutoRemove: false,
    VolumeDriver: '',
    VolumesFrom: null,
    ConsoleSize: [0, 0],
    CapAdd: config.capabilityAdd.length > 0 ? config.capabilityAdd : null,
    CapDrop: config.capabilityDrop.length > 0 ? config.capabilityDrop : null,
    CgroupnsMode: 'host',
    Dns: null,
    DnsOptions: null,
    DnsSearch: null,
    ExtraHosts: null,
    GroupAdd: config.groups.length > 0 ? config.groups : null,
    IpcMode: 'private',
    Cgroup: '',
    Links: null,
    OomScoreAdj: config.oomScoreAdj,
    PidMode: '',
    Privileged: false,
    PublishAllPorts: false,
    ReadonlyRootfs: config.readOnly,
    SecurityOpt: securityOptions(config),
    UTSMode: '',
    UsernsMode: '',
    ShmSize: 67_108_864,
    Sysctls: config.sysctls,
    Runtime: ociRuntime,
    Isolation: '',
    CpuShares: 0,
    Memory: resources.memoryBytes,
    NanoCpus: resources.nanoCpus,
    CgroupParent: '',
    MemoryReservation: resources.memoryReservationBytes,
    MemorySwap: resources.memorySwapBytes ?? 0,
    MemorySwappiness: resources.memorySwappiness ?? null,
    OomKillDisable: null,
    PidsLimit: resources.pids > 0 ? resources.pids : null,
    Ulimits: config.ulimits.map(({ name, soft, hard }) => ({ Name: name, Soft: soft, Hard: hard })),
    Init: config.init,
    Mounts: config.mounts.map(hostConfigMount),
    MaskedPaths: null,
    ReadonlyPaths: null,
  };
}
