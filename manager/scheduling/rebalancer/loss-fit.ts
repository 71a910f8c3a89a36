// Predicts with the scheduler's planner whether the tasks of a lost node would start on the others.
import type { Node, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { runsToCompletion } from '../../../shared/model/jobs/jobs.ts';
import { partitionPolicyOf } from '../../../shared/model/service/partition.ts';
import { restartPolicyOf } from '../../../shared/model/service/restart-policy.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { clusterMounts } from '../../../shared/model/volume/cluster-mounts.ts';
import type { Reason } from '../../../shared/reasons/codes.ts';
import { displayName } from '../../model/find.ts';
import { NodeFinder } from '../../model/nodes/node-finder.ts';
import { localVolumes } from '../../model/volumes/local-volume.ts';
import type { ReadView } from '../../store/types.ts';
import { hypotheticalReplacement } from '../orchestrator/next-task.ts';
import type { ClusterView } from '../scheduler/cluster-view.ts';
import { groupOf } from '../scheduler/group.ts';
import type { Mirror } from '../scheduler/mirror.ts';
import { inPlacementOrder } from '../scheduler/order.ts';
import { type Decision, type Group, groupKey, Planner } from '../scheduler/plan.ts';
import { LearnedSizes } from '../scheduler/sizes.ts';
import { claimOf, isOnNode, NO_USAGE } from '../scheduler/usage.ts';
import { VolumeLedger } from '../scheduler/volume-ledger.ts';
import { viewWithout } from './lost-view.ts';
import { type Shortage, shortageOn } from './memory-grade.ts';

export type LossFit = Readonly<{
  /** Why none of the node's tasks of a service would get another node, by the service's id. */
  refusals: ReadonlyMap<string, string>;
  /** The services for which that depends on the order of the replacements, or on a preemption. */
  uncertain: ReadonlySet<string>;
  /** The first task that would get no node in the most likely order, even if other replicas of its service would. */
  unplaced: Readonly<{ serviceName: string; err: string }> | undefined;
  /** The highest priority that would preempt other tasks, or -Infinity. */
  preemptingPriority: number;
  /** The nodes that receive a task and then lack memory, and the reservations for which no node has memory. */
  shortages: readonly Shortage[];
}>;

type Refused = Extract<Decision, { kind: 'wait' }>;
type Outcome = Readonly<{ refused: Refused[]; placed: Set<string>; shortages: Shortage[] }>;
/** The pending tasks of a service, and the ids of the services that they have to stay apart from. */
type Separated = Readonly<{ first: Task; tasks: readonly Task[]; apartFrom: readonly string[] }>;

/** The work that a check can do, in node evaluations: at the start, and in addition for each task that it has planned. */
type Budget = Readonly<{ initial: number; perTask: number }>;

/** The budget of a caller that does not yield. It allows the loss of each of 1,000 nodes with 20 tasks. */
const FIXED_BUDGET: Budget = { initial: 750_000, perTask: 0 };
/**
 * The budget of a caller that yields between the nodes. A task takes up to two evaluations for each node that runs its service
 * or has no room for it, so this budget lasts for any number of services with 100 replicas.
 */
export const LINEAR_BUDGET: Budget = { ...FIXED_BUDGET, perTask: 250 };
/** The cost of preparing a group and its filters, in node evaluations. */
const GROUP_EVALUATIONS = 25;
/** A group with at most this many possible nodes is planned on those alone, because an index of all nodes would cost more. */
const FEW_NODES = 32;

/** Plans the loss of one node after another. The plans share the indexes of one planner, and change nothing. */
export class LossCheck {
  readonly #finder: NodeFinder;
  readonly #view: ReadView;
  readonly #mirror: Mirror;
  readonly #nodes: Map<string, Node>;
  readonly #planner: Planner;
  readonly #rules: Pick<Mirror, 'rules' | 'rulesOf'>;
  readonly #typical = new LearnedSizes('typicalBytes');
  /** The groups that are the same for every node, by group key. */
  readonly #templates = new Map<string, Group>();
  readonly #evaluationsPerTask: number;
  /** Computed on first use, because the search reads all tasks and a planned stop does not need it. */
  #separated: readonly Separated[] | undefined;
  #maxEvaluations: number;
  #lostId = '';
  #evaluations = 0;

  constructor(view: ReadView, mirror: Mirror, budget = FIXED_BUDGET) {
    this.#maxEvaluations = budget.initial;
    this.#evaluationsPerTask = budget.perTask;
    this.#view = view;
    this.#mirror = mirror;
    this.#nodes = new Map(Array.from(view.all('node'), (node) => [node.id, node]));
    this.#finder = new NodeFinder([...this.#nodes.values()]);
    this.#typical.load(view);
    // Each group searches the rules of all services for anti-affinities.
    const apart = [...mirror.rules()].filter(([, rules]) => rules.apart.length > 0);
    this.#rules = { rules: () => apart, rulesOf: (id) => mirror.rulesOf(id) };
    if (apart.length === 0) this.#separated = [];
    const cluster: ClusterView = {
      nodes: () => this.#nodes.values(),
      node: (id) => this.#nodes.get(id),
      usage: (id) => (id === this.#lostId ? NO_USAGE : mirror.usage(id)),
      failures: (id, key) => mirror.failures(id, key),
    };
    this.#planner = new Planner(cluster, (id) => view.tasksOfService(id));
  }

  /** Returns the lack of memory that a node has without any loss. */
  presentShortage(node: Node): Shortage | undefined {
    return shortageOn({ node, usage: this.#mirror.usage(node.id) }, this.#typical);
  }

  /**
   * Predicts the loss of a node. Returns undefined once the check has reached its limit of work. A planned stop passes the
   * tasks that it moves as `moving`, because their volumes go with them.
   */
  fitOf(node: Node, moving?: readonly Group[]): LossFit | undefined {
    if (this.#evaluations + this.#planner.evaluations > this.#maxEvaluations) return undefined;
    const view = viewWithout(this.#view, node);
    this.#replace(view.get('node', node.id) ?? node, node.id);
    const orders = ordersOf(moving ?? this.#groupsOn(view, node), this.#mirror);
    for (const { tasks } of orders.flat())
      this.#maxEvaluations += tasks.length * this.#evaluationsPerTask;
    const outcomes = orders.map((groups) => this.#plan(view, groups));
    const rivals = moving ? [] : this.#unblockedBy(view, node);
    if (rivals.length > 0 && orders[0]) outcomes.push(this.#plan(view, orders[0], rivals));
    this.#replace(node, '');
    return this.#summary(node, outcomes);
  }

  #replace(node: Node, lostId: string): void {
    this.#lostId = lostId;
    this.#nodes.set(node.id, node);
    this.#planner.nodeChanged(node.id);
  }

  /** Returns the replacements that the orchestrator would create. */
  #groupsOn(view: ReadView, node: Node): Group[] {
    const moving = [...this.#view.tasksOfNode(node.id)].filter(
      (task) =>
        task.slot > 0 &&
        isOnNode(task) &&
        isWanted(task.desiredState) &&
        !runsToCompletion(task) &&
        restartPolicyOf(task).condition !== 'none' &&
        this.#view.get('service', task.serviceId) !== undefined,
    );
    const isPlain = ({ spec, serviceId }: Task) =>
      localVolumes(spec).length + clusterMounts(spec).length === 0 &&
      !this.#mirror.rulesOf(serviceId)?.group;
    const keyOf = (task: Task) => (isPlain(task) ? groupKey(task) : task.id);
    return Array.from(Map.groupBy(moving, keyOf), ([key, tasks]) => {
      const [first] = tasks as [Task];
      const group = this.#templates.get(key) ?? this.#groupOf(view, first);
      if (isPlain(first)) this.#templates.set(key, group);
      // The filters cannot distinguish the tasks of a group.
      return { ...group, tasks: tasks.flatMap(() => group.tasks) };
    });
  }

  /** Returns the pending tasks that an anti-affinity separates from a task of the node. The loss can let them start. */
  #unblockedBy(view: ReadView, node: Node): Group[] {
    this.#separated ??= this.#findSeparated();
    if (this.#separated.length === 0) return [];
    const lost = new Set(Array.from(this.#view.tasksOfNode(node.id), (one) => one.serviceId));
    return this.#separated
      .filter(({ apartFrom }) => apartFrom.some((id) => lost.has(id)))
      .map(({ first, tasks }) => {
        const group = this.#groupOf(view, first);
        return { ...group, tasks: tasks.flatMap(() => group.tasks) };
      });
  }

  #findSeparated(): Separated[] {
    return [...this.#view.all('service')].flatMap(({ id }) => {
      const tasks = [...this.#view.tasksOfService(id)].filter(
        (task) => task.nodeId === '' && task.slot > 0 && isWanted(task.desiredState),
      );
      const [first] = tasks;
      if (first === undefined) return [];
      const apartFrom = (this.#groupOf(this.#view, first).neighbours ?? []).flatMap(
        ({ kind, serviceId }) => (kind === 'apart' && serviceId) || [],
      );
      return apartFrom.length > 0 ? { first, tasks, apartFrom } : [];
    });
  }

  /** Holds end, and the tasks then need their room. The plan therefore ignores them. */
  #groupOf(view: ReadView, task: Task): Group {
    const next = hypotheticalReplacement(view, task);
    const volumeNodeId = localVolumes(next.spec).length > 0 ? task.nodeId : undefined;
    const group = groupOf(view, this.#rules, [{ ...next, volumeNodeId }]);
    return { ...group, transfers: undefined, dataHold: undefined, hold: undefined };
  }

  /**
   * Places the groups, and retries those that can be waiting for a later one, as the scheduler does. The `rivals` take their
   * room first, and are not part of the outcome.
   */
  #plan(view: ReadView, groups: readonly Group[], rivals: readonly Group[] = []): Outcome {
    const ledger = new VolumeLedger(view);
    for (const group of rivals) this.#place({ ...group, ledger });
    /** The node of each placed slot. The other members of its set have to follow. */
    const homes = new Map<string, string>();
    const [placed, receiving] = [new Set<string>(), new Set<string>()];
    let [waiting, refused]: [readonly Group[], Refused[]] = [groups, []];
    for (let hasProgress = true; hasProgress && waiting.length > 0; ) {
      const decisions = waiting.flatMap((group) => {
        const own = this.#place({ ...atHome(group, homes), ledger });
        for (const one of own) {
          if (one.kind === 'wait') continue;
          homes.set(`${one.task.serviceId}/${one.task.slot}`, one.nodeId);
          placed.add(group.serviceId);
          receiving.add(one.nodeId);
        }
        return own;
      });
      refused = decisions.filter((one) => one.kind === 'wait');
      hasProgress = refused.length < decisions.length;
      waiting = Array.from(
        Map.groupBy(refused, ({ group }) => group),
        ([group, own]) => ({ ...group, tasks: own.map(({ task }) => task) }),
      );
    }
    const shortages = [...receiving]
      .flatMap((id) => this.#planner.seen(id) ?? [])
      .flatMap((seen) => shortageOn(seen, this.#typical) ?? []);
    this.#planner.endRound();
    return { refused, placed, shortages };
  }

  #place(group: Group): Decision[] {
    const planner = this.#planner;
    const few = this.#fewNodesFor(group);
    this.#evaluations += GROUP_EVALUATIONS + (few?.length ?? 0);
    if (few === undefined) return planner.place(group);
    const decisions = new Planner({
      nodes: () => few.flatMap((id) => this.#nodes.get(id) ?? []),
      node: (id) => this.#nodes.get(id),
      usage: (id) => planner.seen(id)?.usage ?? NO_USAGE,
      failures: (id, key) => this.#mirror.failures(id, key),
    }).place(group);
    for (const one of decisions) if (one.kind === 'assign') planner.reserve(one.nodeId, one.task);
    return decisions;
  }

  /** Returns the ids of the only nodes that can take a group, if they are few. An affinity has to see all nodes. */
  #fewNodesFor({ tasks: [task], neighbours, storage }: Group): readonly string[] | undefined {
    if (neighbours?.length) return undefined;
    const copies = (storage ? clusterMounts(task?.spec) : [])
      .map(({ source }) => this.#view.byName('volume', source)?.replication?.copies)
      .find(Boolean);
    const constraints = task?.spec?.placement?.constraints ?? [];
    if (copies !== undefined || constraints.length === 0) return copies;
    const nodes = this.#finder.candidates(constraints);
    return nodes.length > FEW_NODES ? undefined : nodes.map(({ id }) => id);
  }

  #summary(node: Node, outcomes: readonly Outcome[]): LossFit {
    const refusals = new Map<string, string>();
    const uncertain = new Set<string>();
    const shortages = outcomes.flatMap((outcome) => outcome.shortages);
    let preemptingPriority = Number.NEGATIVE_INFINITY;
    for (const { refused, placed } of outcomes) {
      for (const { group, task, reason, err } of refused) {
        const { serviceId, rules } = group;
        const priority = rules?.priority ?? 0;
        const canPreempt =
          reason.code !== 'awaits-volumes' &&
          rules?.displaces !== 0 &&
          this.#mirror.leastPriority < priority;
        if (canPreempt) preemptingPriority = Math.max(preemptingPriority, priority);
        const isCertain = !canPreempt && !outcomes.some((one) => one.placed.has(serviceId));
        if (isCertain) refusals.set(serviceId, err);
        else if (!placed.has(serviceId)) uncertain.add(serviceId);
        if (!lacksMemory(reason) || (!isCertain && !placed.has(serviceId))) continue;
        const detail = `no server would have the memory that ${task.serviceName} reserves`;
        shortages.push({ grade: 'does-not-fit', detail, serviceIds: [serviceId] });
      }
    }
    const without = `without ${displayName('node', node)}`;
    const first = outcomes[0]?.refused[0];
    return {
      refusals,
      unplaced: first && { serviceName: first.task.serviceName, err: first.err },
      uncertain,
      preemptingPriority,
      shortages: shortages.map((one) => ({ ...one, detail: `${without}, ${one.detail}` })),
    };
  }
}

/**
 * Returns the orders in which the groups can be placed. A task that waits for a failover or a partition policy is replaced
 * last. The others can reach the scheduler in separate rounds, which matters only if they compete for something.
 */
function ordersOf(groups: readonly Group[], mirror: Mirror): (readonly Group[])[] {
  const sorted = inPlacementOrder(groups, mirror);
  const isLate = ({ storage, tasks: [task] }: Group) =>
    storage !== undefined || partitionPolicyOf(task?.serviceLabels ?? {}).kind !== 'keep';
  const [early, late] = [sorted.filter((group) => !isLate(group)), sorted.filter(isLate)];
  const likely = [...early, ...late];
  if (groups.filter(competes).length < 2 || Math.max(early.length, late.length) < 2)
    return [likely];
  return [likely, [...early.toReversed(), ...late.toReversed()]];
}

function competes({ tasks: [task], neighbours, rules }: Group): boolean {
  if (task === undefined || neighbours?.length || rules?.group) return true;
  const { nanoCpus, memoryBytes, generic, hostPorts } = claimOf(task);
  return nanoCpus + memoryBytes + generic.length + hostPorts.length > 0;
}

/** Binds a group to the node that another member of its volume set has got. */
function atHome(group: Group, homes: ReadonlyMap<string, string>): Group {
  const { local } = group;
  if (local?.home.kind !== 'anywhere') return group;
  const nodeId = local.set.members
    .map(({ service, slot }) => homes.get(`${service.id}/${slot}`))
    .find(Boolean);
  if (nodeId === undefined) return group;
  const reason = 'its group runs on one node';
  const home = { kind: 'node', nodeId, reason, ignoresDrain: false } as const;
  return { ...group, local: { ...local, home }, setFilters: () => [] };
}

function lacksMemory(reason: Reason): boolean {
  if (reason.code === 'no-suitable-node') return reason.details.some(lacksMemory);
  return 'cause' in reason && typeof reason.cause === 'object'
    ? lacksMemory(reason.cause)
    : reason.code === 'insufficient-memory';
}
