// Connects the Engine API to the other subsystems and opens its listeners.

import { type Caller, SOCKET_CALLER } from '../../shared/access/caller.ts';
import { messageOf } from '../../shared/errors.ts';
import type { HostUsers } from '../../shared/gen/shoal/v1/dispatcher.ts';
import { systemClock as clock, systemRandom as random } from '../../shared/io/system.ts';
import { processMetrics } from '../../shared/metrics/io/process-metrics.ts';
import { withDefaultRanges } from '../../shared/model/network/address-ranges.ts';
import type { IdentitySource, TlsIdentity } from '../../shared/pki/identity.ts';
import { provide, resolve, token } from '../../shared/process/open.ts';
import { connectToNode } from '../../shared/rpc/io/node-connection.ts';
import { VOLUME_COPY_PROTOCOL } from '../../shared/volumes/copy-protocol.ts';
import { BUILDER, CONTEXT_CHUNKS, CONTEXTS, LAST_CONTEXT, PACKAGES } from '../builder/open.ts';
import {
  APPARMOR,
  CONTAINERD_PROCESS,
  DISK,
  EVENTS,
  FILES,
  HEALTH,
  HOST_CONTENTS,
  LIFECYCLE,
  LOG_FORWARDERS,
  PAUSED_USERS,
  PLUGINS,
  RUNTIME,
  type RuntimeStart,
  STANDALONE,
  separateRuntime,
  TASK_LOGS,
  UNWRITTEN_VOLUMES,
  USAGE,
  VOLUME_ARCHIVES,
  VOLUME_BACKUPS,
  VOLUME_CARRIER,
  VOLUME_CLAIMS,
  VOLUME_COPIES,
  VOLUMES,
} from '../containers/open.ts';
import { linkToPort } from '../containers/runtime/io/port-link.ts';
import { cdiDeviceNames } from '../containers/runtime/spec/cdi.ts';
import { readCdiSpecs } from '../containers/runtime/spec/io/devices.ts';
import { BlobStore } from '../containers/shipped/io/blob-store.ts';
import type { VolumeSpace } from '../containers/volume/cluster-mounts.ts';
import { VolumeUsage } from '../containers/volume/io/volume-usage.ts';
import { ContainerdClient } from '../host/containerd/io/containerd.ts';
import { CONTAINERD, FILE_TOOL, FREE_SPACE } from '../host/open.ts';
import { PackageStore } from '../host/packages/io/package-store.ts';
import { IMAGES, TRUST } from '../image/open.ts';
import { hostRoutes } from '../network/host-routes/io/host-routes.ts';
import { linkAddresses } from '../network/model/internal-addresses.ts';
import { HOST_LISTENERS, HOST_NETWORKS } from '../network/open.ts';
import { sendPortProbe, sendProbe } from '../network/proxy/haproxy/io/send-probe.ts';
import type { DaemonContext } from '../settings/open.ts';
import { plainHostWarnings } from '../settings/tcp-host.ts';
import { requestAuthenticator } from './access/identify.ts';
import { ManagerAccess } from './access/io/manager-access.ts';
import { AccessLog } from './access-log/io/access-log.ts';
import { accessLogRoutes, nodeAccessLogRoutes } from './access-log/routes.ts';
import { BlobReplicas } from './binds/blob-replicas.ts';
import { blobRoutes } from './binds/blob-routes.ts';
import { bindFileRoutes, nodeBindFileRoutes } from './binds/file-routes.ts';
import { BindVolumes } from './binds/io/bind-volumes.ts';
import { SourceProbe } from './binds/io/source-probe.ts';
import { bindSourceRoutes, nodeBindSourceRoutes } from './binds/source-routes.ts';
import { withCachedContexts } from './buildkit/cached-contexts.ts';
import { ContextCache } from './buildkit/io/context-cache.ts';
import { openSessionInputs } from './buildkit/io/open-session-inputs.ts';
import { BuildkitServer } from './buildkit/io/server.ts';
import { Sessions } from './buildkit/sessions.ts';
import { followHttpsPort, type HttpsPortSetting } from './dashboard/https-port.ts';
import { openClusterPort, openHostDashboard } from './dashboard/io/host-dashboard.ts';
import { HostUsage } from './disk-usage/io/host-usage.ts';
import { diskUsageRoutes, nodeDiskUsageRoutes } from './disk-usage/routes.ts';
import { type ExamineDeps, examineHost } from './doctor/io/examine.ts';
import { TestContainer } from './doctor/io/test-container.ts';
import { withClusterCheck } from './engine/cluster-check.ts';
import { ControlAccess } from './engine/control-access.ts';
import type { EngineDeps } from './engine/deps.ts';
import { engineDispatch } from './engine/dispatch.ts';
import { nodeTagDigestRoutes } from './engine/images/tag-digest.ts';
import { managerControl } from './engine/io/control-client.ts';
import { daemonFacts } from './engine/io/daemon-facts.ts';
import { serveMetrics } from './engine/io/metrics-server.ts';
import { openPersistentSocket } from './engine/io/persistent-socket.ts';
import { processTable } from './engine/io/process-table.ts';
import { waitForWritableDisk } from './engine/io/read-only-start.ts';
import { resolveName } from './engine/io/resolve-name.ts';
import { EngineServer } from './engine/io/server.ts';
import { checkTcpHosts } from './engine/io/tcp-listeners.ts';
import { engineRoutes } from './engine/routes/all.ts';
import { metricsRoutes } from './engine/routes/metrics.ts';
import type { Membership } from './engine/types.ts';
import { nodeGitRoutes } from './git/io/node-routes.ts';
import { Sandbox } from './git/io/sandbox.ts';
import { generateSshKey, scanHostKey } from './git/io/ssh-keys.ts';
import { maintenanceRoutes } from './maintenance/routes.ts';
import { recommendationRoutes, usageRoutes } from './recommend/routes.ts';
import { handoverRoutes, nodeHandoverRoutes } from './recovery/handover-routes.ts';
import { recoveryRoutes } from './recovery/recovery-routes.ts';
import { RemoteTaskHosts } from './relay/io/task-hosts.ts';
import { TaskServer } from './relay/io/task-server.ts';
import { readTcpSockets } from './relay/io/task-sockets.ts';
import { longConnectionRoutes } from './relay/long-connections.ts';
import { probeRoutes } from './relay/probe-route.ts';
import { relayedRoutes } from './relay/relayed-routes.ts';
import { taskCommandRoutes } from './relay/task-command-route.ts';
import { taskRoutes } from './relay/task-routes.ts';
import { volumeRoutes, volumeRoutesOfNodes } from './relay/volume-routes.ts';
import { NodeSearch } from './task-logs/io/node-search.ts';
import { nodeTaskLogRoutes, taskLogRoutes } from './task-logs/routes.ts';
import { type ClaimedPath, volumeCarryRoutes } from './volumes/carry-routes.ts';
import { type VolumeCopyDeps, volumeCopyRoutes } from './volumes/copy-routes.ts';
import { dial } from './volumes/io/dial.ts';
import { VolumeSender } from './volumes/io/volume-sender.ts';
import { nodeVolumeRoutes } from './volumes/node-routes.ts';
import { readVolumeOverview } from './volumes/overview.ts';
import { volumeReplaceRoutes } from './volumes/replace-routes.ts';
import { replicationRoutes } from './volumes/replication-route.ts';
import { volumeRestoreRoutes } from './volumes/restore-route.ts';

