import { type MaintenancePlan, NodeMaintenance } from '../../../shared/gen/shoal/v1/maintenance.ts';
import { type Node, NodeState } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  isInProgress,
  type Phase,
  type PlanKind,
  phaseOf,
  recordIn,
  stateOf,
} from '../../../shared/maintenance/plan.ts';
import { isAwaiting, packageOf, skipReason } from '../../../shared/maintenance/selection.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { HANDOVER_MS } from '../../../shared/model/network/floating-address.ts';
import { joinHostPort } from '../../../shared/model/network/host-port.ts';
import { peerAddress } from '../../../shared/model/network/mesh.ts';
import { attemptOf, enter, withState } from '../../model/nodes/maintenance-plan.ts';
import type { Block } from '../../safety/blockers.ts';
import type { Checks } from './checks.ts';
import { type Context, durationText, stepNode } from './node-step.ts';

export type Facts = Context &
  Readonly<{
    /** All nodes, in the order in which a plan takes nodes of the same role. */
    nodes: readonly Node[];
    leaderId: string;
    /** False if the window that started the plan has closed. */
    mayStartNodes: boolean;
  }>;

/** The next plan, and the nodes whose records change. */
export type Step = Readonly<{ plan: MaintenancePlan; nodes: readonly Node[] }>;

type Delay = Block & Readonly<{ node: Node }>;

const CONCURRENT_DOWNLOADS = 16;
/** Number of other nodes that a download tries before the node to which the package was uploaded. */
const PEER_SOURCES = 2;
/** Limits the size of a transaction. */
const MAX_SKIPPED_PER_STEP = 50;
/** Limit of the wait for another operation or a label. A backup or a move can take much longer than a reboot. */
const BLOCKER_LIMIT_MS = 6 * 3_600_000;
/** Limits the cost of a step, because each check of a reboot runs the scheduler. */
const MAX_CHECKED_PER_STEP = 20;
/** The move of a floating address can wait for an earlier handover, and is followed by its own. */
const HANDOVERS_MS = 2 * HANDOVER_MS;

/** Advances an open plan. A step either advances the nodes in progress or starts new ones. */
export function step(plan: MaintenancePlan, facts: Facts): Step {
  const active = facts.nodes.filter((node) => isInProgress(recordIn(plan, node)));
  const changed = active.flatMap((node) => {
    const record = node.maintenance && advance(plan, node, node.maintenance, facts);
    return sameValue(record, node.maintenance) ? [] : [{ ...node, maintenance: record }];
  });
  const state = stateOf(plan);
  if (state === 'cancelling') {
    return { plan: active.length > 0 ? plan : withState(plan, 'cancelled'), nodes: changed };
  }
  const failure = changed.find(({ maintenance }) => maintenance?.error);
  if (failure !== undefined) {
    const message = `${nameOf(failure)}: ${failure.maintenance?.error}`;
    return { plan: withState(plan, 'stopped', message), nodes: changed };
  }
  if (state !== 'running' || changed.length > 0) return { plan, nodes: changed };
  return startNext(plan, active, facts);
}

function advance(plan: MaintenancePlan, node: Node, record: NodeMaintenance, facts: Facts) {
  // A node that is restarting keeps its extended deadline. Otherwise a cancellation would replace its tasks.
  const isRestarting = ['installing', 'rebooting'].includes(record.phase) && !isAway(node);
  if (stateOf(plan) === 'cancelling' && !isRestarting) return enter(record, 'cancelled');
  return stepNode(node, record, facts);
}

