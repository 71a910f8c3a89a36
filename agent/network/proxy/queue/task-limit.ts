import { MIN_BUDGET_S, type Outcomes, type Scale } from './outcomes.ts';
import type { TaskReading } from './types.ts';

/** The slots that a page with a latency of zero adds. Until a task has been too slow once, each second of latency counts, up to `maxS`. */
const GAIN = { first: 2, later: 0.5, maxS: 3 } as const;
/** A request's claim on its slot fades over this fraction of `Scale.poll`, so that long polls and uploads block nobody. */
const FADE = 0.4;
/** A quick page excuses this many abandoned requests beyond those that the task has. */
const CREDIT = 8;
/** A task with a backlog of abandoned requests has this much less, so that a single request keeps its slot for 7 s. */
const BURIED_SLOTS = 0.35;

/** The limit of one task in one proxy. */
export class TaskLimit {
  /** The slots in use. A request frees its slot when its response begins, or gradually while it waits for that. */
  used = 0;
  /** True once the task has been too slow. */
  isSaturated = false;
  /** True while the limit cannot fall further. */
  isLowest = false;
  #slots: number | undefined;
  /** The requests in progress that use no slot, and their growth in the last tick. */
  #others = 0;
  #newOthers = 0;
  /** The wait of the last abandoned request. */
  #patience = 0;
  /** The time since the last page was sent, if it was timely, or within twice the budget and half of that wait. */
  #sinceQuick = Infinity;
  /** The time for which abandoned requests are known not to have waited for the task's capacity. */
  #excused = 0;
  /** The slots that such requests can add until the next quick page. The task can have stopped answering since. */
  #credit = 0;
  /** True if the task's last request was abandoned, so that the next one is probably useless work too. */
  #isBuried = false;

  /** Without `slots`, the first limit admits one request more than the task has. */
  constructor(slots: number | undefined) {
    this.#slots = slots;
  }

  /** The maximum number of requests in progress. It leaves room for as many new streams as the last tick had. */
  get limit(): number {
    const total = (this.#slots ?? 0) + this.#others - (this.#isBuried ? BURIED_SLOTS : 0);
    return Math.max(1, Math.round(total) + Math.floor(this.#newOthers));
  }

  count(reading: TaskReading, outcomes: Outcomes, seconds: number, { weight, poll }: Scale): void {
    const fade = (age: number) => Math.exp(-age / (FADE * poll));
    let added = reading.sent - reading.responses;
    // A long poll passes its slot on to the client's next one.
    for (const ms of reading.latenciesMs.concat(reading.filesMs))
      if (ms < 1000 * poll) added += weight * (1 - fade(ms / 1000));
    for (const ms of reading.abandonedMs) added -= fade(ms / 1000);
    this.used = Math.min(reading.active, this.used * fade(seconds) + added * fade(seconds / 2));
    const others = reading.active - this.used;
    this.#newOthers = Math.max(0, others - this.#others);
    this.#others = others;

    const { pages, margin, latency, patience } = outcomes;
    this.#patience = patience || this.#patience;
    // A request that a later page has overtaken has waited for something else, such as a dependency that hangs.
    const isQuick = pages > 0 && (margin > 0 || (margin > -pages && latency < this.#patience / 2));
    this.#sinceQuick = pages === 0 ? this.#sinceQuick + seconds : isQuick ? latency : Infinity;
    if (isQuick) this.#credit = reading.active + CREDIT;
    if (this.#sinceQuick < (this.#slots === undefined ? 1 : 2) * patience)
      this.#excused = 3 * patience;
    else this.#excused = pages > 0 && !isQuick ? 0 : this.#excused - seconds;
    // A request that is abandoned sooner has spent its client's patience in the queue.
    if (this.#excused > 0 && patience > 2 * MIN_BUDGET_S) outcomes.excused = outcomes.givenUp;
  }

  /** Raises the limit while requests wait and pages are timely, and lowers it while they are slow or abandoned. */
  adjust({ margin, givenUp, excused, latency }: Outcomes, floor: number, isWaiting: boolean): void {
    const lost = excused > 0 && this.#credit > 0 ? -givenUp : givenUp;
    this.#credit -= givenUp;
    if (lost !== 0 || latency > 0) this.#isBuried = lost > 0 && margin <= 0;
    this.isSaturated ||= margin < 0 || lost > 0;
    const gain = this.isSaturated
      ? GAIN.later
      : GAIN.first * Math.max(1, Math.min(GAIN.maxS, latency));
    const change = gain * margin - lost;
    if (this.#slots === undefined) this.#sinceQuick = Infinity;
    const slots = this.#slots ?? this.used + 1;
    this.#slots = Math.max(floor, slots + (isWaiting ? change : Math.min(0, change)));
    this.isLowest = this.#slots < floor + 0.5;
  }

  /** Begins again with quick growth. See the constructor for `slots`. */
  restart(slots: number | undefined): void {
    this.#slots = slots;
    this.isSaturated = false;
  }
}
