import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { TaskSamples } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import type { NodeDescription, TaskStatus } from '../../../../shared/gen/shoal/v1/objects.ts';
import { newHexId } from '../../../../shared/ids.ts';
import { systemClock, systemRandom } from '../../../../shared/io/system.ts';
import { hasNewerFile, isEmptyUserDirectory } from '../../../../shared/io/user-paths.ts';
import type { Log } from '../../../../shared/log.ts';
import {
  type AddressRanges,
  type RangeSettings,
  withDefaultRanges,
} from '../../../../shared/model/network/address-ranges.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import { withErrorText } from '../../../../shared/reasons/write.ts';
import { registryAuth } from '../../../api/engine/images/registry-auth.ts';
import type { CapacityMonitor } from '../../../containers/capacity/monitor.ts';
import type { HealthStore } from '../../../containers/common/health-store.ts';
import { hostNameFiles } from '../../../containers/common/io/name-files.ts';
import type { VolumeClaims } from '../../../containers/common/volume-claims.ts';
import type { DiskMonitor } from '../../../containers/disk/monitor.ts';
import { eventedRuntime } from '../../../containers/events/evented-runtime.ts';
import type { EventBus } from '../../../containers/events/events.ts';
import type { ContainerFiles } from '../../../containers/files/container-files.ts';
import type { ManagedPlugins } from '../../../containers/plugins/io/managed-plugins.ts';
import { bootId } from '../../../containers/runtime/io/boot-id.ts';
import type { ContainerdRuntime } from '../../../containers/runtime/runtime.ts';
import {
  ShippedMounts,
  type ShippedMountsDeps,
} from '../../../containers/shipped/io/shipped-mounts.ts';
import type { UsageRecorder } from '../../../containers/usage/recorder.ts';
import type { HostContents } from '../../../containers/volume/io/host-contents.ts';
import type { LocalVolumes } from '../../../containers/volume/io/local-volumes.ts';
import type { SlotVolumes } from '../../../containers/volume/io/slot-volumes.ts';
import type { UnwrittenVolumes } from '../../../containers/volume/io/unwritten-volumes.ts';
import type { VolumeCopies } from '../../../containers/volume/io/volume-copies.ts';
import type { FreeSpace } from '../../../host/disk/free-space.ts';
import type { ContainerdImages } from '../../../image/images.ts';
import type { ImagePeers } from '../../../image/peers/types.ts';
import type { ImageGate } from '../../../image/trust/types.ts';
import type { ContainerNames } from '../../../network/bridge/container-names.ts';
import type { HostNetworks } from '../../../network/bridge/types.ts';
import { clearSockets } from '../../../network/connections/io/destroy-sockets.ts';
import type { ClusterLinks } from '../../../network/guests/cluster-links.ts';
import type { HostListenerReader } from '../../../network/host-listeners/listeners.ts';
import { HostForwarding } from '../../../network/kernel/io/forwarding.ts';
import type { SocketPortReserver } from '../../../network/kernel/io/host-ports.ts';
import type { RuleChanges } from '../../../network/kernel/rule-changes.ts';
import type { PeerListener } from '../../../network/mesh/table.ts';
import { linkAddresses } from '../../../network/model/internal-addresses.ts';
import { NETNS_DIR, PROXY_TASK_ID, taskNamespace } from '../../../network/model/names.ts';
import { LinuxDataPlane } from '../../../network/overlay/io/linux-data-plane.ts';
import { probeTask } from '../../../network/proxy/haproxy/io/probe-task.ts';
import { ProxyLauncher, type ProxyLauncherOptions } from '../../../network/proxy/io/launcher.ts';
import type { AgentFlags } from '../../../settings/flags.ts';
import type { HostPaths } from '../../../settings/paths.ts';
import { ProxyController, type ProxyControllerDeps } from '../../proxy/controller.ts';
import type { DiskState } from '../../task/boot-admission.ts';
import type { FetchSecret } from '../../task/driver-secrets.ts';
import { SCRATCH_FILES } from '../../task/import-watch.ts';
import { assignmentFile } from '../../task/io/assignment-file.ts';
import { checkPort } from '../../task/io/check-port.ts';
import { contactFile } from '../../task/io/contact-file.ts';
import { pendingInput, portReader } from '../../task/io/listening.ts';
import { filesOpenForWriting } from '../../task/io/open-files.ts';
import { ignoresSignal } from '../../task/io/signals.ts';
import { TaskManager } from '../../task/manager.ts';
import type { ReadOwnItems } from '../../task/saved-items.ts';
import { ClusterVolumes } from '../../volumes/cluster-volumes.ts';
import type { DriverTasks } from '../../volumes/csi/io/driver-tasks.ts';
import { HostCsi } from '../../volumes/csi/io/host-csi.ts';
import { HostReplication } from '../../volumes/replicated/io/host-replication.ts';
import { removeTasksAndVolumes } from '../cluster-member.ts';
import type { NodeRecord } from '../record.ts';
import { describeHost } from './description.ts';

