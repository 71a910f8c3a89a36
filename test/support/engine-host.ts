// An in-process manager host. It serves the Engine API on a real socket, using the real control API, orchestrator,
// allocator and scheduler on a store without Raft. Nodes are simulated. Each task starts running shortly after it is
// assigned, and the tasks of this host appear in its fake runtime.

import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import type { UserAdministration } from '../../agent/api/access/user-administration.ts';
import {
  accessLogRoutes,
  type NodeAccessLog,
  nodeAccessLogRoutes,
} from '../../agent/api/access-log/routes.ts';
import { blobRoutes } from '../../agent/api/binds/blob-routes.ts';
import { bindFileRoutes, nodeBindFileRoutes } from '../../agent/api/binds/file-routes.ts';
import { BindVolumes } from '../../agent/api/binds/io/bind-volumes.ts';
import { bindSourceRoutes, nodeBindSourceRoutes } from '../../agent/api/binds/source-routes.ts';
import { ContextCache } from '../../agent/api/buildkit/io/context-cache.ts';
import { openSessionInputs } from '../../agent/api/buildkit/io/open-session-inputs.ts';
import { BuildkitServer } from '../../agent/api/buildkit/io/server.ts';
import { Sessions } from '../../agent/api/buildkit/sessions.ts';
import { diskUsageRoutes, nodeDiskUsageRoutes } from '../../agent/api/disk-usage/routes.ts';
import type { HostCheck } from '../../agent/api/doctor/types.ts';
import { withClusterCheck } from '../../agent/api/engine/cluster-check.ts';
import { ControlAccess } from '../../agent/api/engine/control-access.ts';
import type { EngineDeps } from '../../agent/api/engine/deps.ts';
import { type Dispatch, engineDispatch } from '../../agent/api/engine/dispatch.ts';
import { watchRequest } from '../../agent/api/engine/io/control-client.ts';
import { processTable } from '../../agent/api/engine/io/process-table.ts';
import { EngineServer } from '../../agent/api/engine/io/server.ts';
import { splitChunk } from '../../agent/api/engine/lists/list-chunk.ts';
import { engineRoutes } from '../../agent/api/engine/routes/all.ts';
import type {
  ClusterVolumePresence,
  ControlClient,
  HostFacts,
  LocalNodeStatus,
  LocalObserver,
  Membership,
  ObjectKind,
  ObjectOf,
} from '../../agent/api/engine/types.ts';
import { generateSshKey } from '../../agent/api/git/io/ssh-keys.ts';
import type { Reply } from '../../agent/api/http/http.ts';
import { maintenanceRoutes } from '../../agent/api/maintenance/routes.ts';
import { recommendationRoutes, usageRoutes } from '../../agent/api/recommend/routes.ts';
import { handoverRoutes, nodeHandoverRoutes } from '../../agent/api/recovery/handover-routes.ts';
import { recoveryRoutes } from '../../agent/api/recovery/recovery-routes.ts';
import { type RelayedCall, relayedRoutes } from '../../agent/api/relay/relayed-routes.ts';
import { taskRoutes } from '../../agent/api/relay/task-routes.ts';
import { volumeRoutes, volumeRoutesOfNodes } from '../../agent/api/relay/volume-routes.ts';
import { nodeTaskLogRoutes, taskLogRoutes } from '../../agent/api/task-logs/routes.ts';
import { nodeVolumeRoutes } from '../../agent/api/volumes/node-routes.ts';
import { readVolumeOverview } from '../../agent/api/volumes/overview.ts';
import { replicationRoutes } from '../../agent/api/volumes/replication-route.ts';
import { volumeRestoreRoutes } from '../../agent/api/volumes/restore-route.ts';
import { ContextChunks } from '../../agent/builder/context/io/context-chunks.ts';
import { FetchedContexts } from '../../agent/builder/context/io/fetched-contexts.ts';
import { LastContext } from '../../agent/builder/context/io/last-context.ts';
import { spdxDocument } from '../../agent/builder/sbom/spdx.ts';
import type { Inventory } from '../../agent/builder/sbom/types.ts';
import { HealthStore } from '../../agent/containers/common/health-store.ts';
import { VolumeClaims } from '../../agent/containers/common/volume-claims.ts';
import { DiskMonitor } from '../../agent/containers/disk/monitor.ts';
import { eventedRuntime } from '../../agent/containers/events/evented-runtime.ts';
import { LocalEventBus } from '../../agent/containers/events/events.ts';
import { networkEvent } from '../../agent/containers/events/network-events.ts';
import { volumeEvent } from '../../agent/containers/events/volume-events.ts';
import { ContainerFiles } from '../../agent/containers/files/container-files.ts';
import { ManagedPlugins } from '../../agent/containers/plugins/io/managed-plugins.ts';
import type { ApparmorStatus } from '../../agent/containers/runtime/security/apparmor.ts';
import { BlobStore } from '../../agent/containers/shipped/io/blob-store.ts';
import { StandaloneContainers } from '../../agent/containers/standalone/containers.ts';
import { PendingOperationFiles } from '../../agent/containers/standalone/io/pending-operations.ts';
import { Lifecycle } from '../../agent/containers/standalone/lifecycle.ts';
import { UsageHistory } from '../../agent/containers/usage/history.ts';
import type { TaskUsage, UsageProfiles } from '../../agent/containers/usage/recorder.ts';
import { LocalVolumes } from '../../agent/containers/volume/io/local-volumes.ts';
import { kernelMounter } from '../../agent/containers/volume/io/mounter.ts';
import { VolumeUsage } from '../../agent/containers/volume/io/volume-usage.ts';
import { FileTool } from '../../agent/host/file-tool/io/file-tool.ts';
import { PackageStore } from '../../agent/host/packages/io/package-store.ts';
import type { FoundImage } from '../../agent/image/found-image.ts';
import { ImageTrust } from '../../agent/image/trust/image-trust.ts';
import { plainHostWarnings, type TcpHost } from '../../agent/settings/tcp-host.ts';
import type { AuditTrail } from '../../manager/api/audit/audit-log.ts';
import { checkChanges } from '../../manager/api/control/check-changes.ts';
import { Control } from '../../manager/api/control/control.ts';
import { accessLogSources } from '../../manager/api/control/ingress/access-log-sources.ts';
import { nodeAccounts } from '../../manager/api/control/nodes/node-accounts.ts';
import { findUsageNodes } from '../../manager/api/control/nodes/usage-nodes.ts';
import { readableService } from '../../manager/api/control/permissions/readable-service.ts';
import { readProblems } from '../../manager/api/control/reads/problems.ts';
import { findTaskContainer } from '../../manager/api/control/reads/task-container.ts';
import { serviceFailures } from '../../manager/api/control/services/service-failures.ts';
import { findVolumeHost } from '../../manager/api/control/volumes/volume-host.ts';
import { TrafficMonitor } from '../../manager/integrations/traffic/monitor.ts';
import { listRoutes } from '../../manager/integrations/traffic/route-status.ts';
import { isRestartHeld } from '../../manager/model/services/restart-request.ts';
import { localRoots } from '../../manager/nodes/ca/io/roots.ts';
import { GitSources } from '../../manager/operations/git/sources.ts';
import { listOperations } from '../../manager/operations/progress/list-operations.ts';
import { Releases } from '../../manager/operations/releases/releases.ts';
import { runReleases } from '../../manager/operations/releases/runner.ts';
import { runAllocator } from '../../manager/scheduling/allocator/runner.ts';
import { runOrchestrator } from '../../manager/scheduling/orchestrator/runner.ts';
import { imbalancesOf } from '../../manager/scheduling/rebalancer/requests.ts';
import { Mirror } from '../../manager/scheduling/scheduler/mirror.ts';
import { runScheduler } from '../../manager/scheduling/scheduler/runner.ts';
import { Store } from '../../manager/store/store.ts';
import { createAction, taskStatusAction } from '../../manager/store/tables.ts';
import { StoreWriter } from '../../manager/store/writer.ts';
import { type Caller, SOCKET_CALLER } from '../../shared/access/caller.ts';
import type { DiskUsage } from '../../shared/disk/pressure.ts';
import type { SourceState } from '../../shared/docker/api/bind-sources.ts';
import type { HostDiskUsageJson } from '../../shared/docker/api/disk-usage.ts';
import type { WrittenFilesJson } from '../../shared/docker/api/written-files.ts';
import { ShoalError } from '../../shared/errors.ts';
import {
  type GetAutoscalingRequest,
  type GetAutoscalingResponse,
  ListRequest,
  type Metric,
  RemoveRequest,
  type WatchChunk,
  type WatchRequest,
} from '../../shared/gen/shoal/v1/control.ts';
import type { LogMessage, LogSubscription } from '../../shared/gen/shoal/v1/logs.ts';
import type { HostListener } from '../../shared/gen/shoal/v1/objects.ts';
import {
  type Network,
  type Node,
  NodeAvailability,
  NodeRole,
  NodeState,
  StoreObject,
  type Task,
  TaskState,
} from '../../shared/gen/shoal/v1/objects.ts';
import { fingerprintOf } from '../../shared/git/io/fingerprint.ts';
import { systemClock, systemRandom } from '../../shared/io/system.ts';
import { silentLog } from '../../shared/log.ts';
import { processMetrics } from '../../shared/metrics/io/process-metrics.ts';
import { NO_PROXIES } from '../../shared/model/network/http-proxy.ts';
import { awaitsRestart } from '../../shared/model/service/restart-policy.ts';
import { isTerminal, isWanted } from '../../shared/model/service/task-state.ts';
import { usesOfVolume } from '../../shared/model/volume/service-volumes.ts';
import { errorFields } from '../../shared/reasons/write.ts';
import { SHOAL_VERSION } from '../../shared/version.ts';
import { FEATURES } from '../../shared/version-gates/table.ts';
import { containerConfig } from './container-config.ts';
import { fakeSpace, HEALTHY_DISK } from './disk.ts';
import { fakeHostNetworks } from './fake-bridge-kernel.ts';
import { FakeBuilder } from './fake-builder.ts';
import { FakeImages, FakeRuntime, imageFixture } from './fake-host.ts';
import { clusterFixture, networkFixture, nodeFixture } from './objects.ts';
import { LIMIT_FACTS, OPTIONS_HOST } from './options-host.ts';
import { partialFake } from './partial-fake.ts';
import { askServerLoss } from './server-loss.ts';
import { signedByServerRoot } from './server-root.ts';
import { InMemoryConsensus } from './store.ts';
import { TaskLogFiles } from './task-log-files.ts';
import { NO_PROBES } from './traffic.ts';
import { TrustParts } from './trust-parts.ts';
import { until } from './until.ts';
import { volumeBackupDeps } from './volume-backup-deps.ts';

