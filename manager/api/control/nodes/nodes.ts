import { retryConflicts } from '../../../../shared/async/retry-conflicts.ts';
import {
  type Node,
  NodeAvailability,
  NodeRole,
  type NodeSpec,
  NodeState,
  type Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { POOL_HOST_LABEL, PUBLIC_ADDRESS_LABEL } from '../../../../shared/labels/names.ts';
import { checkLabels } from '../../../../shared/model/labels.ts';
import { isPublicAddressLabel } from '../../../../shared/model/node/public-addresses.ts';
import { isTerminal } from '../../../../shared/model/service/task-state.ts';
import { isHostPath } from '../../../../shared/model/volume/bind-paths.ts';
import { dataText } from '../../../../shared/model/volume/left-data.ts';
import { shoalVersionOf } from '../../../../shared/version-gates/support.ts';
import { VERSION_GATES } from '../../../../shared/version-gates/table.ts';
import { isLastCopy, itemText } from '../../../../shared/volumes/inventory.ts';
import { invalid, outOfSequence, precondition } from '../../../model/errors.ts';
import { find } from '../../../model/find.ts';
import { unsupportedFeatureInUse } from '../../../model/version-gates.ts';
import { hostnameOf, isReplicated } from '../../../model/volumes/claims.ts';
import { nameOf } from '../../../model/volumes/locations/bindings.ts';
import { setOfLocation } from '../../../model/volumes/locations/volume-set.ts';
import type { ConsensusStatus } from '../../../raft/client/consensus.ts';
import { Blockers } from '../../../safety/blockers.ts';
import { lossReason } from '../../../safety/home.ts';
import { nodeInventory } from '../../../safety/inventory.ts';
import { removeAction, taskStatusAction, updateAction } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import { splitActions } from '../../../store/writer.ts';
import type { ControlDeps } from '../deps.ts';
import type { NodeVersions } from './node-versions.ts';

/**
 * Updates the availability, labels and role of a node. The role is a desired state that the node's supervisor applies.
 */
export async function updateNode(
  { store, writer, consensus, clock }: ControlDeps,
  versions: NodeVersions,
  reference: string,
  version: number,
  given: NodeSpec,
  signal?: AbortSignal,
): Promise<string> {
  // Status reports change the node's version without changing its spec.
  return await retryConflicts(async () => {
    const stored = find(store, 'node', reference);
    if (!versions.hasPresentSpec(stored, version)) throw outOfSequence();
    checkNodeSpec(given);
    const spec = withDrainEnd(given, stored.spec, clock.now());
    const demoted = stored.spec?.role === NodeRole.MANAGER && spec.role === NodeRole.WORKER;
    if (demoted) checkDemotion(store, stored, consensus.status());
    const promoted = stored.spec?.role === NodeRole.WORKER && spec.role === NodeRole.MANAGER;
    if (promoted) checkPromotion(store, stored);
    await writer.write([updateAction('node', { ...stored, spec })], signal);
    return stored.id;
  });
}

/** Default time for replacement tasks to become ready before the tasks of a draining node are stopped. */
const DRAIN_TIMEOUT_MS = 600_000;

/**
 * Sets the drain deadline. A node that stays drained keeps its deadline and its other options, because clients
 * that do not support these fields omit them.
 */
function withDrainEnd(
  { drainUntilMs, keepVolumes, allowDowntime, ...given }: NodeSpec,
  before: NodeSpec | undefined,
  nowMs: number,
): NodeSpec {
  if (given.availability !== NodeAvailability.DRAIN) return given;
  const wasDrained = before?.availability === NodeAvailability.DRAIN;
  const spec = {
    ...given,
    ...((keepVolumes ?? before?.keepVolumes) && { keepVolumes: true }),
    ...((allowDowntime ?? before?.allowDowntime) && { allowDowntime: true }),
  };
  const kept = wasDrained ? before.drainUntilMs : nowMs + DRAIN_TIMEOUT_MS;
  const untilMs = drainUntilMs ?? kept;
  return untilMs === undefined ? spec : { ...spec, drainUntilMs: untilMs };
}

/**
 * Removes a node, after which its certificate is no longer accepted. Marks its tasks as ORPHANED, so that their
 * resources are released.
 */
export async function removeNode(
  { store, writer, consensus, clock }: ControlDeps,
  reference: string,
  force: boolean,
  signal?: AbortSignal,
): Promise<void> {
  const node = find(store, 'node', reference);
  // As in Swarm, a manager that has already left the Raft group can be removed without being demoted.
  if (isMember(node, consensus.status())) {
    throw precondition(
      `node ${node.id} is a cluster manager and is a member of the raft cluster. It must be demoted to worker before removal`,
    );
  }
  if (!force && node.status?.state === NodeState.READY) {
    throw precondition(`node ${node.id} is not down and can't be removed`);
  }
  if (!force) checkNoData(store, node);
  // Removing a lost node can be what lets the other operations finish.
  const isGivenUp = force && node.status?.state !== NodeState.READY;
  const block = isGivenUp
    ? undefined
    : new Blockers(store, consensus.status().members).of(node, 'removal');
  if (block !== undefined)
    throw precondition(`cannot remove node ${hostnameOf(store, node.id)}: ${block.reason}`);
  const fences = fenceActions(store, node, force);
  const nowMs = clock.now();
  const orphans = [...store.tasksOfNode(node.id)].filter(
    ({ status }) => !isTerminal(status?.state ?? TaskState.NEW),
  );
  const actions = [
    ...fences,
    removeAction('node', node.id),
    ...orphans.map((task) => orphanAction(task, nowMs)),
  ];
  // The first transaction removes the node. If the node has many tasks, further transactions mark the remaining ones as
  // ORPHANED.
  for (const batch of splitActions(actions)) await writer.write(batch, signal);
}

/**
 * Throws if a service waits for a local volume on the node, because a removed node cannot return with its data. Also throws if
 * node autoscaling would delete the last copy of any data with the node's host.
 */
function checkNoData(view: ReadView, { id, spec }: Node): void {
  const isDeleted = spec?.labels[POOL_HOST_LABEL] !== undefined;
  const last = isDeleted ? nodeInventory(view, id).items.find(isLastCopy) : undefined;
  if (last !== undefined) {
    throw precondition(
      `node ${id} ${last.content === 'data' ? 'has' : 'can have'} the only copy of ${itemText(last)}, and node autoscaling would delete its host: start the node and run "shoal node rm", or remove it with --force`,
    );
  }
  for (const location of view.byKey('location', 'node', id)) {
    const set = setOfLocation(view, location);
    const [member] = set.members;
    if (location.nodeId !== id || member === undefined || lossReason(view, set) === undefined)
      continue;
    const remedy = isHostPath(location.volume) ? 'copy the files off it' : 'drain it';
    throw precondition(
      `node ${id} has the only current copy of ${dataText(location.volume)}, which service ${nameOf(member.service)} uses: start the node and ${remedy}, or remove it with --force`,
    );
  }
}

/** Releases a node's CSI volumes. A down node might still write, so `force` must confirm that it is powered off. */
function fenceActions(view: ReadView, node: Node, force: boolean): StoreAction[] {
  return view.byKey('claim', 'node', node.id).flatMap((claim) => {
    const volume = view.get('volume', claim.volumeId);
    if (volume === undefined || isReplicated(volume) || claim.detachRequested) return [];
    if (node.status?.state === NodeState.READY) {
      throw precondition(
        `node ${node.id} is running and can still write to volume ${volume.spec?.name}: drain the node, or power it off first`,
      );
    }
    if (force) return [updateAction('claim', { ...claim, detachRequested: true })];
    throw precondition(
      `node ${node.id} might still write to volume ${volume.spec?.name}: power the node off, and then remove it with --force`,
    );
  });
}

function checkNodeSpec(spec: NodeSpec): void {
  checkLabels('labels', spec.labels);
  if (!isPublicAddressLabel(spec.labels[PUBLIC_ADDRESS_LABEL] ?? 'none'))
    throw invalid(
      `the label ${PUBLIC_ADDRESS_LABEL} must have IP addresses, separated by commas, or "none"`,
    );
  if (!(Object.values(NodeAvailability) as number[]).includes(spec.availability)) {
    throw invalid(
      `availability ${spec.availability} is unknown: expected active (0), pause (1) or drain (2)`,
    );
  }
  if (!(Object.values(NodeRole) as number[]).includes(spec.role)) {
    throw invalid(`role ${spec.role} is unknown: expected worker (0) or manager (1)`);
  }
}

/** Rejects a node that could not join the Raft group. As a pending manager, it would block updates that use the feature. */
function checkPromotion(view: ReadView, node: Node): void {
  const { description } = node;
  const feature = description && unsupportedFeatureInUse(view, description.features);
  if (feature === undefined) return;
  const { title, since } = VERSION_GATES[feature];
  throw precondition(
    `cannot promote node ${description?.hostname || node.id}: it runs Shoal ${shoalVersionOf(node)}, and the cluster uses ${title}, for which ${since} is required; upgrade it first`,
  );
}

/** Throws unless at least one manager remains and a majority of the remaining managers is reachable. */
function checkDemotion(view: ReadView, node: Node, status: ConsensusStatus): void {
  const others = [...view.all('node')].filter(
    ({ id, spec }) => id !== node.id && spec?.role === NodeRole.MANAGER,
  );
  if (others.length === 0) {
    throw precondition('attempting to demote the last manager of the swarm');
  }
  const voters = status.members.filter(({ learner }) => !learner);
  if (!voters.some(({ member }) => member.nodeId === node.id)) return;
  const left = voters.filter(({ member }) => member.nodeId !== node.id);
  if (left.length === 0) throw precondition('attempting to demote the last manager of the swarm');
  const alive = left.filter(
    ({ member, active }) => active || member.raftId === status.leaderRaftId,
  ).length;
  const quorum = Math.floor(left.length / 2) + 1;
  if (alive < quorum) {
    throw precondition(
      `can't remove member from the raft: this would result in a loss of quorum (${alive} of the ${left.length} remaining managers are reachable, ${quorum} are needed)`,
    );
  }
}

function isMember(node: Node, { members }: ConsensusStatus): boolean {
  return (
    node.managerStatus !== undefined || members.some(({ member }) => member.nodeId === node.id)
  );
}

function orphanAction(task: Task, nowMs: number): StoreAction {
  return taskStatusAction(task.id, {
    ...(task.status ?? { container: undefined, ports: [] }),
    atMs: nowMs,
    state: TaskState.ORPHANED,
    message: 'Task belonged to a node that has been deleted',
    err: '',
    healthy: false,
  });
}

/**
 * Adds the leader and reachability flags, which come from Raft and are not stored. A follower only communicates with
 * the leader, so it reports another manager as reachable if that manager's node is READY. A manager that has no vote
 * yet is never reachable.
 */
export function withManagerState(node: Node, status: ConsensusStatus): Node {
  const { managerStatus } = node;
  if (managerStatus === undefined) return node;
  const leader = managerStatus.raftId !== '' && managerStatus.raftId === status.leaderRaftId;
  const member = status.members.find((one) => one.member.raftId === managerStatus.raftId);
  const active = member?.active ?? false;
  const isHeard = active || (!status.isLeader && node.status?.state === NodeState.READY);
  const reachable = leader || (isHeard && member?.learner !== true);
  return { ...node, managerStatus: { ...managerStatus, leader, reachable } };
}