export const ACCESS_LOG = token<AccessLog>('AccessLog');
export const VOLUME_SENDER = token<VolumeSender>('VolumeSender');
export const TASK_SERVER = token<TaskServer>('TaskServer');
const GIT_SANDBOX = token<Sandbox>('GitSandbox');
const CONTEXT_CACHE = token<ContextCache>('KeptContexts');

const LIST_TIMEOUT_MS = 5_000;

/** The dependencies of the API subsystem that the cluster subsystem provides. */
export type NodePorts = Readonly<{
  membership: Membership & ExamineDeps['membership'];
  /** Returns the cluster's users. Throws if they cannot be read. */
  hostUsers: () => HostUsers | undefined;
  httpsPort: HttpsPortSetting;
  addressRanges: ExamineDeps['addressRanges'];
  /** Returns the node's certificate and key while it is an active member. */
  identity: () => IdentitySource | undefined;
  /** Reads the node's certificate and key from disk. */
  storedIdentity: () => Promise<TlsIdentity | undefined>;
  inboundProblem: ExamineDeps['inboundProblem'];
  meshPeers: ExamineDeps['meshPeers'];
  fetchMoveImage: VolumeCopyDeps['fetchImage'];
  claimedPath: ClaimedPath;
  /** Returns the usage that the driver of a mounted cluster volume reports, if any. */
  volumeUsage: (volumeId: string) => Promise<VolumeSpace | undefined>;
}>;