const FACTS: HostFacts = {
  hostname: 'h1',
  kernelVersion: '6.1.0',
  operatingSystem: 'Debian GNU/Linux 12',
  osVersion: '12',
  machine: 'x86_64',
  architecture: 'amd64',
  cpus: 2,
  memoryBytes: 4 * 1024 ** 3,
  cgroupVersion: 1,
  limits: {
    MemoryLimit: true,
    SwapLimit: true,
    OomKillDisable: true,
    CpuCfsPeriod: true,
    CpuCfsQuota: true,
    CPUShares: true,
    CPUSet: true,
    PidsLimit: true,
  },
  id: '0c4e6f52-7b1d-4a39-9d58-2f6a1e8b3c70',
  containerd: { address: '/run/shoal/containerd.sock', namespace: 'shoal' },
  stateDirectory: '/var/lib/shoal',
  labels: ['rack=1'],
  genericResources: [{ kind: 'gpu', value: { $case: 'discrete', value: 2 } }],
  registries: {
    insecure: ['registry.example:5000', '10.0.0.0/8'],
    mirrors: ['https://mirror.example'],
    proxies: { http: 'http://joe:secret@proxy:3128', https: '', except: '.example' },
  },
  logDriver: 'json-file',
  forwardsIpv4: true,
  containerdVersion: '1.7.0',
  ociRuntime: { name: 'crun', version: '1.8.1' },
  shoalVersion: SHOAL_VERSION,
  warnings: [],
};

