import type { AssignedAddress } from '../../../shared/gen/shoal/v1/address.ts';
import type {
  HostUsers,
  ManagerPeer,
  SessionUpdate,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { ImagePolicy, Node, NodeRole } from '../../../shared/gen/shoal/v1/objects.ts';
import { isOpen } from '../../../shared/maintenance/plan.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import type { ChangeBatch, ReadView } from '../../store/types.ts';
import { assignedAddresses } from './assigned-addresses.ts';
import { sessionTiming } from './heartbeat.ts';
import { awaitsAdmission } from './node-state.ts';
import { isUnreachable, outwardOnlyNodes } from './outward-only.ts';
import { signingRoot, trustedRootsPem, validityMsOf } from './trust.ts';

/** The cluster-wide information that every agent receives in addition to its assignments. */
export type AgentClusterInfo = Readonly<{
  managers: readonly ManagerPeer[];
  rootCaPem: string;
  signingRootPem: string;
  certificateValidityMs: number;
  renewWithinMs: number;
  dataPathPort: number;
  heartbeatPeriodMs: number;
  reconnectSpreadMs: number;
  imagePolicy: ImagePolicy;
  hostUsers: HostUsers;
  hasClusterVolumes: boolean;
  drill: boolean | undefined;
  tokenApi: boolean | undefined;
  dashboard: boolean | undefined;
  hasMesh: true | undefined;
  unreachableNodeIds: readonly string[];
  isUpgrading: true | undefined;
  floating: AssignedAddress[];
}>;

/** Limits the size of a session update. */
const MAX_UNREACHABLE_NODES = 1_000;

/** Returns the nodes that are members of the Raft group, sorted by id. */
export function raftManagers(view: ReadView): Node[] {
  const managers = [...view.byKey('node', 'raft', 'member')].filter(
    ({ managerStatus }) => managerStatus?.address,
  );
  // Sort the managers, because the table is unordered and a different order must not count as a change.
  return managers.sort((a, b) => (a.id < b.id ? -1 : 1));
}

export function agentClusterInfo(view: ReadView): AgentClusterInfo {
  const managers = raftManagers(view);
  const cluster = view.cluster();
  const root = cluster?.rootCa;
  const plan = cluster?.maintenance?.plan;
  return {
    managers: managers.map(({ id, managerStatus }) => ({
      nodeId: id,
      address: managerStatus?.address ?? '',
    })),
    rootCaPem: root === undefined ? '' : trustedRootsPem(root),
    signingRootPem: root === undefined ? '' : signingRoot(root).certificatePem,
    // An external CA sets the certificate validity itself. Send 0 in that case, so that nodes do not keep renewing in
    // order to get a certificate with a shorter validity.
    certificateValidityMs: cluster?.spec?.externalCas.length ? 0 : validityMsOf(cluster?.spec),
    renewWithinMs: renewWithinMs(view.count('node')),
    dataPathPort: cluster?.dataPathPort ?? 0,
    ...sessionTiming(view, managers),
    imagePolicy: cluster?.spec?.imagePolicy ?? ImagePolicy.fromPartial({}),
    hostUsers: hostUsersOf(view),
    hasClusterVolumes: view.count('volume') > 0,
    drill: cluster?.spec?.drill,
    isUpgrading: (isOpen(plan) && plan?.spec?.kind === 'upgrade') || undefined,
    tokenApi: cluster?.spec?.tokenApi,
    dashboard: cluster?.spec?.dashboard,
    hasMesh: cluster?.spec?.mesh || undefined,
    floating: assignedAddresses(cluster),
    unreachableNodeIds: outwardOnlyNodes(view)
      .filter(isUnreachable)
      .map(({ id }) => id)
      .sort()
      .slice(0, MAX_UNREACHABLE_NODES),
  };
}

/** Returns the user list with which nodes authorize client certificates. It contains no passwords and no scopes. */
function hostUsersOf(view: ReadView): HostUsers {
  const users = [...view.all('user')].flatMap(({ spec }) =>
    spec === undefined ? [] : [{ name: spec.name, role: spec.role, mayUseHosts: spec.mayUseHosts }],
  );
  return { users: users.sort((a, b) => (a.name < b.name ? -1 : 1)) };
}

const RENEWAL_SPREAD_MS = 20;
const MIN_RENEWAL_MS = 500;

/**
 * Returns the period over which nodes spread requested certificate renewals, each of which costs a signature and a
 * write. It grows in powers of two, so that a joining node rarely causes an update for all other nodes.
 */
function renewWithinMs(nodes: number): number {
  const maxMs = RENEWAL_SPREAD_MS * 2 ** Math.ceil(Math.log2(Math.max(1, nodes)));
  return Math.max(MIN_RENEWAL_MS, maxMs);
}

/** Reports whether a batch of changes can affect the result of `agentClusterInfo`. */
export function affectsAgentClusterInfo(batch: ChangeBatch): boolean {
  return batch.changes.some((change) => {
    if (change.table === 'cluster' || change.table === 'user') return true;
    if (change.table === 'volume') return change.action !== 'update';
    if (change.table !== 'node') return false;
    if (change.action !== 'update') return true; // The node count affects the heartbeat period.
    const { object, previous } = change;
    if (!sameValue(object.managerStatus, previous?.managerStatus)) return true;
    return isUnreachable(object) !== isUnreachable(previous);
  });
}

/**
 * Builds the session update for a node. It includes the node's spec, but not the data that the agent reported itself.
 */
export function updateFor(node: Node, facts: AgentClusterInfo): SessionUpdate {
  const { id, meta, spec, certificateRole, maintenance } = node;
  return {
    node: Node.fromPartial({
      id,
      ...(meta && { meta }),
      ...(spec && { spec }),
      ...(maintenance && { maintenance }),
      certificateRole,
    }),
    managers: [...facts.managers],
    rootCaPem: facts.rootCaPem,
    signingRootPem: facts.signingRootPem,
    certificateValidityMs: facts.certificateValidityMs,
    renewWithinMs: facts.renewWithinMs,
    dataPathPort: facts.dataPathPort,
    heartbeatPeriodMs: facts.heartbeatPeriodMs,
    reconnectSpreadMs: facts.reconnectSpreadMs || undefined,
    imagePolicy: facts.imagePolicy,
    hostUsers: facts.hostUsers,
    hasClusterVolumes: facts.hasClusterVolumes,
    drill: facts.drill,
    hasMesh: facts.hasMesh,
    floating: facts.floating,
    isJoining: awaitsAdmission(node) || undefined,
    isUpgrading: facts.isUpgrading,
    servesTokenApi: certificateRole === NodeRole.MANAGER ? facts.tokenApi : undefined,
    servesDashboard: certificateRole === NodeRole.MANAGER ? facts.dashboard : undefined,
    unreachableNodeIds: [...facts.unreachableNodeIds],
  };
}

/**
 * Reports whether a node's agent would receive the same session update (`updateFor`) before and after a change of the
 * node.
 */
export function sameForAgent(before: Node | undefined, after: Node): boolean {
  return (
    before !== undefined &&
    before.certificateRole === after.certificateRole &&
    awaitsAdmission(before) === awaitsAdmission(after) &&
    sameValue(before.spec, after.spec) &&
    sameValue(before.maintenance, after.maintenance)
  );
}
