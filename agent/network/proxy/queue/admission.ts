import type { QueuePolicy, QueueReading, TaskReading } from './types.ts';

type Order = Pick<QueuePolicy, 'isNewestFirst' | 'rejectedShare' | 'rejectedUploads'>;

/** Visitors are giving up if this fraction of them leaves. */
const LEAVING_SHARE = 0.1;
/** While visitors give up, the queue admits this multiple of the requests that the tasks take. */
const ADMITTED_FACTOR = 2;

/** Decides in which order requests leave the queue, and how many are rejected before they enter it. */
export class Admission {
  #isLeaving = false;
  /** The numbers of requests in about the last second. */
  readonly #recent = { arrived: 0, sent: 0, leaving: 0 };

  /** `tasks` has the sums over all tasks. Unless a task `isFull`, the limits are rising, and nobody is rejected. */
  update(
    reading: QueueReading,
    tasks: Pick<TaskReading, 'sent' | 'abandoned'>,
    isFull: boolean,
  ): Order {
    const { sent, abandoned } = tasks;
    const isQueued = isFull && reading.waiting > 0;
    const { elapsedMs, arrived, left } = reading;
    const recent = this.#recent;
    const kept = Math.exp(-elapsedMs / 1000);
    recent.arrived = kept * recent.arrived + arrived;
    recent.sent = kept * recent.sent + sent;
    recent.leaving = kept * recent.leaving + left + abandoned;
    const isMany = (leaving: number, all: number) => leaving > 1 + LEAVING_SHARE * all;
    // Once the oldest requests expire, each frees its slot for the next one and leaves its work behind. That must end at once.
    const isExpiring = isMany(left + abandoned, arrived) || isMany(recent.leaving, recent.arrived);
    this.#isLeaving ||= isQueued && isExpiring;
    const beyond = (factor: number) =>
      this.#isLeaving && isQueued
        ? Math.max(0, 1 - (factor * (recent.sent + 1)) / recent.arrived)
        : 0;
    return {
      isNewestFirst: this.#isLeaving,
      rejectedShare: beyond(ADMITTED_FACTOR),
      // The proxy cannot see the client of a large upload leave, so only those that need not wait are admitted.
      rejectedUploads: this.#isLeaving ? beyond(1) : undefined,
    };
  }
}
