import { type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { restartsOf } from '../../../shared/model/service/restart-policy.ts';
import { isTerminal, isWanted } from '../../../shared/model/service/task-state.ts';
import { endpointOf, takesTraffic } from '../../model/nodes/items.ts';
import type { ChangeBatch, ReadView } from '../../store/types.ts';

/**
 * Maximum time that a stopping task waits for the nodes to remove it from their load balancers. Nodes normally take
 * under 0.2 s, and the leader stops waiting for dead or broken nodes well before this limit. The limit is only a
 * fallback for when the outcome is unknown.
 */
export const DRAIN_WAIT_MS = 60_000;

/**
 * A task that was a load balancer backend until the store index `revision`. The task has been asked to stop, or its
 * agent is about to stop it.
 */
export type Drain = Readonly<{
  taskId: string;
  nodeId: string;
  /** Store index of the commit that removed the task from the backends. */
  revision: number;
  networkIds: readonly string[];
}>;

/** Stopping tasks that wait together for their removal from the load balancers, and share one request to the leader. */
export type DrainGroup = Readonly<{
  drains: readonly Drain[];
  revision: number;
  networkIds: readonly string[];
  /**
   * True if the drains began before this manager restarted, so it is not yet known which manager has the agent sessions
   * of the tasks' nodes.
   */
  isResumed: boolean;
}>;

/**
 * Tracks the tasks that cannot stop until the nodes have removed them from their load balancers. Every manager derives
 * the same set from the commits, so an agent that reconnects to another manager receives the same state.
 */
export class Drains {
  /**
   * Drains in progress, by task id. `waitsFor` names the lagging nodes for display, and is empty if no node is late.
   */
  readonly #open = new Map<string, { waitsFor: string; revision: number }>();
  #gathered: Drain[] = [];
  #isResumed = false;
  #revision = 0;

  /** Records and returns the tasks that stop being backends in this batch. The view must be at the batch's index. */
  committed(batch: ChangeBatch, view: ReadView): readonly Drain[] {
    const started: Drain[] = [];
    for (const change of batch.changes) {
      if (change.table !== 'task' || change.previous === undefined) continue;
      const { status } = change.object;
      const hasExited =
        isTerminal(status?.state ?? 0) || restartsOf(status) > restartsOf(change.previous.status);
      if (change.action === 'remove' || hasExited) {
        this.#open.delete(change.object.id);
        continue;
      }
      const networkIds = drainedNetworks(change.previous, change.object, view);
      if (networkIds.length === 0) continue;
      const { id: taskId, nodeId } = change.object;
      this.#open.set(taskId, { waitsFor: '', revision: batch.index });
      this.#revision = batch.index;
      started.push({ taskId, nodeId, revision: batch.index, networkIds });
    }
    this.#gathered.push(...started);
    return started;
  }

  /**
   * Restarts draining, when the manager starts, for each task that has been asked to stop but still runs. Returns true
   * if there are such tasks. Each drain waits for the task's version, which is at least the index of the commit that
   * stopped the task. A drain that had already finished completes immediately.
   */
  resume(view: ReadView): boolean {
    for (const task of view.all('task')) {
      if (isWanted(task.desiredState)) continue;
      const before = { ...task, desiredState: TaskState.RUNNING };
      const networkIds = drainedNetworks(before, task, view);
      if (networkIds.length === 0) continue;
      const { id: taskId, nodeId } = task;
      const revision = task.meta?.version ?? view.index;
      this.#open.set(taskId, { waitsFor: '', revision });
      this.#revision = Math.max(this.#revision, revision);
      this.#gathered.push({ taskId, nodeId, revision, networkIds });
      this.#isResumed = true;
    }
    return this.#isResumed;
  }

  /** Returns the drains that began since the last call as one group, or undefined if there are none. */
  take(): DrainGroup | undefined {
    const drains = this.#gathered;
    if (drains.length === 0) return undefined;
    const isResumed = this.#isResumed;
    this.#gathered = [];
    this.#isResumed = false;
    return {
      isResumed,
      drains,
      revision: Math.max(...drains.map(({ revision }) => revision)),
      networkIds: [...new Set(drains.flatMap(({ networkIds }) => networkIds))],
    };
  }

  has(taskId: string): boolean {
    return this.#open.has(taskId);
  }

  /** Returns the nodes that the task waits for, or undefined if it is not draining. */
  waitsFor(taskId: string): string | undefined {
    return this.#open.get(taskId)?.waitsFor;
  }

  /** Records the nodes that a task waits for. Returns true if the task is still draining and the value changed. */
  explain(taskId: string, waitsFor: string): boolean {
    const known = this.#open.get(taskId);
    if (known === undefined || known.waitsFor === waitsFor) return false;
    known.waitsFor = waitsFor;
    return true;
  }

  /** True while any task is draining. */
  get isAnyOpen(): boolean {
    return this.#open.size > 0;
  }

  /** The highest store index that a drain may be waiting for, or 0 if no task is draining. */
  get revision(): number {
    return this.isAnyOpen ? this.#revision : 0;
  }

  /** Ends a drain. Returns false if it has already ended or a later drain of the same task has replaced it. */
  close({ taskId, revision }: Drain): boolean {
    return this.#open.get(taskId)?.revision === revision && this.#open.delete(taskId);
  }
}

/**
 * Returns the networks on which a task stops being a backend, because it was asked to stop or became unhealthy (in
 * which case its agent stops it). Returns no networks, so that the task stops immediately, if it was never ready, has
 * terminated, or belongs to a removed service.
 */
export function drainedNetworks(before: Task, after: Task, view: ReadView): readonly string[] {
  if (!isWanted(before.desiredState)) return [];
  if (isWanted(after.desiredState) && after.status?.healthy === true) return [];
  if (view.get('service', after.serviceId) === undefined) return [];
  const isOnline = takesTraffic(view.get('node', after.nodeId));
  const networkIds = new Set<string>();
  for (const { networkId } of after.networks) {
    const wasReady = endpointOf(before, networkId, isOnline)?.ready === true;
    if (wasReady && endpointOf(after, networkId, isOnline) !== undefined) networkIds.add(networkId);
  }
  return [...networkIds];
}
