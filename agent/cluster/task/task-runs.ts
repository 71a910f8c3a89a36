import { aborted } from '../../../shared/async/abort.ts';
import { Limiter } from '../../../shared/async/limiter.ts';
import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { isShoalError, messageOf } from '../../../shared/errors.ts';
import type { Task, TaskStatus } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import {
  MAX_EXITS,
  restartPolicyOf,
  restartsOf,
} from '../../../shared/model/service/restart-policy.ts';
import type { Reason } from '../../../shared/reasons/codes.ts';
import {
  awaitsNextRun,
  encodeExit,
  exitsOf,
  type RunRecord,
} from '../../containers/runtime/run-record.ts';
import type { Container, Runtime } from '../../containers/runtime/types.ts';
import { decideRestart, NO_RESTARTS, type RunEnd, withoutBackoff } from './restart-decision.ts';

type Deps = Readonly<{ runtime: Pick<Runtime, 'configure'>; clock: Clock; log: Log }>;

export const FIRST_RUN: RunRecord = {
  restarts: 0,
  exits: [],
  counts: NO_RESTARTS,
  firstStartedAtMs: 0,
};

/** After this many failed runs in a row, the leader considers another node for the task. */
const FAILING_RUNS = 3;

/**
 * Numbers the runs of a task, applies the restart policy and the managers' restart requests, and stores the result with
 * the container. Nothing is stored for a task that does not restart in place.
 */
export class TaskRuns {
  readonly #deps: Deps;
  readonly #task: () => Task;
  readonly #containerId: () => string | undefined;
  readonly #writes = new Limiter(1);
  #record: RunRecord;
  #stored: RunRecord | undefined;
  /** The container's last start time, which a failed start does not change. */
  #lastStartMs = 0;
  /** The run whose process has been started. */
  #current: { startedAtMs: number; wasReady: boolean } | undefined;
  /** The monotonic time at which the restart delay ends. */
  #dueMs = 0;
  #changed = new AbortController();
  /** Whether the container was adopted after its last exit had been recorded. */
  readonly wasWaiting: boolean = false;

  constructor(
    deps: Deps,
    task: () => Task,
    containerId: () => string | undefined,
    existing: Container | undefined,
  ) {
    this.#deps = deps;
    this.#task = task;
    this.#containerId = containerId;
    this.#stored = existing?.config.runs;
    this.#record = this.#stored ?? FIRST_RUN;
    const { wait } = this.#record;
    if (!existing || !awaitsNextRun(existing) || wait?.afterStartMs !== existing.state.startedAtMs)
      return;
    this.wasWaiting = true;
    this.#lastStartMs = wait.afterStartMs;
    const waitedMs = Math.max(0, deps.clock.now() - wait.sinceMs);
    this.#dueMs = deps.clock.monotonicMs() + wait.delayMs - waitedMs;
  }

  get record(): RunRecord {
    return this.#record;
  }