type ServeOptions = Readonly<{
  node: NodePorts;
  runtime: RuntimeStart;
  /** The file descriptor that `keepSocket` returned. */
  keptSocket: number | undefined;
}>;

export function openApi(context: DaemonContext) {
  const { flags, paths, lifetime, log } = context;
  provide(TASK_SERVER, () => new TaskServer(log.with({ part: 'relay' })));
  provide(GIT_SANDBOX, () => gitSandbox(context));
  provide(
    ACCESS_LOG,
    () =>
      new AccessLog({
        directory: paths.accessLog,
        proxyLog: paths.proxyLog,
        hostname: flags.hostname,
        forwarders: resolve(LOG_FORWARDERS),
        defaults: flags.taskDefaults,
        clock,
        log: log.with({ part: 'access log' }),
      }),
  );
  provide(
    VOLUME_SENDER,
    () =>
      new VolumeSender({
        volumes: resolve(VOLUMES),
        copies: resolve(VOLUME_COPIES),
        tool: resolve(FILE_TOOL),
        clock,
        random,
        log,
      }),
  );
  provide(
    CONTEXT_CACHE,
    () =>
      new ContextCache(paths.keptContexts, clock, resolve(FREE_SPACE), paths.keptContextsMarker),
  );
  return {
    waitForWritableDisk: (): Promise<void> =>
      waitForWritableDisk(
        { disk: resolve(DISK), socketPath: paths.apiSocket, clock, log },
        lifetime.signal,
      ),

    /** Throws if a TCP port or certificate is unusable. Call it before anything is started. */
    async checkListeners(): Promise<void> {
      await checkTcpHosts(flags.tcpHosts, log);
      for (const warning of plainHostWarnings(flags.tcpHosts)) log.warn(warning);
    },

    /**
     * Opens the API socket that survives a restart of shoald. Call this before the first container starts, because
     * containers may bind-mount the socket. Otherwise they get the daemon's own socket, which stops working at the next
     * restart.
     */
    keepSocket: (): Promise<number | undefined> =>
      openPersistentSocket(paths.keptSocket, {
        place: (argv) => resolve(CONTAINERD_PROCESS).detachedCommand(argv),
      }).catch((error: unknown) => {
        log.warn('cannot open the persistent API socket for containers', {
          error: messageOf(error),
        });
        return undefined;
      }),

    pruneCachedContexts(): void {
      const cache = resolve(CONTEXT_CACHE);
      resolve(FREE_SPACE).addCollector('buildx contexts', paths.keptContexts, () =>
        cache.removeIdle(),
      );
      lifetime.background(cache.sweep(), 'cannot prune cached build contexts');
    },

    serve: (options: ServeOptions) => serve(context, options),
  };
}

/**
 * Starts serving the Engine API, to clients and to managers that relay calls. Then starts the metrics endpoint, and
 * the dashboard or the token API, if they are configured.
 */
