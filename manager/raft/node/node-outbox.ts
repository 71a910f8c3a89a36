import type { Clock, Timer } from '../../../shared/clock.ts';
import type { FromNode } from './protocol.ts';
import { STREAK_GAP_MS, WriteStreak } from './write-streak.ts';

/** Entries are not held back beyond this size, so that catching up is not slowed down. */
const MAX_HELD_BYTES = 64 << 10;

export type OutboxPorts = Readonly<{
  clock: Clock;
  post: (batch: readonly FromNode[]) => void;
  isLeader: () => boolean;
}>;

/**
 * Batches the events for the state machine's thread. During sustained writes, a follower holds committed entries back
 * for a few milliseconds, because waking that thread costs more than applying an entry. Any other event, such as a
 * confirmed read, is posted without delay and takes the entries with it.
 */
export class NodeOutbox {
  readonly #ports: OutboxPorts;
  readonly #streak = new WriteStreak();
  #events: FromNode[] = [];
  #entryBytes = 0;
  #isUrgent = false;
  #timer: Timer | undefined;

  constructor(ports: OutboxPorts) {
    this.#ports = ports;
  }

  add(event: FromNode): void {
    this.#events.push(event);
    if (event.kind === 'entries') {
      this.#entryBytes += event.bytes.length;
      this.#streak.add(this.#ports.clock.monotonicMs());
      return;
    }
    this.#isUrgent = true;
    // The read may still need entries that have not arrived.
    if (event.kind === 'read-ready') this.#streak.reset();
  }

  /** Posts the pending events, unless all of them can wait. */
  release(): void {
    if (this.#events.length === 0) return;
    const canWait =
      !this.#isUrgent &&
      this.#streak.isSustained &&
      this.#entryBytes < MAX_HELD_BYTES &&
      !this.#ports.isLeader();
    if (canWait) this.#timer ??= this.#ports.clock.after(STREAK_GAP_MS, () => this.flush());
    else this.flush();
  }

  flush(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#events.length === 0) return;
    const batch = this.#events;
    this.#events = [];
    this.#entryBytes = 0;
    this.#isUrgent = false;
    this.#ports.post(batch);
  }
}
