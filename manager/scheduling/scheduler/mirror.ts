import type { TaskSize } from '../../../shared/gen/shoal/v1/autoscale.ts';
import {
  type Node,
  type Service,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { type PlacementRules, placementOf } from '../../model/services/placement-labels.ts';
import { canReleaseTasks } from '../../safety/transfers.ts';
import type { Change, ReadView } from '../../store/types.ts';
import type { ClusterView } from './cluster-view.ts';
import { FailureHistory } from './failures.ts';
import { LearnedSizes } from './sizes.ts';
import { claimOf, isOnNode, MutableUsage, type NodeUsage } from './usage.ts';

/** The effect of a change on pending tasks. */
export type MirrorEffect = Readonly<{
  /** True if resources were freed or a node changed, so that unschedulable tasks may now fit. */
  roomMayHaveGrown: boolean;
  /** True if a task became healthy, which can allow another task of its service to be preempted. */
  isUp?: boolean;
}>;

type MirrorOptions = Readonly<{
  /** A failure history that the caller keeps up to date. By default, the mirror keeps its own. */
  failures?: FailureHistory;
  /** Called after `apply` has added, changed or removed a node, or changed its usage. */
  onNodeChange?: (nodeId: string) => void;
  /** Which of the learned sizes the account uses. The default is the peak. */
  level?: 'typicalBytes' | 'peakBytes';
}>;

/**
 * The scheduler's in-memory view of the cluster, with the nodes, their reserved and expected use, and recent task failures. It
 * is updated from each store change and is never persisted.
 */
export class Mirror implements ClusterView {
  readonly #nodes = new Map<string, Node>();
  readonly #usage = new Map<string, MutableUsage>();
  /** Placement rules by service id, for services that have placement labels. */
  readonly #rules = new Map<string, PlacementRules>();
  readonly #prioritized = new Set<string>();
  readonly sizes: LearnedSizes;
  readonly #empty: NodeUsage;
  #view: Pick<ReadView, 'tasksOfService'> | undefined;
  readonly #failures: FailureHistory;
  readonly #ownsFailures: boolean;
  readonly #onNodeChange: MirrorOptions['onNodeChange'];

  constructor({ failures, onNodeChange, level }: MirrorOptions = {}) {
    this.sizes = new LearnedSizes(level);
    this.#empty = new MutableUsage(undefined, this.sizes);
    this.#failures = failures ?? new FailureHistory();
    this.#ownsFailures = failures === undefined;
    this.#onNodeChange = onNodeChange;
  }

  load(view: ReadView, nowMs: number): void {
    this.loadWithoutTasks(view);
    this.loadTasks([...view.all('task')], nowMs);
  }

  /**
   * Starts a load in several steps. Pass the tasks that the view has at this moment to `loadTasks`. Later changes can be
   * applied in between, because usage is a sum, whose result does not depend on the order.
   */
  loadWithoutTasks(view: ReadView): void {
    for (const node of view.all('node')) this.#nodes.set(node.id, node);
    for (const service of view.all('service')) this.#trackRules(service);
    this.sizes.load(view);
    this.#view = view;
  }

  loadTasks(tasks: readonly Task[], nowMs: number): void {
    if (this.#ownsFailures) this.#failures.load(tasks, nowMs);
    for (const task of tasks) {
      if (isOnNode(task)) this.#usageOf(task.nodeId).add(claimOf(task));
    }
  }

  apply(change: Change, nowMs: number): MirrorEffect {
    if (this.#ownsFailures) this.#failures.apply(change, nowMs);
    switch (change.table) {
      case 'node':
        return { roomMayHaveGrown: this.#applyNode(change) };
      case 'task':
        return {
          roomMayHaveGrown: this.#applyTask(change) || endsReservation(change),
          isUp: isServing(change.object) && !isServing(change.previous),
        };
      case 'service':
        return { roomMayHaveGrown: this.#applyService(change) || canReleaseTasks(change) };
      case 'autoscaling': {
        const size = change.action === 'remove' ? undefined : change.object.size;
        this.#resize(change.object.id, size);
        return { roomMayHaveGrown: false };
      }
      case 'volume':
      case 'claim':
      case 'location':
        return { roomMayHaveGrown: true };
      default:
        return { roomMayHaveGrown: canReleaseTasks(change) };
    }
  }

  get nodeCount(): number {
    return this.#nodes.size;
  }

  nodes(): Iterable<Node> {
    return this.#nodes.values();
  }

  node(id: string): Node | undefined {
    return this.#nodes.get(id);
  }

  usage(nodeId: string): NodeUsage {
    return this.#usage.get(nodeId) ?? this.#empty;
  }

  /** Returns the service's placement rules, or undefined if it has no placement labels. */
  rulesOf(serviceId: string): PlacementRules | undefined {
    return this.#rules.get(serviceId);
  }

  priorityOf(serviceId: string): number {
    return this.#rules.get(serviceId)?.priority ?? 0;
  }

  /** True if any service has a priority other than the default of 0. */
  get hasPriorities(): boolean {
    return this.#prioritized.size > 0;
  }

  get leastPriority(): number {
    return Math.min(0, ...[...this.#prioritized].map((id) => this.priorityOf(id)));
  }

  rules(): Iterable<readonly [serviceId: string, rules: PlacementRules]> {
    return this.#rules;
  }

  failures(nodeId: string, key: string): number {
    return this.#failures.count(nodeId, key);
  }

  /** Removes expired failures. It must be called periodically. */
  forgetFailures(nowMs: number): void {
    this.#failures.prune(nowMs);
  }

  #applyNode(change: Extract<Change, { table: 'node' }>): boolean {
    const { object, previous } = change;
    if (change.action === 'remove') this.#nodes.delete(object.id);
    else this.#nodes.set(object.id, object);
    this.#onNodeChange?.(object.id);
    // Tasks that waited for the local volumes of a removed node can now start elsewhere.
    if (change.action === 'remove' || previous === undefined) return true;
    return (
      previous.spec !== object.spec ||
      previous.maintenance?.phase !== object.maintenance?.phase ||
      !sameValue(previous.description, object.description) ||
      previous.status?.state !== object.status?.state ||
      previous.certificateRole !== object.certificateRole
    );
  }

  #applyService(change: Extract<Change, { table: 'service' }>): boolean {
    const { object, previous, action } = change;
    if (action === 'remove') {
      this.#prioritized.delete(object.id);
      return this.#rules.delete(object.id);
    }
    // The service's tasks may have been waiting for a recovery.
    const hasVolumeArrived = previous?.hold?.reason !== object.hold?.reason;
    if (previous?.spec === object.spec) return hasVolumeArrived;
    const hadRules = this.#rules.has(object.id);
    this.#trackRules(object);
    // The placement rules of other services can refer to this service.
    const hasRules = hadRules || this.#rules.size > 0;
    return hasVolumeArrived || hasRules || object.carriedSpecVersion !== undefined;
  }

  /** Applies a service's size, and reports the nodes whose expected use has changed. */
  #resize(serviceId: string, size: TaskSize | undefined): void {
    const { version, defaultBytes } = this.sizes;
    this.sizes.learn(serviceId, size);
    if (this.sizes.version === version || this.#onNodeChange === undefined) return;
    // The view can be ahead of this change. The nodes of the later changes are reported with those.
    const nodeIds =
      this.sizes.defaultBytes === defaultBytes
        ? new Set([...(this.#view?.tasksOfService(serviceId) ?? [])].map(({ nodeId }) => nodeId))
        : this.#usage.keys();
    for (const nodeId of nodeIds) if (nodeId !== '') this.#onNodeChange(nodeId);
  }

  #trackRules({ id, spec }: Service): void {
    const rules = placementOf(spec?.labels ?? {});
    if (rules === undefined) this.#rules.delete(id);
    else this.#rules.set(id, rules);
    if ((rules?.priority ?? 0) === 0) this.#prioritized.delete(id);
    else this.#prioritized.add(id);
  }

  #applyTask(change: Extract<Change, { table: 'task' }>): boolean {
    const { previous } = change;
    const object = change.action === 'remove' ? undefined : change.object;
    const was = previous && isOnNode(previous) ? previous : undefined;
    const is = object && isOnNode(object) ? object : undefined;
    if (was && is && sameClaim(was, is)) return false;
    if (was) {
      const usage = this.#usageOf(was.nodeId);
      usage.subtract(claimOf(was));
      if (!is && usage.isEmpty) this.#usage.delete(was.nodeId);
      this.#onNodeChange?.(was.nodeId);
    }
    if (is) {
      this.#usageOf(is.nodeId).add(claimOf(is));
      this.#onNodeChange?.(is.nodeId);
    }
    // A newly assigned task can unblock tasks that have an affinity to it.
    return was !== undefined || (is !== undefined && this.#rules.size > 0);
  }

  #usageOf(nodeId: string): MutableUsage {
    const known = this.#usage.get(nodeId);
    if (known !== undefined) return known;
    const usage = new MutableUsage(undefined, this.sizes);
    this.#usage.set(nodeId, usage);
    return usage;
  }
}

/** Reports whether a task with cluster volumes was deleted or stopped, which can free its slot's volume of a group. */
function endsReservation({
  action,
  object,
  previous,
}: Extract<Change, { table: 'task' }>): boolean {
  if (object.volumes === undefined) return false;
  return action === 'remove' || object.desiredState !== previous?.desiredState;
}

/** Reports whether a task is allocated, is meant to run, and has not been assigned yet. */
export function isPending(task: Task): boolean {
  return task.status?.state === TaskState.PENDING && isWanted(task.desiredState);
}

function isServing(task: Task | undefined): boolean {
  const status = task?.status;
  return status?.state === TaskState.RUNNING && status.healthy;
}

/**
 * Reports whether two versions of a task reserve the same resources. After assignment, only the desired state can
 * change what a task reserves.
 */
function sameClaim(before: Task, after: Task): boolean {
  return isWanted(before.desiredState) === isWanted(after.desiredState);
}
