// Determines how many of a queue's jobs are a reason to add workers, if the queue limits the jobs of all workers together.

import type { RedisCall } from '../../integrations/outbound/io/redis.ts';
import { ifAvailable, strings, unexpected } from './redis.ts';

/** A limit counts as reached for this long after the last evidence. That covers a rate limit per minute. */
export const REACHED_FOR_MS = 90_000;
/** A worker's limiter is visible only for its duration after a job has started, so it is remembered for this long. */
const LIMITER_KNOWN_FOR_MS = 86_400_000;
const MAX_EVENTS = 50;
/** One script finishes a job and starts the next one. The times of its events differ by at most this. */
const SAME_SCRIPT_MS = 2;

export type Backlog = Readonly<{ waiting: number; running: number }>;

/** More workers would run `certain` jobs at once. They would run up to `possible` jobs unless a limit prevents that. */
export type Demand = Readonly<{
  certain: number;
  possible: number;
  /** True if a rate limit can be keeping workers idle now. */
  isRateLimited?: boolean;
}>;

/** Follows a limit on the number of jobs that run at once. Times are monotonic. */
export class ConcurrencyLimit {
  #reachedAtMs = Number.NEGATIVE_INFINITY;

  /** A `limit` of 0 or less means unlimited. */
  demand({ waiting, running }: Backlog, limit: number, nowMs: number): Demand {
    const all = waiting + running;
    if (!(limit > 0)) return { certain: all, possible: all };
    if (running >= limit) this.#reachedAtMs = nowMs;
    const certain = Math.min(all, Math.max(limit, running));
    // If `per-replica` is above a worker's concurrency, `certain` gives too few workers to reach the limit.
    return { certain, possible: nowMs - this.#reachedAtMs < REACHED_FOR_MS ? certain : all };
  }
}

type QueueEvent = Readonly<{ id: string; name: string }>;

type Reached = {
  atMs: number;
  /** The highest value of the limiter's counter at the times of evidence. A higher one disproves that evidence. */
  started: number;
  samples: Readonly<{ atMs: number; running: number }>[];
};

/**
 * Follows the limits of one BullMQ queue. See the scripts moveToActive, prepareJobForProcessing and getQueueMetadata.
 *
 * Redis holds the number of jobs that have started in the current window of a rate limit, but not the maximum of a worker's
 * limiter. The evidence for that limit is a worker that finishes a job and gets no further one, although jobs are waiting.
 */
export class BullmqLimits {
  readonly #key: string;
  readonly #concurrency = new ConcurrencyLimit();
  #limiterAtMs = Number.NEGATIVE_INFINITY;
  #lastEventId = '-';
  /** The limiter's counter at the previous reading, if a worker was then waiting for the next window. */
  #blockedAt: number | undefined;
  #reached: Reached | undefined;

  /** `key` is the common start of the queue's keys. */
  constructor(key: string) {
    this.#key = key;
  }

  async demand(call: RedisCall, backlog: Backlog, nowMs: number): Promise<Demand> {
    const [meta = [], counter] = await Promise.all([
      ifAvailable(call('HMGET', `${this.#key}:meta`, 'concurrency', 'max')),
      ifAvailable(call('GET', `${this.#key}:limiter`)),
    ]);
    const [concurrency = 0, max = 0] = strings(meta, 'HMGET').map(Number);
    const started = Number(counter ?? 0);
    if (started > 0 || max > 0) this.#limiterAtMs = nowMs;
    const demand = this.#concurrency.demand(backlog, concurrency, nowMs);
    if (nowMs - this.#limiterAtMs >= LIMITER_KNOWN_FOR_MS) return demand;

    const isLimited = await this.#isLimited(call, backlog, started, max);
    const meanRunning = this.#observe(isLimited, started, backlog.running, nowMs);
    if (backlog.waiting === 0) return demand;
    if (meanRunning === undefined)
      return { ...demand, certain: Math.max(1, backlog.running), isRateLimited: started > 0 };
    // The spare slot lets the count grow if the jobs become longer.
    const needed = Math.min(demand.certain, Math.floor(meanRunning) + 1);
    return { certain: needed, possible: needed };
  }

  /** Reports whether the rate limit has held a job back since the previous reading. */
  async #isLimited(
    call: RedisCall,
    { waiting, running }: Backlog,
    started: number,
    max: number,
  ): Promise<boolean> {
    const blockedAt = this.#blockedAt;
    this.#blockedAt = undefined;
    if (waiting === 0 || !(started > 0)) return false;
    // `rateLimit()` sets the counter to the highest safe integer.
    if (running === 0 || started >= (max > 0 ? max : Number.MAX_SAFE_INTEGER)) return true;
    const events = await this.#newEvents(call);
    const hasRefusal = hasRefusedWorker(events, waiting);
    const last = events.find((event) => event.name === 'active' || isFinish(event));
    if (last === undefined ? blockedAt === started : hasRefusal && isFinish(last))
      this.#blockedAt = started;
    return hasRefusal || this.#blockedAt !== undefined;
  }

  /** Returns the recent mean number of running jobs, or undefined unless the rate limit counts as reached. */
  #observe(isLimited: boolean, started: number, running: number, nowMs: number) {
    const isRecent = ({ atMs }: Readonly<{ atMs: number }>) => nowMs - atMs < REACHED_FOR_MS;
    const known = this.#reached && isRecent(this.#reached) ? this.#reached : undefined;
    const samples = [...(known?.samples.filter(isRecent) ?? []), { atMs: nowMs, running }];
    if (isLimited)
      this.#reached = { atMs: nowMs, started: Math.max(started, known?.started ?? 0), samples };
    else this.#reached = known && started <= known.started ? { ...known, samples } : undefined;
    return this.#reached && samples.reduce((sum, each) => sum + each.running, 0) / samples.length;
  }

  /** Returns the latest events that no earlier call has returned, newest first. */
  async #newEvents(call: RedisCall): Promise<QueueEvent[]> {
    const since = this.#lastEventId;
    const reply = await ifAvailable(
      call('XREVRANGE', `${this.#key}:events`, '+', since, 'COUNT', MAX_EVENTS),
    );
    if (reply === undefined) return [];
    if (!Array.isArray(reply) || !reply.every(Array.isArray)) throw unexpected('XREVRANGE');
    const events = reply.map(([id, fields]) => ({
      id: String(id),
      name: strings(fields, 'XREVRANGE')[1] ?? '',
    }));
    this.#lastEventId = events[0]?.id ?? since;
    return events.filter(({ id }) => id !== since);
  }
}

function isFinish({ name }: QueueEvent): boolean {
  return name === 'completed' || name === 'failed';
}

/** Reports whether a worker has finished a job while others were waiting, and has not started one of them at once. */
function hasRefusedWorker(newestFirst: readonly QueueEvent[], waitingNow: number): boolean {
  let waiting = waitingNow;
  let nextStartMs = Number.POSITIVE_INFINITY;
  for (const event of newestFirst) {
    const atMs = Number.parseInt(event.id, 10);
    if (event.name === 'waiting') waiting -= 1;
    else if (event.name === 'active') [waiting, nextStartMs] = [waiting + 1, atMs];
    else if (isFinish(event) && waiting > 0 && nextStartMs - atMs > SAME_SCRIPT_MS) return true;
  }
  return false;
}
