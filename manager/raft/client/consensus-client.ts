import type { Clock, Timer } from '../../../shared/clock.ts';
import { messageOf, NotLeaderError, ShoalError } from '../../../shared/errors.ts';
import type { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';
import { unreachable } from '../../../shared/unreachable.ts';
import type { CompactionPolicy } from '../node/compaction.ts';
import type { Pulse } from '../node/ports.ts';
import {
  type FromNode,
  fromPlain,
  type Link,
  type NodeStatus,
  pack,
  type ToNode,
  unpack,
} from '../node/protocol.ts';
import type { Consensus, ConsensusStatus, StateMachine } from './consensus.ts';
import { PendingCalls } from './pending-calls.ts';
import { ReadBarriers } from './read-barriers.ts';
import { StateReader } from './state-reader.ts';
import { StateWriter } from './state-writer.ts';

/** Maximum size of one transaction. Like Swarm, Shoal uses 1.5 MiB so that an entry cannot delay heartbeats. */
const MAX_SINGLE_PROPOSAL_BYTES = 1_536 << 10;
const MAX_PROPOSALS = 8_192;
const MAX_PROPOSAL_BYTES = 16 << 20;
const MAX_ADMIN_CALLS = 256;
/**
 * The applied index is sent to the Raft thread with the next batch, or after this delay if there is no batch. The Raft
 * thread needs the index only for flow control and snapshots, so no request waits for it.
 */
const REPORT_APPLIED_MS = 20;
/**
 * The applied index is sent to the Raft thread immediately after this many bytes have been applied. The value is well
 * below the Raft thread's limit on unapplied bytes, so applying never stalls on REPORT_APPLIED_MS.
 */
const REPORT_APPLIED_BYTES = 256 << 10;
/** Interval of progress reports during a long batch or restore. A leader that makes no progress is replaced. */
const REPORT_PROGRESS_MS = 1_000;

export type ClientPorts = Readonly<{
  stateMachine: StateMachine;
  clock: Clock;
  /** Runs `fn` after the current turn of the event loop. */
  defer: (fn: () => void) => void;
  /**
   * Called if the Raft node fails or the state machine throws. The state may then differ from the log, so the process
   * must exit.
   */
  fatal: (error: Error) => void;
  pulse: Pick<Pulse, 'silentMs'>;
  readTimeoutMs?: number;
}>;

/**
 * Implements `Consensus` in the state machine's thread, and exchanges messages with the Raft node in its own thread.
 * All calls made in one turn of the event loop are sent as one batch.
 */
export class ConsensusClient implements Consensus {
  readonly #ports: ClientPorts;
  readonly #link: Link<ToNode>;
  readonly #reads: ReadBarriers;
  readonly #writes = new PendingCalls();
  readonly #adminCalls = new PendingCalls();
  readonly #listeners = new Set<(status: ConsensusStatus) => void>();
  #outbox: ToNode[] = [];
  #proposals: { firstId: number; data: Uint8Array[] } | undefined;
  #flushDue = false;
  #nextId = 1; // request id 0 is reserved for requests that the Raft node starts itself
  #appliedIndex = 0;
  #reportedApplied = 0;
  #unreportedBytes = 0;
  #reportTimer: Timer | undefined;
  #progressReportedMs = 0;
  #node: NodeStatus | undefined;
  #lastContactMs = 0;
  #lastNotified: ConsensusStatus | undefined;
  #closed: Promise<void> | undefined;
  readonly #ended = Promise.withResolvers<void>();
  readonly #started = Promise.withResolvers<string>();
  readonly #stateWriter: StateWriter;
  readonly #stateReader: StateReader;

  constructor(link: Link<ToNode>, ports: ClientPorts) {
    this.#ports = ports;
    this.#link = link;
    this.#started.promise.catch(() => undefined);
    this.#stateWriter = new StateWriter({
      stateMachine: ports.stateMachine,
      clock: ports.clock,
      send: (message) => this.#send(message),
      fatal: ports.fatal,
    });
    this.#stateReader = new StateReader({
      defer: ports.defer,
      progressed: () => this.#reportRestoring(),
      restored: (index) => this.#setApplied(index),
      resume: (events) => this.take(events),
      fatal: (error) => this.#fail(error),
    });
    this.#reads = new ReadBarriers({
      clock: ports.clock,
      timeoutMs: ports.readTimeoutMs ?? 3_000,
      ask: (context) => this.#send({ kind: 'read', context }),
      hasFreeSpace: () => this.#node?.withoutRoom !== true,
    });
  }

  /** Resolves with this member's Raft id once the log is loaded and the state machine is restored from its snapshot. */
  get started(): Promise<string> {
    return this.#started.promise;
  }

  /** Processes a batch of events from the Raft node's thread. */
  take(batch: readonly FromNode[]): void {
    // Events that arrive during a restore must not postpone its progress reports.
    if (!this.#stateReader.isRestoring) this.#progressReportedMs = this.#ports.clock.monotonicMs();
    try {
      for (const event of batch) if (!this.#stateReader.holds(event)) this.#handleMessage(event);
    } catch (error) {
      this.#fail(error);
      return;
    }
    this.#notifyIfChanged();
  }

  #fail(error: unknown): void {
    const failure = error instanceof Error ? error : new Error(messageOf(error));
    this.ended(failure); // never serve requests from a state that differs from the log
    this.#link.post([{ kind: 'close' }]);
    this.#ports.fatal(failure);
  }

  // ---- Public API: propose, read, change the membership and shut down ----

  status(): ConsensusStatus {
    const node = this.#node;
    const nowMs = this.#ports.clock.monotonicMs();
    const leads = this.#isLeader();
    return {
      raftId: node?.raftId ?? '',
      term: node?.term ?? 0,
      isLeader: leads,
      leaderRaftId: node?.leader,
      members: node?.members ?? [],
      appliedIndex: this.#appliedIndex,
      commitIndex: Math.max(node?.commitIndex ?? 0, this.#appliedIndex),
      leaderHeardAtMs: leads
        ? nowMs
        : Math.max(this.#lastContactMs, nowMs - this.#ports.pulse.silentMs()),
      ...(node?.removed === true ? { removed: true as const } : {}),
      ...(node?.withoutRoom === true ? { withoutRoom: true as const } : {}),
    };
  }

  async propose(data: Uint8Array, signal?: AbortSignal): Promise<number> {
    throwIfAborted(signal);
    this.#checkOpen();
    if (data.length === 0 || data.length > MAX_SINGLE_PROPOSAL_BYTES) {
      throw new ShoalError(
        'resource-exhausted',
        `invalid Raft proposal size of ${data.length} bytes: must be 1 to ${MAX_SINGLE_PROPOSAL_BYTES} bytes`,
      );
    }
    // Fail early based on the cached status, which saves a round trip. The Raft thread checks leadership again.
    if (this.#node?.role !== 'leader') throw new NotLeaderError(this.#leaderNodeId());
    const tooMany = this.#writes.size >= MAX_PROPOSALS;
    if (tooMany || this.#writes.bytes + data.length > MAX_PROPOSAL_BYTES) {
      throw new ShoalError(
        'resource-exhausted',
        `${this.#writes.size} writes are waiting for a majority of the managers: try again later`,
      );
    }
    const id = this.#nextId++;
    const outcome = this.#writes.wait(id, data.length, signal);
    this.#proposals ??= { firstId: id, data: [] };
    this.#proposals.data.push(data);
    this.#scheduleFlush();
    return outcome;
  }

  async readBarrier(signal?: AbortSignal): Promise<number> {
    throwIfAborted(signal);
    this.#checkOpen();
    return this.#reads.wait(signal);
  }

  addMember(member: RaftMember, signal?: AbortSignal): Promise<void> {
    return this.#adminCall((id) => ({ kind: 'add-member', id, member }), signal);
  }

  removeMember(raftId: string, signal?: AbortSignal): Promise<void> {
    return this.#adminCall((id) => ({ kind: 'remove-member', id, raftId }), signal);
  }

  transferLeadership(raftId?: string, signal?: AbortSignal): Promise<void> {
    return this.#adminCall((id) => ({ kind: 'transfer', id, to: raftId }), signal);
  }

  onStatus(listener: (status: ConsensusStatus) => void): () => void {
    this.#listeners.add(listener);
    listener(this.status());
    return () => this.#listeners.delete(listener);
  }

  /** Sets how often snapshots are taken, as configured in the cluster spec. */
  setCompaction(policy: CompactionPolicy): void {
    this.#send({ kind: 'compaction', policy });
  }

  /**
   * Sets the key encryption key (KEK) of the log. Undefined selects a key stored next to the log. Rotation takes two
   * calls. After the first call, both the old and the new key unlock the log. After a second call with the new key, the
   * old key no longer unlocks it.
   */
  setKek(kek: Uint8Array | undefined): void {
    this.#send({ kind: 'set-kek', kek });
  }

  /** Sets the messages, by node id, with which peers are refused unless their hello names their version of Shoal. */
  refuseUnversioned(refusals: Readonly<Record<string, string>>): void {
    this.#send({ kind: 'refuse-unversioned', refusals });
  }

  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    this.#send({ kind: 'close' });
    this.#flush();
    await this.#ended.promise;
  }

  /** Called when the Raft node has stopped. `error` is the cause if the stop was not requested. */
  ended(error?: Error): void {
    const why = error ?? new ShoalError('unavailable', 'this manager is stopping');
    this.#stateWriter.stop();
    this.#stateReader.stop();
    this.#reportTimer?.cancel();
    this.#started.reject(why);
    this.#writes.rejectAll(
      new ShoalError('unknown-outcome', `Raft stopped before the write completed: ${why.message}`),
    );
    this.#adminCalls.rejectAll(why);
    this.#reads.fail(why);
    if (this.#node !== undefined) {
      this.#node = { ...this.#node, role: 'follower', leader: undefined };
      this.#notifyIfChanged();
    }
    this.#closed ??= Promise.resolve();
    this.#ended.resolve();
  }

  // ---- Events from the Raft thread: apply committed entries and track the status ----

  #handleMessage(event: FromNode): void {
    switch (event.kind) {
      case 'started':
        this.#started.resolve(event.raftId);
        break;
      case 'restore':
        this.#restore(event);
        break;
      case 'entries':
        this.#apply(event);
        break;
      case 'failed':
        for (let id = event.firstId; id < event.firstId + event.count; id++) {
          const error = fromPlain(event.error);
          this.#writes.reject(id, error);
          this.#adminCalls.reject(id, error);
        }
        break;
      case 'done':
        this.#adminCalls.resolve(event.id, 0);
        break;
      case 'read-ready':
        this.#reads.ready(event.context, event.index, this.#appliedIndex);
        break;
      case 'read-dropped':
        this.#reads.dropped(event.context);
        break;
      case 'status':
        this.#handleStatus(event.status);
        break;
      case 'take-snapshot':
        this.#stateWriter.begin(this.#appliedIndex);
        break;
      case 'closed':
        this.ended();
        break;
      case 'fatal': {
        const error = fromPlain(event.error);
        this.ended(error);
        this.#ports.fatal(error);
        break;
      }
      default:
        unreachable(event);
    }
  }

  #apply(event: FromNode & { kind: 'entries' }): void {
    const { stateMachine } = this.#ports;
    const parts = unpack(event.lengths, event.bytes);
    for (const [i, data] of parts.entries()) {
      const index = event.first + i;
      if (data.length > 0) stateMachine.apply(index, data);
      if (this.#isProgressReportDue()) {
        this.#reportedApplied = index;
        this.#link.post([{ kind: 'applied', index }]);
      }
    }
    this.#unreportedBytes += event.bytes.length;
    this.#setApplied(event.first + parts.length - 1);
    for (let i = 0; i < event.done.length; i += 2) {
      const index = event.done[i + 1];
      if (index !== undefined) this.#writes.resolve(event.done[i] ?? 0, index);
    }
  }

  #restore({ index, chunks }: FromNode & { kind: 'restore' }): void {
    const { stateMachine } = this.#ports;
    if (stateMachine.restoreInSteps !== undefined) {
      this.#stateReader.begin(index, stateMachine.restoreInSteps(index, chunks));
      return;
    }
    stateMachine.restore(index, this.#reported(chunks));
    this.#setApplied(index);
  }

  *#reported(chunks: readonly Uint8Array[]): Generator<Uint8Array> {
    for (const chunk of chunks) {
      yield chunk;
      this.#reportRestoring();
    }
  }

  #reportRestoring(): void {
    if (this.#isProgressReportDue()) this.#link.post([{ kind: 'restored-part' }]);
  }

  #isProgressReportDue(): boolean {
    const nowMs = this.#ports.clock.monotonicMs();
    if (nowMs - this.#progressReportedMs < REPORT_PROGRESS_MS) return false;
    this.#progressReportedMs = nowMs;
    return true;
  }

  #setApplied(index: number): void {
    this.#appliedIndex = index;
    if (this.#unreportedBytes >= REPORT_APPLIED_BYTES) this.#scheduleFlush();
    else this.#reportTimer ??= this.#ports.clock.after(REPORT_APPLIED_MS, () => this.#flush());
    this.#reads.applied(index);
  }

  #handleStatus(status: NodeStatus): void {
    if (this.#isLeader()) this.#lastContactMs = this.#ports.clock.monotonicMs(); // this node was the leader until now
    this.#node = status;
    if (status.leaderSilentMs === undefined) return;
    const contactAtMs = this.#ports.clock.monotonicMs() - status.leaderSilentMs;
    this.#lastContactMs = Math.max(this.#lastContactMs, contactAtMs);
  }

  // ---- Helpers: report leadership and batch the messages to the Raft thread ----

  #isLeader(): boolean {
    const from = this.#node?.role === 'leader' ? this.#node.leaderFromIndex : undefined;
    return from !== undefined && this.#appliedIndex >= from;
  }

  #leaderNodeId(): string | undefined {
    const leader = this.#node?.leader;
    const member = this.#node?.members.find((one) => one.member.raftId === leader)?.member;
    return member === undefined || member.nodeId === '' ? undefined : member.nodeId;
  }

  /** Notifies the listeners if the status changed. Indexes and timestamps change constantly and are ignored. */
  #notifyIfChanged(): void {
    const status = this.status();
    if (this.#lastNotified !== undefined && sameStatus(this.#lastNotified, status)) return;
    this.#lastNotified = status;
    for (const listener of [...this.#listeners]) listener(status);
  }

  async #adminCall(message: (id: number) => ToNode, signal?: AbortSignal): Promise<void> {
    throwIfAborted(signal);
    this.#checkOpen();
    if (this.#adminCalls.size >= MAX_ADMIN_CALLS) {
      throw new ShoalError('resource-exhausted', 'too many pending Raft membership changes');
    }
    const id = this.#nextId++;
    this.#send(message(id));
    await this.#adminCalls.wait(id, 0, signal);
  }

  #checkOpen(): void {
    if (this.#closed !== undefined) {
      throw new ShoalError('unavailable', 'this manager is stopping');
    }
  }

  #send(message: ToNode): void {
    this.#endProposals();
    this.#outbox.push(message);
    this.#scheduleFlush();
  }

  #endProposals(): void {
    if (this.#proposals === undefined) return;
    const { firstId, data } = this.#proposals;
    this.#proposals = undefined;
    this.#outbox.push({ kind: 'propose', firstId, ...pack(data) });
  }

  #scheduleFlush(): void {
    if (this.#flushDue) return;
    this.#flushDue = true;
    this.#ports.defer(() => this.#flush());
  }

  #flush(): void {
    this.#flushDue = false;
    this.#endProposals();
    this.#reads.sent();
    const batch = this.#outbox;
    this.#outbox = [];
    if (this.#appliedIndex > this.#reportedApplied) {
      // Send the applied index first, because later messages, such as a snapshot, may refer to it.
      batch.unshift({ kind: 'applied', index: this.#appliedIndex });
      this.#reportedApplied = this.#appliedIndex;
      this.#unreportedBytes = 0;
      this.#reportTimer?.cancel();
      this.#reportTimer = undefined;
    }
    if (batch.length > 0) this.#link.post(batch);
  }
}

function throwIfAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted) {
    throw new ShoalError('cancelled', messageOf(signal.reason), { cause: signal.reason });
  }
}

function sameStatus(a: ConsensusStatus, b: ConsensusStatus): boolean {
  return (
    a.term === b.term &&
    a.isLeader === b.isLeader &&
    a.leaderRaftId === b.leaderRaftId &&
    a.raftId === b.raftId &&
    a.removed === b.removed &&
    a.members.length === b.members.length &&
    a.members.every((one, i) => {
      const other = b.members[i];
      return (
        one.member.raftId === other?.member.raftId &&
        one.member.nodeId === other.member.nodeId &&
        one.member.address === other.member.address &&
        one.learner === other.learner &&
        one.active === other.active
      );
    })
  );
}
