import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Unit } from '../../model/loop/loop.ts';
import { type SlotId, slotIdOf } from '../../model/services/replica-tasks.ts';
import type { ReadView } from '../../store/types.ts';
import { reapAttachments } from './attachments.ts';
import type { ClusterContext, Outcome } from './context.ts';
import { reconcileService, slotReconciler } from './reconcile.ts';
import type { SteadyState } from './steady.ts';

/** The service id of tasks that represent a standalone container's network attachment. */
const NO_SERVICE = '';
/** For up to this many slots of a global service, searching their nodes' tasks is cheaper than searching the service's. */
const MAX_NODE_LOOKUPS = 16;

/** `examinedTasks` is the number of tasks that were reconciled, as a measure of the work done. */
type MeasuredOutcome = Outcome & Readonly<{ examinedTasks: number }>;

/**
 * Reconciles one service as a whole at first, and then only the slots that have changed, for as long as the service is
 * steady. Discard this object when the service changes, and when its writes may not have been committed.
 */
export class ServiceWork {
  readonly #serviceId: string;
  #steady: SteadyState | undefined;
  readonly #changedSlots = new Set<SlotId>();
  /** When to reconcile the whole service, and each slot, even if nothing changes. */
  #wakeAtMs = Number.POSITIVE_INFINITY;
  readonly #slotWakeAtMs = new Map<SlotId, number>();

  constructor(serviceId: string) {
    this.#serviceId = serviceId;
  }

  /** False if the next reconciliation covers the whole service, in which case this object need not be kept. */
  get isSteady(): boolean {
    return this.#steady !== undefined;
  }

  /** Records a change to one of the slot's tasks or to their nodes. */
  slotChanged(id: SlotId): void {
    this.#changedSlots.add(id);
  }

  reconcile(store: ReadView, cluster: ClusterContext): MeasuredOutcome {
    const outcome = this.#reconcileSlots(store, cluster) ?? this.#reconcileAll(store, cluster);
    this.#changedSlots.clear();
    return outcome;
  }

  #reconcileAll(store: ReadView, cluster: ClusterContext): MeasuredOutcome {
    const id = this.#serviceId;
    const tasks = [...store.tasksOfService(id)];
    if (id === NO_SERVICE)
      return { ...reapAttachments(tasks, cluster), examinedTasks: tasks.length };
    const { steady, ...outcome } = reconcileService(id, store.get('service', id), tasks, cluster);
    this.#steady = steady;
    this.#wakeAtMs = outcome.wakeAtMs ?? Number.POSITIVE_INFINITY;
    this.#slotWakeAtMs.clear();
    return { ...outcome, examinedTasks: tasks.length };
  }

  /** Returns undefined if the whole service must be reconciled. */
  #reconcileSlots(store: ReadView, cluster: ClusterContext): MeasuredOutcome | undefined {
    const service = store.get('service', this.#serviceId);
    if (service === undefined || this.#steady === undefined) return undefined;
    if (this.#wakeAtMs <= cluster.nowMs) return undefined;
    for (const [id, atMs] of this.#slotWakeAtMs) if (atMs <= cluster.nowMs) this.slotChanged(id);
    const reconcileSlot = slotReconciler(service, this.#steady, cluster);
    const units: Unit[] = [];
    let examinedTasks = 0;
    for (const [id, tasks] of this.#tasksOfChangedSlots(store)) {
      const outcome = reconcileSlot(id, tasks);
      if (outcome === undefined) return undefined;
      for (const unit of outcome.units) units.push(unit);
      if (outcome.wakeAtMs === undefined) this.#slotWakeAtMs.delete(id);
      else this.#slotWakeAtMs.set(id, outcome.wakeAtMs);
      examinedTasks += tasks.length;
    }
    let wakeAtMs = this.#wakeAtMs;
    for (const atMs of this.#slotWakeAtMs.values()) wakeAtMs = Math.min(wakeAtMs, atMs);
    return { units, wakeAtMs: Number.isFinite(wakeAtMs) ? wakeAtMs : undefined, examinedTasks };
  }

  /** Searches the store's indexes. An index by slot would cost memory for every task, and time in every commit. */
  #tasksOfChangedSlots(store: ReadView): Map<SlotId, Task[]> {
    const ids = [...this.#changedSlots];
    const slots = new Map<SlotId, Task[]>();
    for (const id of ids) slots.set(id, []);
    const nodeIds = ids.filter((id): id is string => typeof id === 'string' && id !== '');
    const sources =
      nodeIds.length === ids.length && ids.length <= MAX_NODE_LOOKUPS
        ? nodeIds.map((id) => store.tasksOfNode(id))
        : [store.tasksOfService(this.#serviceId)];
    for (const tasks of sources) {
      for (const task of tasks) {
        if (task.serviceId === this.#serviceId) slots.get(slotIdOf(task))?.push(task);
      }
    }
    return slots;
  }
}
