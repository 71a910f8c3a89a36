import type { Clock, Timer } from '../../../shared/clock.ts';
import { type Log, silentLog } from '../../../shared/log.ts';
import { settle } from '../../support/manual-clock.ts';
import { VirtualClock } from '../clock.ts';
import type { Parcel } from '../manager.ts';
import { SimNetwork } from '../network.ts';
import { SeededRandom } from '../random.ts';

const MOST_EVENTS = 20_000_000;

/** A promise that the cluster broke. `subject` names the service or host whose history explains it. */
export type Breach = Readonly<{ rule: string; subject: string; detail: string }>;

/** Time, chance, links and the journal of one run. */
export class World {
  readonly clock = new VirtualClock(MOST_EVENTS);
  readonly random: SeededRandom;
  readonly network: SimNetwork<Parcel>;
  readonly journal: string[] = [];
  /** How often each thing happened, to show what a run has covered. */
  readonly counts: Record<string, number> = {};
  /** The first one. It ends the run. */
  breach: Breach | undefined;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
    this.network = new SimNetwork(this.clock, this.random.fork(), {
      ordered: true,
      minDelayMs: 0.2,
      maxDelayMs: this.random.pick([2, 20, 80]),
      lossRatio: this.random.pick([0, 0, 0.01]),
      duplicateRatio: 0,
    });
  }

  note(text: string): void {
    this.journal.push(`${(this.clock.monotonicMs() / 1000).toFixed(3).padStart(9)} s  ${text}`);
  }

  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  /** Does not throw: callers run inside the product, which would catch it. */
  fail(rule: string, subject: string, detail: string): void {
    this.breach ??= { rule, subject, detail };
  }

  /** Fails the run when a background promise rejects. */
  watch(subject: string, work: Promise<unknown>): void {
    work.catch((error: Error) => this.fail('no errors', subject, error.stack ?? error.message));
  }

  /** The product logs errors only for its own bugs. */
  logOf(host: string): Log {
    const log: Log = {
      ...silentLog,
      error: (message, fields) =>
        this.fail('no errors', host, `${message} ${JSON.stringify(fields)}`),
      with: () => log,
    };
    return log;
  }

  /** Runs one event, then all promises that it resolved, then the next. Stops at a breach. */
  async run(durationMs: number): Promise<void> {
    let isOver = false;
    this.clock.later(durationMs, () => {
      isOver = true;
    });
    await settle();
    while (!isOver && this.breach === undefined && this.clock.step()) {
      // Asked for within a microtask, a tick comes after all microtasks, without a turn of the event loop.
      await new Promise<void>((resolve) => process.nextTick(resolve));
    }
  }
}

/** The clock of one process. All its input comes by timers, so a killed process does nothing more. */
export class Process implements Clock {
  readonly host: string;
  isAlive = true;
  readonly #clock: VirtualClock;
  readonly #skewMs: number;
  #frozen: (() => void)[] | undefined;

  constructor({ clock }: World, host: string, skewMs = 0) {
    this.host = host;
    this.#clock = clock;
    this.#skewMs = skewMs;
  }

  now(): number {
    return Math.floor(this.#clock.now()) + this.#skewMs;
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

  /** As SIGSTOP does. Returns how to continue. */
  freeze(): () => void {
    const waiting: (() => void)[] = [];
    this.#frozen = waiting;
    return () => {
      this.#frozen = undefined;
      for (const fire of waiting) this.#clock.later(0, fire);
    };
  }
}