  /** The number of the current run. The managers would ignore a status with a lower number than they have stored. */
  get restarts(): number {
    return Math.max(this.#record.restarts, restartsOf(this.#task().status));
  }

  /** The fields that every status of the current run has. */
  get statusFields(): Pick<TaskStatus, 'restarts' | 'exits' | 'isExhausted' | 'restartDelayMs'> {
    const { restarts } = this;
    const statuses = exitsOf(this.#record);
    return {
      ...(restarts > 0 && { restarts }),
      ...(this.#record.wait?.delayMs && { restartDelayMs: this.#record.wait.delayMs }),
      ...(statuses.length > 0 && { exits: { statuses } }),
      ...(this.#record.end === 'exhausted' && { isExhausted: true }),
    };
  }

  /** When the task first became ready, or undefined if it never has. */
  get firstReadyAtMs(): number | undefined {
    return this.#record.firstReadyAtMs ?? this.#task().status?.readyAtMs;
  }

  get keepsFailing(): boolean {
    return this.#record.counts.failures >= FAILING_RUNS;
  }

  /** Whether the managers require the process to stay stopped. */
  get isHeld(): boolean {
    const request = this.#request;
    return request?.isHeld === true && request.restarts !== this.#record.releasedHold;
  }

  /** Whether a restart request of the managers requires a running process to stop. */
  get mustStop(): boolean {
    return this.isHeld || (this.#request?.restarts ?? 0) > this.restarts;
  }

  /** Describes when the next run starts. */
  get waitReason(): Reason {
    if (this.isHeld) return { code: 'restart-held' };
    return { code: 'restarting', seconds: (this.#record.wait?.delayMs ?? 0) / 1000 };
  }

  get #request(): Task['restartRequest'] {
    const task = this.#task();
    return task.restartsInPlace ? task.restartRequest : undefined;
  }

  /** Records the start of the process. It can have started under an earlier agent process. */
  started(startedAtMs: number): void {
    this.#lastStartMs = startedAtMs;
    this.#current = { startedAtMs, wasReady: false };
    if (this.#record.firstStartedAtMs === 0) this.#update({ firstStartedAtMs: startedAtMs });
  }

  /** Records when the task whose files the container has inherited first became ready. */
  inherit(firstReadyAtMs: number | undefined): void {
    if (firstReadyAtMs !== undefined) this.#update({ firstReadyAtMs });
  }

  /** Protects the container of a task that was replaced without a command from `docker container prune`. */
  keepFiles(): void {
    this.#update({ hasLeftFiles: true });
  }

  becameReady(): void {
    if (this.#current) this.#current.wasReady = true;
    if (this.#record.firstReadyAtMs === undefined)
      this.#update({ firstReadyAtMs: this.firstReadyAtMs ?? this.#deps.clock.now() });
  }

  /** Call it after each change of the task. The managers can enable restarts in place for a running task. */
  taskChanged(): void {
    this.#changed.abort();
    void this.save();
  }

  /** Reports whether the policy would restart the task after a run that ended for this cause. */
  allowsRestart(cause: RunEnd['cause']): boolean {
    return this.#decide(cause)?.kind === 'restart';
  }

  /** Ends the current run with its final status, and returns whether another run follows. */
  endRun(status: TaskStatus, cause: RunEnd['cause']): boolean {
    const decision = this.#decide(cause);
    if (decision?.kind !== 'restart') {
      if (decision?.isExhausted) this.#update({ end: 'exhausted' });
      return false;
    }
    const { delayMs, counts } = decision;
    const startedAtMs = this.#current?.startedAtMs ?? status.atMs;
    const exit = encodeExit({ ...status, exits: undefined, startedAtMs });
    this.#current = undefined;
    this.#beginRun(delayMs, { counts, exits: [...this.#record.exits, exit].slice(-MAX_EXITS) });
    return true;
  }

  /** Fulfills a restart request that arrives while the task has no process, by skipping the rest of the delay. */
  acceptRequest(): void {
    if ((this.#request?.restarts ?? 0) > this.restarts)
      this.#beginRun(0, { counts: withoutBackoff(this.#record.counts) });
  }

  releaseHold(): void {
    const request = this.#request;
    if (request?.isHeld) this.#update({ releasedHold: request.restarts });
  }

  /** Waits until the restart delay has passed and the task is not held, or until `stop` aborts. */
  async untilDue(stop: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    while (!stop.aborted) {
      const leftMs = this.#dueMs - clock.monotonicMs();
      if (leftMs <= 0 && !this.isHeld) return;
      this.#changed = new AbortController();
      const signal = AbortSignal.any([stop, this.#changed.signal]);
      await (this.isHeld ? aborted(signal) : sleepOrAbort(clock, leftMs, signal));
    }
  }

  /** Records that the task has terminated, so that its container is never started again and can be pruned. */
  end(): void {
    if (this.#record.end === undefined) this.#update({ end: 'final' });
  }

  /** Stores the record if it has changed. Never rejects, because each restart stores the record again before it starts the process. */
  async save(): Promise<void> {
    const { runtime, log } = this.#deps;
    const id = this.#containerId();
    const isNeeded = this.#record.firstStartedAtMs > 0 || this.#record.end !== undefined;
    if (id === undefined || !isNeeded || !this.#task().restartsInPlace) return;
    try {
      await this.#writes.run(async () => {
        const runs = this.#record;
        if (runs === this.#stored) return;
        await runtime.configure(id, { runs });
        this.#stored = runs;
      });
    } catch (error) {
      if (!isShoalError(error, 'not-found'))
        log.warn('cannot record the runs of a task', { container: id, error: messageOf(error) });
    }
  }

  /** Returns undefined if the policy does not apply. A container whose first start fails has no files to keep. */
  #decide(cause: RunEnd['cause']) {
    const task = this.#task();
    const { counts, end, firstStartedAtMs } = this.#record;
    if (!task.restartsInPlace || end !== undefined || firstStartedAtMs === 0) return undefined;
    const atMs = this.#deps.clock.now();
    const { startedAtMs = atMs, wasReady = false } = this.#current ?? {};
    const ranMs = atMs - startedAtMs;
    return decideRestart(restartPolicyOf(task), counts, { cause, atMs, ranMs, wasReady });
  }

  #beginRun(delayMs: number, change: Partial<RunRecord>): void {
    const { clock } = this.#deps;
    this.#dueMs = clock.monotonicMs() + delayMs;
    this.#update({
      ...change,
      restarts: Math.max(this.restarts + 1, this.#request?.restarts ?? 0),
      wait: { afterStartMs: this.#lastStartMs, sinceMs: clock.now(), delayMs },
    });
  }

  #update(change: Partial<RunRecord>): void {
    this.#record = { ...this.#record, ...change };
    void this.save();
  }
}