/** The components that a host has whether or not it is in a cluster. */
export type HostParts = Readonly<{
  flags: AgentFlags;
  paths: Pick<
    HostPaths,
    | 'addressProgram'
    | 'addressRun'
    | 'containerdSocket'
    | 'lastContact'
    | 'managerPidFile'
    | 'csiRun'
    | 'csiState'
    | 'watchdogProgram'
    | 'overlayDnsKeeper'
    | 'proxyLauncher'
    | 'proxyProbeSocket'
    | 'proxyRun'
    | 'responderProgram'
    | 'drbdHandler'
    | 'drbdHelper'
    | 'replicatedRun'
    | 'replicatedState'
    | 'shippedBlobs'
    | 'shippedFiles'
    | 'upgrade'
    | 'runDir'
    | 'stateDir'
    | 'apiSocket'
  >;
  runtime: ContainerdRuntime;
  detachedCommand: ProxyLauncherOptions['place'];
  accessLog: ProxyControllerDeps['accessLog'];
  images: ContainerdImages;
  space: FreeSpace;
  gate: ImageGate;
  plugins: ManagedPlugins;
  volumes: LocalVolumes;
  volumeClaims: VolumeClaims;
  volumeCopies: VolumeCopies;
  slotVolumes: SlotVolumes;
  unwrittenVolumes: UnwrittenVolumes;
  hostContents: Pick<HostContents, 'follow'>;
  files: Pick<ContainerFiles, 'written' | 'copyWritten'>;
  events: EventBus;
  disk: DiskMonitor;
  capacity: CapacityMonitor;
  health: HealthStore;
  usage: UsageRecorder;
  /** Attachments of standalone containers to cluster networks. */
  guests: ClusterLinks;
  networks: HostNetworks;
  containerNames: ContainerNames;
  /** Port reservations, shared by everything that publishes ports on this host. */
  ports: SocketPortReserver;
  listeners: HostListenerReader;
  /** Notifications of firewall changes by other programs. */
  rules: RuleChanges;
  log: Log;
}>;

