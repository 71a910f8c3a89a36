import { aborted } from '../../../../shared/async/abort.ts';
import { sleepOrAbort } from '../../../../shared/clock.ts';
import { CSI_RELAY_PROTOCOL } from '../../../../shared/csi/io/relay-frames.ts';
import { digestOfName } from '../../../../shared/docker/reference.ts';
import { NANO_CPUS_PER_CPU } from '../../../../shared/docker/units.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { NodeDescription, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { listeningPorts } from '../../../../shared/io/listening-ports.ts';
import { systemClock, systemRandom } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { joinHostPort, splitHostPort } from '../../../../shared/model/network/host-port.ts';
import { checkMeshPort } from '../../../../shared/model/network/mesh.ts';
import { configNetworkEntries } from '../../../../shared/model/network/node-local.ts';
import { memoryBytesOf } from '../../../../shared/model/node/size.ts';
import { isOneOff } from '../../../../shared/model/service/one-off.ts';
import { isGuarded } from '../../../../shared/model/service/port-conflicts.ts';
import { IdentityHolder, type TlsIdentity } from '../../../../shared/pki/identity.ts';
import { tlsFacts } from '../../../../shared/pki/io/trust.ts';
import { createIdentity, isIssuedByAny, parseCertificate } from '../../../../shared/pki/io/x509.ts';
import {
  CONTROL_PORT,
  DATA_PATH_PORT,
  type ManagerMode,
} from '../../../../shared/process/manager-start.ts';
import { reportListeners } from '../../../api/access/listener-report.ts';
import { registryAuth } from '../../../api/engine/images/registry-auth.ts';
import { imageUsers } from '../../../containers/common/image-users.ts';
import { cgroupMounts } from '../../../containers/runtime/cgroups/io/cgroup-files.ts';
import { bootId } from '../../../containers/runtime/io/boot-id.ts';
import { isShuttingDown } from '../../../containers/runtime/io/systemd.ts';
import { BlobStore } from '../../../containers/shipped/io/blob-store.ts';
import { SizeReporter } from '../../../containers/usage/size-reporter.ts';
import { FileServers } from '../../../containers/volume/io/file-servers.ts';
import { PackageStore } from '../../../host/packages/io/package-store.ts';
import { cpuDemandMs } from '../../../host/process/io/cpu-demand.ts';
import { outdatedProcesses } from '../../../host/process/io/outdated-processes.ts';
import { isAlive } from '../../../host/process/io/processes.ts';
import type { PeerSignature } from '../../../image/peers/types.ts';
import type { ImageTrust } from '../../../image/trust/image-trust.ts';
import { FailedLookups } from '../../../network/dns/failed-lookups.ts';
import { PeerLookups } from '../../../network/dns/peer-lookups.ts';
import { openAddressFollower } from '../../../network/floating/io/open-follower.ts';
import { ListenerFollower } from '../../../network/host-listeners/follow.ts';
import { hostCollisions, hostRoutes } from '../../../network/host-routes/io/host-routes.ts';
import { enableTcpMtuProbing } from '../../../network/kernel/io/mtu-probing.ts';
import { networkFeatures } from '../../../network/kernel/io/network-features.ts';
import { InstalledHaproxy } from '../../../network/proxy/io/installed-haproxy.ts';
import { ContainerReader } from '../../load-metrics/io/container-reader.ts';
import { LoadReporter } from '../../load-metrics/load-reporter.ts';
import { LogPublisher } from '../../logs/publisher.ts';
import { MaintenanceFollower } from '../../maintenance/follower.ts';
import { SystemdHost } from '../../maintenance/io/systemd-host.ts';
import { managerLink } from '../../session/io/manager-link.ts';
import { ManagerDirectory } from '../../session/managers.ts';
import { reportRefusal } from '../../session/refusal.ts';
import { AgentSession } from '../../session/session.ts';
import { ClusterVolumes } from '../../volumes/cluster-volumes.ts';
import { HostCsi } from '../../volumes/csi/io/host-csi.ts';
import { pluginEndpoints } from '../../volumes/csi/plugin-endpoints.ts';
import { HostReplication } from '../../volumes/replicated/io/host-replication.ts';
import { managerCalls } from '../../volumes/replicated/io/managers.ts';
import { Admission } from '../admission.ts';
import { ClusterMember, type ClusterMemberDeps } from '../cluster-member.ts';
import { InboundMonitor } from '../inbound.ts';
import { watchIncarnation } from '../incarnation.ts';
import { MoveImages } from '../move-images.ts';
import { NodeObserver } from '../observer.ts';
import { type NodeRecord, withAdvertised } from '../record.ts';
import { CertificateRenewer } from '../renewal.ts';
import { ServiceImageKeeper } from '../service-images.ts';
import { servingProblem } from '../serving.ts';
import { VolumeReporter } from '../volume-reporter.ts';
import { checkInbound, checkOverlay } from './check-inbound.ts';
import { connectAsProxy } from './connect-as-proxy.ts';
import { hostInterfaces } from './description.ts';
import { blobFetcher } from './fetch-blob.ts';
import { secretFetcher } from './fetch-secret.ts';
import { requireFreePorts } from './free-ports.ts';
import { hostLoad } from './host-load.ts';
import { ImageSharing, type ImageSharingDeps } from './image-sharing.ts';
import { readInventory, withGpus } from './inventory.ts';
import { localManager } from './local-manager.ts';
import type { NodeStore } from './node-store.ts';
import { openIncarnation } from './open-incarnation.ts';
import { readOwnItems } from './read-own-items.ts';
import { renewCertificate } from './renew.ts';
import { createTaskRuntime, describeNode, type HostParts, nodeRanges } from './task-runtime.ts';
import { clusterVolumeNames, servicesOfVolume } from './volume-queries.ts';