export type Docker = Readonly<{ code: number; stdout: string; stderr: string }>;

const NO_AUDIT: AuditTrail = { follow: (_caller, _subject, change) => change() };

const EMPTY_ACCESS_LOG: NodeAccessLog = {
  async *read() {
    yield [];
    return '';
  },
};

/** The played containers have no file system, so a test supplies the result of a search. */
class PlayedFiles extends ContainerFiles {
  search: () => WrittenFilesJson = () => ({ Directories: [], Volumes: [], Complete: true });

  override async written() {
    return this.search();
  }
}

export class EngineHost {
  readonly folder: string;
  readonly socketPath: string;
  readonly runtime = new FakeRuntime();
  /** Holds the containers of tasks on other hosts. */
  readonly farRuntime = new FakeRuntime();
  readonly images = new FakeImages(imageFixture());
  readonly signatures = new TrustParts();
  readonly trust = new ImageTrust(this.signatures);
  /** Images on other nodes, by name. */
  readonly elsewhere = new Map<string, FoundImage>();
  /** Cluster networks that this host reports when it acts as a worker. */
  joinedNetworks: Network[] = [];
  clusterVolumePresence: ClusterVolumePresence = 'possible';
  observer: LocalObserver = {
    disconnectedAtMs: undefined,
    isLeaderless: false,
    tasks: () => [],
    visitorProblem: async () => undefined,
  };
  volumeNameLookups = 0;
  volumeUsersError: Error | undefined;
  apparmor: ApparmorStatus = { isAvailable: false, warnings: [] };
  readonly events = new LocalEventBus(systemClock);
  readonly networks = fakeHostNetworks((change) => this.events.publish(networkEvent(change)));
  readonly builder = new FakeBuilder();
  readonly files = new PlayedFiles({
    runtime: this.runtime,
    tool: new FileTool('/missing'),
    layers: {
      copyWritable: async () => undefined,
      directories: async () => [],
      user: async () => ({ uid: 0, gid: 0 }),
    },
  });
  readonly volumeClaims = new VolumeClaims();
  readonly store = new Store({});
  readonly consensus = new InMemoryConsensus(this.store);
  readonly writer: StoreWriter;
  readonly control: Control;
  /** Stub for the leader's autoscaler. */
  autoscaling: (request: GetAutoscalingRequest) => Promise<GetAutoscalingResponse> = () =>
    Promise.resolve({ services: [] });
  /** The proxies' measurements. Tests can replace it with one that has samples. */
  traffic = new TrafficMonitor({ store: this.store, clock: systemClock, ...NO_PROBES });
  /** Whether running tasks become healthy. Without a healthy task, a release waits 30 s for a published port to respond. */
  reportsHealth = false;
  /** Stub for the manager's metrics. */
  managerMetrics: () => readonly Metric[] = () => [];
  /** The packages that `GET /images/{name}/sbom` reports for every image. */
  inventory: Inventory = { distribution: undefined, packages: [], gaps: [] };
  routes: string[] = [];
  /** The sockets of this host's own programs. */
  listeners: HostListener[] = [];
  /** The addresses of host names. The DNS server does not respond for other names. */
  readonly dnsRecords = new Map<string, string[]>();
  check: HostCheck = {
    kernelFeatures: {
      abilities: LIMIT_FACTS.abilities,
      missingModules: [],
      canEndConnections: true,
      moduleRemedy: '',
    },
    kernelVersion: '6.1.0',
    disk: { path: '/var/lib/shoal', freeBytes: 9e10, totalBytes: 1e11, freeFilesRatio: 0.9 },
    isClockSynchronized: true,
    warnings: [],
    cluster: undefined,
  };
  /** The usage that both hosts report to `shoal node df`. */
  storeUsage: HostDiskUsageJson = { Disks: [], Stores: [], Volumes: [] };
  diskUsage: DiskUsage = HEALTHY_DISK;
  readonly self: Node;
  readonly volumes: LocalVolumes;
  /** The host's cluster status. Tests replace it to simulate a worker or a host outside a cluster. */
  localStatus: LocalNodeStatus;
  readonly membershipCalls: unknown[] = [];
  /** Error that is thrown after the last line of a service's log. */
  logsEnd: Error | undefined;
  /** The key that unlocks the host when it is locked. */
  unlockedBy = '';
  readonly #stop = new AbortController();
  readonly #lastContext: LastContext;
  #managerGone = new AbortController();
  readonly #running: Promise<unknown>[] = [];
  readonly health = new HealthStore();
  /** Calls the API directly, without a socket. */
  readonly dispatch: Dispatch;
  /** The patterns of all registered routes. */
  readonly routePatterns: readonly string[];
  /** The user for whom the manager authorizes the access log. */
  accessLogReader = SOCKET_CALLER;
  /** The access logs of this host and of the other hosts. */
  readonly accessLogs = { own: EMPTY_ACCESS_LOG, far: EMPTY_ACCESS_LOG };
  /** The logs that `GET /logs` searches. The far node is reachable only if its description has an `imagePort`. */
  readonly taskLogs: Readonly<Record<'own' | 'far', TaskLogFiles>>;
  /** The paths and volumes of this host and of the other hosts. All others are missing. */
  readonly bindSources: Record<'own' | 'far', Record<string, SourceState>> = { own: {}, far: {} };
  /** The usage profiles of this host and of the other hosts. */
  readonly usage: Record<'own' | 'far', UsageProfiles> = { own: {}, far: {} };
  readonly history = { own: new UsageHistory(), far: new UsageHistory() };
  /** The caller for whom requests for usage are authorized. */
  usageReader = SOCKET_CALLER;
  /** Stubs for the current usage of the tasks on this host and on the other hosts. */
  readonly currentUsage: Record<'own' | 'far', () => TaskUsage[]> = {
    own: () => [],
    far: () => [],
  };
  /** Stub for the manager's user administration. */
  userAdministration: UserAdministration | undefined;
  readonly buildkit: BuildkitServer;
  readonly #server: EngineServer;