/** Creates the task manager, the data plane and the HTTP proxy, which run tasks independently of where the assignments come from. */
export function createTaskRuntime(
  parts: HostParts,
  record: NodeRecord,
  host: NodeDescription,
  log: Log,
  report: (taskId: string, status: TaskStatus) => void,
  managers?: Readonly<{
    neighboursOf: (taskId: string) => ImagePeers;
    fetchSecret: FetchSecret;
    readBlob: ShippedMountsDeps['readBlob'];
    readOwnItems: ReadOwnItems;
    diskState: () => DiskState;
    clusterVolumes: ClusterVolumes;
    driverTasks: DriverTasks;
    sendSamples: (samples: TaskSamples) => void;
    peerListener: PeerListener | undefined;
    onLookup: (taskId: string, name: string, isFound: boolean) => void;
    onPeer: (taskId: string, peerId: string) => void;
  }>,
) {
  const { flags } = parts;
  const ranges = nodeRanges(flags, record.addressRanges);
  const { proxy: proxyAddress, natRange } = linkAddresses(ranges, 4);
  const dataPlane = new LinuxDataPlane({
    ranges,
    nodeId: record.nodeId,
    hostAddress: record.dataPathAddress,
    clock: systemClock,
    random: systemRandom,
    forwarding: new HostForwarding(flags.forwarding, flags.runDir),
    ports: parts.ports,
    rules: parts.rules,
    responder:
      managers && ((args) => parts.detachedCommand([parts.paths.responderProgram, ...args])),
    proxyPorts: (): readonly number[] => proxy.ports,
    peerListener: managers?.peerListener,
    onLookup: managers?.onLookup,
    onPeer: managers?.onPeer,
    dnsKeeperFile: parts.paths.overlayDnsKeeper,
    localNames: (taskId, question) =>
      parts.containerNames.lookupShared(taskNamespace(taskId), question),
    log: log.with({ part: 'network' }),
  });
  const proxyDeps = { clock: systemClock, log: log.with({ part: 'proxy' }) };
  const { proxyLauncher: program, proxyRun: directory } = parts.paths;
  const probePaths = {
    socketPath: parts.paths.proxyProbeSocket,
    netnsPath: `${NETNS_DIR}/${taskNamespace(PROXY_TASK_ID)}`,
  };
  const proxy = new ProxyController({
    ...proxyDeps,
    address: proxyAddress,
    node: { nodeId: record.nodeId, localRange: natRange },
    dataPlane,
    accessLog: parts.accessLog,
    launcher: new ProxyLauncher({ ...proxyDeps, program, directory, place: parts.detachedCommand }),
    open: async (process, onHeld, onProblem, onWaiting) => {
      const { openHaproxy } = await import('../../../network/proxy/haproxy/io/open-haproxy.ts');
      const { netnsPath } = probePaths;
      return openHaproxy({ ...proxyDeps, netnsPath, process, onHeld, onProblem, onWaiting });
    },
    probe: (...request) => probeTask(probePaths, ...request),
    send: (samples) => managers?.sendSamples(samples),
    onTraffic: () => dataPlane.paths.noteTraffic(),
  });
  const tasks = new TaskManager({
    runtime: eventedRuntime(parts.runtime, parts.events),
    images: parts.images,
    gate: parts.gate,
    dataPlane,
    proxy,
    isHeld: (serviceId) => dataPlane.isHeld(serviceId),
    hostNetworks: parts.networks,
    volumes: parts.volumes,
    volumeClaims: parts.volumeClaims,
    volumeCopies: parts.volumeCopies,
    uptimeMs: () => process.uptime() * 1000,
    slotVolumes: parts.slotVolumes,
    shipped: new ShippedMounts({
      directory: parts.paths.shippedFiles,
      runtime: parts.runtime,
      readBlob:
        managers?.readBlob ??
        (() => Promise.reject(new ShoalError('unavailable', 'no manager is available'))),
      log,
    }),
    bootId: bootId(parts.paths.runDir),
    clearSockets: (path) =>
      clearSockets(path).catch((error: unknown) => {
        log.debug('cannot reset the connections of a task', { path, error: messageOf(error) });
        return false;
      }),
    copyFiles: (fromId, toId, signal) => parts.files.copyWritten(fromId, toId, signal),
    hasFiles: async (id, readyAtMs, signal) => {
      const found = await parts.files.written(id, signal, readyAtMs).catch((error: unknown) => {
        log.debug('cannot search a container', { id, error: messageOf(error) });
      });
      return found?.Directories.length ? true : found?.Complete ? false : undefined;
    },
    health: parts.health,
    portReader: (pid) => portReader(pid, systemClock),
    checkPort,
    isEmpty: (path) =>
      isEmptyUserDirectory(path).catch((error: unknown) => {
        log.warn('cannot check whether the data of a task is new', {
          path,
          error: messageOf(error),
        });
        return false;
      }),
    hasNewFiles: (path, sinceMs) =>
      hasNewerFile(
        path,
        sinceMs,
        SCRATCH_FILES.map((end) => `*${end}`),
        { timeoutMs: 3_000 },
      ),
    openFiles: filesOpenForWriting,
    ignoresSignal,
    pendingInput: (pid) => pendingInput(pid, proxyAddress),
    host: {
      nodeId: record.nodeId,
      hostname: flags.hostname,
      architecture: host.platform?.architecture ?? '',
      os: host.platform?.os ?? '',
      address: flags.hostGateway || record.dataPathAddress,
    },
    nodeBytes: () => parts.capacity.reading?.totalBytes,
    hostNames: hostNameFiles,
    defaults: flags.taskDefaults,
    file: assignmentFile(join(flags.stateDir, 'tasks', 'assignments.bin')),
    contactFile: contactFile(parts.paths.lastContact, bootId(parts.paths.runDir), log),
    newContainerId: () => newHexId(systemRandom),
    registryAuth,
    ...managers,
    report: (taskId, status) => {
      const explained = (one: TaskStatus) => withErrorText(one, parts.disk.explain(one.err));
      const statuses = status.exits?.statuses.map(explained);
      report(taskId, { ...explained(status), ...(statuses && { exits: { statuses } }) });
    },
    clock: systemClock,
    log: log.with({ part: 'tasks' }),
  });
  dataPlane.paths.onChange(() => {
    tasks.setSilentHosts(dataPlane.paths.silent);
    proxy.setSilentHosts(dataPlane.paths.silent);
  });
  return { tasks, dataPlane, proxy };
}

