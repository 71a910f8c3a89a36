import type { Clock, Timer } from '../../../shared/clock.ts';
import { quorumReached } from '../core/quorum.ts';
import type { ConfState, Heartbeat, HeartbeatReply, Message, RaftId } from '../core/types.ts';

/** Time after which a round that the fastest quorum has not confirmed is sent to the other members too. */
const FALLBACK_MS = 3;

export type ReadRoundPorts = Readonly<{
  clock: Clock;
  /** Time after a full round during which rounds go only to the fastest quorum. Must be below the heartbeat interval. */
  windowMs: number;
  confState: () => ConfState;
  send: (messages: readonly Message[]) => void;
}>;

/**
 * Reduces the cost of frequent linearizable reads. Shortly after a heartbeat round that went to all members (a full
 * round), the leader sends further rounds only to the quorum that replied first.
 *
 * This class only delays or drops heartbeats, which Raft tolerates. The core still confirms every read with a quorum, so
 * safety depends neither on the clock nor on the choice of members.
 */
export class ReadRounds {
  readonly #ports: ReadRoundPorts;
  /** The highest sequence number that each member has acknowledged in this term. */
  readonly #acks = new Map<RaftId, number>();
  readonly #fastest = new Set<RaftId>();
  /** A heartbeat of the latest round. */
  #latest: Heartbeat | undefined;
  #fullSeq = 0;
  #fullAtMs = Number.NEGATIVE_INFINITY;
  #held: readonly Message[] = [];
  #fallback: Timer | undefined;

  constructor(ports: ReadRoundPorts) {
    this.#ports = ports;
  }

  /** Returns the messages to send now. Heartbeats that share a batch with other messages are never held back. */
  select(messages: readonly Message[]): readonly Message[] {
    const heartbeat = messages.find(isHeartbeat);
    if (heartbeat === undefined) return messages;
    if (heartbeat.term !== this.#latest?.term) this.reset();
    const canSelect =
      heartbeat.readSeq !== this.#latest?.readSeq &&
      this.#ports.clock.monotonicMs() - this.#fullAtMs < this.#ports.windowMs &&
      this.#isConfirmed(this.#fullSeq) &&
      messages.every(isHeartbeat);
    this.#latest = heartbeat;
    if (!canSelect) {
      this.#startFullRound();
      return messages;
    }
    this.#held = messages.filter(({ to }) => !this.#fastest.has(to));
    if (this.#held.length > 0 && !this.#isConfirmed(heartbeat.readSeq)) {
      this.#fallback ??= this.#ports.clock.after(FALLBACK_MS, () => this.#sendHeld());
    }
    return messages.filter(({ to }) => this.#fastest.has(to));
  }

  replied({ from, term, readSeq }: HeartbeatReply): void {
    if (term !== this.#latest?.term || readSeq <= (this.#acks.get(from) ?? 0)) return;
    if (readSeq >= this.#fullSeq && !this.#isConfirmed(this.#fullSeq)) this.#fastest.add(from);
    this.#acks.set(from, readSeq);
    if (this.#isConfirmed(this.#latest.readSeq)) this.#dropHeld();
  }

  /** Discards all state, so that the next round is a full round. */
  reset(): void {
    this.#dropHeld();
    this.#acks.clear();
    this.#latest = undefined;
    this.#fullAtMs = Number.NEGATIVE_INFINITY;
  }

  #startFullRound(): void {
    this.#dropHeld();
    const seq = this.#latest?.readSeq ?? 0;
    // A periodic heartbeat repeats the last sequence number, so its replies do not show which members are fastest.
    if (this.#isConfirmed(seq)) return;
    this.#fastest.clear();
    this.#fullSeq = seq;
    this.#fullAtMs = this.#ports.clock.monotonicMs();
  }

  #sendHeld(): void {
    const held = this.#held;
    this.#startFullRound();
    this.#ports.send(held);
  }

  #dropHeld(): void {
    this.#held = [];
    this.#fallback?.cancel();
    this.#fallback = undefined;
  }

  #isConfirmed(seq: number): boolean {
    const self = this.#latest?.from;
    const ackOf = (id: RaftId) => (id === self ? seq : (this.#acks.get(id) ?? 0));
    return quorumReached(this.#ports.confState(), ackOf) >= seq;
  }
}

function isHeartbeat(message: Message): message is Heartbeat {
  return message.type === 'heartbeat';
}
