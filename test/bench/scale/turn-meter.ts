// Attributes the CPU time of the main thread to the loop or request that caused it, and finds its longest turn.
import { PerformanceObserver } from 'node:perf_hooks';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { promiseHooks } from 'node:v8';
import type { Clock, Timer } from '../../../shared/clock.ts';
import { threadCpuMs } from './measure.ts';

export type Cost = { cpuMs: number; turnMs: number };

/** The rows that are no owner. `TOTAL` excludes garbage collection. */
export const TOTAL = 'all together';
export const COLLECTOR = 'garbage collection';

/** The owner of the benchmark's own work, which is not reported. */
const NOBODY = '';
const OWNER = Symbol('owner');

type Owned = { [OWNER]?: string };
type Period = Readonly<{ startMs: number; endMs: number }>;
/** A period in which one owner ran. */
type Slice = Period & Readonly<{ owner: string; turn: number; cpuMs: number }>;
type Pending = Readonly<{ dueMs: number; owner: string; run: () => void }>;

/**
 * Runs timers in place of the event loop. A promise or a timer belongs to the owner that created it. The clock advances
 * with the thread's CPU time and skips all waits, so other load on the machine does not change the length of a turn.
 */
export class TurnMeter implements Clock {
  readonly #epochMs = Date.now();
  readonly #timers = new Set<Pending>();
  #skippedMs = 0;
  #owner = NOBODY;
  #turn = 0;
  #since = { startMs: 0, cpuMs: 0 };
  #slices: Slice[] | undefined;

  now(): number {
    return Math.floor(this.#epochMs + this.monotonicMs());
  }

  monotonicMs(): number {
    return this.#skippedMs + exactCpuMs();
  }

  after(delayMs: number, run: () => void): Timer {
    const timer = { dueMs: this.monotonicMs() + Math.max(1, delayMs), owner: this.#owner, run };
    this.#timers.add(timer);
    return { cancel: () => this.#timers.delete(timer) };
  }

  /** Starts to track the owners of promises. */
  start(): void {
    promiseHooks.createHook({
      init: (promise) => {
        (promise as Owned)[OWNER] = this.#owner;
      },
      before: (promise) => this.#switchTo((promise as Owned)[OWNER] ?? NOBODY),
    });
  }

  /** Returns a function that runs `run` for `owner`, which is the present owner by default. */
  owned<A extends unknown[], R>(run: (...values: A) => R, owner = this.#owner) {
    return (...values: A): R => {
      const caller = this.#owner;
      this.#switchTo(owner);
      try {
        return run(...values);
      } finally {
        this.#switchTo(caller);
      }
    };
  }

  /** Runs the timers until `isDone` holds. As in Node.js, all timers that are due run in the same turn. */
  async runUntil(isDone: () => boolean): Promise<void> {
    for (await nextTurn(); !isDone(); ) {
      this.#turn += 1;
      const nextMs = Math.min(...Array.from(this.#timers, ({ dueMs }) => dueMs));
      if (nextMs === Infinity) throw new Error('the step cannot finish, because no timer is left');
      this.#skippedMs += Math.max(0, nextMs - this.monotonicMs());
      const nowMs = Math.max(nextMs, this.monotonicMs());
      const due = [...this.#timers].filter(({ dueMs }) => dueMs <= nowMs);
      for (const timer of due.sort((a, b) => a.dueMs - b.dueMs)) {
        if (this.#timers.delete(timer)) this.owned(timer.run, timer.owner)();
        await nextTurn();
      }
    }
  }

  runFor(durationMs: number): Promise<void> {
    let isOver = false;
    this.after(durationMs, () => {
      isOver = true;
    });
    return this.runUntil(() => isOver);
  }

  /** Returns the cost of `work` by owner, without garbage collection. */
  async measure(work: () => Promise<void>): Promise<Map<string, Cost>> {
    const [slices, pauses]: [Slice[], Period[]] = [[], []];
    const observer = new PerformanceObserver((list) => {
      for (const { startTime, duration } of list.getEntries())
        pauses.push({ startMs: startTime, endMs: startTime + duration });
    });
    observer.observe({ entryTypes: ['gc'] });
    this.#slices = slices;
    await work();
    this.#slices = undefined;
    // The observer receives its entries in a later turn.
    await sleep(10);
    observer.disconnect();
    return costsOf(slices, pauses);
  }

  #switchTo(owner: string): void {
    if (owner === this.#owner) return;
    if (this.#slices !== undefined) {
      const [endMs, cpuMs, { startMs, cpuMs: beforeMs }] = [
        performance.now(),
        exactCpuMs(),
        this.#since,
      ];
      if (this.#owner !== NOBODY)
        this.#slices.push({
          owner: this.#owner,
          turn: this.#turn,
          startMs,
          endMs,
          cpuMs: cpuMs - beforeMs,
        });
      this.#since = { startMs: endMs, cpuMs };
    }
    this.#owner = owner;
  }
}

/** Linux updates the CPU time of a thread on each tick, and whenever the time of its process is read. */
function exactCpuMs(): number {
  process.cpuUsage();
  return threadCpuMs();
}

/** Node.js reports only the elapsed time of a collection, so a slice loses the same share of its CPU time. */
function costsOf(slices: readonly Slice[], pauses: readonly Period[]): Map<string, Cost> {
  const costs = new Map<string, Cost & { turn: number; inTurnMs: number }>();
  const add = (owner: string, turn: number, cpuMs: number) => {
    const cost = costs.get(owner) ?? { cpuMs: 0, turnMs: 0, turn, inTurnMs: 0 };
    cost.inTurnMs = cpuMs + (cost.turn === turn ? cost.inTurnMs : 0);
    cost.turn = turn;
    cost.cpuMs += cpuMs;
    cost.turnMs = Math.max(cost.turnMs, cost.inTurnMs);
    costs.set(owner, cost);
  };
  for (const { owner, turn, startMs, endMs, cpuMs } of slices) {
    let pausedMs = 0;
    for (const pause of pauses)
      pausedMs += Math.max(0, Math.min(endMs, pause.endMs) - Math.max(startMs, pause.startMs));
    const collectorMs = pausedMs === 0 ? 0 : (cpuMs * pausedMs) / (endMs - startMs);
    add(COLLECTOR, turn, collectorMs);
    for (const name of [owner, TOTAL]) add(name, turn, cpuMs - collectorMs);
  }
  return costs;
}
