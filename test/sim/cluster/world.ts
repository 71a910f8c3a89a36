import type { Clock, Timer } from '../../../shared/clock.ts';
import { type Log, silentLog } from '../../../shared/log.ts';
import { settle } from '../../support/manual-clock.ts';
import { VirtualClock } from '../clock.ts';
import type { Parcel } from '../manager.ts';
import { SimNetwork } from '../network.ts';
import { SeededRandom } from '../random.ts';
import * as production from './code.ts';

export type Code = typeof production;

const MOST_EVENTS = 20_000_000;
/** Time until a process is notified of a step of its clock. */
const STEP_NOTICE_MS = 2_000;

/** A violated invariant. `subject` names the service or host whose history explains it. */
export type Breach = Readonly<{ rule: string; subject: string; detail: string }>;

type WallClock = { offsetMs: number; readonly listeners: Set<(byMs: number) => void> };

/** The clock, random number generator, network and journal of one run. */
export class World {
  readonly clock = new VirtualClock(MOST_EVENTS);
  readonly code: Code;
  readonly random: SeededRandom;
  readonly network: SimNetwork<Parcel>;
  readonly journal: string[] = [];
  /** Number of occurrences of each kind of event, which shows the run's coverage. */
  readonly counts: Record<string, number> = {};
  /** The first violation, which ends the run. */
  breach: Breach | undefined;
  /** Whether the wall clocks of the hosts step and differ. They do with odd seeds. */
  readonly hasClockSteps: boolean;
  readonly #wallClocks = new Map<string, WallClock>();

  constructor(seed: number, code: Code = production) {
    this.code = code;
    this.hasClockSteps = seed % 2 === 1;
    this.random = new SeededRandom(seed);
    this.network = new SimNetwork(this.clock, this.random.fork(), {
      ordered: true,
      minDelayMs: 0.2,
      maxDelayMs: this.random.pick([2, 20, 80]),
      lossRatio: this.random.pick([0, 0, 0.01]),
      duplicateRatio: 0,
    });
  }

  wallClockOf(host: string): WallClock {
    const known = this.#wallClocks.get(host) ?? { offsetMs: 0, listeners: new Set() };
    this.#wallClocks.set(host, known);
    return known;
  }

  /** Steps a host's wall clock, so that it differs from the true time by `offsetMs`. */
  setClock(host: string, offsetMs: number): void {
    const wall = this.wallClockOf(host);
    const byMs = offsetMs - wall.offsetMs;
    wall.offsetMs = offsetMs;
    if (byMs !== 0) for (const listener of wall.listeners) listener(byMs);
  }

  note(text: string): void {
    this.journal.push(`${(this.clock.monotonicMs() / 1000).toFixed(3).padStart(9)} s  ${text}`);
  }

  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  /** Records a violation. It does not throw, because it is called from production code that would catch the error. */
  fail(rule: string, subject: string, detail: string): void {
    this.breach ??= { rule, subject, detail };
  }

  /** Fails the run when a background promise rejects. */
  watch(subject: string, work: Promise<unknown>): void {
    work.catch((error: Error) => this.fail('no errors', subject, error.stack ?? error.message));
  }

  /** Returns a logger that fails the run on any error, because production code logs errors only for its own bugs. */
  logOf(host: string): Log {
    const log: Log = {
      ...silentLog,
      error: (message, fields) =>
        this.fail('no errors', host, `${message} ${JSON.stringify(fields)}`),
      with: () => log,
    };
    return log;
  }

  /** Runs events one at a time, and drains the microtask queue after each. Stops at the first violation. */
  async run(durationMs: number): Promise<void> {
    let isOver = false;
    this.clock.later(durationMs, () => {
      isOver = true;
    });
    await settle();
    while (!isOver && this.breach === undefined && this.clock.step()) {
      // A nextTick that is scheduled from a microtask runs after all microtasks, without a turn of the event loop.
      await new Promise<void>((resolve) => process.nextTick(resolve));
    }
  }
}

/**
 * The clock of one simulated process. All input arrives through its timers, so a killed process does nothing further.
 */
export class Process implements Clock {
  readonly host: string;
  isAlive = true;
  readonly #clock: VirtualClock;
  readonly #wall: WallClock;
  readonly #skewMs: number;
  #frozen: (() => void)[] | undefined;

  constructor(world: World, host: string, skewMs = 0) {
    this.host = host;
    this.#clock = world.clock;
    this.#wall = world.wallClockOf(host);
    this.#skewMs = skewMs;
  }

  now(): number {
    return Math.floor(this.#clock.now()) + this.#wall.offsetMs + this.#skewMs;
  }

  onStep(fn: (byMs: number) => void): () => void {
    const listener = (byMs: number) => void this.after(STEP_NOTICE_MS, () => fn(byMs));
    this.#wall.listeners.add(listener);
    return () => this.#wall.listeners.delete(listener);
  }

  monotonicMs(): number {
    return this.#clock.monotonicMs();
  }

  after(delayMs: number, fn: () => void): Timer {
    let due: (() => void) | undefined = fn;
    const fire = () => {
      if (this.#frozen !== undefined) this.#frozen.push(fire);
      else if (this.isAlive) due?.();
    };
    const timer = this.#clock.after(delayMs, fire);
    return {
      cancel: () => {
        due = undefined;
        timer.cancel();
      },
    };
  }

  kill(): void {
    this.isAlive = false;
  }

  /** Pauses the process like SIGSTOP. Returns a function that resumes it. */
  freeze(): () => void {
    const waiting: (() => void)[] = [];
    this.#frozen = waiting;
    return () => {
      this.#frozen = undefined;
      for (const fire of waiting) this.#clock.later(0, fire);
    };
  }
}
