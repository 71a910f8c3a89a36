import { Channel } from '../../../shared/async/channel.ts';
import type { Clock } from '../../../shared/clock.ts';
import type { LogSubscriptionChange } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type {
  LogBatch,
  LogMessage,
  LogNodeEnd,
  LogSelector,
  LogSubscription,
} from '../../../shared/gen/shoal/v1/logs.ts';
import { type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import { restartsOf } from '../../../shared/model/service/restart-policy.ts';
import type { ReadView } from '../../store/types.ts';
import { delayedBy } from './positions.ts';
import { matches, tasksByNode } from './select.ts';

/** Number of batches buffered for a slow reader before the agents' streams are blocked. */
const CAPACITY = 8;
/** Timeout for an agent that sends nothing although the reader is keeping up. */
export const NODE_TIMEOUT_MS = 10_000;

type NodeRequest = {
  readonly taskIds: Set<string>;
  progressMs: number;
  /** Number of open streams from this node. */
  publishing: number;
};

/** How a node's stream ended. `broken` means that it was interrupted and more logs may exist. */
export type PublicationEnd = Readonly<{ kind: 'done'; error: string } | { kind: 'broken' }>;

export type SubscriptionDeps = Readonly<{
  view: ReadView;
  clock: Clock;
  log: Log;
  /** Sends a subscription change to a node. Returns false if the node has no session on this manager. */
  send: (nodeId: string, change: LogSubscriptionChange) => boolean;
}>;

/**
 * One manager's part of a log subscription. It tracks the nodes that this manager requested logs from and buffers their
 * output.
 *
 * When the subscription closes, the manager that serves the client resubscribes to every node that `ends` does not
 * list, from that node's last position. A node whose stream broke is therefore left out of `ends`. A subscription that
 * follows new output would never close by itself, so a broken stream closes it.
 */
export class LocalSubscription {
  readonly batches = new Channel<LogBatch>(CAPACITY);
  /** Nodes that have finished. The list is complete once `batches` is closed. */
  readonly ends: LogNodeEnd[] = [];
  readonly #deps: SubscriptionDeps;
  readonly #subscription: LogSubscription;
  readonly #selector: LogSelector;
  readonly #createdAtMs: number;
  readonly #requests = new Map<string, NodeRequest>();

  constructor(deps: SubscriptionDeps, subscription: LogSubscription, selector: LogSelector) {
    this.#deps = deps;
    this.#subscription = subscription;
    this.#selector = selector;
    this.#createdAtMs = deps.clock.monotonicMs();
  }

  get isFollowing(): boolean {
    return this.#subscription.options?.follow === true;
  }

  /** Requests logs from every node that has matching tasks and a session on this manager. */
  start(): void {
    for (const [nodeId, taskIds] of this.#tasks())
      this.#requestLogs(nodeId, taskIds, this.#subscription);
    this.#endWhenDone();
  }

  /** When following, requests the logs of a matching task that has just started. */
  taskChanged(task: Task): void {
    if (!this.isFollowing || !matches(this.#selector, task) || !hasStarted(task)) return;
    const present = this.#requests.get(task.nodeId)?.taskIds;
    if (present?.has(task.id)) return;
    const ageMs = this.#deps.clock.monotonicMs() - this.#createdAtMs;
    const taskIds = new Set([...(present ?? []), task.id]);
    this.#requestLogs(task.nodeId, taskIds, delayedBy(this.#subscription, ageMs));
  }

  /**
   * When following, closes the subscription if a node with matching tasks connects to this manager. Only the manager
   * that serves the client has that node's read positions, so that manager must resubscribe.
   */
  sessionOpened(nodeId: string): void {
    if (!this.isFollowing || (this.#requests.get(nodeId)?.publishing ?? 0) > 0) return;
    if (this.#tasks().has(nodeId)) this.batches.close();
  }

  sessionEnded(nodeId: string): void {
    const request = this.#requests.get(nodeId);
    if (request === undefined || request.publishing > 0 || this.isFollowing) return;
    this.#abandon(nodeId, 'the agent session ended');
  }

  /** Registers a node's stream. Returns false if its logs were not requested or the subscription is closed. */
  publishStarts(nodeId: string): boolean {
    const request = this.#requests.get(nodeId);
    if (request === undefined) return false;
    request.publishing += 1;
    request.progressMs = this.#deps.clock.monotonicMs();
    return true;
  }

  /**
   * Buffers messages, waiting if the buffer is full, and returns false if the reader is gone. Messages for tasks that
   * were not requested from this node are dropped.
   */
  async publish(nodeId: string, messages: readonly LogMessage[]): Promise<boolean> {
    const request = this.#requests.get(nodeId);
    if (request === undefined) return false;
    const own = messages.filter(({ taskId }) => request.taskIds.has(taskId));
    const named = own.map((message) => {
      const serviceId = this.#deps.view.get('task', message.taskId)?.serviceId ?? '';
      return { ...message, nodeId, serviceId };
    });
    const isRead = named.length === 0 || (await this.batches.push({ messages: named, ends: [] }));
    // An empty publication also counts as progress. Agents send one while scanning logs that produce little output.
    request.progressMs = this.#deps.clock.monotonicMs();
    return isRead;
  }

  publishEnds(nodeId: string, end: PublicationEnd): void {
    const request = this.#requests.get(nodeId);
    if (request === undefined) return;
    request.publishing -= 1;
    if (end.kind === 'broken') {
      this.#logEarlyEnd(nodeId, 'the stream was interrupted');
      if (this.isFollowing) this.batches.close();
    } else this.ends.push({ nodeId, error: end.error });
    if (this.isFollowing || request.publishing > 0) return;
    this.#requests.delete(nodeId);
    this.#endWhenDone();
  }

  /** Times out silent nodes. Call it periodically. Nodes do not time out while a slow reader is blocking them. */
  checkTimeouts(): void {
    if (this.isFollowing) return;
    const nowMs = this.#deps.clock.monotonicMs();
    for (const [nodeId, request] of [...this.#requests]) {
      if (this.batches.isFull) request.progressMs = nowMs;
      else if (nowMs - request.progressMs >= NODE_TIMEOUT_MS) {
        this.#abandon(nodeId, `no data received for ${NODE_TIMEOUT_MS} ms`);
      }
    }
  }

  /** Cancels the subscription on the nodes and ends the reader's stream. */
  close(): void {
    this.batches.close();
    for (const nodeId of this.#requests.keys()) {
      this.#deps.send(nodeId, { subscription: this.#subscription, close: true, taskIds: [] });
    }
    this.#requests.clear();
  }

  /**
   * Returns the tasks whose logs to request now, by node. When following logs, `taskChanged` adds the other tasks once
   * they start.
   */
  #tasks(): Map<string, Set<string>> {
    const isWanted = this.isFollowing ? hasStarted : () => true;
    return tasksByNode(this.#deps.view, this.#selector, isWanted);
  }

  #requestLogs(nodeId: string, taskIds: Set<string>, subscription: LogSubscription): void {
    const change = { subscription, close: false, taskIds: [...taskIds] };
    if (!this.#deps.send(nodeId, change)) return; // the node has no session on this manager
    const progressMs = this.#deps.clock.monotonicMs();
    const publishing = this.#requests.get(nodeId)?.publishing ?? 0;
    this.#requests.set(nodeId, { taskIds, progressMs, publishing });
  }

  #abandon(nodeId: string, why: string): void {
    this.#logEarlyEnd(nodeId, why);
    this.#requests.delete(nodeId);
    this.#endWhenDone();
  }

  #endWhenDone(): void {
    if (!this.isFollowing && this.#requests.size === 0) this.batches.close();
  }

  #logEarlyEnd(nodeId: string, why: string): void {
    const subscription = this.#subscription.id;
    this.#deps.log.info('the log stream of a node ended early', { nodeId, subscription, why });
  }
}

/** Reports whether the task is running or has run, so that its node has a log to read. */
function hasStarted(task: Task): boolean {
  return (task.status?.state ?? TaskState.NEW) >= TaskState.RUNNING || restartsOf(task.status) > 0;
}