async function serve(context: DaemonContext, options: ServeOptions): Promise<void> {
  const { flags, paths, lifetime, log } = context;
  const { membership, hostUsers, identity } = options.node;
  const control = managerControl(paths.managerSocket);
  const access = new ControlAccess(membership, control.by);
  const authenticator = new ManagerAccess({
    socketPath: paths.managerSocket,
    isManager: () => membership.localStatus().isManager,
    hostUsers,
  });
  lifetime.defer(() => authenticator.close());
  const deps = await engineDeps(context, options, access, authenticator);
  const { runtime } = deps;
  const pausedUsers = resolve(PAUSED_USERS);
  lifetime.background(
    pausedUsers.recover(),
    'cannot resume the containers of an interrupted backup',
  );
  const routes = engineRoutes(deps);
  const usage = resolve(USAGE);

  const probe = new SourceProbe(deps.volumes, clock);
  const bindVolumes = new BindVolumes(deps);
  const space = resolve(FREE_SPACE);
  const blobs = new BlobStore(paths.shippedBlobs, space);
  const replicas = new BlobReplicas({
    blobs,
    manager: () => access.controlIfManager(SOCKET_CALLER),
    hasLeft: () => membership.localStatus().localState === 'inactive',
    hosts: new RemoteTaskHosts(identity),
    nodeId: () => membership.localStatus().nodeId,
    clock,
    log,
  });
  space.addCollector('unused shipped files', paths.shippedBlobs, async () => {
    // Without a leader, the list of secrets must not delay the other collectors.
    if (blobs.names().length > 0) await replicas.removeUnused(AbortSignal.timeout(LIST_TIMEOUT_MS));
  });
  lifetime.background(replicas.run(lifetime.signal), 'cannot reconcile shipped files');

  const diskUsage = new HostUsage({
    paths,
    space,
    images: resolve(IMAGES),
    builder: resolve(BUILDER),
    runtime,
    volumeUsage: deps.volumeUsage,
    clock,
    log,
  });

  const taskLogs = new NodeSearch(resolve(TASK_LOGS), clock);
  const sandbox = resolve(GIT_SANDBOX);
  lifetime.background(
    sandbox.removeLeftovers(),
    'cannot remove the containers of a deployment from Git',
  );
  const taskServer = resolve(TASK_SERVER);
  taskServer.open(
    engineDispatch([
      ...taskRoutes(routes, runtime),
      ...volumeRoutes(routes),
      ...usageRoutes(usage),
      ...nodeAccessLogRoutes(resolve(ACCESS_LOG)),
      ...nodeTaskLogRoutes(taskLogs),
      ...nodeBindSourceRoutes(probe),
      ...nodeTagDigestRoutes(deps.images),
      ...nodeBindFileRoutes(bindVolumes),
      ...nodeHandoverRoutes(membership),
      ...nodeGitRoutes({
        sandbox,
        api: (request) => api(request),
        proxies: flags.proxies,
        clock,
        log,
      }),
      ...taskCommandRoutes({ runtime, clock }),
      ...probeRoutes({
        runtime,
        throughProxy: (...request) => sendProbe(paths.proxyProbeSocket, ...request),
        inNamespaceOf: sendPortProbe,
      }),
      ...longConnectionRoutes({
        runtime,
        clock,
        proxyAddress: () =>
          linkAddresses(withDefaultRanges(options.node.addressRanges() ?? {}), 4).proxy,
        readSockets: readTcpSockets,
      }),
      ...nodeDiskUsageRoutes(diskUsage),
      ...replicas.nodeRoutes(),
      ...nodeVolumeRoutes({ ...deps, pausedUsers, hostContents: resolve(HOST_CONTENTS) }),
      ...volumeReplaceRoutes({
        copies: resolve(VOLUME_COPIES),
        archives: resolve(VOLUME_ARCHIVES),
        volumes: resolve(VOLUMES),
        claimedPath: options.node.claimedPath,
      }),
      ...volumeCarryRoutes({
        carrier: resolve(VOLUME_CARRIER),
        claimedPath: options.node.claimedPath,
        clock,
      }),
      ...volumeCopyRoutes({
        copies: resolve(VOLUME_COPIES),
        sender: resolve(VOLUME_SENDER),
        tool: resolve(FILE_TOOL),
        connect: (node, signal) => connectToNode(identity(), node, signal, VOLUME_COPY_PROTOCOL),
        fetchImage: options.node.fetchMoveImage,
        clock,
      }),
    ]),
  );
  lifetime.defer(() => taskServer.close());

  const relay = {
    control: (caller: Caller) => access.controlIfManager(caller),
    hosts: new RemoteTaskHosts(identity),
    nodeId: () => membership.localStatus().nodeId,
  };
  const dispatch = engineDispatch([
    ...relayedRoutes(routes, { ...relay, runtime, log }),
    ...volumeRoutesOfNodes(routes, relay),
    ...volumeRestoreRoutes({ ...deps, ...relay, pausedUsers }),
    ...bindSourceRoutes({ ...relay, access, probe, clock }),
    ...bindFileRoutes({ ...relay, access, bindVolumes, clock }),
    ...diskUsageRoutes({ ...deps, ...relay, usage: diskUsage, hostname: flags.hostname }),
    ...replicationRoutes({ ...relay, access, dial, clock }),
    ...recoveryRoutes({ access }),
    ...maintenanceRoutes({ ...relay, access, packages: new PackageStore(paths.upgrade, space) }),
    ...handoverRoutes({ ...relay, access, clock }),
    ...blobRoutes({ access, blobs, replicas }),
    ...recommendationRoutes({ ...relay, access, usage, clock }),
    ...accessLogRoutes({ ...relay, access, accessLog: resolve(ACCESS_LOG), clock }),
    ...taskLogRoutes({ ...relay, access, taskLogs, clock }),
  ]);
  const api = withClusterCheck(dispatch, membership);
  const http2 = new BuildkitServer({
    deps,
    tool: resolve(FILE_TOOL),
    historyDir: paths.buildHistory,
    hostGateway: flags.hostGateway,
  });
  const server = new EngineServer(api, {
    socketPath: paths.apiSocket,
    keptSocket: options.keptSocket,
    tcpHosts: flags.tcpHosts,
    identify: requestAuthenticator(authenticator, hostUsers, clock),
    http2,
    log,
  });
  lifetime.defer(() => server.close());
  await server.listen();

  if (flags.metricsAddress !== undefined) {
    const metrics = engineDispatch(metricsRoutes(deps));
    lifetime.defer(await serveMetrics(metrics, flags.metricsAddress, log));
  }
  const https = {
    api,
    authenticator,
    membership,
    control: () => control.by(SOCKET_CALLER),
    nodeIdentity: () => identity()?.current(),
    http2,
    hostname: flags.hostname,
    clock,
    log,
  };
  // A host's own address replaces the cluster's settings.
  const listener =
    flags.dashboard === undefined
      ? followHttpsPort(
          options.node.httpsPort,
          (content) => openClusterPort({ ...https, isTokenOnly: content === 'token-api' }),
          log,
        )
      : await openHostDashboard(flags.dashboard, https);
  lifetime.defer(() => listener.close());
}

