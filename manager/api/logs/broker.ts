import { Channel } from '../../../shared/async/channel.ts';
import { type Clock, sleepOrAbort, type Timer } from '../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { LogSubscriptionChange } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type {
  LogBatch,
  LogMessage,
  LogNodeEnd,
  LogPublication,
  LogSubscription,
} from '../../../shared/gen/shoal/v1/logs.ts';
import { NodeState } from '../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../shared/ids.ts';
import type { Log } from '../../../shared/log.ts';
import type { Random } from '../../../shared/random.ts';
import { stallAwareClock } from '../../../shared/stall-aware-clock.ts';
import { agentClusterInfo } from '../../model/nodes/agent-cluster-info.ts';
import type { WatchableStore } from '../../store/types.ts';
import { delayedBy, Positions } from './positions.ts';
import { resolveSelector, tasksByNode } from './select.ts';
import { LocalSubscription, NODE_TIMEOUT_MS, type PublicationEnd } from './subscription.ts';

/** Access to the agents connected to this manager. The dispatcher implements it. */
interface LogSessions {
  sendLogs(nodeId: string, change: LogSubscriptionChange): boolean;
  onSession(listener: (nodeId: string, isOpen: boolean) => void): () => void;
}

/** Fetches task logs from the agents of another manager, by calling `LogBroker.local` on the manager at `address`. */
export interface PeerLogs {
  logs(
    address: string,
    subscription: LogSubscription,
    signal: AbortSignal,
  ): AsyncIterable<LogMessage>;
}

export type LogBrokerDeps = Readonly<{
  /** This manager's node id. */
  nodeId: string;
  store: WatchableStore;
  sessions: LogSessions;
  peers: PeerLogs;
  clock: Clock;
  random: Random;
  log: Log;
}>;

type Round = Readonly<{
  /** Nodes that have sent all their logs. */
  ends: readonly LogNodeEnd[];
  hasRead: boolean;
}>;

const NO_SELECTOR = { serviceIds: [], taskIds: [] };
/** Maximum concurrent subscriptions. Each buffers at most a few batches of 64 KiB. */
const SUBSCRIPTIONS_MAX = 256;
const MERGE_CAPACITY = 4;
const TIMEOUT_CHECK_MS = 1_000;
const PEER_RETRY_MS = 1_000;
/** Delay before resubscribing after a stream breaks. */
const ROUND_PAUSE_MS = 250;

/**
 * Streams task logs from any node. The manager that receives a request forwards the subscription to all managers. Each
 * requests the logs from its connected agents, which publish them back. A slow reader applies backpressure to the
 * agents. An unresponsive node times out and is reported to the reader.
 */
export class LogBroker {
  readonly #deps: LogBrokerDeps;
  readonly #open = new Map<string, LocalSubscription>();