/** The identity of a node whose membership cannot be resumed. Such a node calls no manager. */
const NO_IDENTITY: IdentitySource = {
  current() {
    throw new ShoalError('unavailable', 'the certificate of this node is not available');
  },
  onChange: () => () => undefined,
};

/**
 * Removes the tasks and networks of a membership that cannot be resumed, for example because its unlock key is lost, and
 * shuts down its cluster volumes.
 */
export async function removeTasks(parts: HostParts, record: NodeRecord): Promise<void> {
  const log = parts.log.with({ node: record.nodeId });
  const host = describeNode(parts.flags, record.dataPathAddress);
  const { tasks, dataPlane, proxy } = createTaskRuntime(parts, record, host, log, () => undefined);
  const { flags, paths } = parts;
  const offline = { paths, identity: NO_IDENTITY, managers: () => [], clock: systemClock, log };
  const replication = new HostReplication({
    ...offline,
    nodeId: record.nodeId,
    tunnelRange: nodeRanges(flags, record.addressRanges).replication,
    settings: flags.replication,
    pull: async () => undefined,
  });
  const { watchdogDevice } = flags;
  const csi = new HostCsi({ ...offline, watchdogDevice, runtime: parts.runtime });
  try {
    // The processes of floating addresses release them when their files disappear.
    await rm(paths.addressRun, { recursive: true, force: true });
    await proxy.remove();
    await tasks.adopt();
    await removeTasksAndVolumes(
      tasks,
      new ClusterVolumes([replication.loader, csi.loader], log),
      systemClock,
    );
    await parts.images.holds.releaseAll();
    await dataPlane.removeAll();
  } finally {
    await dataPlane.close();
  }
}

/** Returns the address ranges of this host. Its own settings take precedence over those of its membership. */
export function nodeRanges(
  { networks }: AgentFlags,
  stored: RangeSettings | undefined,
): AddressRanges {
  return withDefaultRanges({ ...stored, ...(networks.taskPool && { tasks: networks.taskPool }) });
}

/** Returns this host's description, with the hostname, labels and resources from the daemon's flags. */
export function describeNode(flags: AgentFlags, dataPathAddress: string): NodeDescription {
  return describeHost({
    hostname: flags.hostname,
    labels: flags.labels,
    genericResources: flags.genericResources,
    dataPathAddress,
  });
}
