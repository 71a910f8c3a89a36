import type { Random } from '../../../shared/random.ts';

/**
 * A queueing model of a service. Requests arrive at random and go to a random ready task, and each task serves its own
 * queue. Time advances in ticks of this length, and samples are taken once per second.
 */
export const TICK_MS = 100;
/** Requests per second that a task serves when it uses a whole core. */
export const SERVICE_RATE = 50;
/** A request that waits longer than this is late. */
export const SLO_MS = 500;
/** A task drops requests if its queue holds more than this many milliseconds of work. */
const BACKLOG_MS = { patient: 5_000, impatient: 60_000 } as const;

export type Sample = Readonly<{ atMs: number; cpu: number; requests: number }>;

export type PlantTask = {
  readonly id: string;
  readonly startedMs: number;
  readonly readyMs: number;
  queue: number;
  served: number;
  arrived: number;
  /** One sample for each full second in which the task was ready, oldest first. */
  samples: Sample[];
};

export type PlantOptions = Readonly<{
  startMs: number;
  /** Fraction of the samples that are lost. */
  lossRatio: number;
  /** Visitors leave after this long, and the task still works off their requests. Only those requests count as late. */
  patienceMs?: number | undefined;
}>;

export type Tick = Readonly<{ arrived: number; late: number }>;

/** Minimum number of samples that a task keeps. The HPA reads samples that are up to 30 s old. */
const KEPT_SAMPLES = 32;

export class Plant {
  tasks: PlantTask[] = [];
  readonly #options: PlantOptions;
  readonly #random: Random;
  #made = 0;

  constructor(options: PlantOptions, random: Random) {
    this.#options = options;
    this.#random = random;
  }

  /**
   * Sets the replica count. New tasks become ready after `startMs`. The newest tasks are removed first, with their
   * queues.
   */
  scale(replicas: number, nowMs: number, startMs = this.#options.startMs): void {
    while (this.tasks.length > replicas) this.tasks.pop();
    while (this.tasks.length < replicas) {
      this.tasks.push({
        id: `task${this.#made++}`,
        startedMs: nowMs,
        readyMs: nowMs + startMs,
        queue: 0,
        served: 0,
        arrived: 0,
        samples: [],
      });
    }
  }

  tick(nowMs: number, ratePerSecond: number): Tick {
    let ready = 0;
    for (const task of this.tasks) if (task.readyMs <= nowMs) ready++;
    const mean = (ratePerSecond * TICK_MS) / 1000 / Math.max(1, ready);
    const zeroChance = Math.exp(-mean);
    if (ready === 0) {
      const lost = this.#poisson(mean, zeroChance);
      return { arrived: lost, late: lost };
    }
    const capacity = (SERVICE_RATE * TICK_MS) / 1000;
    const { patienceMs } = this.#options;
    const inTime = (SERVICE_RATE * (patienceMs ?? SLO_MS)) / 1000;
    const backlog = (SERVICE_RATE * BACKLOG_MS[patienceMs ? 'impatient' : 'patient']) / 1000;
    let arrived = 0;
    let late = 0;
    for (const task of this.tasks) {
      if (task.readyMs > nowMs) continue;
      const requests = this.#poisson(mean, zeroChance);
      arrived += requests;
      late += Math.min(requests, Math.max(0, task.queue + requests - inTime));
      task.queue = Math.min(task.queue + requests, backlog);
      const served = Math.min(task.queue, capacity);
      task.queue -= served;
      task.served += served;
      task.arrived += requests;
    }
    return { arrived, late };
  }

  /** Takes a sample of each task. Called at the end of each second. */
  measure(nowMs: number): void {
    for (const task of this.tasks) {
      const whole = task.readyMs <= nowMs - 1000;
      const seen = this.#random.next() >= this.#options.lossRatio;
      if (whole && seen) {
        task.samples.push({ atMs: nowMs, cpu: task.served / SERVICE_RATE, requests: task.arrived });
        if (task.samples.length === 2 * KEPT_SAMPLES)
          task.samples = task.samples.slice(KEPT_SAMPLES);
      }
      task.served = 0;
      task.arrived = 0;
    }
  }

  /** `zeroChance` is `exp(-mean)`, which is the same for all tasks in a tick. */
  #poisson(mean: number, zeroChance: number): number {
    if (mean > 30) return Math.max(0, Math.round(mean + Math.sqrt(mean) * this.#normal()));
    let count = 0;
    for (let product = this.#random.next(); product > zeroChance; product *= this.#random.next())
      count++;
    return count;
  }

  #normal(): number {
    const radius = Math.sqrt(-2 * Math.log(1 - this.#random.next()));
    return radius * Math.cos(2 * Math.PI * this.#random.next());
  }
}
