import { DRILL_TEXT } from '../../../../shared/backups/messages.ts';
import {
  DETACHED_MANAGER,
  IDENTIFY_HEADER,
  identityHeaders,
} from '../../../../shared/docker/api/identity.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { ClusterInfo } from '../../../../shared/gen/shoal/v1/control.ts';
import { LOG_DRIVERS } from '../../../../shared/model/logging/log-driver.ts';
import { parseCidr } from '../../../../shared/model/network/cidr.ts';
import { withoutCredentials } from '../../../../shared/model/network/http-proxy.ts';
import { limitWarnings } from '../../../containers/runtime/cgroups/cgroup-limits.ts';
import { CDI_DIRS } from '../../../containers/runtime/spec/cdi.ts';
import type { Container } from '../../../containers/runtime/types.ts';
import type { Volume } from '../../../containers/volume/types.ts';
import { imageSizes } from '../../../image/sizes.ts';
import { type Call, HttpError, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import { daemonIdentity } from '../cluster-check.ts';
import { containerSizes } from '../containers/container-sizes.ts';
import type { EngineDeps } from '../deps.ts';
import { cacheJson } from '../json/build-cache.ts';
import { clusterJson } from '../json/cluster.ts';
import { containerSummaryJson } from '../json/container.ts';
import { imageSummaryJson } from '../json/image.ts';
import { genericResource } from '../json/task-spec.ts';
import { volumeJson } from '../json/volume.ts';
import type { HostFacts, LocalNodeStatus } from '../types.ts';
import { API_VERSION, ENGINE_VERSION, MIN_API_VERSION, removedIn } from '../version.ts';
import { authenticate } from './auth.ts';
import { withDeadline } from './common.ts';
import { volumeUsers } from './volumes.ts';

type Deps = Pick<
  EngineDeps,
  | 'builder'
  | 'cdiDevices'
  | 'clock'
  | 'disk'
  | 'apparmor'
  | 'host'
  | 'images'
  | 'membership'
  | 'networks'
  | 'plugins'
  | 'runtime'
  | 'volumeClaims'
  | 'volumes'
>;

/** How long `docker info` waits for a manager that may have lost its quorum. */
const CLUSTER_INFO_MS = 3000;

export function systemRoutes(deps: Deps): Route[] {
  return [
    ['GET /_ping', (call) => ping(deps, call, 'OK')],
    ['HEAD /_ping', (call) => ping(deps, call, '')],
    ['GET /version', () => json(versionJson(deps))],
    ['GET /info', async (call) => json(await infoJson(deps, call))],
    ['GET /system/df', async (call) => json(await diskUsageJson(deps, call))],
    ['POST /auth', (call) => authenticate(deps, call)],
  ];
}

/** The `Swarm` header of a ping. */
export function swarmHeader(localStatus: LocalNodeStatus): string {
  if (localStatus.localState !== 'active') return localStatus.localState;
  return localStatus.isManager ? 'active/manager' : 'active/worker';
}

async function ping({ membership }: Deps, call: Call, body: string): Promise<Reply> {
  const localStatus = membership.localStatus();
  // Shoal's client then chooses another manager. Docker's clients know only the usual values.
  const isDetached =
    IDENTIFY_HEADER in call.headers &&
    localStatus.isManager &&
    localStatus.localState === 'active' &&
    !(await membership.isFollowingLeader(call.signal));
  return {
    kind: 'text',
    status: 200,
    body,
    contentType: 'text/plain; charset=utf-8',
    headers: {
      // Docker CLIs up to version 22 use this header to select BuildKit.
      'Builder-Version': '2',
      Swarm: isDetached ? DETACHED_MANAGER : swarmHeader(localStatus),
      ...(IDENTIFY_HEADER in call.headers && identityHeaders(daemonIdentity(localStatus))),
      'Cache-Control': 'no-cache, no-store, must-revalidate',
      Pragma: 'no-cache',
    },
  };
}

function versionJson({ host }: Deps) {
  return {
    Platform: { Name: `Shoal ${host.shoalVersion}` },
    Components: [
      {
        Name: 'Engine',
        Version: ENGINE_VERSION,
        Details: {
          ApiVersion: API_VERSION,
          MinAPIVersion: MIN_API_VERSION,
          Arch: host.architecture,
          Os: 'linux',
          KernelVersion: host.kernelVersion,
          Experimental: 'true',
          GitCommit: `shoal-${host.shoalVersion}`,
          GoVersion: '',
          BuildTime: '',
        },
      },
      { Name: 'containerd', Version: host.containerdVersion, Details: { GitCommit: '' } },
      { Name: host.ociRuntime.name, Version: host.ociRuntime.version, Details: { GitCommit: '' } },
    ],
    Version: ENGINE_VERSION,
    ApiVersion: API_VERSION,
    MinAPIVersion: MIN_API_VERSION,
    GitCommit: `shoal-${host.shoalVersion}`,
    GoVersion: '',
    Os: 'linux',
    Arch: host.architecture,
    KernelVersion: host.kernelVersion,
    BuildTime: '',
  };
}

async function infoJson(deps: Deps, call: Call) {
  const { host, runtime, images, membership, clock, networks } = deps;
  const warnings = limitWarnings(host.cgroupVersion, host.limits);
  const tolerate = (error: unknown): readonly never[] => {
    warnings.push(`WARNING: ${messageOf(error)}`);
    return [];
  };
  const localStatus = membership.localStatus();
  const apparmor = deps.apparmor();
  const found = [
    ...host.warnings,
    ...apparmor.warnings,
    ...localStatus.warnings,
    ...networks.warnings,
    ...deps.disk.warnings(),
  ];
  warnings.push(...found.map((warning) => `WARNING: ${warning}`));
  const [containers, allImages, swarm] = await Promise.all([
    runtime.list().catch(tolerate),
    images.list().catch(tolerate),
    swarmInfoJson(
      deps,
      localStatus,
      (warning) => warnings.push(`WARNING: ${warning}`),
      call.signal,
    ),
  ]);
  const count = (status: Container['state']['status']) =>
    containers.filter(({ state }) => state.status === status).length;
  const running = count('running');
  const paused = count('paused');
  const { proxies } = host.registries;
  const commit = (id: string) => ({ ID: id, ...(call.api < 49 && id !== '' && { Expected: id }) });
  const devices = call.api >= 50 ? deps.cdiDevices() : [];
  return {
    ID: host.id,
    Containers: containers.length,
    ContainersRunning: running,
    ContainersPaused: paused,
    ContainersStopped: containers.length - running - paused,
    Images: allImages.length,
    Driver: 'overlayfs',
    DriverStatus: [['driver-type', 'io.containerd.snapshotter.v1']],
    Plugins: {
      Volume: await deps.volumes.drivers(),
      Network: ['bridge', 'host', 'ipvlan', 'macvlan', 'null', 'overlay'],
      Authorization: null,
      Log: [...LOG_DRIVERS.filter((name) => name !== 'none').sort(), ...deps.plugins.logDrivers()],
    },
    ...host.limits,
    IPv4Forwarding: host.forwardsIpv4,
    // Older CLIs print a warning if these fields are false. Shoal's bridges have their own firewall rules and do not
    // need the bridge-nf-call sysctls.
    ...(!removedIn(call, 50) && { BridgeNfIptables: true, BridgeNfIp6tables: true }),
    Debug: false,
    NFd: 0,
    NGoroutines: 0,
    SystemTime: new Date(clock.now()).toISOString(),
    LoggingDriver: host.logDriver,
    CgroupDriver: 'cgroupfs',
    CgroupVersion: String(host.cgroupVersion),
    NEventsListener: 0,
    KernelVersion: host.kernelVersion,
    OperatingSystem: host.operatingSystem,
    OSVersion: host.osVersion,
    OSType: 'linux',
    Architecture: host.machine,
    IndexServerAddress: 'https://index.docker.io/v1/',
    RegistryConfig: registryConfigJson(host.registries, call),
    NCPU: host.cpus,
    MemTotal: host.memoryBytes,
    GenericResources:
      host.genericResources.length === 0
        ? null
        : host.genericResources.map((each) => genericResource.encode(each)),
    DockerRootDir: host.stateDirectory,
    HttpProxy: withoutCredentials(proxies.http),
    HttpsProxy: withoutCredentials(proxies.https),
    NoProxy: proxies.except,
    Name: host.hostname,
    Labels: host.labels,
    ExperimentalBuild: true,
    ServerVersion: ENGINE_VERSION,
    Runtimes: { [host.ociRuntime.name]: { path: host.ociRuntime.name } },
    DefaultRuntime: host.ociRuntime.name,
    Swarm: swarm,
    LiveRestoreEnabled: true,
    Isolation: '',
    InitBinary: 'tini',
    ContainerdCommit: commit(host.containerdVersion),
    // As in Docker, this field describes the default runtime even if that is not runc.
    RuncCommit: commit(host.ociRuntime.version),
    InitCommit: commit(''),
    SecurityOptions: [
      ...(apparmor.isAvailable ? ['name=apparmor'] : []),
      'name=seccomp,profile=builtin',
      ...(host.confinement?.selinux ? ['name=selinux'] : []),
      ...(host.cgroupVersion === 2 ? ['name=cgroupns'] : []),
      ...(host.confinement?.noNewPrivileges ? ['name=no-new-privileges'] : []),
    ],
    CDISpecDirs: CDI_DIRS,
    ...(devices.length > 0 && { DiscoveredDevices: devices.map((ID) => ({ Source: 'cdi', ID })) }),
    ...(call.api >= 49 && { FirewallBackend: { Driver: 'nftables' } }),
    ...(call.api >= 46 && {
      Containerd: {
        Address: host.containerd.address,
        Namespaces: { Containers: host.containerd.namespace, Plugins: '' },
      },
    }),
    Warnings: warnings.length > 0 ? warnings : null,
  };
}

function registryConfigJson({ insecure, mirrors }: HostFacts['registries'], call: Call) {
  const isSubnet = (entry: string) => parseCidr(entry) !== undefined;
  const index = (name: string, options: object) => ({ Name: name, Mirrors: [], ...options });
  const hosts = insecure.filter((entry) => !isSubnet(entry));
  return {
    ...(!removedIn(call, 47) && {
      AllowNondistributableArtifactsCIDRs: null,
      AllowNondistributableArtifactsHostnames: null,
    }),
    InsecureRegistryCIDRs: ['::1/128', '127.0.0.0/8', ...insecure.filter(isSubnet)],
    IndexConfigs: {
      'docker.io': index('docker.io', { Mirrors: mirrors, Secure: true, Official: true }),
      ...Object.fromEntries(
        hosts.map((host) => [host, index(host, { Secure: false, Official: false })]),
      ),
    },
    Mirrors: mirrors.length > 0 ? mirrors : null,
  };
}

async function swarmInfoJson(
  deps: Deps,
  localStatus: LocalNodeStatus,
  warn: (warning: string) => void,
  signal: AbortSignal,
) {
  let error = '';
  let info: ClusterInfo | undefined;
  if (localStatus.localState === 'active' && localStatus.isManager) {
    try {
      info = await withDeadline(deps.clock, CLUSTER_INFO_MS, signal, (limited) =>
        deps.membership.clusterInfo(limited),
      );
    } catch (cause) {
      error = `rpc error: code = Unavailable desc = ${messageOf(cause)}`;
    }
  }
  const cluster = info?.cluster;
  if (cluster?.spec?.drill) warn(DRILL_TEXT);
  return {
    NodeID: localStatus.nodeId,
    NodeAddr: localStatus.nodeAddress,
    LocalNodeState: localStatus.localState,
    ControlAvailable: localStatus.localState === 'active' && localStatus.isManager,
    Error: localStatus.error ?? error,
    RemoteManagers:
      localStatus.remoteManagers.length === 0
        ? null
        : localStatus.remoteManagers.map(({ nodeId, address }) => ({
            NodeID: nodeId,
            Addr: address,
          })),
    ...(info && { Nodes: info.nodes, Managers: info.managers }),
    ...(cluster && {
      Cluster: clusterJson(cluster),
      ...(cluster.spec?.drill && { Drill: true }),
    }),
  };
}

/** As in Docker, volumes with driver options are not counted, because most of them are stored on other machines. */
const isHere = ({ driver, options }: Volume) =>
  driver === 'local' && Object.keys(options).length === 0;

const USAGE_TYPES = ['container', 'image', 'volume', 'build-cache'];

async function diskUsageJson(deps: Deps, call: Call) {
  const types = call.query.getAll('type');
  const unknown = types.find((type) => !USAGE_TYPES.includes(type));
  if (unknown !== undefined) throw new HttpError(400, `unknown object type: ${unknown}`);
  const wanted = (type: string) => types.length === 0 || types.includes(type);
  const [containers, images, volumes] = await Promise.all([
    deps.runtime.list(),
    deps.images.list(),
    deps.volumes.list(),
  ]);
  const now = deps.clock.now();
  const users = (imageId: string) =>
    containers.filter(({ config }) => config.imageId === imageId).length;
  const sizes = imageSizes(images);
  const containerUsage = async (one: Container) => {
    const image = images.find(({ id }) => id === one.config.imageId);
    const sizes = await containerSizes(deps.runtime, one, image?.sizeBytes);
    return { ...containerSummaryJson(one, now, undefined), ...sizes };
  };
  return {
    LayersSize: wanted('image') ? sizes.totalBytes : 0,
    Images: wanted('image')
      ? images.map((image) => ({
          ...imageSummaryJson(image, users(image.id)),
          SharedSize: sizes.sharedBytes.get(image.id) ?? 0,
        }))
      : null,
    Containers: wanted('container')
      ? await Promise.all(containers.map((one) => containerUsage(one)))
      : null,
    Volumes: wanted('volume')
      ? await Promise.all(
          volumes.filter(isHere).map(async (volume) => ({
            ...volumeJson(volume),
            UsageData: {
              Size: await deps.volumes.sizeBytes(volume.name).catch(() => -1),
              RefCount: volumeUsers(containers, deps, volume.name).length,
            },
          })),
        )
      : null,
    BuildCache: wanted('build-cache')
      ? ((await deps.builder?.usage()) ?? []).map((record) => cacheJson(record, call.api))
      : null,
  };
}
