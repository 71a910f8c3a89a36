import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type {
  AwaitAppliedRequest,
  AwaitAppliedResponse,
  LaggingNode,
} from '../../../shared/gen/shoal/v1/peer.ts';
import type { Log } from '../../../shared/log.ts';
import { WakeSignal } from '../../model/loop/wake-signal.ts';
import type { ChangeBatch, ReadView } from '../../store/types.ts';
import { DRAIN_WAIT_MS, type DrainGroup, Drains } from './drains.ts';

export type DrainReleaseDeps = Readonly<{
  /** Reports whether this manager has the node's session. */
  hasSession(nodeId: string): boolean;
  /** Called when a task starts or stops draining, or waits for different nodes, so that its node is notified. */
  changed(nodeId: string, taskId: string): void;
  awaitApplied(request: AwaitAppliedRequest, signal: AbortSignal): Promise<AwaitAppliedResponse>;
  /** Returns the display name of a node. */
  nameOf(nodeId: string): string;
  clock: Clock;
  log: Log;
}>;

/** Delay for batching tasks that stop at about the same time into one request to the leader. */
const BATCH_DELAY_MS = 1;
/** Pause after a new request, during which further stopping tasks are batched into the next one. */
const BATCH_PAUSE_MS = 9;
const RETRY_MS = 100;
/**
 * Timeout of one request to the leader. The response lists the nodes that are still behind, and the request is
 * repeated.
 */
const ROUND_MS = 1_800;
/** Interval at which a manager checks whether the agent of a draining task has connected to it. */
const POLL_MS = 1_000;

/**
 * Delays stopping a task until every node that could send it connections has removed the task from its load balancer,
 * or has timed out on the leader. Each manager has at most one request to the leader in flight per group of tasks.
 * Nothing is written to the store.
 */
export class DrainRelease {
  readonly #deps: DrainReleaseDeps;
  readonly #drains = new Drains();
  readonly #wakeup = new WakeSignal();

  constructor(deps: DrainReleaseDeps) {
    this.#deps = deps;
  }

  committed(batch: ChangeBatch, view: ReadView): void {
    const started = this.#drains.committed(batch, view);
    // Notify the node explicitly, because a change of only the task's status is not sent to it.
    for (const { nodeId, taskId } of started) this.#deps.changed(nodeId, taskId);
    if (started.length > 0) this.#wakeup.notify();
  }

  /** Resumes the drains that were in progress when this manager started. */
  resume(view: ReadView): void {
    if (this.#drains.resume(view)) this.#wakeup.notify();
  }

  /**
   * Returns the nodes that a draining task waits for. Returns an empty string if no node is late, and undefined if the
   * task is not draining.
   */
  waitsFor(taskId: string): string | undefined {
    return this.#drains.waitsFor(taskId);
  }

  /** True while any task is draining, whichever manager has the session of its node. */
  get isAnyDraining(): boolean {
    return this.#drains.isAnyOpen;
  }

  /** The highest store index that a drain may be waiting for, or 0 if no task is draining. */
  get revision(): number {
    return this.#drains.revision;
  }

  async run(signal: AbortSignal): Promise<void> {
    const waiting = new Set<Promise<void>>();
    while (!signal.aborted) {
      await this.#wakeup.wait(signal);
      await sleepOrAbort(this.#deps.clock, BATCH_DELAY_MS, signal);
      const group = this.#drains.take();
      if (group === undefined) continue;
      const released = this.#release(group, signal);
      waiting.add(released);
      void released.finally(() => waiting.delete(released));
      await sleepOrAbort(this.#deps.clock, BATCH_PAUSE_MS, signal);
    }
    await Promise.all(waiting);
  }

  async #release(group: DrainGroup, signal: AbortSignal): Promise<void> {
    const { clock, changed } = this.#deps;
    const over = new AbortController();
    const timer = clock.after(DRAIN_WAIT_MS, () => over.abort());
    try {
      await this.#allApplied(group, AbortSignal.any([signal, over.signal]));
    } finally {
      timer.cancel();
      over.abort();
      for (const drain of group.drains) {
        if (this.#drains.close(drain)) changed(drain.nodeId, drain.taskId);
      }
    }
  }

  /**
   * Waits until the nodes have applied the store revision that removed the group's tasks from the load balancers, the
   * tasks have terminated, or the signal aborts.
   */
  async #allApplied(group: DrainGroup, signal: AbortSignal): Promise<void> {
    const { drains, revision, networkIds, isResumed } = group;
    const { clock, log, hasSession } = this.#deps;
    const request = { revision, networkIds: [...networkIds], withinMs: ROUND_MS };
    let isLong = false;
    while (!signal.aborted && drains.some(({ taskId }) => this.#drains.has(taskId))) {
      if (!isResumed && !drains.some(({ nodeId }) => hasSession(nodeId))) {
        // Only the manager that has the agent's session queries the leader. Keep checking in case the agent reconnects
        // to this manager.
        await sleepOrAbort(clock, POLL_MS, signal);
        continue;
      }
      const { lagging } = await this.#queryLeader(request, signal);
      const awaited = lagging.filter(({ givenUp }) => !givenUp);
      if (awaited.length === 0) {
        const nodes = lagging.map((node) => this.#describe(node)).join(', ');
        if (nodes !== '') {
          log.warn('stopping tasks although some nodes may still route connections to them', {
            nodes,
          });
        }
        return;
      }
      const nodes = awaited.map((node) => this.#describe(node)).join(', ');
      if (!isLong)
        log.warn('delaying task shutdown: some nodes still route connections to the tasks', {
          nodes,
        });
      isLong = true;
      for (const { taskId, nodeId } of drains) {
        if (this.#drains.explain(taskId, nodes)) this.#deps.changed(nodeId, taskId);
      }
    }
  }

  #describe({ nodeId, fault }: LaggingNode): string {
    const name = this.#deps.nameOf(nodeId);
    return fault === '' ? name : `${name} (${fault})`;
  }

  /**
   * Asks the leader which nodes have not applied a store revision. Retries until a leader responds or the signal
   * aborts.
   */
  async #queryLeader(
    request: AwaitAppliedRequest,
    signal: AbortSignal,
  ): Promise<AwaitAppliedResponse> {
    const { clock, log, awaitApplied } = this.#deps;
    while (!signal.aborted) {
      try {
        return await awaitApplied(request, signal);
      } catch (error) {
        log.debug(
          'failed to ask the leader which nodes have stopped routing connections to the tasks',
          {
            error: messageOf(error),
          },
        );
        await sleepOrAbort(clock, RETRY_MS, signal);
      }
    }
    return { lagging: [] };
  }
}
