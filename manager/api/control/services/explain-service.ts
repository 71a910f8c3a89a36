import type {
  ExplainServiceResponse,
  TaskPlacement,
} from '../../../../shared/gen/shoal/v1/control.ts';
import {
  NodeState,
  type Service,
  type Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../../shared/ids.ts';
import { PARTITION_LABEL, REBALANCE_AFTER_LABEL } from '../../../../shared/labels/names.ts';
import { isCordoned } from '../../../../shared/maintenance/plan.ts';
import { slotName } from '../../../../shared/model/service/task-name.ts';
import { isTerminal, isWanted } from '../../../../shared/model/service/task-state.ts';
import { displayName, find } from '../../../model/find.ts';
import { isDrained, meets } from '../../../model/nodes/node-state.ts';
import { isUnreachable } from '../../../model/nodes/outward-only.ts';
import { portProblemOf } from '../../../model/routes/route-readiness.ts';
import { explainCanary } from '../../../model/services/canary.ts';
import { killsText, recentKills } from '../../../model/services/killed-tasks.ts';
import { isRebalancingOff } from '../../../model/services/rebalance-labels.ts';
import { claimId, claimObstacle } from '../../../model/volumes/claims.ts';
import { moveText } from '../../../model/volumes/locations/placed.ts';
import { oneCopyLimit } from '../../../model/volumes/locations/service-copies.ts';
import { hasDataMounts } from '../../../model/volumes/locations/slot-volumes.ts';
import { setOfTask } from '../../../model/volumes/locations/volume-set.ts';
import { describeFallback } from '../../../safety/working-version.ts';
import { stateOf } from '../../../scheduling/orchestrator/draft.ts';
import { nextTask } from '../../../scheduling/orchestrator/next-task.ts';
import {
  decideRebalance,
  immovableReason,
  movesFor,
  type RebalanceView,
} from '../../../scheduling/rebalancer/decide.ts';
import { relief } from '../../../scheduling/rebalancer/goals.ts';
import { exclusionOf, policyOf } from '../../../scheduling/rebalancer/policy.ts';
import {
  evaluateNodes,
  explainPlacement,
  explainSize,
  nextNode,
} from '../../../scheduling/scheduler/explain.ts';
import { groupOf } from '../../../scheduling/scheduler/group.ts';
import { Mirror } from '../../../scheduling/scheduler/mirror.ts';
import type { ReadView } from '../../../store/types.ts';
import type { ControlDeps } from '../deps.ts';
import { nodeAccount } from '../nodes/node-accounts.ts';

const MAX_TASKS = 200;
/**
 * Maximum number of node evaluations for tasks that are already placed. In a large cluster, only the first tasks get an
 * explanation.
 */
const MAX_EVALUATIONS = 100_000;

/** Explains, using the scheduler's rules, why each task of a service is pending or was placed on its node. */
export function explainService(
  { store, clock, random }: Pick<ControlDeps, 'store' | 'clock' | 'random'>,
  reference: string,
): ExplainServiceResponse {
  const service = find(store, 'service', reference);
  const cluster = new Mirror();
  cluster.load(store, clock.now());
  const createId = () => newId(random);
  const task = nextTask(store, service, clock.now(), createId);
  const group = groupOf(store, cluster, [task]);
  const isGlobal = service.spec?.mode?.$case.startsWith('global') ?? false;
  const next = isGlobal ? undefined : nextNode(cluster, group);
  const oneCopy = oneCopyLimit(store, service);
  const home = oneCopy === undefined ? undefined : group.local?.home;
  const nodes = evaluateNodes(cluster, group).map(({ node, refusal, ...counts }) => ({
    nodeId: node.id,
    hostname: displayName('node', node),
    refusal: refusal ?? (home?.kind === 'node' && home.nodeId !== node.id ? home.reason : ''),
    ...counts,
    next: node.id === next?.id,
    account: nodeAccount(cluster, node),
  }));
  const tasks = [...store.tasksOfService(service.id)]
    .filter((task) => isWanted(task.desiredState) && !isTerminal(stateOf(task)))
    .sort((a, b) => Number(a.nodeId !== '') - Number(b.nodeId !== '') || a.slot - b.slot);
  const kills = recentKills(service, clock.now());
  return {
    serviceId: service.id,
    serviceName: service.spec?.name ?? '',
    nodes: nodes.sort((a, b) => (a.hostname < b.hostname ? -1 : 1)),
    tasks: explainTasks(store, service, cluster, tasks.slice(0, MAX_TASKS)),
    moreTasks: Math.max(0, tasks.length - MAX_TASKS),
    expectedSize: explainSize(task, cluster.sizes, store.get('autoscaling', service.id)?.size),
    canary: explainCanary(store, service),
    oneCopy,
    killedTasks: kills && killsText(kills),
    failedUpdate: failedUpdateText(store, service),
    rebalancing: explainRebalancing(
      { store, cluster, nowMs: clock.now(), newId: createId },
      service,
    ),
  };
}

function explainRebalancing(view: RebalanceView, service: Service): string {
  const policy = policyOf(service);
  if (policy === undefined) {
    if (immovableReason(view.store, service) !== undefined) return '';
    const [move] = movesFor(view, service, 1, { goals: [relief()] });
    if (move === undefined) return '';
    const advice = isRebalancingOff(service.spec?.labels ?? {})
      ? ''
      : ': run "shoal service rebalance"';
    return `${move.imbalance}. The service does not move by default, because ${exclusionOf(service)}${advice}`;
  }
  const decision = decideRebalance(view, service, policy, { relieves: () => true });
  if (decision.kind === 'held') return `automatic rebalancing is on hold: ${decision.reason}`;
  const { length } = decision.moves;
  if (length === 0) return 'tasks are as evenly spread as node capacity allows';
  const after = service.spec?.labels[REBALANCE_AFTER_LABEL] ?? `${policy.afterMs / 60_000}m`;
  const unless = policy.isDefault
    ? ', except those with long connections or with files outside their mounts'
    : '';
  return `${length} ${length === 1 ? 'task' : 'tasks'} will move once nodes and tasks have been stable for ${after}${unless}`;
}

/** Reports whether a task has been asked to move, or its node would not receive it again. */
function mustLeave(store: ReadView, { moves, spec }: Service, { id, nodeId }: Task): boolean {
  const node = store.get('node', nodeId);
  if (node === undefined || moves?.taskIds.includes(id)) return true;
  const constraints = spec?.task?.placement?.constraints ?? [];
  return isDrained(node) || isCordoned(node) || isUnreachable(node) || !meets(constraints, node);
}

function explainTasks(
  store: ReadView,
  service: Service,
  cluster: Mirror,
  tasks: readonly Task[],
): TaskPlacement[] {
  let evaluationsLeft = MAX_EVALUATIONS;
  const known = new Map<string, string>();
  const reasonOf = (task: Task): string => {
    const { err = '', message = '' } = task.status ?? {};
    if (stateOf(task) < TaskState.ASSIGNED) return err || service.allocationError || message;
    for (const { volumeId } of task.volumes?.attachments ?? []) {
      const claim = store.get('claim', claimId(volumeId, task.nodeId));
      const obstacle = claim && claimObstacle(store, claim);
      if (obstacle !== undefined) return obstacle;
    }
    const moving = setOfTask(store, service, task)?.locations.find(({ move }) => move);
    if (moving !== undefined) return moveText(store, moving);
    if (service.moveProblem !== undefined && mustLeave(store, service, task))
      return service.moveProblem;
    const awaited = task.serviceLabels[PARTITION_LABEL];
    if (awaited !== undefined && store.get('node', task.nodeId)?.status?.state === NodeState.DOWN) {
      return `the node is down: ${PARTITION_LABEL} ${awaited} determines when the task is replaced`;
    }
    const isOnOverlay = task.networks.some(({ addresses }) => addresses.length > 0);
    if (isOnOverlay && isUnreachable(store.get('node', task.nodeId))) {
      return 'the node can only connect outward, so the task receives no traffic from reachable nodes';
    }
    const portProblem = portProblemOf(task);
    if (portProblem !== undefined) return portProblem;
    // Tasks with the same spec version on the same node have the same explanation.
    const key = `${task.specVersion}/${task.nodeId}/${task.volumes || task.volumeNodeId || hasDataMounts(task.spec) ? task.id : ''}`;
    const reason = known.get(key);
    if (reason !== undefined || evaluationsLeft <= 0) return reason ?? '';
    evaluationsLeft -= 3 * cluster.nodeCount;
    const isGlobal = service.spec?.mode?.$case.startsWith('global') ?? false;
    const group = groupOf(store, cluster, [task]);
    const own = isGlobal ? group : { ...group, nodeId: undefined };
    const home = group.local?.home;
    if (home?.kind === 'node') return home.reason;
    const found = explainPlacement(cluster, own, task);
    known.set(key, found);
    return found;
  };
  return tasks.map((task) => {
    const node = store.get('node', task.nodeId);
    return {
      taskId: task.id,
      name: slotName(task),
      state: stateOf(task),
      nodeId: task.nodeId,
      hostname: node === undefined ? '' : displayName('node', node),
      reason: reasonOf(task),
    };
  });
}

function failedUpdateText(view: ReadView, service: Service): string | undefined {
  const { text, remedy } = describeFallback(view, service) ?? {};
  return remedy === undefined ? text : `${text}: ${remedy}`;
}