function gitSandbox({ flags, paths, lifetime, log }: DaemonContext): Sandbox {
  return new Sandbox({
    async openRuntime(signal) {
      const client = new ContainerdClient({
        address: paths.containerdSocket,
        namespace: 'shoal-git',
      });
      const own = { client, stateDir: paths.gitState, runDir: paths.gitRun };
      const runtime = separateRuntime({ flags, paths, log: log.with({ part: 'git' }) }, own);
      lifetime.defer(() => runtime.close().finally(() => client.close()));
      await runtime.open(signal);
      return runtime;
    },
    stateDir: paths.gitState,
    runDir: paths.gitRun,
    clock,
    random,
    signal: lifetime.signal,
  });
}

function testContainer({ flags, paths, lifetime, log }: DaemonContext): TestContainer {
  return new TestContainer({
    async withRuntime(work, signal) {
      const client = new ContainerdClient({
        address: paths.containerdSocket,
        namespace: 'shoal-doctor',
      });
      const own = { client, stateDir: paths.doctorState, runDir: paths.doctorRun };
      const runtime = separateRuntime({ flags, paths, log: log.with({ part: 'doctor' }) }, own);
      try {
        await runtime.open(signal);
        return await work(runtime);
      } finally {
        await runtime.close().finally(() => client.close());
      }
    },
    networks: resolve(HOST_NETWORKS),
    program: paths.secretEnvProgram,
    rootDirectory: `${paths.doctorRun}/root`,
    markerPath: `${paths.doctorState}/unfinished`,
    noNewPrivileges: flags.taskDefaults.noNewPrivileges === true,
    clock,
    random,
    log,
    signal: lifetime.signal,
  });
}

