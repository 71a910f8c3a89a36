import { Admission } from './admission.ts';
import { Baseline, BUDGET_FACTOR } from './baseline.ts';
import { Episode, isCollapsing, isPilingUp } from './episode.ts';
import { Outcomes } from './outcomes.ts';
import { TaskLimit } from './task-limit.ts';
import { type Tick, Traffic } from './traffic.ts';
import { LONG_POLL_MS, type QueuePolicy, type QueueReading } from './types.ts';

/** The minimum number of slots with which a new task begins. */
const FIRST_SLOTS = 2;
/** After a slow page, a task with few requests begins like a new one, because its few pages would lower its limit too late. More requests can be streams. */
const BACKLOG = { slowPages: 0.3, maxSlots: 9 } as const;
/** A long poll takes at least this many times as long as the latest pages, as the wait for the next one, and as the budget. */
const POLL_FACTOR = 2;

const holdsForMost = (tasks: readonly TaskLimit[], fact: 'isLowest' | 'isSaturated') =>
  2 * tasks.filter((task) => task[fact]).length > tasks.length;

/** Decides how many requests each task of one backend receives at once, and what happens to the others. */
export class RequestQueue {
  readonly #fixedLimit: number | undefined;
  readonly #usual = new Baseline();
  readonly #traffic = new Traffic();
  readonly #tasks = new Map<string, TaskLimit>();
  /** Set while the learned limits apply. */
  #episode: Episode | undefined;
  #pause = 0;
  #admission = new Admission();

  /** Without `fixedLimit`, the limits are learned, and apply only in an overload. */
  constructor(fixedLimit?: number) {
    this.#fixedLimit = fixedLimit;
  }

  /** Returns undefined while the tasks have no limit. */
  update(reading: QueueReading): QueuePolicy | undefined {
    const { tick, byTask } = this.#count(reading);
    this.#traffic.add(tick, reading.timeoutMs);
    this.#usual.add(tick, this.#traffic, this.#episode !== undefined);
    const fixed = this.#fixedLimit;
    if (fixed === undefined) this.#review(tick);
    if (this.#episode === undefined && fixed === undefined) return undefined;

    const isWaiting = reading.waiting > 0 && this.#tasks.size > 0;
    // A fixed limit has no episodes, so its order returns to normal with the queue's end.
    if (fixed !== undefined && reading.waiting === 0) this.#admission = new Admission();
    const floor = Math.max(1, this.#usualSlots());
    const limits = new Map<string, number>();
    for (const [name, task, outcomes] of byTask) {
      task.adjust(this.#episode?.trial ? new Outcomes() : outcomes, floor, isWaiting);
      limits.set(name, fixed ?? task.limit);
    }
    const tasks = [...this.#tasks.values()];
    const areLowest = fixed === undefined && holdsForMost(tasks, 'isLowest');
    const admission = this.#admission.update(tick, this.#traffic, areLowest ? tasks.length : 0);
    return {
      limits,
      firstLimit: fixed ?? this.#firstSlots(),
      ...admission,
      ...(tasks.length === 0 && { rejectedShare: 0, rejectedUploads: undefined }),
      isSaturated: isWaiting && this.#showsCapacity(tasks),
    };
  }

  /** Tasks whose limits still grow, or that work for clients that have left, serve less than they can. */
  #showsCapacity(tasks: readonly TaskLimit[]): boolean {
    const { latency, abandoned, pages } = this.#traffic.now;
    const haveBeenSlow = holdsForMost(tasks, 'isSaturated') || latency > 2 * this.#usual.latency;
    return (haveBeenSlow || this.#fixedLimit !== undefined) && abandoned < pages / 2;
  }

  #count(reading: QueueReading) {
    const { arrived, left, waiting, weight, tasks } = reading;
    const seconds = Math.max(1, reading.elapsedMs) / 1000;
    const { latency, stalled, lately } = this.#traffic;
    const { latency: usual, budget } = this.#usual;
    const poll = Math.max(LONG_POLL_MS / 1000, POLL_FACTOR * Math.max(latency, stalled, budget));
    const scale = { weight, usual, budget, poll, ignoresFiles: lately.slow + lately.givenUp > 1 };
    const sums = { sent: 0, used: 0, active: 0, outcomes: new Outcomes() };
    const tick = { seconds, arrived, left, waiting, tasks: tasks.size, ...sums };
    const byTask: [name: string, TaskLimit, Outcomes][] = [];
    for (const name of this.#tasks.keys()) if (!tasks.has(name)) this.#tasks.delete(name);
    for (const [name, each] of tasks) {
      const task = this.#tasks.get(name) ?? new TaskLimit(this.#episode && this.#firstSlots());
      const outcomes = Outcomes.of(each, scale);
      this.#tasks.set(name, task);
      task.count(each, outcomes, seconds, scale);
      tick.sent += each.sent;
      tick.used += task.used;
      tick.active += each.active;
      tick.outcomes.add(outcomes);
      byTask.push([name, task, outcomes]);
    }
    return { tick, byTask };
  }

  /** Begins or ends an episode. A service without tasks has one, so that its first task does not get all held requests. */
  #review(tick: Tick): void {
    const [traffic, usual] = [this.#traffic, this.#usual];
    this.#pause -= tick.seconds;
    const isOverloaded = () => isPilingUp(tick, traffic, usual) || isCollapsing(traffic, usual);
    if (this.#tasks.size === 0 || (!this.#episode && this.#pause <= 0 && isOverloaded())) {
      this.#episode = new Episode(traffic, usual);
      for (const task of traffic.lately.slow > BACKLOG.slowPages ? this.#tasks.values() : [])
        if (task.used < BACKLOG.maxSlots) task.restart(this.#firstSlots());
      return;
    }
    if (this.#episode === undefined) return;
    const isHolding = tick.waiting > 0 || this.#admission.ceiling < Infinity;
    const ending = this.#episode.review(tick, traffic, usual, isHolding);
    const { budget, slots } = this.#episode.correction(tick, traffic, usual) ?? {};
    if (budget !== undefined) usual.latency = budget / BUDGET_FACTOR;
    if (slots !== undefined)
      for (const task of this.#tasks.values()) task.restart(slots / this.#tasks.size);
    if (ending === undefined) return;
    this.#episode = undefined;
    this.#admission = new Admission();
    if (ending.isFutile) usual.acceptRate(traffic.arrived);
    this.#pause = ending.pause ?? 0;
    for (const task of this.#tasks.values()) task.restart(undefined);
  }

  /** Returns half of a task's usual pages in progress. With these slots, no proxy can crowd out the others. */
  #usualSlots(): number {
    return (this.#usual.pages * this.#usual.latency) / 2 / Math.max(1, this.#tasks.size);
  }

  #firstSlots(): number {
    return Math.floor(Math.max(FIRST_SLOTS, this.#usualSlots()));
  }
}
