// Decides whether a pending task of a release can still get a node.

import { MIB, NANO_CPUS_PER_CPU } from '../../../shared/docker/units.ts';
import {
  type Node,
  NodeAvailability,
  NodeSpec,
  NodeState,
  NodeStatus,
  type Service,
  type Task,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { isCordoned } from '../../../shared/maintenance/plan.ts';
import { sizeOfNode } from '../../../shared/model/node/size.ts';
import { isOneOff } from '../../../shared/model/service/one-off.ts';
import { rolloutOf } from '../../../shared/model/service/rollout-labels.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { DISK_REMEDY, type Obstacle } from '../../../shared/project/wait/service-state.ts';
import type { Code, PlacementRule, Reason } from '../../../shared/reasons/codes.ts';
import { findReason, isUnplaced, taskReason, updateReason } from '../../../shared/reasons/read.ts';
import { placementDetails, reasonText } from '../../../shared/reasons/text.ts';
import { printable } from '../../../shared/text/text.ts';
import { displayName } from '../../model/find.ts';
import { isJoining } from '../../model/nodes/node-state.ts';
import { filtersOf } from '../../scheduling/scheduler/filters.ts';
import { isPending } from '../../scheduling/scheduler/mirror.ts';
import { isOnNode, NO_USAGE } from '../../scheduling/scheduler/usage.ts';
import type { ReadView } from '../../store/types.ts';
import { demandOf } from '../host-pool/demand.ts';

const MAX_LISTED = 3;
/** The scheduler's details that depend on no inventory of a node. */
const FIXED: readonly Code[] = [
  'constraint-unmet',
  'platform-unmet',
  'insufficient-cpu',
  'insufficient-memory',
];
/** The rules that allow a limited number of a service's tasks on each node. */
const PER_NODE: readonly PlacementRule[] = ['max-replicas', 'host-port'];
/** The rules that a node fails if it is suitable, but full. */
const FULL: readonly PlacementRule[] = ['disk', 'resources', ...PER_NODE];
/** The rules that the nodes fail that are not suitable. */
const UNSUITABLE: readonly PlacementRule[] = ['constraint', 'platform', 'availability'];

/** Returns a task of the service's current spec that the scheduler has found no node for. */
export function unplacedTask(view: ReadView, service: Service): Task | undefined {
  // An update with a deadline applies its own failure action.
  const hasDeadline = rolloutOf(service.spec?.labels ?? {}).deadlineMs !== undefined;
  if (hasDeadline && service.updateStatus?.state === 'updating') return undefined;
  return [...view.tasksOfService(service.id)].find(
    (task) =>
      isPending(task) &&
      !isOneOff(task) &&
      task.specVersion === service.specVersion &&
      isUnplaced(taskReason(task.status)),
  );
}

/**
 * Returns why a task stays pending until an operator acts. Returns undefined if a node may still take it, because the
 * node returns, other tasks are about to leave it, or node autoscaling provisions it.
 */
export function placementObstacle(view: ReadView, task: Task): Obstacle | undefined {
  const nodes = [...view.all('node')].filter(({ id }) => task.nodeId === '' || id === task.nodeId);
  if (nodes.some(({ description }) => description === undefined) || canProvision(view, task))
    return undefined;
  const filters = filtersOf(task);
  const verdicts = nodes.map((node) => {
    const seen = { node: idleNode(node), usage: NO_USAGE };
    return { node, cause: filters.find((filter) => !filter.passes(seen))?.detail(seen) };
  });
  const suitable = verdicts.flatMap(({ node, cause }) => (cause === undefined ? node : []));
  if (suitable.length > 0) return capacityObstacle(view, task, suitable);
  const refusals = [
    ...Map.groupBy(verdicts, ({ cause }) => JSON.stringify(cause)).values(),
  ].flatMap((same) =>
    same[0]?.cause ? { cause: same[0].cause, own: same.map(({ node }) => node) } : [],
  );
  const groups = refusals.slice(0, MAX_LISTED);
  if (groups.length === 0) return undefined;
  const details = groups.map(({ cause, own }) => `${namesOf(own)}: ${reasonText(cause)}`);
  const remedies = new Set(groups.map(({ cause, own }) => remedyOf(cause, own)));
  const reason = printable(`no node can run its task (${details.join('; ')})`);
  // A node reports a new device, GPU or address with a delay.
  const isFixed = refusals.every(({ cause }) => FIXED.includes(cause.code));
  return {
    kind: isFixed ? 'permanent' : 'lasting',
    reason,
    remedy: printable([...remedies].join(' ')),
  };
}

/** Returns the node as it would be if it were available and had free disk space. */
function idleNode(node: Node): Node {
  return {
    ...node,
    spec: { ...(node.spec ?? NodeSpec.create()), availability: NodeAvailability.ACTIVE },
    status: { ...(node.status ?? NodeStatus.create()), state: NodeState.READY },
    description: node.description && {
      ...node.description,
      diskPressure: undefined,
      joinProblem: undefined,
    },
    maintenance: undefined,
  };
}

function canProvision(view: ReadView, task: Task): boolean {
  const { spec, hostPool } = view.cluster() ?? {};
  if (spec?.hostPool === undefined || task.nodeId !== '') return false;
  const staying = hostPool?.hosts.filter(({ state }) => state === 'joined').length ?? 0;
  if (staying >= spec.hostPool.max) return false;
  const demand = demandOf({
    waiting: [{ serviceName: task.serviceName, tasks: [task], plugins: [] }],
    sample: hostPool?.sample,
    other: [...view.all('node')].find(({ status }) => status?.state === NodeState.READY)
      ?.description,
    everywhere: [...view.all('service')].filter((one) => one.spec?.mode?.$case === 'global'),
    adding: 0,
    most: 1,
  });
  return demand.hosts > 0;
}

function capacityObstacle(
  view: ReadView,
  task: Task,
  suitable: readonly Node[],
): Obstacle | undefined {
  const reason = taskReason(task.status);
  const rules = unmetRules(reason);
  const fails = (some: readonly PlacementRule[]) => some.some((rule) => rules.includes(rule));
  const isFull =
    fails(FULL) && rules.every((rule) => rule && [...FULL, ...UNSUITABLE].includes(rule));
  const isLeaving = (other: Task) =>
    isOnNode(other) &&
    (!isWanted(other.desiredState) ||
      other.jobIteration !== undefined ||
      other.preStart !== undefined);
  // With one task per node, a drained node is expected to return for its task. Otherwise a drain can be meant to last.
  const needsEachNode = fails(PER_NODE);
  const isAway = (node: Node) =>
    node.status?.state !== NodeState.READY ||
    isCordoned(node) ||
    isJoining(node) ||
    (needsEachNode && node.spec?.availability !== NodeAvailability.ACTIVE);
  const mayChange = (node: Node) => isAway(node) || [...view.tasksOfNode(node.id)].some(isLeaving);
  if (!isFull || suitable.some(mayChange)) return undefined;
  const detail = placementDetails(reason) ?? task.status?.err;
  const update = updateReason(view.get('service', task.serviceId)?.updateStatus);
  const advice = findReason(update, 'no-room-to-overlap')
    ? 'The order start-first needs capacity for the old and the new task at once. Set deploy.update_config.order to stop-first.'
    : 'Lower the replicas or the reservations, or add a node.';
  const remedy = fails(['disk']) ? DISK_REMEDY : advice;
  return {
    kind: 'lasting',
    reason: printable(`no node has capacity for its task (${detail})`),
    remedy,
  };
}

/** Returns the rule that each group of nodes has failed, or undefined for a group that has another obstacle. */
function unmetRules(reason: Reason | undefined): (PlacementRule | undefined)[] {
  if (reason?.code === 'no-suitable-node')
    return reason.summary.map((one) => (one.code === 'rule-unmet' ? one.rule : undefined));
  // A move of the task's volumes can still resolve the shortage.
  if (reason?.code !== 'home-unsuitable' || reason.move !== undefined) return [];
  if (findReason(reason, 'disk-pressure')) return ['disk'];
  const shortage = findReason(
    reason,
    'insufficient-cpu',
    'insufficient-memory',
    'insufficient-generic',
  );
  return shortage ? ['resources'] : [];
}

function namesOf(nodes: readonly Node[]): string {
  if (nodes.length > MAX_LISTED) return `${nodes.length} nodes`;
  return nodes
    .map((node) => displayName('node', node))
    .sort()
    .join(', ');
}

/** Returns what to do about the scheduler's `detail` for these nodes. */
function remedyOf(detail: Reason, nodes: readonly Node[]): string {
  const most = (key: 'memoryBytes' | 'nanoCpus') =>
    nodes.reduce((largest, { description }) => Math.max(largest, sizeOfNode(description)[key]), 0);
  const lower = (largest: string) =>
    `The largest node has ${largest}. Lower deploy.resources.reservations, or add a larger node.`;
  if (detail.code === 'insufficient-memory')
    return lower(`${Math.floor(most('memoryBytes') / MIB)} MiB`);
  if (detail.code === 'insufficient-cpu')
    return lower(`${most('nanoCpus') / NANO_CPUS_PER_CPU} CPUs`);
  if (detail.code === 'platform-unmet') {
    const own = nodes.map(
      ({ description }) => `${description?.platform?.os}/${description?.platform?.architecture}`,
    );
    return `The nodes run ${[...new Set(own)].join(' and ')}. Use an image for that platform.`;
  }
  if (detail.code !== 'constraint-unmet')
    return 'Change the service, or add a node that meets its requirements.';
  if (/^node\.role\s*==\s*(?!\s|manager|worker)/i.test(detail.constraint))
    return 'Use node.role==manager or node.role==worker.';
  return detail.constraint.startsWith('node.labels.')
    ? 'Correct deploy.placement.constraints, or label a node with "shoal node label".'
    : 'Correct deploy.placement.constraints.';
}
