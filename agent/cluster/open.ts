// Registers this host's cluster membership and resumes it at startup. `node/io/start-member.ts` creates the components
// that exist only while the host is a member.

import { fileURLToPath } from 'node:url';
import { ShoalError } from '../../shared/errors.ts';
import { DamagedFileError, ifDamaged } from '../../shared/io/state-file.ts';
import { systemClock as clock, systemRandom as random } from '../../shared/io/system.ts';
import { IdentityHolder } from '../../shared/pki/identity.ts';
import { provide, resolve, token } from '../../shared/process/open.ts';
import { TASKS_PROTOCOL } from '../../shared/rpc/tasks-protocol.ts';
import { VOLUME_COPY_PROTOCOL } from '../../shared/volumes/copy-protocol.ts';
import { ACCESS_LOG, type NodePorts, TASK_SERVER, VOLUME_SENDER } from '../api/open.ts';
import {
  CAPACITY,
  CONTAINERD_PROCESS,
  DISK,
  EVENTS,
  FILES,
  HEALTH,
  HOST_CONTENTS,
  KEPT_LOGS,
  PLUGINS,
  RUNTIME,
  SLOT_VOLUMES,
  UNWRITTEN_VOLUMES,
  USAGE,
  VOLUME_CLAIMS,
  VOLUME_COPIES,
  VOLUMES,
} from '../containers/open.ts';
import { FREE_SPACE } from '../host/open.ts';
import { Supervisor } from '../host/process/io/supervisor.ts';
import { IMAGES, TRUST } from '../image/open.ts';
import { hostRoutes } from '../network/host-routes/io/host-routes.ts';
import { enableTcpMtuProbing } from '../network/kernel/io/mtu-probing.ts';
import {
  CLUSTER_LINKS,
  CONTAINER_NAMES,
  HOST_LISTENERS,
  HOST_NETWORKS,
  HOST_PORTS,
  RULE_WATCH,
} from '../network/open.ts';
import type { DaemonContext } from '../settings/open.ts';
import { hostInterfaces } from './node/io/description.ts';
import {
  cancelJoin,
  createClusterIdentity,
  enroll,
  restoreClusterIdentity,
} from './node/io/enroll.ts';
import { isManagerAt } from './node/io/fetch-root.ts';
import { NodeStore } from './node/io/node-store.ts';
import { openIncarnation } from './node/io/open-incarnation.ts';
import { startMember } from './node/io/start-member.ts';
import { describeNode, type HostParts, nodeRanges, removeTasks } from './node/io/task-runtime.ts';
import { NodeMembership } from './node/membership.ts';
import { nodeLocalAttachment } from './task/attach.ts';

const MEMBERSHIP = token<NodeMembership>('Membership');
const NODE_STORE = token<NodeStore>('NodeStore');

const MANAGER_PROGRAM = fileURLToPath(new URL('../../manager/main.ts', import.meta.url));
const STOP_MANAGER_MS = 5_000;

/** The membership on disk. It is undefined if this host is not in a cluster. */
type SavedMembership = Awaited<ReturnType<NodeStore['load']>> | DamagedFileError;

export function openCluster(context: DaemonContext) {
  provide(NODE_STORE, () => new NodeStore(context.paths.stateDir));
  // The steps of a shutdown run in reverse order, so this one follows those of the other subsystems.
  let lastWork: Promise<void> | undefined;
  context.lifetime.defer(() => lastWork);
  const atExit = (work: Promise<void>) => {
    lastWork = work;
  };
  provide(MEMBERSHIP, () => createMembership(context, atExit));
  return {
    imagePolicy: () => resolve(NODE_STORE).imagePolicy,
    addressRanges: {
      current: () => nodeRanges(context.flags, resolve(NODE_STORE).addressRanges),
      onChange: (listener: () => void) => resolve(NODE_STORE).onChange(listener),
    },
    overlaySubnets: () =>
      resolve(MEMBERSHIP)
        .networks()
        .flatMap(({ ipam }) => ipam.map(({ subnet }) => subnet)),
    taskAttachment: nodeLocalAttachment,
    taskImages: () => resolve(MEMBERSHIP).member?.taskImages() ?? [],

    /**
     * Reads the saved membership. Call it before any container starts, so that the cluster's image policy applies and
     * containers on cluster networks wait for the session.
     */
    async load(): Promise<SavedMembership> {
      const saved = await resolve(NODE_STORE).load().catch(ifDamaged);
      const isMember = !(saved instanceof DamagedFileError) && saved?.identity !== undefined;
      if (isMember) resolve(CLUSTER_LINKS).expect();
      return saved;
    },

    resume: (saved: SavedMembership) => resume(context, saved),
  };
}