  static async start(
    tcpHosts: readonly TcpHost[] = [],
    facts: Partial<HostFacts> = {},
  ): Promise<EngineHost> {
    const host = new EngineHost(await mkdtemp(join(tmpdir(), 'shoal-engine-')), tcpHosts, facts);
    await host.#open();
    return host;
  }

  private constructor(folder: string, tcpHosts: readonly TcpHost[], facts: Partial<HostFacts>) {
    this.folder = folder;
    this.socketPath = join(folder, 'shoal.sock');
    const { consensus } = this;
    this.writer = new StoreWriter({
      consensus,
      store: this.store,
      clock: systemClock,
      random: systemRandom,
    });
    this.control = new Control({
      store: this.store,
      writer: this.writer,
      consensus,
      clock: systemClock,
      random: systemRandom,
      log: silentLog,
      rootDigest: () => 'd'.repeat(50),
      roots: localRoots,
    });
    this.self = namedNode('h1', NodeRole.MANAGER);
    this.localStatus = {
      localState: 'active',
      nodeId: this.self.id,
      nodeAddress: '10.0.0.1',
      isManager: true,
      warnings: [],
      remoteManagers: [{ nodeId: this.self.id, address: '10.0.0.1:2377' }],
      clusterId: 'c',
      description: this.self.description as LocalNodeStatus['description'],
    };
    const membership = this.#membership();
    const volumesIn = (name: string) =>
      new LocalVolumes(join(folder, name), {
        mounter: kernelMounter(join(folder, 'mounts')),
        clock: systemClock,
        random: systemRandom,
        onChange: (change) => this.events.publish(volumeEvent(change)),
      });
    const volumes = volumesIn('volumes');
    this.volumes = volumes;
    const farVolumes = volumesIn('far-volumes');
    const lifecycle = new Lifecycle({
      runtime: eventedRuntime(this.runtime, this.events),
      connections: { connect: async () => undefined, disconnect: async () => undefined },
      health: this.health,
      events: this.events,
      remove: (id) => standalone.remove(id, { force: false, volumes: true }),
      clock: systemClock,
      log: silentLog,
    });
    const plugins = new ManagedPlugins(join(folder, 'plugins'), () => ({
      runDir: join(folder, 'plugin-run'),
      newRuntime: () => {
        throw new Error('this test host cannot run plugins');
      },
      driversInUse: async () => [],
      registries: { insecure: [] },
      trust: this.trust,
      tool,
      events: this.events,
      signal: new AbortController().signal,
      clock: systemClock,
      random: systemRandom,
      log: silentLog,
    }));
    const standalone = new StandaloneContainers({
      checkLogPlugin: (name) => plugins.checkLogDriver(name),
      runtime: this.runtime,
      lifecycle,
      images: this.images,
      gate: this.trust,
      volumes,
      volumeClaims: this.volumeClaims,
      networks: this.networks,
      pendingOperations: new PendingOperationFiles(join(folder, 'half-done')),
      events: this.events,
      host: async () => OPTIONS_HOST,
      clock: systemClock,
      random: systemRandom,
      log: silentLog,
    });
    const tool = new FileTool(resolve('node_modules/.cache/shoal/shoal-files'));
    const contexts = new FetchedContexts({
      folder: join(folder, 'contexts'),
      tool,
      download: (url) => this.images.download(url),
      proxies: NO_PROXIES,
      space: fakeSpace(),
    });
    this.#lastContext = new LastContext(contexts, systemClock, silentLog);
    const archivesOf = (name: string, volumes: LocalVolumes, runtime: EngineDeps['runtime']) =>
      volumeBackupDeps({ directory: join(folder, name), volumes, runtime, tool });
    const ownArchives = archivesOf('volumes', volumes, this.runtime);
    const deps: EngineDeps = {
      membership,
      access: new ControlAccess(membership, () => this.#client()),
      people: () => {
        if (this.userAdministration !== undefined) return this.userAdministration;
        throw new ShoalError('unimplemented', 'users are not part of this host');
      },
      images: this.images,
      packages: {
        files: async () => ({ Files: [], Complete: true }),
        document: async ({ id: imageId }, name) =>
          spdxDocument({ name, imageId, createdAtMs: 0, uuid: 'u' }, this.inventory),
      },
      trust: this.trust,
      runtime: this.runtime,
      linkToPort: async () => {
        throw new ShoalError('failed-precondition', 'containers of this host have no ports');
      },
      standalone,
      lifecycle,
      health: this.health,
      networks: this.networks,
      volumes,
      volumeUsage: new VolumeUsage({ volumes, runtime: this.runtime, clock: systemClock }),
      volumeOverview: (call, clusterOnly) =>
        readVolumeOverview(
          { ...deps, hosts: relay.hosts, hostname: this.self.description?.hostname ?? '' },
          call,
          clusterOnly,
        ),
      plugins,
      ...ownArchives,
      volumeClaims: this.volumeClaims,
      files: this.files,
      builder: this.builder,
      contexts,
      contextChunks: new ContextChunks(join(folder, 'chunks'), systemClock, fakeSpace()),
      lastContext: this.#lastContext,
      events: this.events,
      disk: new DiskMonitor({
        space: fakeSpace(),
        read: () => [this.diskUsage],
        settings: {},
        reserve: { replenish: async () => undefined, ensureHeadroom: () => undefined },
        events: this.events,
        hostname: FACTS.hostname,
        clock: systemClock,
        log: silentLog,
      }),
      host: { ...FACTS, ...facts, warnings: plainHostWarnings(tcpHosts) },
      apparmor: () => this.apparmor,
      processes: processTable(),
      cdiDevices: () => ['nvidia.com/gpu=0'],
      ownMetrics: () => processMetrics('shoald'),
      sessions: new Sessions(systemClock),
      hostRoutes: async () => ({ hostname: 'here', routes: this.routes, dnsServers: [] }),
      hostListeners: async () => this.listeners,
      resolveName: async (name) => this.dnsRecords.get(name),
      examine: async () => this.check,
      gitKeys: {
        generate: generateSshKey,
        scan: async () => ({
          Key: 'ssh-ed25519 AAAA',
          Fingerprint: fingerprintOf('ssh-ed25519 AAAA'),
          Others: [{ Key: 'ssh-rsa BBBB', Fingerprint: fingerprintOf('ssh-rsa BBBB') }],
        }),
      },
      sessionInputs: openSessionInputs({
        contexts,
        folders: new ContextCache(join(folder, 'kept-contexts'), systemClock, fakeSpace()),
        runDir: join(folder, 'build'),
        clock: systemClock,
        log: silentLog,
      }),
      clock: systemClock,
      random: systemRandom,
      log: silentLog,
    };
    const farArchives = archivesOf('far-volumes', farVolumes, this.farRuntime);
    const farDeps: EngineDeps = {
      ...deps,
      runtime: this.farRuntime,
      volumes: farVolumes,
      ...farArchives,
      volumeUsage: new VolumeUsage({
        volumes: farVolumes,
        runtime: this.farRuntime,
        clock: systemClock,
      }),
    };
    const probe = (host: 'own' | 'far') => ({
      states: async (sources: readonly string[]) =>
        Object.fromEntries(sources.map((it) => [it, this.bindSources[host][it] ?? 'missing'])),
    });
    const accessLog = (host: 'own' | 'far'): NodeAccessLog => ({
      read: (query, signal) => this.accessLogs[host].read(query, signal),
    });
    const logFiles = (host: string) => new TaskLogFiles(join(folder, `${host}-task-logs`));
    this.taskLogs = { own: logFiles('own'), far: logFiles('far') };
    const farRoutes = engineRoutes(farDeps);
    const far = engineDispatch([
      ...nodeVolumeRoutes({ ...farDeps, ...farArchives, hostContents: partialFake({}) }),
      ...taskRoutes(farRoutes, this.farRuntime),
      ...volumeRoutes(farRoutes),
      ...usageRoutes({
        profiles: () => this.usage.far,
        current: () => this.currentUsage.far(),
        history: (query) => this.history.far.read(query, false),
      }),
      ...nodeAccessLogRoutes(accessLog('far')),
      ...nodeTaskLogRoutes(this.taskLogs.far.search),
      ...nodeBindSourceRoutes(probe('far')),
      ...nodeBindFileRoutes(new BindVolumes(farDeps)),
      ...nodeDiskUsageRoutes({ report: async () => this.storeUsage }),
      ...nodeHandoverRoutes(farDeps.membership),
    ]);
    const { runtime, access } = deps;
    const routes = engineRoutes(deps);
    const relay = {
      control: (caller: Caller) => access.controlIfManager(caller),
      hosts: {
        send: (_place: unknown, call: RelayedCall) => sendTo(far, call),
      },
      nodeId: () => this.self.id,
    };
    const blobs = new BlobStore(join(folder, 'shipped'), fakeSpace());
    const served = [
      ...relayedRoutes(routes, { ...relay, runtime, log: silentLog }),
      ...volumeRoutesOfNodes(routes, relay),
      ...volumeRestoreRoutes({ ...deps, ...relay, ...ownArchives }),
      ...bindSourceRoutes({ ...relay, ...deps, probe: probe('own') }),
      ...bindFileRoutes({ ...relay, ...deps, bindVolumes: new BindVolumes(deps) }),
      ...replicationRoutes({ ...relay, ...deps, dial: async () => undefined }),
      ...diskUsageRoutes({
        ...deps,
        ...relay,
        usage: { report: async () => this.storeUsage },
        hostname: FACTS.hostname,
      }),
      ...recoveryRoutes(deps),
      ...maintenanceRoutes({
        ...relay,
        access,
        packages: new PackageStore(join(folder, 'upgrade'), fakeSpace()),
      }),
      ...handoverRoutes({ ...relay, ...deps }),
      ...blobRoutes({
        access,
        blobs,
        replicas: {
          store: (digest, chunks) => blobs.write(digest, chunks),
          replicate: async () => [],
        },
      }),
      ...recommendationRoutes({
        ...relay,
        ...deps,
        usage: {
          profiles: () => this.usage.own,
          current: () => this.currentUsage.own(),
          history: (query) => this.history.own.read(query, false),
        },
      }),
      ...accessLogRoutes({ ...relay, ...deps, accessLog: accessLog('own') }),
      ...taskLogRoutes({ ...relay, ...deps, taskLogs: this.taskLogs.own.search }),
    ];
    this.routePatterns = served.map(([pattern]) => pattern);
    this.dispatch = withClusterCheck(engineDispatch(served), deps.membership);
    this.buildkit = new BuildkitServer({
      deps,
      tool,
      hostGateway: '',
      historyDir: join(this.folder, 'build-history'),
    });
    this.#server = new EngineServer(this.dispatch, {
      socketPath: this.socketPath,
      tcpHosts,
      http2: this.buildkit,
      log: silentLog,
    });
  }

  async #open(): Promise<void> {
    await this.networks.adopt([]);
    const ingress = networkFixture({ spec: { name: 'ingress', driver: 'overlay', ingress: true } });
    await this.writer.write([
      createAction('cluster', clusterFixture()),
      createAction('network', ingress),
      createAction('node', this.self),
      createAction('node', namedNode('h2', NodeRole.WORKER)),
    ]);
    const deps = {
      store: this.store,
      writer: this.writer,
      clock: systemClock,
      random: systemRandom,
      log: silentLog,
    };
    const { signal } = this.#stop;
    this.#running.push(
      runAllocator(deps, signal),
      runOrchestrator(deps, signal),
      runScheduler(deps, signal),
      runReleases(
        { ...deps, control: this.control, audit: NO_AUDIT, traffic: this.traffic },
        signal,
      ),
      this.#playHosts(signal),
    );
    await this.#server.listen();
  }

  async close(): Promise<void> {
    this.runtime.killProcesses();
    this.farRuntime.killProcesses();
    await this.#server.close();
    await this.#lastContext.close();
    await this.networks.close();
    this.#stop.abort(new Error('the test is over'));
    await Promise.allSettled(this.#running);
    await rm(this.folder, { recursive: true, force: true });
  }

  /**
   * Waits until a service has no update in progress. The orchestrator records the progress in the service, so the docker
   * CLI can fail with "update out of sequence" before then.
   */
  async untilUpdated(name: string): Promise<void> {
    await until(`the update of ${name}`, async () => {
      const { state = 'completed' } = this.store.byName('service', name)?.updateStatus ?? {};
      return state.endsWith('completed');
    });
  }

  /** Runs the docker CLI against this host and kills it after `limitMs`. `by` replaces the default connection flags. */
  docker(
    args: readonly string[],
    options: { input?: string; limitMs?: number; by?: readonly string[] } = {},
  ) {
    return new Promise<Docker>((resolve) => {
      const child = execFile(
        'docker',
        [...(options.by ?? ['-H', `unix://${this.socketPath}`]), ...args],
        {
          timeout: options.limitMs ?? 100_000,
          maxBuffer: 16 << 20,
          env: {
            PATH: process.env.PATH,
            HOME: this.folder,
            DOCKER_CONFIG: join(this.folder, '.d'),
            DOCKER_BUILDKIT: '0', // Use the classic builder, because the default differs between client versions.
          },
        },
        (error, stdout, stderr) => {
          const code = error === null ? 0 : typeof error.code === 'number' ? error.code : -1;
          resolve({ code, stdout, stderr });
        },
      );
      child.stdin?.on('error', () => undefined); // The process can exit before it reads all input.
      child.stdin?.end(options.input ?? '');
    });
  }

  /** The join token of the cluster that this host is in. */
  ownJoinToken: string | undefined;

  #membership(): Membership {
    const refuse = (kind: string, request: unknown) => {
      this.membershipCalls.push([kind, request]);
      if (this.localStatus.localState !== 'inactive') {
        throw new ShoalError(
          'unavailable',
          'This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.',
        );
      }
      this.localStatus = { ...this.localStatus, localState: 'active', isManager: true };
    };
    return {
      localStatus: () => this.localStatus,
      init: async (request) => {
        refuse('init', request);
        return this.self.id;
      },
      join: async (request) => void refuse('join', request),
      isInClusterOf: async (token) => token === this.ownJoinToken,
      readdress: async (request) => void refuse('readdress', request),
      isFollowingLeader: async () => true,
      leave: async (force) => {
        if (!force) {
          throw new ShoalError(
            'unavailable',
            'You are attempting to leave the swarm on a node that is participating as a manager. Use `--force` to suppress this message.',
          );
        }
        this.localStatus = { ...this.localStatus, localState: 'inactive', isManager: false };
      },
      unlock: async (key) => {
        if (key !== this.unlockedBy) {
          throw new ShoalError(
            'unauthenticated',
            'swarm could not be unlocked: invalid key provided',
          );
        }
        this.localStatus = { ...this.localStatus, localState: 'active' };
      },
      clusterInfo: () => this.control.getCluster(),
      networks: () => this.joinedNetworks,
      observer: () => this.observer,
      networkPeers: () => [],
      expectRestart: () => false,
      expectHandover: () => undefined,
      clusterVolumePresence: () => this.clusterVolumePresence,
      clusterVolumeNames: async (names) => {
        this.volumeNameLookups += 1;
        return names.filter((name) => this.store.byName('volume', name));
      },
      servicesOfVolume: async (name) => {
        if (this.volumeUsersError) throw this.volumeUsersError;
        const uses = usesOfVolume({ services: this.store.all('service'), locations: [] }, name);
        return { services: uses.map(({ service }) => service), isNeeded: uses.length > 0 };
      },
      findImage: async (name) => this.elsewhere.get(name),
      backup: async function* () {
        yield Uint8Array.of(1, 2, 3);
      },
      restore: async ({ messages, ...request }) => {
        const parts: number[][] = [];
        for await (const part of messages) parts.push([...part]);
        refuse('restore', { ...request, parts });
        return this.self.id;
      },
    };
  }

  #client(): ControlClient {
    const { control, store, consensus } = this;
    const gitSources = new GitSources(
      { control, store, consensus, audit: NO_AUDIT },
      SOCKET_CALLER,
    );
    const releases = new Releases(
      { control, store, consensus, clock: systemClock, audit: NO_AUDIT },
      SOCKET_CALLER,
    );
    const value = <K extends ObjectKind>(kind: K, object: StoreObject | undefined): ObjectOf<K> => {
      if (object?.kind?.$case !== kind) throw new Error(`not a ${kind}`);
      return object.kind.value as ObjectOf<K>;
    };
    return {
      findTaskContainer: (request, signal = this.#stop.signal) => {
        return findTaskContainer(
          { store, consensus, audit: NO_AUDIT },
          SOCKET_CALLER,
          request,
          signal,
        );
      },
      findVolumeHost: (request) => {
        return findVolumeHost({ store, audit: NO_AUDIT }, SOCKET_CALLER, request);
      },
      get: async (kind, id, _signal, reads) => {
        const stale = reads?.stale ?? false;
        const { object, index } = await control.get({ kind, id, stale });
        reads?.note(index);
        return value(kind, object);
      },
      list: async (kind, request, _signal, reads) => {
        const stale = reads?.stale ?? false;
        const result = await control.list(ListRequest.fromPartial({ ...request, kind, stale }));
        reads?.note(result.index);
        return { ...result, objects: result.objects.map((object) => value(kind, object)) };
      },
      listParts: async function* (kind, request, _signal, reads) {
        const stale = reads?.stale ?? false;
        const message = ListRequest.fromPartial({ ...request, kind, stale });
        for (const chunk of await control.listChunks(message)) {
          const { index, ...part } = splitChunk(chunk);
          reads?.note(index);
          yield { ...part, decode: (entry) => value(kind, StoreObject.decode(entry)) };
        }
      },
      create: (object) => control.create({ object }),
      update: (request) => control.update(request),
      remove: async (kind, id, force) => {
        await control.remove(RemoveRequest.fromPartial({ kind, id, force }));
      },
      getCluster: (_signal, reads) => control.getCluster({ stale: reads?.stale ?? false }),
      autoscaling: (request) => this.autoscaling(request),
      updateCluster: (request) => control.updateCluster(request),
      metrics: async () => this.managerMetrics(),
      explainService: (service) => this.control.explainService({ service }),
      problems: (signal) =>
        readProblems({ store, consensus, clock: systemClock }, SOCKET_CALLER, signal),
      serviceFailures: async (service) =>
        serviceFailures(
          this.store,
          readableService(this.store, SOCKET_CALLER, service),
          Date.now(),
        ),
      findAccessLogs: async () => accessLogSources(this.store, this.accessLogReader),
      findUsageNodes: async (request) =>
        findUsageNodes(store, this.usageReader, request, Date.now()),
      checkChanges: (changes) =>
        this.control.rehearse((draft, rehearsal) => checkChanges(rehearsal, draft, { changes })),
      createRelease: (request) => releases.create(request),
      listImbalances: async ({ includesMinor }) => ({
        imbalances: await imbalancesOf({ store, clock: systemClock }, SOCKET_CALLER, includesMinor),
      }),
      listServerLoss: async (request) => ({
        stacks: await askServerLoss(store, request),
      }),
      listOperations: async ({ stale }) => {
        if (!stale) await consensus.readBarrier();
        return { operations: listOperations(store, SOCKET_CALLER) };
      },
      listReleases: (request) => releases.list(request),
      checkDeployment: (request) => releases.check(request),
      listGitSources: (request) => gitSources.list(request),
      changeGitSource: (request) => gitSources.change(request),
      cancelRelease: (stack) => releases.cancel({ stack }),
      listStackData: (request) => releases.listData(request),
      getStackValues: (request) => releases.getValues(request),
      updateStackValues: (request) => releases.updateValues(request),
      deleteStackData: (request) => releases.deleteData(request),
      pruneReleases: (request) => releases.prune(request),
      removeReleases: (stack) => releases.remove({ stack }),
      planService: (change) => this.control.planService({ change }),
      nodeLoads: async () => {
        const mirror = new Mirror();
        mirror.load(store, Date.now());
        return {
          loads: { [this.self.id]: { cpu: 0.25, memory: 0.5 } },
          accounts: nodeAccounts(mirror),
        };
      },
      certificates: () => control.certificates(),
      listVolumeLocations: (request) => this.control.listVolumeLocations(request),
      changeMaintenance: (request) => control.changeMaintenance(request),
      changeOneOffTask: (request) => control.changeOneOffTask(request),
      changeRecovery: (request) => control.changeRecovery(request),
      replaceVolumes: (request) => control.replaceVolumes(request),
      listBackups: async () => ({ names: [] }),
      changeVolumeLocation: (request) => control.changeVolumeLocation(request),
      renewCertificate: (host) => control.renewCertificate(host),
      alertSinks: async () => [
        {
          id: 'c',
          name: 'ops',
          type: 'slack',
          secrets: ['url'],
          error: '',
          minSeverity: 'warning',
          previews: false,
          deployments: false,
        },
      ],
      testAlertSink: async () => undefined,
      readAcmeDirectory: async ({ directory }) => ({
        termsUrl: `${directory}/terms`,
        requiresEab: directory.endsWith('/eab'),
        profiles: ['classic', 'shortlived'],
      }),
      listRoutes: async () => listRoutes(this.store, this.traffic),
      taskSummary: () => control.taskSummary(),
      taskPage: (request) => control.taskPage(request),
      issueServerCertificate: async (csrPem, names) => signedByServerRoot(csrPem, names),
      unlockKey: async () => this.store.cluster()?.unlockKey ?? new Uint8Array(0),
      watch: (kinds, start, signal) => this.#watch(watchRequest(kinds, start), signal),
      serviceLogs: (subscription) => this.#serviceLogs(subscription),
    };
  }

  /** Ends the manager's streams, as if it had restarted. */
  cutStreams(): void {
    this.#managerGone.abort();
    this.#managerGone = new AbortController();
  }

  async *#watch(request: WatchRequest, signal: AbortSignal): AsyncGenerator<WatchChunk> {
    const gone = this.#managerGone.signal;
    yield* this.control.watch(request, AbortSignal.any([signal, gone]));
    if (gone.aborted) throw new ShoalError('unavailable', 'the manager went away');
  }

  async *#serviceLogs({ selector }: LogSubscription): AsyncGenerator<readonly LogMessage[]> {
    for (const task of this.store.all('task')) {
      const isWantedTask =
        selector?.serviceIds.includes(task.serviceId) || selector?.taskIds.includes(task.id);
      if (!isWantedTask || task.nodeId === '') continue;
      yield this.runtime.lines.map((line) => ({
        nodeId: task.nodeId,
        serviceId: task.serviceId,
        taskId: task.id,
        stream: line.stream,
        at: line.at,
        data: Buffer.from(line.data),
        partial: line.partial,
        batch: undefined,
      }));
    }
    if (this.logsEnd !== undefined) throw this.logsEnd;
  }

  async #playHosts(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await new Promise((resolve) => setTimeout(resolve, 20));
      const reports = [];
      for (const task of this.store.all('task')) {
        const state = nextState(task);
        if (task.status === undefined) continue;
        if (state === undefined) {
          const nextImage = downloadResult(task);
          if (nextImage) reports.push(taskStatusAction(task.id, { ...task.status, nextImage }));
          continue;
        }
        this.#showContainer(task, state);
        const container = { containerId: containerIdOf(task), pid: 1, exitCode: 0 };
        const status = { ...task.status, container, atMs: Date.now(), state, message: 'played' };
        const error = state === TaskState.FAILED && errorFields({ code: 'exited', exitCode: 1 });
        const health = this.reportsHealth && { healthy: state === TaskState.RUNNING };
        const run = task.restartRequest && { restarts: task.restartRequest.restarts };
        reports.push(taskStatusAction(task.id, { ...status, ...error, ...health, ...run }));
      }
      if (reports.length > 0) await this.writer.write(reports).catch(() => undefined);
    }
  }

  #showContainer(task: Task, state: TaskState): void {
    const id = containerIdOf(task);
    const runtime = task.nodeId === this.self.id ? this.runtime : this.farRuntime;
    if (state === TaskState.RUNNING) {
      const image = imageFixture();
      runtime.add(
        containerConfig('', {
          id,
          name: `${task.serviceName}.${task.slot}.${task.id}`,
          image: task.spec?.container?.image ?? '',
          imageId: image.id,
          mounts: (task.spec?.container?.mounts ?? []).flatMap(({ type, source, target }) =>
            type === 'volume'
              ? [{ type, name: source, source: '', target, driver: 'local', readOnly: false }]
              : [],
          ),
          labels: {
            'com.docker.swarm.task.id': task.id,
            'com.docker.swarm.service.name': task.serviceName,
          },
        }),
      );
    } else if (isTerminal(state)) runtime.end(id, 0);
  }
}