function startNext(plan: MaintenancePlan, active: readonly Node[], facts: Facts): Step {
  const awaiting = facts.nodes.filter((node) => isAwaiting(plan, node));
  const reasonOf = (node: Node) =>
    skipReason(plan, node, facts.hasAutolock) ??
    (facts.mayStartNodes ? undefined : 'the reboot window has closed');
  const candidates = awaiting.filter((node) => reasonOf(node) === undefined);
  const isUpgrade = plan.spec?.kind === 'upgrade';
  const lacking = candidates.filter((node) => phaseOf(recordIn(plan, node)) === 'waiting');
  const isDistributing = active.every(({ maintenance }) => maintenance?.phase === 'downloading');
  if (isUpgrade && lacking.length > 0 && isDistributing) {
    const next = lacking.slice(0, Math.max(0, CONCURRENT_DOWNLOADS - active.length));
    const start = (node: Node) =>
      withRecord(plan, node, 'downloading', { sources: sourcesOf(plan, node, facts.nodes) });
    return { plan, nodes: next.map(start) };
  }
  if (active.length > 0) return { plan, nodes: [] };
  if (candidates.length > 0)
    return (isUpgrade ? startUpgrades : startReboot)(plan, candidates, facts);
  // Nodes are skipped last, so that a node that returns in time still has its turn.
  if (awaiting.length === 0) return { plan: withState(plan, 'completed'), nodes: [] };
  const skip = (node: Node) => withRecord(plan, node, 'skipped', { note: reasonOf(node) ?? '' });
  return { plan, nodes: awaiting.slice(0, MAX_SKIPPED_PER_STEP).map(skip) };
}

/** Upgrades the followers, the leader, one worker, and then the other workers in batches. */
function startUpgrades(plan: MaintenancePlan, candidates: readonly Node[], facts: Facts): Step {
  const { checks, leaderId } = facts;
  const managers = candidates.filter(isManager);
  const followers = managers.filter(({ id }) => id !== leaderId);
  const turn = [followers, managers].find(({ length }) => length > 0) ?? candidates;
  const isProven = facts.nodes.some(
    (node) => !isManager(node) && phaseOf(recordIn(plan, node)) === 'done',
  );
  const size = managers.length === 0 && isProven ? plan.spec?.batchSize : 1;
  const delays: Delay[] = [];
  const next = [...unblocked(turn, 'upgrade', checks, delays).take(size || 1)];
  if (next.length === 0) return blocked(plan, delays, facts);
  const manager = next.find(isManager);
  // An order extends the deadline of a manager that has just failed, which would keep its tasks from being replaced.
  // If its node stays ready, only the manager process is broken, and the new version might repair it.
  if (manager && checks.isUnreachable(manager)) {
    const waitedMs = facts.elapsedMs(`${attemptOf(plan)} ${manager.id} unreachable`);
    if (waitedMs <= (plan.spec?.timeoutMs ?? 0))
      return { plan: withState(plan, 'running', `${nameOf(manager)} is unreachable`), nodes: [] };
  }
  const releasing = next.flatMap((node) => {
    const marked = withRecord(plan, node, 'downloaded', { releasesAddresses: true });
    const reason = checks.unreleased(marked);
    return reason === undefined ? [] : { node, marked, reason, isTemporary: false };
  });
  if (releasing.length > 0) {
    const unmarked = releasing.filter(({ node }) => !node.maintenance?.releasesAddresses);
    return {
      ...blocked(plan, releasing, facts, HANDOVERS_MS),
      nodes: unmarked.map(({ marked }) => marked),
    };
  }
  const start = (node: Node) =>
    withRecord(plan, node, 'installing', { readyTasks: checks.readyTasks(node) });
  return { plan: withState(plan, 'running'), nodes: next.map(start) };
}

/** Reboots the first node that passes its checks. The leader is last, so that there is only one election. */
function startReboot(plan: MaintenancePlan, candidates: readonly Node[], facts: Facts): Step {
  const { checks, leaderId } = facts;
  const rank = (node: Node) => Number(isManager(node)) + Number(node.id === leaderId);
  const delays: Delay[] = [];
  const sorted = candidates.toSorted((a, b) => rank(a) - rank(b));
  for (const node of unblocked(sorted, 'reboot', checks, delays).take(MAX_CHECKED_PER_STEP)) {
    const fit = checks.fit(node);
    if (fit === undefined) return { plan, nodes: [] };
    const { obstacle, pinnedServiceIds = [] } = fit;
    if (obstacle === undefined) {
      const details = { readyTasks: checks.readyTasks(node), pinnedServiceIds };
      return {
        plan: withState(plan, 'running'),
        nodes: [withRecord(plan, node, 'moving', details)],
      };
    }
    delays.push({ node, reason: obstacle, isTemporary: false });
  }
  return blocked(plan, delays, facts);
}

