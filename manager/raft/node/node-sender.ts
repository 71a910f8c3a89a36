import type { Clock, Timer } from '../../../shared/clock.ts';
import type { SnapshotBody } from '../core/durable-log.ts';
import type {
  ConfState,
  HeartbeatReply,
  Message,
  RaftId,
  SnapshotMeta,
  SnapshotRequest,
} from '../core/types.ts';
import type { NodeStorage, PeerTransport } from './ports.ts';
import { ReadRounds } from './read-rounds.ts';
import { SnapshotBackoff } from './snapshot-backoff.ts';
import { STREAK_GAP_MS, WriteStreak } from './write-streak.ts';

/**
 * How long an append that only carries the commit index is held back, so that the next append can replace it. With
 * sequential writes, each member then handles one message per write instead of two. The delay is shorter than the 5 ms
 * for which the manager's control loops batch changes. During sustained writes, the delay is `STREAK_GAP_MS`.
 */
const LINGER_MS = 4;

/**
 * A heartbeat reply is skipped if an identical one was sent within this many heartbeat intervals. An idle follower
 * therefore answers every second heartbeat.
 */
const SAME_ANSWER_BEATS = 1.5;

/**
 * Reads go only to the fastest quorum for this many heartbeat intervals after a full round. Every read postpones the
 * periodic heartbeat, so the longest time between two heartbeats to another member grows by the same amount.
 */
const FASTEST_QUORUM_BEATS = 1 / 8;

export type SenderPorts = Readonly<{
  clock: Clock;
  transport: PeerTransport;
  storage: NodeStorage;
  heartbeatMs: number;
  confState: () => ConfState;
  /** Reports the result of sending a snapshot. */
  snapshotEnded: (to: RaftId, ok: boolean) => void;
  /** Called if the snapshot to send has been replaced by a newer one. */
  snapshotGone: (to: RaftId) => void;
  /** Called if the stored snapshot cannot be read. */
  snapshotDamaged: (snapshot: SnapshotMeta) => void;
}>;

/** Sends the core's messages to the other members, delaying or skipping redundant ones. */
export class NodeSender {
  readonly #ports: SenderPorts;
  /** The latest held-back message for each member. */
  readonly #held = new Map<RaftId, Message>();
  readonly #backoff: SnapshotBackoff;
  readonly #rounds: ReadRounds;
  readonly #streak = new WriteStreak();
  #lingering: Timer | undefined;
  /** The last message that this node sent, if that message was a heartbeat reply. */
  #answer: { reply: HeartbeatReply; atMs: number } | undefined;

  constructor(ports: SenderPorts) {
    this.#ports = ports;
    this.#backoff = new SnapshotBackoff({ clock: ports.clock, report: ports.snapshotEnded });
    this.#rounds = new ReadRounds({
      clock: ports.clock,
      windowMs: FASTEST_QUORUM_BEATS * ports.heartbeatMs,
      confState: ports.confState,
      send: (messages) => this.#transmit(messages),
    });
  }

  send(messages: readonly Message[]): void {
    if (messages.length === 0 || this.#isDuplicate(messages)) return;
    if (messages.every(canLinger)) {
      for (const message of messages) this.#held.set(message.to, message);
      const delayMs = this.#streak.isSustained ? STREAK_GAP_MS : LINGER_MS;
      this.#lingering ??= this.#ports.clock.after(delayMs, () => this.#release());
      return;
    }
    if (messages.some(hasEntries)) this.#streak.add(this.#ports.clock.monotonicMs());
    // A new append supersedes the append that was held back for the same member, and its reply covers both.
    for (const { type, to } of messages) if (type === 'append') this.#held.delete(to);
    this.#sendHeld();
    this.#transmit(this.#rounds.select(messages));
  }

  heartbeatReplied(reply: HeartbeatReply): void {
    this.#rounds.replied(reply);
  }

  #transmit(messages: readonly Message[]): void {
    const { transport } = this.#ports;
    for (const message of messages) {
      if (message.type === 'snapshot') this.#sendSnapshot(message);
      else transport.send(message);
    }
    transport.flush();
  }

  #isDuplicate([message, ...others]: readonly Message[]): boolean {
    const last = this.#answer;
    this.#answer = undefined;
    if (message?.type !== 'heartbeat-reply' || others.length > 0) return false;
    const { clock, heartbeatMs } = this.#ports;
    const nowMs = clock.monotonicMs();
    if (last !== undefined && nowMs - last.atMs < SAME_ANSWER_BEATS * heartbeatMs) {
      const { to, term, readSeq } = last.reply;
      if (to === message.to && term === message.term && readSeq === message.readSeq) return true;
    }
    this.#answer = { reply: message, atMs: nowMs };
    return false;
  }

  snapshotSent(to: RaftId, ok: boolean): void {
    this.#backoff.ended(to, ok);
  }

  /** Cancels snapshot retries and delayed heartbeats when this node steps down, because only leaders send them. */
  unseated(): void {
    this.#rounds.reset();
    this.#backoff.stop();
  }

  stop(): void {
    this.#rounds.reset();
    this.#dropHeld();
    this.#backoff.stop();
  }

  #dropHeld(): void {
    this.#held.clear();
    this.#lingering?.cancel();
    this.#lingering = undefined;
  }

  #release(): void {
    this.#lingering = undefined;
    this.#sendHeld();
    this.#ports.transport.flush();
  }

  #sendHeld(): void {
    for (const message of this.#held.values()) this.#ports.transport.send(message);
    this.#dropHeld();
  }

  #sendSnapshot(message: SnapshotRequest): void {
    const body = this.#ports.storage.openSnapshot(message.snapshot);
    if (body === undefined) this.#ports.snapshotGone(message.to);
    else {
      this.#backoff.begun(message.to);
      this.#ports.transport.sendSnapshot(message, this.#watched(message.snapshot, body));
    }
  }

  *#watched(meta: SnapshotMeta, body: SnapshotBody): Generator<Uint8Array> {
    try {
      yield* body;
    } catch (error) {
      this.#ports.snapshotDamaged(meta);
      throw error;
    }
  }
}

function hasEntries(message: Message): boolean {
  return message.type === 'append' && message.entries.length > 0;
}

/**
 * Reports whether a message can be held back. An empty append only carries the commit index, so delaying it affects no
 * member other than its receiver.
 */
function canLinger(message: Message): boolean {
  return message.type === 'append' && message.entries.length === 0;
}