/** Interval at which volume plugins, routes and the reboot marker are checked for changes. */
const DRIVERS_MS = 10_000;
/** Interval at which a node with data advances the counter of its incarnation. */
const COUNTER_MS = 10_000;

type MemberParts = HostParts &
  Readonly<{
    store: NodeStore;
    /** Path of the manager's main file. */
    managerProgram: string;
    managerSocket: string;
    managerPidFile: string;
    /** Returns the signatures that this host stores for an image. */
    signatures: (digest: string) => Promise<readonly PeerSignature[]>;
    cacheSignatures: ImageTrust['cacheSignatures'];
    /** Handles connections from managers to this host's tasks. */
    managerConnections: ImageSharingDeps['managerConnections'];
    nodeConnections: ImageSharingDeps['nodeConnections'];
    /** Ends the membership after the cluster has removed this node. */
    onRemoved: () => Promise<void>;
    /** Starts the membership again, because this server has turned out to be a copy. */
    restart: () => Promise<void>;
    /** Makes shoald wait for `work` before it exits, after it has stopped the containers at a system shutdown. */
    atExit: (work: Promise<void>) => void;
  }>;

/** Creates and starts all components that this host needs because it is in a cluster. */
export async function startMember(
  parts: MemberParts,
  record: NodeRecord,
  tls: TlsIdentity,
  mode: ManagerMode,
): Promise<ClusterMember> {
  const { flags, store, managerSocket: socketPath } = parts;
  const log = parts.log.with({ node: record.nodeId });
  const identity = new IdentityHolder(tls);
  const directory = new ManagerDirectory(record.nodeId, record.managers, systemRandom);
  const clock = systemClock;
  const haproxy = new InstalledHaproxy();
  const haproxyCheck = haproxy.problem();
  await enableTcpMtuProbing(log);

  const advertised = splitHostPort(record.advertiseAddress, CONTROL_PORT);
  const listening = splitHostPort(record.listenAddress, CONTROL_PORT);
  if (mode.kind === 'bootstrap' || mode.kind === 'restore') {
    await requireFreePorts([listening, { ...listening, port: flags.raftPort }], clock);
  }
  if (mode.kind === 'bootstrap' && mode.bootstrap.spec.mesh) checkMeshSupport(record.dataPathPort);
  const remotes = () =>
    directory
      .all()
      .filter(({ nodeId }) => nodeId !== record.nodeId)
      .map(({ address }) => address);
  let firstMode: ManagerMode | undefined = mode;
  const createManager = () => {
    // The requested start mode applies only the first time that a manager process is created. After a later promotion,
    // the new manager joins the existing managers.
    const begin = firstMode ?? { kind: 'run', remotes: remotes() };
    firstMode = undefined;
    return localManager({
      argv: [process.execPath, ...process.execArgv, parts.managerProgram],
      pidFile: parts.managerPidFile,
      start: {
        nodeId: record.nodeId,
        clusterId: record.clusterId,
        stateDir: store.managerDir,
        certificateDir: store.certificateDir,
        socketPath,
        listenAddress: record.listenAddress,
        advertiseAddress: record.advertiseAddress,
        raftListenAddress: joinHostPort(listening.host, flags.raftPort),
        raftAdvertiseAddress: joinHostPort(advertised.host, flags.raftPort),
        ...(flags.hostProgram !== '' && { hostProgram: flags.hostProgram }),
        ...(flags.acmeDnsProgram !== '' && { acmeDnsProgram: flags.acmeDnsProgram }),
        ...(flags.addressProgram !== '' && { addressProgram: flags.addressProgram }),
        proxies: flags.proxies,
        diskPressure: flags.diskPressure,
      },
      mode: begin,
      identity,
      unlockKey: () => store.unlockKey,
      remotes,
      clock,
      log,
    });
  };

  const csi = new HostCsi({
    paths: parts.paths,
    watchdogDevice: flags.watchdogDevice,
    runtime: parts.runtime,
    identity,
    managers: () => directory.targets(),
    clock,
    log: log.with({ part: 'csi' }),
  });
  await csi.adopt();
  const blobs = new BlobStore(parts.paths.shippedBlobs, parts.space);
  const packages = new PackageStore(parts.paths.upgrade, parts.space);
  const sharing = new ImageSharing({
    packages: (digest) => packages.read(digest),
    shipped: (digest) => blobs.read(digest),
    nodeId: record.nodeId,
    identity,
    managers: directory,
    managerSocket: socketPath,
    images: parts.images.shared,
    signatures: parts.signatures,
    nodeConnections: parts.nodeConnections,
    managerConnections: {
      protocols: [...parts.managerConnections.protocols, CSI_RELAY_PROTOCOL],
      accept: (socket) =>
        (socket.alpnProtocol === CSI_RELAY_PROTOCOL ? csi : parts.managerConnections).accept(
          socket,
        ),
    },
    log: log.with({ part: 'image sharing' }),
  });
  const serviceImages = new ServiceImageKeeper({
    nodeId: record.nodeId,
    holds: parts.images.holds,
    disposable: parts.images.disposable,
    async localUses() {
      const users = await imageUsers(parts.runtime);
      const ofTasks = new Set(tasks.images().map(digestOfName));
      return ({ imageId, targetDigest }) =>
        users(imageId) !== undefined || ofTasks.has(targetDigest);
    },
    async copy({ key, reference: name, isUnpublished }, signal) {
      const neighbours = sharing.sourcesOfCopy(key);
      // The signatures come first, because the permission to read them ends when this node reports the image.
      const image = { targetDigest: key, tags: [], repoDigests: [] };
      await parts.cacheSignatures({ image, name, neighbours }, signal);
      if (isUnpublished) await parts.images.ensure(name, undefined, signal, neighbours);
      else await parts.images.ensureSpare(name, signal, neighbours);
    },
    onChange: () => session.describe(description()),
    clock,
    log: log.with({ part: 'service images' }),
  });
  const maintenance = new MaintenanceFollower({
    host: new SystemdHost({
      allowed: flags.maintenance,
      bootId: bootId(parts.paths.runDir),
      packages,
      apiSocket: parts.paths.apiSocket,
      isManager: () => member.record.role === 'manager',
      outdatedProcesses: () => outdatedProcesses(parts.paths),
      clock,
      diskPressure: () => parts.disk.pressure,
      fetch: (address, digest, signal) => sharing.fetchPackage(address, digest, signal),
    }),
    isProxySettled: () => proxy.isSettled,
    onChange: () => session.describe(description()),
    clock,
    log: log.with({ part: 'maintenance' }),
  });
  await maintenance.refresh();
  await sharing.listen(listening.host, flags.imagePort);
  const host = describeNode(flags, record.dataPathAddress);
  let plugins = [...host.plugins, ...configNetworkEntries(parts.networks.list())];
  let listeners: string[] = [];
  const hostListeners = new ListenerFollower(parts.listeners, clock, log);
  await hostListeners.refresh();
  await parts.capacity.refresh();
  const areGuarded = record.guardsListeners ?? false;
  const ranges = nodeRanges(flags, record.addressRanges);
  let routes = await hostRoutes();
  let collisions = hostCollisions(ranges, [], withAdvertised(routes, record));
  let inventory = readInventory(log);
  let haproxyProblem = await haproxyCheck;
  const inbound = new InboundMonitor({
    own: sharing.port === undefined ? undefined : { address: advertised.host, port: sharing.port },
    ask: (own, signal) => checkInbound(remotes(), identity, own, signal),
    probeOverlay: (signal) => {
      const own = {
        address: record.dataPathAddress,
        port: member.record.dataPathPort || DATA_PATH_PORT,
      };
      return checkOverlay(remotes(), identity, own, signal);
    },
    needsOverlayProbe: (): boolean => admission?.needsOverlayProbe ?? false,
    hasBrokenPath: () =>
      dataPlane.paths.report?.paths.some(({ isEncrypted }) => !isEncrypted) ?? false,
    dataPathPort: () => member.record.dataPathPort || DATA_PATH_PORT,
    wasUnreachable: record.isUnreachable ?? false,
    mesh: () => dataPlane.mesh?.status,
    isMeshStarting: () => dataPlane.mesh !== undefined && !dataPlane.mesh.status?.report.phase,
    onChange: () => session.describe(description()),
    clock,
    log,
  });
  const admission: Admission | undefined = record.isJoining
    ? new Admission({
        mesh: () => dataPlane.mesh,
        inbound,
        raftPort: flags.raftPort,
        onChange: () => session.describe(description()),
        clock,
        log,
      })
    : undefined;
  const replication = new HostReplication({
    nodeId: record.nodeId,
    tunnelRange: ranges.replication,
    settings: flags.replication,
    pressure: flags.diskPressure,
    paths: parts.paths,
    identity,
    pull: ({ taskId, image, registryAuth: auth }, signal) =>
      parts.images.ensure(image, registryAuth(auth), signal, sharing.neighboursOf(taskId)),
    managers: () => directory.targets(),
    clock,
    log: log.with({ part: 'replication' }),
  });
  const moveImages = new MoveImages({
    async list(signal) {
      const managers = managerCalls(identity, () => directory.targets());
      return (await managers.standbyImages(signal).finally(managers.close)).images;
    },
    async pull({ taskId, image: name, registryAuth: encoded }, signal) {
      const auth = registryAuth(encoded);
      const neighbours = sharing.neighboursOf(taskId);
      const image = await parts.images.ensure(name, auth, signal, neighbours);
      await parts.gate.admit({ image, name, auth, neighbours }, signal);
    },
    clock,
  });
  const clusterVolumes = new ClusterVolumes([replication.loader, csi.loader], log);
  const handler = ClusterMember.handler(() => member);
  const incarnation: Awaited<ReturnType<typeof openIncarnation>> = await openIncarnation({
    nodeId: record.nodeId,
    store,
    runDir: parts.paths.runDir,
    identity,
    // The local manager is asked only whether there is a leader.
    targets: () => (incarnation.keeper.report ? remotes() : directory.targets()),
    // After a boot, no session begins until a manager has answered, which it does not for an outdated certificate.
    onError: (error) => reportRefusal(handler, error),
    log,
  });
  const watchDisk: ClusterMemberDeps['watchIncarnation'] = async (events, signal) => {
    const { keeper } = incarnation;
    const isTranslated = !hostInterfaces().some(({ address }) => address === advertised.host);
    const intervalMs = () => {
      const { role, hasClusterVolumes } = member.record;
      const hasState = role === 'manager' || hasClusterVolumes || tasks.hasVolumes();
      const isNeeded = remotes().length > 0 && (hasState || (isTranslated && !keeper.observed));
      return isNeeded ? COUNTER_MS + 10 * directory.reconnectSpreadMs : undefined;
    };
    const onAdmitted = () => {
      session.describe(description());
      events.onAdmitted();
    };
    try {
      await watchIncarnation(keeper, { ...events, onAdmitted, intervalMs, clock }, signal);
    } finally {
      incarnation.close();
    }
    parts
      .restart()
      .catch((error) => log.error('cannot restart the membership', { error: messageOf(error) }));
  };
  const volumeReporter: VolumeReporter = new VolumeReporter({
    volumes: parts.unwrittenVolumes,
    slots: { keep: () => tasks.keepVolumes(), canKeep: (one) => tasks.canKeepVolumes(one) },
    files: {
      canReport: () => tasks.hasRestartingTasks,
      report: (signal) => tasks.reportHostShutdown(signal),
    },
    containers: () => parts.runtime.list(),
    container: (id) => parts.runtime.get(id),
    description: () => description(),
    isSystemShutdown: isShuttingDown,
    isAlive,
    openLastSession: (last) => {
      if (remotes().length === 0) return undefined;
      const others = directory.all().filter(({ nodeId }) => nodeId !== record.nodeId);
      const ignore = () => undefined;
      return new AgentSession({
        link: managerLink(identity),
        managers: new ManagerDirectory(record.nodeId, others, systemRandom),
        handler: { assignments: ignore, update: ignore, logs: ignore, connected: ignore },
        clock,
        random: systemRandom,
        log: log.with({ part: 'session' }),
        description: last,
        address: advertised.host,
      });
    },
    clock,
    log,
  });
  const fileServers = new FileServers({
    ownDirectories: [parts.paths.stateDir, parts.paths.runDir],
    containers: () => parts.runtime.list(),
    log,
  });
  await Promise.all([parts.unwrittenVolumes.load(), fileServers.refresh()]);
  const refreshFileServers = async () => {
    if (await fileServers.refresh()) session.describe(description());
  };
  let contents: NodeDescription['contents'];
  let frozenNodes: NodeDescription['frozenNodes'];
  const lookups: FailedLookups = new FailedLookups(clock, () => session.describe(description()));
  const peers: PeerLookups = new PeerLookups({
    clock,
    hasTask: (taskId) => tasks.task(taskId) !== undefined,
    onChange: () => session.describe(description()),
  });
  const addresses = openAddressFollower({
    nodeId: record.nodeId,
    directory: parts.paths.addressRun,
    command: (args) => parts.detachedCommand([parts.paths.addressProgram, ...args]),
    isUnready: (): boolean => member.servingProblem() !== undefined,
    onHandover: () => proxy.closeConnections(),
    onChange: () => session.describe(description()),
    clock,
    log: log.with({ part: 'addresses' }),
  });
  const description = (): NodeDescription =>
    NodeDescription.fromPartial({
      ...host,
      ...routes,
      ...parts.capacity.report,
      addressCollision: collisions.join('; ') || undefined,
      inventory,
      resources: withGpus(host.resources, inventory),
      plugins,
      listeningPorts: listeners,
      listeners: hostListeners.current && { sockets: hostListeners.current, areGuarded },
      joinProblem: admission?.problem,
      inboundProblem: inbound.problem,
      overlayReach: inbound.overlayReach,
      brokenPaths: dataPlane.paths.report,
      frozenNodes,
      mesh: inbound.meshReport,
      proxyProblem: proxy.problem,
      haproxyProblem,
      storage: { csi: csi.drivers.describe(), replication: replication.support },
      tls: tlsFacts(identity.current()),
      imagePort: sharing.port,
      images: serviceImages.report,
      ...volumeReporter.fields,
      fileServers: fileServers.report,
      contents,
      floating: addresses.report,
      failedLookups: lookups.report,
      peers: peers.report,
      diskPressure: parts.disk.pressure,
      diskWarning: parts.disk.warning,
      maintenance: maintenance.report,
      incarnation: incarnation.keeper.report,
      ...(host.networkFeatures.includes('encrypted') && {
        wireguardKey: dataPlane.encryption.announced,
      }),
    });
  const followDrivers = async (signal: AbortSignal) => {
    while (!signal.aborted) {
      const changed = new AbortController();
      const unsubscribe = parts.plugins.onChange(() => changed.abort());
      const configNetworks = configNetworkEntries(parts.networks.list());
      const stopListening = parts.events.subscribe(({ type }) => {
        if (
          type === 'network' &&
          !sameValue(configNetworks, configNetworkEntries(parts.networks.list()))
        )
          changed.abort();
      });
      const drivers = [
        ...(await parts.volumes.drivers()).map((name) => `Volume/${name}`),
        ...parts.plugins.logDrivers().map((name) => `Log/${name}`),
      ];
      const now = [...new Set([...host.plugins, ...drivers, ...configNetworks])];
      const routesNow = await hostRoutes();
      const collisionsNow = hostCollisions(
        ranges,
        tasks.networks(),
        withAdvertised(routesNow, record),
      );
      // Problems with CDI files were logged at startup, and are logged again when a container uses the files.
      const inventoryNow = readInventory(silentLog);
      const problemNow = await haproxy.problem();
      await refreshFileServers();
      if (
        (await maintenance.refresh()) ||
        problemNow !== haproxyProblem ||
        !sameValue(
          [now, routesNow, collisionsNow, inventoryNow],
          [plugins, routes, collisions, inventory],
        )
      ) {
        haproxyProblem = problemNow;
        inventory = inventoryNow;
        plugins = now;
        routes = routesNow;
        collisions = collisionsNow;
        session.describe(description());
      }
      const wake = () => changed.abort();
      signal.addEventListener('abort', wake);
      // The loop condition handles the abort.
      if (!signal.aborted) await sleepOrAbort(clock, DRIVERS_MS, changed.signal);
      signal.removeEventListener('abort', wake);
      unsubscribe();
      stopListening();
    }
  };
  const followCsiPlugins = async (signal: AbortSignal) => {
    const update = () =>
      csi.drivers.setSource('plugins', pluginEndpoints(parts.plugins.csiPlugins()));
    const unsubscribe = parts.plugins.onChange(update);
    update();
    await aborted(signal);
    unsubscribe();
  };
  const followDisk = async (signal: AbortSignal) => {
    const describe = () => session.describe(description());
    const unsubscribe = parts.disk.onChange(describe);
    // Report the node description again, because disk pressure may have changed since the session was created.
    describe();
    await aborted(signal);
    unsubscribe();
  };
  const followListeners = (signal: AbortSignal) =>
    reportListeners(
      {
        hasUsers: () => (store.hostUsers?.users.length ?? 0) > 0,
        onUsersChange: (listener) => store.onChange(listener),
        read: listeningPorts,
        taskPorts: () => tasks.hostPorts(),
        report(ports) {
          listeners = ports;
          session.describe(description());
        },
        clock,
        log,
      },
      signal,
    );
  const followAnonymousVolumes = async (signal: AbortSignal) => {
    const unsubscribe = parts.unwrittenVolumes.onWritten(({ anonymous }) => {
      if (anonymous) void tasks.keepVolumes();
    });
    await Promise.all([tasks.keepVolumes(), aborted(signal)]);
    unsubscribe();
  };
  const followContents = (signal: AbortSignal) =>
    parts.hostContents.follow((found) => {
      contents = found;
      session.describe(description());
    }, signal);
  const saved = async (fresh: TlsIdentity) => {
    await store.saveIdentity(fresh);
    return fresh;
  };
  const renew = async (signal: AbortSignal) =>
    saved(await renewCertificate(identity.current(), directory.targets(), signal));
  let member: ClusterMember;
  const { tasks, dataPlane, proxy } = createTaskRuntime(
    parts,
    record,
    host,
    log,
    (taskId, status) => {
      volumeReporter.report(session, { taskId, status });
      const mounts = tasks.task(taskId)?.spec?.container?.mounts ?? [];
      if (status.state === TaskState.RUNNING && mounts.some(({ type }) => type === 'bind'))
        void refreshFileServers();
    },
    {
      neighboursOf: (taskId) => sharing.neighboursOf(taskId),
      readBlob: blobFetcher(blobs, identity, () => directory.targets()),
      fetchSecret: secretFetcher(identity, () => directory.targets()),
      readOwnItems: async (request, signal) =>
        directory.hasLocal ? readOwnItems(socketPath, request, signal) : undefined,
      diskState: () => incarnation.keeper.diskState,
      clusterVolumes,
      driverTasks: csi.tasks,
      sendSamples: (samples) => session.sample(samples),
      peerListener: sharing.port ? { host: listening.host, port: sharing.port } : undefined,
      onLookup: (taskId, name, isFound) => {
        const task = tasks.task(taskId);
        if (task !== undefined && !isOneOff(task)) lookups.add(task, name, isFound);
      },
      onPeer: (taskId, peerId) => {
        const task = tasks.task(taskId);
        if (task !== undefined && !isOneOff(task)) peers.add(task, peerId);
      },
    },
  );
  const guardListeners = () => {
    if (areGuarded) dataPlane.keepPorts((hostListeners.current ?? []).filter(isGuarded));
  };
  guardListeners();
  const readLoad = hostLoad(clock, () => parts.capacity.reading);
  const session = new AgentSession({
    link: managerLink(identity),
    managers: directory,
    handler: {
      ...handler,
      probe: (nodes) => dataPlane.paths.watch(nodes),
      connected(isConnected) {
        handler.connected(isConnected);
        dataPlane.paths.setConnected(isConnected);
        if (isConnected) sizes.repeat();
      },
    },
    clock,
    random: systemRandom,
    log: log.with({ part: 'session' }),
    description: description(),
    address: advertised.host,
    hasResponder: () => dataPlane.hasResponder,
    load() {
      const load = readLoad();
      const cores = (host.resources?.nanoCpus ?? 0) / NANO_CPUS_PER_CPU;
      const memoryBytes = memoryBytesOf({ ...host, ...parts.capacity.report });
      if (load)
        parts.usage.recordHost({ cores: load.cpu * cores, memoryBytes: load.memory * memoryBytes });
      return load && { ...load, containersCpu: parts.capacity.containersCpu };
    },
  });
  const sizes: SizeReporter = new SizeReporter({
    sizes: () => parts.usage.sizes(),
    send: (memory) => session.sample({ samples: [], knocks: [], memory }),
    clock,
  });
  const followSizes = async (signal: AbortSignal) => {
    const unsubscribe = parts.usage.onSizes(() => sizes.report());
    await aborted(signal);
    unsubscribe();
  };
  identity.onChange(() => session.describe(description()));
  dataPlane.encryption.onKey(() => session.describe(description()));
  dataPlane.onMeshChange(() => inbound.meshChanged());
  dataPlane.paths.onChange(() => {
    const now =
      identity.current().holder.role === 'manager' ? dataPlane.paths.frozenReport : undefined;
    if (sameValue(now, frozenNodes)) return;
    frozenNodes = now;
    session.describe(description());
  });
  dataPlane.paths.onResponding((nodeIds) => session.responding(nodeIds));
  dataPlane.paths.onReport(() => {
    session.describe(description());
    inbound.pathsChanged();
  });
  proxy.onProblem(() => session.describe(description()));
  parts.guests.join({
    attachNetwork: (request) => session.attachNetwork(request),
    detachNetwork: (request) => session.detachNetwork(request),
    dataPlane,
    lookup: (endpointId, question) => dataPlane.lookup(endpointId, question),
  });
  const loadReporter = new LoadReporter({
    measured: () => tasks.measured(),
    reader: new ContainerReader(cgroupMounts(), (id) => parts.runtime.cgroupOf(id)),
    pidOf: async (id) => (await parts.runtime.get(id))?.state.pid || undefined,
    meter: dataPlane,
    send: (samples) => session.sample(samples),
    clock,
    log: log.with({ part: 'load-metrics' }),
  });
  const publisher = new LogPublisher({
    runtime: parts.runtime,
    session,
    nodeId: record.nodeId,
    find: (taskId) => tasks.logSourceOf(taskId),
    clock,
    log,
  });
  member = new ClusterMember({
    record,
    createManager,
    clearManager: () => store.clearManager(),
    setUnlockKey: (key) => store.setUnlockKey(key),
    localTarget: `unix://${socketPath}`,
    identity,
    session,
    managers: directory,
    tasks,
    dataPlane,
    proxy,
    volumes: clusterVolumes,
    standbyImages: () => replication.standbyImages,
    moveImages,
    guests: parts.guests,
    images: sharing,
    serviceImages,
    maintenance,
    addresses,
    followHost: async (signal) => {
      await Promise.all([
        followDrivers(signal),
        followCsiPlugins(signal),
        followDisk(signal),
        parts.capacity.follow(() => session.describe(description()), signal),
        followListeners(signal),
        hostListeners.run(() => {
          guardListeners();
          session.describe(description());
        }, signal),
        volumeReporter.run(session, signal),
        followAnonymousVolumes(signal),
        followContents(signal),
        followSizes(signal),
        aborted(signal).then(() => lookups.close()),
        aborted(signal).then(() => peers.close()),
        csi.follow(() => session.describe(description()), signal),
        replication.follow(() => session.describe(description()), signal),
      ]);
    },
    volumeReport: {
      flush: () => volumeReporter.flush(session).finally(() => tasks.endRestarts()),
      continueAfterClose: () => parts.atExit(volumeReporter.reportShutdown()),
    },
    inbound,
    admission,
    servingProblem: () =>
      servingProblem({ nodeId: record.nodeId, tasks, proxy, paths: dataPlane.paths }),
    observer: new NodeObserver({
      nodeId: record.nodeId,
      tasks,
      connect: connectAsProxy,
      clock,
    }),
    ownDemandMs: () => cpuDemandMs(process.pid),
    meshPeers: () => dataPlane.mesh?.peers(),
    clusterVolumeNames: (names) => clusterVolumeNames(directory.targets(), identity, names),
    servicesOfVolume: (name) => servicesOfVolume(directory.targets(), identity, name),
    publishLogs: (change) => publisher.handle(change),
    loadReporter,
    renew,
    watchIncarnation: watchDisk,
    onRemoved: () => {
      parts.onRemoved().catch((error) =>
        log.error('failed to leave the cluster after this node was removed', {
          error: messageOf(error),
        }),
      );
    },
    certificates: new CertificateRenewer({
      identity,
      life: ({ certificatePem }) => parseCertificate(certificatePem),
      isIssuedBy: ({ certificatePem }, rootPem) => isIssuedByAny(certificatePem, rootPem),
      renew,
      trust: async (rootsPem) => {
        const { certificatePem, keyPem } = identity.current();
        return saved(createIdentity(certificatePem, keyPem, rootsPem));
      },
      clock,
      random: systemRandom,
      log,
    }),
    remember: (changed) => store.saveRecord(changed),
    clock,
    log,
  });
  try {
    await member.start();
  } catch (error) {
    csi.drivers.close();
    await sharing.close(); // Release the port, or a later membership in this process could not listen on it.
    throw error;
  }
  return member;
}

function checkMeshSupport(dataPathPort: number): void {
  checkMeshPort(dataPathPort);
  if (networkFeatures().includes('encrypted')) return;
  throw new ShoalError(
    'failed-precondition',
    'cannot enable the mesh: install wireguard-tools, and wireguard-go if the kernel does not support WireGuard. To create a cluster without the mesh, use --no-mesh',
  );
}