async function engineDeps(
  context: DaemonContext,
  { node, runtime: { containerdVersion } }: ServeOptions,
  access: ControlAccess,
  authenticator: ManagerAccess,
): Promise<EngineDeps> {
  const { flags, paths, log } = context;
  const runtime = resolve(RUNTIME);
  const contexts = resolve(CONTEXTS);
  const contextCache = resolve(CONTEXT_CACHE);
  const networks = resolve(HOST_NETWORKS);
  const { address, namespace } = resolve(CONTAINERD);
  const namedRoutes = async () => ({ ...(await hostRoutes()), hostname: flags.hostname });
  const container = testContainer(context);
  void container.removeLeftovers();
  const doctor: ExamineDeps = {
    testContainer: () => container.check(),
    apparmorWarnings: () => resolve(APPARMOR).status().warnings,
    processPaths: paths,
    stateDir: paths.stateDir,
    imagePort: flags.imagePort,
    membership: node.membership,
    networks,
    forwarding: flags.forwarding,
    dnsServers: flags.taskDefaults.nameservers,
    hostRoutes: namedRoutes,
    inboundProblem: node.inboundProblem,
    meshPeers: node.meshPeers,
    addressRanges: node.addressRanges,
    objects: async (signal) => {
      const control = access.controlIfManager(SOCKET_CALLER);
      return (
        control && {
          nodes: (await control.list('node', {}, signal)).objects,
          networks: (await control.list('network', {}, signal)).objects,
        }
      );
    },
    identity: node.storedIdentity,
    clock,
  };
  const volumes = resolve(VOLUMES);
  const volumeUsage = new VolumeUsage({
    volumes,
    runtime,
    driverUsage: node.volumeUsage,
    unwritten: resolve(UNWRITTEN_VOLUMES),
    clock,
  });
  const hosts = new RemoteTaskHosts(node.identity);
  const overview = {
    access,
    clock,
    membership: node.membership,
    volumes,
    volumeUsage,
    hosts,
    hostname: flags.hostname,
  };
  return {
    membership: node.membership,
    builder: withCachedContexts(resolve(BUILDER), contextCache),
    access,
    people: (caller) => authenticator.by(caller),
    images: resolve(IMAGES),
    packages: resolve(PACKAGES),
    trust: resolve(TRUST),
    runtime,
    linkToPort: (pid, port) => linkToPort(paths.portLinkProgram, pid, port),
    standalone: resolve(STANDALONE),
    lifecycle: resolve(LIFECYCLE),
    volumes,
    volumeUsage,
    volumeOverview: (call, clusterOnly) => readVolumeOverview(overview, call, clusterOnly),
    plugins: resolve(PLUGINS),
    volumeArchives: resolve(VOLUME_ARCHIVES),
    volumeBackups: resolve(VOLUME_BACKUPS),
    volumeClaims: resolve(VOLUME_CLAIMS),
    files: resolve(FILES),
    networks,
    health: resolve(HEALTH),
    contexts,
    contextChunks: resolve(CONTEXT_CHUNKS),
    lastContext: resolve(LAST_CONTEXT),
    events: resolve(EVENTS),
    disk: resolve(DISK),
    host: await daemonFacts(flags, {
      containerd: { address, namespace },
      containerdVersion,
      ociRuntime: runtime.ociRuntime,
    }),
    apparmor: () => resolve(APPARMOR).status(),
    processes: processTable(),
    hostListeners: () => resolve(HOST_LISTENERS).read(),
    resolveName,
    ownMetrics: () => processMetrics('shoald'),
    cdiDevices: () => cdiDeviceNames(readCdiSpecs(log)),
    sessions: new Sessions(clock),
    hostRoutes: namedRoutes,
    gitKeys: {
      generate: generateSshKey,
      scan: (...target) => scanHostKey((...job) => resolve(GIT_SANDBOX).run(...job), ...target),
    },
    examine: (signal) => examineHost(doctor, signal),
    sessionInputs: openSessionInputs({
      contexts,
      folders: contextCache,
      runDir: paths.buildRun,
      clock,
      log,
    }),
    clock,
    random,
    log,
  };
}
