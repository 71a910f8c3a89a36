import type { Conditions } from './conditions.ts';
import type { Timeline } from './timeline.ts';

/** The longest wait in a replica. Beyond it, the listen queue is full, and a request is never accepted. */
const MAX_BACKLOG_MS = 120_000;

type Job = { readonly workMs: number; readonly done: () => void; leftMs: number };

/** A task of the simulated service. It works off its requests in order, and does not notice that a client has left. */
export class Replica {
  readonly name: string;
  readonly readyAtMs: number;
  /** The requests whose client is still connected. */
  inProgress = 0;
  /** The requests that arrived in the last second. */
  arrived = 0;
  /** The mean number of busy workers in the last second. */
  busy = 0;
  isRemoved = false;
  readonly #timeline: Timeline;
  /** For each worker, when it has finished the requests that it has received. */
  readonly #freeAtMs: number[] = [];
  /** The times at which the queued requests get a worker, in ascending order. */
  readonly #queue: number[] = [];
  readonly #running: Job[] = [];
  readonly #backlog: Job[] = [];
  #sharedAtMs = 0;
  #version = 0;

  constructor(name: string, readyAtMs: number, timeline: Timeline) {
    this.name = name;
    this.readyAtMs = readyAtMs;
    this.#timeline = timeline;
  }

  get busyWorkers(): number {
    const { nowMs } = this.#timeline;
    let busy = Math.min(1, this.#running.length);
    for (const atMs of this.#freeAtMs) if (atMs > nowMs) busy += 1;
    return busy;
  }

  /** The requests that wait for a worker. Those that share the CPU have been read, so the node does not see them. */
  get backlog(): number {
    while ((this.#queue[0] ?? Infinity) <= this.#timeline.nowMs) this.#queue.shift();
    return this.#queue.length + this.#backlog.length;
  }

  /** Reports whether the replica rejects a further request with status 503. */
  isFull({ queueLimit, workers = 1 }: Conditions): boolean {
    if (queueLimit === undefined) return false;
    return this.busyWorkers >= workers && this.backlog >= queueLimit;
  }

  /** Gives a request a worker of its own, but not before `earliestMs`. Returns the time at which it is finished. */
  reserve(workMs: number, earliestMs: number, { workers = 1 }: Conditions): number {
    const freeAtMs = this.#freeAtMs;
    const { nowMs } = this.#timeline;
    let first = freeAtMs.findIndex((atMs) => atMs <= nowMs);
    if (first < 0 && freeAtMs.length < workers) first = freeAtMs.push(0) - 1;
    if (first < 0) first = freeAtMs.indexOf(Math.min(...freeAtMs));
    const startMs = freeAtMs[first] ?? 0;
    if (startMs - nowMs > MAX_BACKLOG_MS) return nowMs + MAX_BACKLOG_MS;
    if (startMs > nowMs) this.#queue.push(startMs);
    freeAtMs[first] = Math.max(earliestMs, startMs) + workMs;
    return freeAtMs[first] ?? 0;
  }

  /** Runs a request on the CPU that up to `workers` requests share. */
  share(workMs: number, workers: number, done: () => void): void {
    if (this.#backlog.length * workMs > MAX_BACKLOG_MS) return;
    this.#backlog.push({ workMs, leftMs: workMs, done });
    this.#reschedule(workers);
  }

  #reschedule(workers: number): void {
    const running = this.#running;
    const { nowMs } = this.#timeline;
    for (const job of running) job.leftMs -= (nowMs - this.#sharedAtMs) / running.length;
    this.#sharedAtMs = nowMs;
    const finished = running.filter(({ leftMs }) => leftMs < 0.01);
    for (const job of finished) running.splice(running.indexOf(job), 1);
    running.push(...this.#backlog.splice(0, workers - running.length));
    const version = ++this.#version;
    const nextMs = Math.min(...running.map(({ leftMs }) => leftMs)) * running.length;
    if (running.length > 0)
      this.#timeline.at(
        nowMs + nextMs,
        () => version === this.#version && this.#reschedule(workers),
      );
    for (const { done } of finished) this.#timeline.at(nowMs, done);
  }
}
