import { aborted } from '../../../shared/async/abort.ts';
import type { Clock, Timer } from '../../../shared/clock.ts';
import { messageOf, NotLeaderError } from '../../../shared/errors.ts';
import type { NodeLoad } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { type Node, NodeState, type Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type {
  AwaitAppliedResponse,
  LivenessDigest,
  LivenessResponse,
} from '../../../shared/gen/shoal/v1/peer.ts';
import type { Log } from '../../../shared/log.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { stallAwareClock } from '../../../shared/stall-aware-clock.ts';
import type { Presence } from '../../model/loop/presence.ts';
import { WakeSignal } from '../../model/loop/wake-signal.ts';
import { raftManagers } from '../../model/nodes/agent-cluster-info.ts';
import { type SessionTiming, sessionTiming } from '../../model/nodes/heartbeat.ts';
import type { Consensus } from '../../raft/client/consensus.ts';
import { updateAction } from '../../store/tables.ts';
import type { ChangeBatch, WatchableStore, Writer } from '../../store/types.ts';
import { writeInBatches } from '../../store/writer.ts';
import { AppliedWaits, type NodeProgress } from './applied-waits.ts';
import { changedNodes } from './changed-nodes.ts';
import { Liveness, type NodeChange } from './liveness.ts';

export type LeaderLivenessDeps = Readonly<{
  store: WatchableStore;
  writer: Writer;
  consensus: Pick<Consensus, 'status'>;
  clock: Clock;
  log: Log;
}>;

/** Delay before retrying a write that failed because of a conflict or a lost quorum. */
const RETRY_MS = 50;
/** A smaller difference between the two clocks can come from reading them one after the other. */
const MIN_STALL_MS = 10;
/** Time after a stall for reading the pending heartbeats, before all nodes are evaluated. */
const SWEEP_AFTER_STALL_MS = 1_000;
/** Minimum interval between evaluations of all nodes, per node. It limits their cost when many nodes are overdue. */
const SWEEP_MS_PER_NODE = 0.1;
/** Upper limit on the timeout of `awaitApplied`, regardless of the request. */
const MAX_WAIT_MS = 10_000;

/**
 * Runs on the leader and receives the liveness digests, in which each manager lists its connected agents. Keeps each
 * node's status and description current in the store. Accepts digests only while `run` is active.
 */
export class LeaderLiveness implements Presence {
  readonly #deps: LeaderLivenessDeps;
  readonly #stallAwareClock: Clock;
  readonly #wakeup = new WakeSignal();
  #liveness: Liveness | undefined;
  #waits = new AppliedWaits();
  #ended = new AbortController();
  #alarm: Timer | undefined;
  #stallAlarm: Timer | undefined;
  #isSweepDue = false;
  #lostMs = 0;

  constructor(deps: LeaderLivenessDeps) {
    this.#deps = deps;
    this.#stallAwareClock = stallAwareClock(deps.clock);
  }

  /** Processes a digest. Throws NotLeaderError, and ignores the digest, if `run` is not active. */
  report(digest: LivenessDigest): LivenessResponse {
    const liveness = this.#liveness;
    if (liveness === undefined) throw new NotLeaderError(undefined);
    const { store } = this.#deps;
    this.#recordStall(liveness);
    if (liveness.digest(digest, store, this.#stallAwareClock.monotonicMs())) this.#wakeup.notify();
    const reached = (nodeId: string) =>
      this.#waits.reached(nodeId, liveness.appliedRevision(nodeId) ?? 0);
    for (const { nodeId } of digest.sessions) reached(nodeId);
    if (digest.series?.steady !== undefined)
      for (const nodeId of this.#waits.pending()) reached(nodeId);
    const nowMs = this.#stallAwareClock.monotonicMs();
    const [missing, late] = [liveness.missingManagers(nowMs), liveness.lateNodes(nowMs)];
    return {
      continuesSeries: liveness.continuesSeries(digest.managerId),
      ...(missing.length > 0 && { missing: { nodeIds: missing } }),
      ...(late.length > 0 && { late: { nodeIds: late } }),
    };
  }

  /**
   * Waits until every live node in `nodeIds` has applied the revision to its kernel or has been given up on, for at
   * most `withinMs`. Returns the nodes that are still behind. `nodeIds` is called once this replica has reached the
   * revision. Throws NotLeaderError like `report`.
   */
  async awaitApplied(
    revision: number,
    nodeIds: () => Iterable<string>,
    withinMs: number,
    signal: AbortSignal,
  ): Promise<AwaitAppliedResponse> {
    if (this.#liveness === undefined) throw new NotLeaderError(undefined);
    const { store, clock } = this.#deps;
    const over = new AbortController();
    const timer = clock.after(Math.min(withinMs, MAX_WAIT_MS), () => over.abort());
    const until = AbortSignal.any([signal, over.signal, this.#ended.signal]);
    try {
      await reached(store, revision, until);
      const up = [...nodeIds()].filter((id) => isUp(store.get('node', id)));
      const waits = this.#waits;
      const progress = (id: string) => this.#progressOf(id);
      const wait = waits.open(revision, up, progress, clock.monotonicMs());
      await Promise.race([wait.done, aborted(until)]);
      const lagging = waits.close(wait, progress, clock.monotonicMs());
      if (this.#ended.signal.aborted) throw new NotLeaderError(undefined);
      return { lagging };
    } finally {
      timer.cancel();
      over.abort();
    }
  }

  /** Returns the resource usage of each node, by node id. Throws NotLeaderError like `report`. */
  loads(): { [nodeId: string]: NodeLoad } {
    if (this.#liveness === undefined) throw new NotLeaderError(undefined);
    return this.#liveness.loads();
  }

  /** Returns the store index that the node has applied to its kernel, or undefined if it is unknown. */
  appliedRevision(nodeId: string): number | undefined {
    return this.#liveness?.appliedRevision(nodeId);
  }

  isConfirmed(task: Task): boolean {
    return this.#liveness?.confirms(task, this.#stallAwareClock.monotonicMs()) ?? false;
  }

  #progressOf(nodeId: string): NodeProgress {
    const fault = this.#liveness?.networkFault(nodeId) ?? '';
    return { revision: this.appliedRevision(nodeId) ?? 0, fault };
  }

  /** Runs the liveness loop for as long as this manager is the leader. */
  async run(signal: AbortSignal): Promise<void> {
    const { store, log } = this.#deps;
    const liveness = new Liveness();
    this.#liveness = liveness;
    this.#waits = new AppliedWaits();
    this.#ended = new AbortController();
    const unsubscribe = store.onCommit((batch) => {
      if (affectsNodes(batch)) this.#wakeup.notify();
      for (const change of batch.changes) {
        if (change.table !== 'node') continue;
        if (change.action === 'create') liveness.added(change.object.id);
        const isLost = change.action === 'remove' || !isUp(change.object);
        if (isLost) this.#waits.lost(change.object.id);
      }
    });
    this.#wakeup.notify();
    try {
      await this.#decideRepeatedly(liveness, signal);
    } catch (error) {
      log.error('node liveness tracking failed', { error: messageOf(error) });
      throw error;
    } finally {
      unsubscribe();
      this.#alarm?.cancel();
      this.#stallAlarm?.cancel();
      this.#stallAlarm = undefined;
      this.#liveness = undefined;
      this.#ended.abort();
    }
  }

  /** Evaluates the changed nodes on each wake-up, and all nodes only when a timeout can have expired. */
  async #decideRepeatedly(liveness: Liveness, signal: AbortSignal): Promise<void> {
    const { store } = this.#deps;
    const clock = this.#stallAwareClock;
    let sweptTiming: SessionTiming | undefined;
    let sweepAtMs = 0;
    while (!signal.aborted) {
      await this.#wakeup.wait(signal);
      if (signal.aborted) return;
      this.#recordStall(liveness);
      const nowMs = clock.monotonicMs();
      const timing = sessionTiming(store, raftManagers(store));
      const isSweep = this.#isSweepDue || nowMs >= sweepAtMs || !sameValue(timing, sweptTiming);
      this.#isSweepDue = false;
      sweptTiming = timing;
      const { changes, nextCheckMs = Number.POSITIVE_INFINITY } = isSweep
        ? liveness.decide(store, timing, nowMs, this.#respondingHosts())
        : liveness.decideChanged(store, nowMs);
      const checkAtMs = Math.max(nextCheckMs, nowMs + SWEEP_MS_PER_NODE * store.count('node'));
      sweepAtMs = isSweep ? checkAtMs : Math.min(sweepAtMs, checkAtMs);
      const isWritten = await this.#write(changes, signal);
      if (!isWritten) sweepAtMs = clock.monotonicMs() + RETRY_MS;
      this.#alarm?.cancel();
      this.#alarm = Number.isFinite(sweepAtMs)
        ? clock.after(Math.max(1, sweepAtMs - clock.monotonicMs()), () => this.#wakeup.notify())
        : undefined;
    }
  }

  #recordStall(liveness: Liveness): void {
    const nowMs = this.#stallAwareClock.monotonicMs();
    const lostMs = this.#deps.clock.monotonicMs() - nowMs;
    const stallMs = lostMs - this.#lostMs;
    this.#lostMs = lostMs;
    if (stallMs < MIN_STALL_MS) return;
    liveness.stalled(stallMs, nowMs);
    // A stall can move a deadline ahead of the next planned evaluation.
    this.#stallAlarm ??= this.#stallAwareClock.after(SWEEP_AFTER_STALL_MS, () => {
      this.#stallAlarm = undefined;
      this.#isSweepDue = true;
      this.#wakeup.notify();
    });
  }

  /** Returns a test for nodes whose manager is active in Raft. Raft runs on its own thread, which is rarely blocked. */
  #respondingHosts(): (nodeId: string) => boolean {
    const { members } = this.#deps.consensus.status();
    return (nodeId) => members.some(({ member, active }) => active && member.nodeId === nodeId);
  }

  /**
   * Writes all node updates to the store together. Returns false if the write failed, in which case the liveness of the
   * nodes must be evaluated again.
   */
  async #write(changes: readonly NodeChange[], signal: AbortSignal): Promise<boolean> {
    const { store, writer, log } = this.#deps;
    const actions = changedNodes(store, changes).map((node) => updateAction('node', node));
    if (actions.length === 0) return true;
    for (const { nodeId, status } of changes) {
      const { state, message: reason, downRule: rule } = status;
      // A change of only the description, such as a new memory report, is not logged.
      if (store.get('node', nodeId)?.status?.state === state) continue;
      log.info('node state changed', { nodeId, state, reason, ...(rule && { rule }) });
    }
    try {
      await writeInBatches(writer, actions, signal);
      return true;
    } catch (error) {
      if (!signal.aborted) log.debug('failed to write node states', { error: messageOf(error) });
      return false;
    }
  }
}

/** Resolves when the store has reached the index or the signal aborts. */
async function reached(
  store: Pick<WatchableStore, 'index' | 'onCommit'>,
  index: number,
  signal: AbortSignal,
): Promise<void> {
  const wakeup = new WakeSignal();
  const unsubscribe = store.onCommit(() => wakeup.notify());
  while (store.index < index && !signal.aborted) await wakeup.wait(signal);
  unsubscribe();
}

function isUp(node: Node | undefined): boolean {
  return node?.status?.state === NodeState.READY;
}

/**
 * Reports whether a batch adds or removes a node or can change the heartbeat period. Ignores node updates, such as this
 * loop's own.
 */
function affectsNodes(batch: ChangeBatch): boolean {
  return batch.changes.some(
    ({ table, action }) => table === 'cluster' || (table === 'node' && action !== 'update'),
  );
}
