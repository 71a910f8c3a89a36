import { humanDuration } from '../../../../shared/docker/duration.ts';
import type { HealthView } from '../../../containers/common/health-store.ts';
import type { ContainerConfig, ContainerState } from '../../../containers/runtime/types.ts';
import type { ImageConfig } from '../../../image/types.ts';
import type { Call } from '../../http/http.ts';
import type { HostFacts } from '../types.ts';
import { MAX_MINOR } from '../version.ts';
import { mountPointsJson, shownHostConfig } from './container-host-config.ts';
import {
  networkMode,
  networkSettingsJson,
  networksJson,
  requestedMacAddress,
} from './container-networks.ts';
import { healthcheckJson } from './image.ts';
import { rfc3339 } from './meta.ts';
import { portMapJson, portsJson } from './ports.ts';

/** A container as clients see it. */
export type ShownContainer = Readonly<{
  config: ContainerConfig;
  state: Omit<ContainerState, 'status'> &
    Readonly<{ status: ContainerState['status'] | 'restarting' }>;
}>;

/** Returns the status column of `docker ps`, such as "Up 3 seconds (healthy)" or "Exited (137) 2 minutes ago". */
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

/** Returns the ports that `docker ps` shows and filters by. A container that is not running has none. */
export function openPortsJson({ config, state }: ShownContainer, image: ImageConfig | undefined) {
  return state.pid > 0 ? portsJson(config, reachablePorts(config, image)) : [];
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
    Command: [...config.entrypoint, ...config.cmd]
      .map((word, i) => (i > 0 && word.includes(' ') ? `'${word}'` : word))
      .join(' '),
    Created: Math.floor(config.createdAtMs / 1000),
    Ports: openPortsJson({ config, state }, image),
    Labels: config.labels,
    State: state.status,
    Status: statusText(state, nowMs, health),
    HostConfig: {
      NetworkMode: networkMode(config),
      ...(config.annotations && { Annotations: config.annotations }),
    },
    NetworkSettings: { Networks: networksJson({ config, state }, MAX_MINOR) },
    Mounts: mountPointsJson(config),
  };
}

/** Returns the ports that a container exposes, whether or not they are published. */
function exposedBy({ standalone }: ContainerConfig, image: ImageConfig | undefined) {
  const own = standalone?.config.ExposedPorts;
  return own === undefined ? (image?.exposedPorts ?? []) : Object.keys(own ?? {});
}

/** Returns the exposed ports, unless the container was run without a network of its own. */
function reachablePorts(config: ContainerConfig, image: ImageConfig | undefined) {
  const isHidden = config.standalone && /^(host|none|container:.*)$/.test(networkMode(config));
  return isHidden ? [] : exposedBy(config, image);
}

/** Data that inspect needs in addition to the container's configuration and state. */
export type ContainerFacts = Readonly<{
  health?: HealthView | undefined;
  /** Directory that contains the container's log, hosts file and other files. */
  folder?: string;
  execIds?: readonly string[];
  /** Name of this host's OCI runtime. */
  ociRuntime?: string;
  cgroupVersion?: HostFacts['cgroupVersion'];
  /** The AppArmor profile of the container's current or last run. */
  apparmorProfile?: string | undefined;
  version?: Pick<Call, 'api' | 'hasVersion'>;
}>;

/** Returns the response of `GET /containers/{id}/json`. */
export function containerJson(
  { config, state }: ShownContainer,
  image: ImageConfig | undefined,
  {
    health,
    folder = '',
    execIds = [],
    ociRuntime = 'runc',
    cgroupVersion = 2,
    apparmorProfile = '',
    version = { api: MAX_MINOR, hasVersion: true },
  }: ContainerFacts = {},
) {
  const [path = '', ...args] = [...config.entrypoint, ...config.cmd];
  const portMap = portMapJson(config, reachablePorts(config, image));
  const macAddress = requestedMacAddress(config);
  const isRestarting = state.status === 'restarting';
  const hasStarted = state.startedAtMs > 0;
  const file = (name: string) => folder && `${folder}/${name}`;
  return {
    Id: config.id,
    Created: rfc3339(config.createdAtMs),
    Path: path,
    Args: args,
    State: {
      Status: state.status,
      // A container that is waiting to restart counts as running.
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
    RestartCount: config.standalone?.restartCount ?? config.runs?.restarts ?? 0,
    Driver: 'overlayfs',
    Platform: 'linux',
    MountLabel: '',
    ProcessLabel: '',
    // As in Docker, the field shows the requested profile until the first start.
    AppArmorProfile: hasStarted ? apparmorProfile : (config.security?.apparmor ?? ''),
    ExecIDs: execIds.length > 0 ? execIds : null,
    HostConfig: shownHostConfig(config, ociRuntime, cgroupVersion, hasStarted),
    GraphDriver: { Name: 'overlayfs', Data: null },
    Mounts: mountPointsJson(config),
    Config: {
      // Docker omits the default stop signal. Requests without an API version in the path still receive it, as in
      // earlier Shoal releases.
      ...(!version.hasVersion && { StopSignal: config.stopSignal }),
      ...(config.standalone?.config ?? taskConfigJson(config, image, health)),
      ...(macAddress && { MacAddress: macAddress }),
    },
    NetworkSettings: networkSettingsJson({ config, state }, portMap, version.api),
  };
}

/** Returns the `Config` field for a task's container. */
function taskConfigJson(
  config: ContainerConfig,
  image: ImageConfig | undefined,
  health: HealthView | undefined,
) {
  const portMap = portMapJson(config, exposedBy(config, image));
  const isOfImage = (entry: string) => image?.env.includes(entry) ?? false;
  const isDefaultSignal = ['', 'SIGTERM'].includes(config.stopSignal) && !image?.stopSignal;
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
    // Docker lists the service's variables before those of the image.
    Env: config.env.toSorted((a, b) => Number(isOfImage(a)) - Number(isOfImage(b))),
    Cmd: config.cmd.length > 0 ? config.cmd : null,
    ...(health && { Healthcheck: healthcheckJson(health.check) }),
    Image: config.image,
    Volumes: null,
    WorkingDir: config.workingDir,
    Entrypoint: config.entrypoint.length > 0 ? config.entrypoint : null,
    OnBuild: null,
    Labels: config.labels,
    ...(!isDefaultSignal && { StopSignal: config.stopSignal }),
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
