import type { Tick, Traffic } from './traffic.ts';
import type { QueuePolicy } from './types.ts';

type Order = Pick<QueuePolicy, 'isNewestFirst' | 'rejectedShare' | 'rejectedUploads'>;

/** Visitors are giving up if this fraction of them leaves. */
const LEAVING_SHARE = 0.1;
/** While visitors give up, the queue admits this multiple of the requests that the tasks take. */
const ADMITTED_FACTOR = 2;
/** The slots that a page adds to the ceiling, and that an abandoned request removes. */
const CEILING_STEP = 0.5;

/** Decides in which order requests leave the queue, and how many are rejected before they enter it. */
export class Admission {
  #isLeaving = false;
  /** The estimated number of waiting requests that arrived before the order changed. They are about to expire. */
  #expiring = 0;
  /** The slots of all tasks together. A task's limit cannot fall below 1, which can be too much for a shared database. */
  ceiling = Infinity;

  /** `lowestLimits` is the number of tasks if most have the lowest limit, and otherwise 0. */
  update(tick: Tick, traffic: Traffic, lowestLimits: number): Order {
    const { waiting, used, outcomes } = tick;
    const { arrived, sent, now, lately } = traffic;
    // Once the oldest requests expire, each frees its slot for the next one and leaves its work behind. That must end at once.
    const isMany = (leaving: number, all: number) => leaving > 1 + LEAVING_SHARE * all;
    this.#expiring = this.#isLeaving ? Math.min(waiting, this.#expiring - tick.arrived) : waiting;
    this.#isLeaving ||=
      waiting > 0 &&
      (isMany(tick.left + outcomes.abandoned, tick.arrived) ||
        isMany(traffic.left + 2 * now.abandoned, arrived));

    const highest = lately.givenUp > lately.pages + 2 ? Math.min(this.ceiling, used) : this.ceiling;
    const ceiling = Math.max(2, highest + CEILING_STEP * (outcomes.pages / 2 - outcomes.givenUp));
    this.ceiling = ceiling < 2 * lowestLimits ? ceiling : Infinity;
    const surplus = Math.max(0, 1 - (ADMITTED_FACTOR * (sent + 1)) / arrived);
    // The share applies to all arrivals of the next tick.
    const room = Math.max(0, this.ceiling - used) + outcomes.responses;
    const excess = used > this.ceiling ? 1 : Math.max(0, 1 - room / (arrived * tick.seconds + 1));
    const isQueued = this.#isLeaving && waiting > 0;
    // If the ceiling rejected the new requests, the expiring ones would take their slots.
    const isExpiring = isQueued && this.#expiring > 0;
    const uploads = isQueued ? Math.max(0, 1 - sent / (arrived + 1)) : 0;
    return {
      isNewestFirst: this.#isLeaving,
      rejectedShare: Math.max(isExpiring ? 0 : excess, isQueued ? surplus : 0),
      // The proxy cannot see the client of a large upload leave, so only those that need not wait are admitted.
      rejectedUploads: this.#isLeaving ? uploads : undefined,
    };
  }
}