/** Rejoins the cluster, or enters the locked or error state. */
async function resume(context: DaemonContext, saved: SavedMembership): Promise<NodePorts> {
  const store = resolve(NODE_STORE);
  const membership = resolve(MEMBERSHIP);
  if (saved instanceof DamagedFileError) membership.damaged(saved.message);
  else if (saved?.identity !== undefined) await membership.resume(saved.record, saved.identity);
  else if (saved !== undefined) {
    // Stop a manager that outlived the previous shoald, because it still has the unlock key in memory.
    await stopLeftoverManager(context);
    membership.lock(saved.record);
    context.log.warn('this node is locked: unlock it with shoal node unlock --key-file FILE');
  }
  context.lifetime.defer(() => membership.close());
  const requiredMember = () => {
    if (membership.member !== undefined) return membership.member;
    throw new ShoalError('unavailable', 'this node is not in a cluster');
  };
  return {
    membership,
    hostUsers: () => store.hostUsers,
    httpsPort: store,
    addressRanges: () => store.addressRanges && nodeRanges(context.flags, store.addressRanges),
    identity: () => membership.member?.identity,
    volumeUsage: async (volumeId) => membership.member?.volumeUsage(volumeId),
    storedIdentity: async () => (await store.load())?.identity,
    fetchMoveImage: async (taskId, signal) => requiredMember().fetchMoveImage(taskId, signal),
    claimedPath: async (volumeId, signal) => requiredMember().claimedPath(volumeId, signal),
    meshPeers: () => membership.member?.meshPeers(),
    inboundProblem: (signal) => membership.member?.inboundProblem(signal),
  };
}

function createMembership(
  context: DaemonContext,
  atExit: (work: Promise<void>) => void,
): NodeMembership {
  const { flags, paths, log } = context;
  const store = resolve(NODE_STORE);
  const trust = resolve(TRUST);
  const taskServer = resolve(TASK_SERVER);
  const host: HostParts = {
    flags,
    paths,
    runtime: resolve(RUNTIME),
    detachedCommand: (argv) => resolve(CONTAINERD_PROCESS).detachedCommand(argv),
    accessLog: resolve(ACCESS_LOG),
    images: resolve(IMAGES),
    space: resolve(FREE_SPACE),
    gate: trust,
    plugins: resolve(PLUGINS),
    volumes: resolve(VOLUMES),
    volumeClaims: resolve(VOLUME_CLAIMS),
    volumeCopies: resolve(VOLUME_COPIES),
    slotVolumes: resolve(SLOT_VOLUMES),
    files: resolve(FILES),
    hostContents: resolve(HOST_CONTENTS),
    unwrittenVolumes: resolve(UNWRITTEN_VOLUMES),
    events: resolve(EVENTS),
    disk: resolve(DISK),
    capacity: resolve(CAPACITY),
    health: resolve(HEALTH),
    usage: resolve(USAGE),
    networks: resolve(HOST_NETWORKS),
    containerNames: resolve(CONTAINER_NAMES),
    guests: resolve(CLUSTER_LINKS),
    ports: resolve(HOST_PORTS),
    listeners: resolve(HOST_LISTENERS),
    rules: resolve(RULE_WATCH),
    log,
  };
  const membership: NodeMembership = new NodeMembership({
    store,
    clock,
    log,
    hostname: flags.hostname,
    advertiseAddress: flags.advertiseAddress,
    interfaces: hostInterfaces,
    describe: () => describeNode(flags, ''),
    async occupiedAddresses() {
      const { routes, dnsServers } = await hostRoutes();
      const local = host.networks.list().flatMap(({ pools }) => pools.map(({ subnet }) => subnet));
      return { routes: [...routes, ...local], dnsServers };
    },
    found: (validityMs) => createClusterIdentity(random, clock.now(), validityMs),
    restoreIdentity: (root, validityMs) =>
      restoreClusterIdentity(root, random, clock.now(), validityMs),
    enroll: async (...request) => {
      await enableTcpMtuProbing(log);
      return enroll(...request);
    },
    isManagerAt,
    rootDigests: () => store.rootDigests(),
    cancelJoin,
    stopManager: () => stopLeftoverManager(context),
    removeTasks: (record) => removeTasks(host, record),
    removeTaskLogs: () => resolve(KEPT_LOGS).clear(),
    openIncarnation: ({ nodeId, managers }, identity) =>
      openIncarnation({
        nodeId,
        store,
        runDir: paths.runDir,
        identity: new IdentityHolder(identity),
        targets: () => managers.map(({ address }) => address),
        log,
      }),
    startMember: (record, identity, mode) =>
      startMember(
        {
          ...host,
          store,
          managerProgram: MANAGER_PROGRAM,
          managerSocket: paths.managerSocket,
          managerPidFile: paths.managerPidFile,
          signatures: (digest) => trust.localSignatures(digest),
          cacheSignatures: (candidate, signal) => trust.cacheSignatures(candidate, signal),
          managerConnections: {
            protocols: [TASKS_PROTOCOL],
            accept: (socket) => taskServer.accept(socket),
          },
          nodeConnections: {
            protocol: VOLUME_COPY_PROTOCOL,
            accept: (socket, nodeId) => resolve(VOLUME_SENDER).accept(socket, nodeId),
          },
          onRemoved: () => membership.onRemoved(),
          restart: () => membership.restart(),
          atExit,
        },
        record,
        identity,
        mode,
      ),
  });
  return membership;
}

/** Stops a manager process that a previous shoald left running, if there is one. */
function stopLeftoverManager({ paths, log }: DaemonContext): Promise<void> {
  const manager = {
    name: 'shoal-manager',
    argv: ['false'] as const,
    pidFile: paths.managerPidFile,
  };
  return new Supervisor(manager, clock, log).stop(STOP_MANAGER_MS);
}