/** Yields the nodes that have no blocker, and adds the others to `delays`. */
function* unblocked(
  nodes: readonly Node[],
  kind: PlanKind,
  checks: Checks,
  delays: Delay[],
): Generator<Node> {
  for (const node of nodes) {
    const block = checks.blocker(node, kind);
    if (block === undefined) yield node;
    else delays.push({ node, ...block });
  }
}

/** Waits while no node can start. The plan's timeout, plus `extraMs`, applies once no node waits for another operation. */
function blocked(plan: MaintenancePlan, delays: readonly Delay[], facts: Facts, extraMs = 0): Step {
  const delay = delays.find(({ isTemporary }) => isTemporary) ?? delays[0];
  if (delay === undefined) return { plan, nodes: [] };
  const [kind, timeoutMs] = [plan.spec?.kind, (plan.spec?.timeoutMs ?? 0) + extraMs];
  const longMs = Math.max(timeoutMs, BLOCKER_LIMIT_MS);
  const isLate = facts.elapsedMs(`${attemptOf(plan)} blocked`) > longMs;
  const isStuck = !delay.isTemporary && facts.elapsedMs(`${attemptOf(plan)} stuck`) > timeoutMs;
  const message = `cannot ${kind} ${nameOf(delay.node)}: ${delay.reason}`;
  if (!isLate && !isStuck) return { plan: withState(plan, 'running', message), nodes: [] };
  const waited = `${message} (waited for ${durationText(isStuck ? timeoutMs : longMs)})`;
  return { plan: withState(plan, 'stopped', waited), nodes: [] };
}

/** Spreads the downloads over the nodes that already have the package. */
function sourcesOf(plan: MaintenancePlan, node: Node, nodes: readonly Node[]): string[] {
  const serving = nodes.filter(
    (other) => other.id !== node.id && other.description?.imagePort && !isAway(other),
  );
  const holders = serving.filter(
    (other) =>
      ['downloaded', 'done'].includes(phaseOf(recordIn(plan, other))) &&
      packageOf(plan.spec, other) === packageOf(plan.spec, node) &&
      other.description?.inboundProblem === undefined,
  );
  const from = nodes.indexOf(node) % Math.max(1, holders.length);
  const peers = [...holders.slice(from), ...holders.slice(0, from)].slice(0, PEER_SOURCES);
  const origin = serving.filter(({ id }) => id === plan.spec?.originNodeId);
  return [...new Set([...peers, ...origin])].map((other) =>
    joinHostPort(peerAddress(other), other.description?.imagePort ?? 0),
  );
}

function withRecord(
  plan: MaintenancePlan,
  node: Node,
  phase: Phase,
  details: Partial<NodeMaintenance>,
): Node {
  const { kind = '', timeoutMs = 0, version = '' } = plan.spec ?? {};
  const packageDigest = packageOf(plan.spec, node) ?? '';
  const order = {
    planId: plan.id,
    attempt: attemptOf(plan),
    kind,
    timeoutMs,
    version,
    packageDigest,
    hadProxyProblem: node.description?.proxyProblem !== undefined,
  };
  return { ...node, maintenance: NodeMaintenance.fromPartial({ ...order, phase, ...details }) };
}

function isManager({ managerStatus }: Node): boolean {
  return managerStatus !== undefined;
}

function isAway({ status }: Node): boolean {
  return status?.state !== NodeState.READY;
}

function nameOf({ id, description }: Node): string {
  return description?.hostname || id;
}