/** Simulates a relayed call between two hosts without sockets. JSON responses arrive as byte streams. */
async function sendTo(dispatch: Dispatch, call: RelayedCall): Promise<Reply> {
  const { body, ...request } = call;
  const isText = typeof body === 'string';
  const bytes = async function* () {
    if (isText) yield Buffer.from(body);
    else if (body !== undefined) yield* body();
  };
  const headers = {
    ...(isText && { 'content-type': 'application/json', 'content-length': String(body.length) }),
  };
  const { reply } = await dispatch({ ...request, headers, body: bytes, hold: () => undefined });
  if (reply.kind !== 'json') return reply;
  const chunks = (async function* () {
    yield JSON.stringify(reply.body);
  })();
  return { kind: 'stream', status: reply.status, contentType: 'application/json', chunks };
}

function containerIdOf(task: Task): string {
  return Buffer.from(task.id).toString('hex').padEnd(64, '0').slice(0, 64);
}

function nextState(task: Task): TaskState | undefined {
  const state = task.status?.state ?? TaskState.NEW;
  if (state < TaskState.ASSIGNED || isTerminal(state)) return undefined;
  if (!isWanted(task.desiredState)) return TaskState.SHUTDOWN;
  if (awaitsRestart(task)) return TaskState.READY;
  if (isRestartHeld(task)) return undefined;
  if (state === TaskState.RUNNING)
    return task.spec?.container?.image.startsWith('finishing') ? TaskState.COMPLETE : undefined;
  if (task.spec?.container?.image.startsWith('missing')) return TaskState.REJECTED;
  if (state < TaskState.READY) return TaskState.READY;
  if (task.desiredState !== TaskState.RUNNING) return undefined;
  return task.spec?.container?.image.startsWith('crashing') ? TaskState.FAILED : TaskState.RUNNING;
}

/** Returns the result of a download that the managers have requested, unless they have it. */
function downloadResult({ nextImage, status }: Task) {
  if (nextImage === undefined) return undefined;
  const { image, requestedAtMs } = nextImage;
  if (requestedAtMs === status?.nextImage?.requestedAtMs) return undefined;
  return { requestedAtMs, err: image.startsWith('missing') ? `No such image: ${image}` : '' };
}

function namedNode(hostname: string, role: NodeRole): Node {
  const node = nodeFixture();
  return {
    ...node,
    spec: { name: '', labels: {}, role, availability: NodeAvailability.ACTIVE },
    certificateRole: role,
    description: node.description && {
      ...node.description,
      hostname,
      features: [...FEATURES],
      dataPathAddress: `10.0.0.${hostname.slice(1)}`,
    },
    status: { state: NodeState.READY, message: '', address: `10.0.0.${hostname.slice(1)}` },
    managerStatus:
      role === NodeRole.MANAGER
        ? { raftId: '1', address: '10.0.0.1:2377', raftAddress: '', leader: true, reachable: true }
        : undefined,
  };
}