  constructor(deps: LogBrokerDeps) {
    this.#deps = deps;
    deps.sessions.onSession((nodeId, isOpen) => {
      for (const subscription of this.#open.values()) {
        if (isOpen) subscription.sessionOpened(nodeId);
        else subscription.sessionEnded(nodeId);
      }
    });
    deps.store.onCommit(({ changes }) => {
      if (this.#open.size === 0) return;
      for (const change of changes) {
        if (change.table !== 'task' || change.action === 'remove') continue;
        for (const subscription of this.#open.values()) subscription.taskChanged(change.object);
      }
    });
  }

  /**
   * Streams logs from the whole cluster to a client, in order within each task. Without `follow`, the stream ends when
   * all nodes have finished, or fails with SwarmKit's error message if some could not. Also throws ShoalError
   * `not-found` or `resource-exhausted`.
   */
  async *subscribe(request: LogSubscription, signal: AbortSignal): AsyncGenerator<LogBatch> {
    const selector = resolveSelector(this.#deps.store, request.selector);
    const first = { ...request, selector, resume: undefined, batched: true };
    if (request.options?.follow === true) yield* this.#follow(first, signal);
    else yield* this.#readAll(first, signal);
  }

  /** Follows logs in rounds. A round lasts until a stream breaks, and the next resumes from the last positions read. */
  async *#follow(first: LogSubscription, signal: AbortSignal): AsyncGenerator<LogBatch> {
    const positions = new Positions();
    const { clock } = this.#deps;
    const startMs = clock.monotonicMs();
    let subscription = first;
    while (!signal.aborted) {
      yield* this.#round(subscription, positions, signal);
      await sleepOrAbort(clock, ROUND_PAUSE_MS, signal);
      subscription = delayedBy(resumed(first, positions), clock.monotonicMs() - startMs);
    }
  }

  async *#readAll(first: LogSubscription, signal: AbortSignal): AsyncGenerator<LogBatch> {
    const { store, clock } = this.#deps;
    const positions = new Positions();
    const missing = tasksByNode(store, first.selector ?? NO_SELECTOR, () => true);
    const reasons: string[] = [];
    let subscription = first;
    let progressMs = clock.monotonicMs();
    while (missing.size > 0) {
      const round = yield* this.#round(subscription, positions, signal, [...missing.keys()]);
      if (signal.aborted) return;
      for (const { nodeId, error } of round.ends) {
        if (missing.delete(nodeId) && error !== '') reasons.push(`node ${nodeId}: ${error}`);
      }
      if (round.hasRead) progressMs = clock.monotonicMs();
      const isTimedOut = clock.monotonicMs() - progressMs >= NODE_TIMEOUT_MS;
      for (const nodeId of [...missing.keys()]) {
        if (!isTimedOut && store.get('node', nodeId)?.status?.state === NodeState.READY) continue;
        missing.delete(nodeId);
        reasons.push(`node ${nodeId} is not available`);
      }
      if (missing.size === 0) break;
      const taskIds = [...missing.values()].flatMap((ids) => [...ids]);
      subscription = { ...resumed(first, positions), selector: { serviceIds: [], taskIds } };
      await sleepOrAbort(clock, ROUND_PAUSE_MS, signal);
    }
    if (reasons.length > 0) throw incomplete(reasons);
  }

  /**
   * Subscribes once on every manager. When following, the round ends as soon as any manager's stream ends. Otherwise
   * it ends when all streams have ended or all of `nodeIds` have finished, so that a dead manager does not delay it.
   */
  async *#round(
    request: LogSubscription,
    positions: Positions,
    signal: AbortSignal,
    nodeIds?: readonly string[],
  ): AsyncGenerator<LogBatch, Round> {
    const { store, random, nodeId } = this.#deps;
    const subscription = { ...request, id: newId(random) };
    const stop = new AbortController();
    const anySignal = AbortSignal.any([signal, stop.signal]);
    const merged = new Channel<LogBatch>(MERGE_CAPACITY);
    const round = { ends: [] as LogNodeEnd[], hasRead: false };
    const unfinished = nodeIds && new Set(nodeIds);
    const part = async (batches: AsyncIterable<LogBatch>) => {
      for await (const batch of batches) {
        if (batch.messages.length > 0 && !(await merged.push(batch))) return;
        round.ends.push(...batch.ends);
        for (const end of batch.ends) unfinished?.delete(end.nodeId);
        if (unfinished?.size === 0) merged.close();
      }
      if (request.options?.follow === true) merged.close();
    };
    const all = Promise.all([
      part(this.local(subscription, anySignal)),
      ...agentClusterInfo(store)
        .managers.filter((manager) => manager.nodeId !== nodeId)
        .map(({ address }) => this.#peerPart(address, subscription, part, anySignal)),
    ]);
    // If the local stream fails, `await all` below rethrows the error to the client.
    all.then(
      () => merged.close(),
      () => merged.close(),
    );
    const onAbort = () => merged.close();
    anySignal.addEventListener('abort', onAbort, { once: true });
    try {
      for await (const batch of merged) {
        round.hasRead = true;
        positions.note(batch.messages);
        yield batch;
      }
      if (unfinished !== undefined && unfinished.size > 0 && !signal.aborted) await all;
    } finally {
      anySignal.removeEventListener('abort', onAbort);
      stop.abort(new ShoalError('cancelled', 'the log reader disconnected'));
    }
    return round;
  }

  /** Serves this manager's part of a subscription, from the agents connected to it. */
  async *local(request: LogSubscription, signal: AbortSignal): AsyncGenerator<LogBatch> {
    const { store, sessions, log } = this.#deps;
    const clock = stallAwareClock(this.#deps.clock);
    if (this.#open.size >= SUBSCRIPTIONS_MAX || this.#open.has(request.id)) {
      const why = `too many open log subscriptions on this manager (${this.#open.size}): close unused log streams and try again`;
      throw new ShoalError('resource-exhausted', why);
    }
    const selector = request.selector ?? { serviceIds: [], taskIds: [] };
    const send = (nodeId: string, change: LogSubscriptionChange) =>
      sessions.sendLogs(nodeId, change);
    const subscription = new LocalSubscription(
      { view: store, clock, log, send },
      request,
      selector,
    );
    this.#open.set(request.id, subscription);
    const onAbort = () => subscription.close();
    signal.addEventListener('abort', onAbort, { once: true });
    let timer: Timer | undefined;
    const check = () => {
      subscription.checkTimeouts();
      timer = clock.after(TIMEOUT_CHECK_MS, check);
    };
    try {
      if (signal.aborted) return;
      subscription.start();
      check();
      yield { messages: [], ends: [] }; // confirms the start to the manager that has forwarded the subscription
      yield* subscription.batches;
      yield { messages: [], ends: subscription.ends };
    } finally {
      timer?.cancel();
      signal.removeEventListener('abort', onAbort);
      this.#open.delete(request.id);
      subscription.close();
    }
  }

  /** Receives an agent's stream for one subscription. Returns when the agent has finished or should stop. */
  async publish(nodeId: string, publications: AsyncIterable<LogPublication>): Promise<void> {
    let subscription: LocalSubscription | undefined;
    let end: PublicationEnd = { kind: 'broken' };
    try {
      for await (const publication of publications) {
        if (subscription === undefined) {
          subscription = this.#open.get(publication.subscriptionId);
          if (subscription?.publishStarts(nodeId) !== true) {
            subscription = undefined; // the subscription has no reader, or did not request this node's logs
            return;
          }
        }
        if (!(await subscription.publish(nodeId, publication.messages))) return;
        if (publication.done) {
          end = { kind: 'done', error: publication.error };
          return;
        }
      }
    } finally {
      subscription?.publishEnds(nodeId, end);
    }
  }

  /**
   * Streams the logs that another manager collects from its agents. An unreachable manager has no agent sessions, so it
   * is skipped, or retried when following.
   */
  async #peerPart(
    address: string,
    subscription: LogSubscription,
    part: (batches: AsyncIterable<LogBatch>) => Promise<void>,
    signal: AbortSignal,
  ): Promise<void> {
    const { peers, clock, log } = this.#deps;
    const startMs = clock.monotonicMs();
    let request = subscription;
    while (!signal.aborted) {
      let hasStarted = false;
      try {
        const messages = peers.logs(address, request, signal);
        await part(
          (async function* () {
            for await (const { batch } of messages) {
              hasStarted = true;
              if (batch !== undefined) yield batch;
            }
          })(),
        );
        return;
      } catch (error) {
        if (signal.aborted) return;
        log.warn('failed to read logs from another manager', {
          manager: address,
          error: messageOf(error),
        });
        if (subscription.options?.follow !== true) return;
        if (hasStarted) return await part(emptyStream());
        await sleepOrAbort(clock, PEER_RETRY_MS, signal);
        request = delayedBy(subscription, clock.monotonicMs() - startMs);
      }
    }
  }
}

async function* emptyStream(): AsyncGenerator<LogBatch> {
  yield* [];
}

/** Returns the subscription resumed from `positions`. */
function resumed(first: LogSubscription, positions: Positions): LogSubscription {
  const { options } = first;
  if (options === undefined) return first;
  const resume = { tail: options.tail, seen: positions.all() };
  return { ...first, options: { ...options, tail: 0 }, resume };
}

/** Returns SwarmKit's error message and code, which clients match on. */
function incomplete(reasons: readonly string[]): ShoalError {
  const why = `some logs could not be retrieved for the following reasons: ${reasons.join(', ')}`;
  return new ShoalError('unknown-outcome', `warning: incomplete log stream. ${why}`);
}
