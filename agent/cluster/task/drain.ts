import { aborted } from '../../../shared/async/abort.ts';
import { doubledMs } from '../../../shared/async/backoff.ts';
import { within } from '../../../shared/async/within.ts';
import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import { routesOfTask } from '../../../shared/model/http/service-routes.ts';
import { stopGraceMs } from '../../../shared/model/http/stop-time.ts';
import { drainDelayMs } from '../../../shared/model/service/drain-delay.ts';
import { partitionPolicyOf } from '../../../shared/model/service/partition.ts';
import type { PendingInput } from './listening.ts';

/** Maximum drain time. It exceeds the managers' own timeout, so it only applies if they cannot reach this agent. */
const MAX_DRAIN_MS = 65_000;
/**
 * Maximum wait for a process to read pending input, and for clients to close their connections. A process that takes
 * longer is unlikely to respond at all, and a connection that lasts longer is probably idle.
 */
const MAX_UNREAD_MS = 2_000;
/** Maximum wait for a busy process to accept the connections in its queue. Even a graceful shutdown resets those. */
const MAX_UNACCEPTED_MS = 30_000;
const POLL_INTERVALS = { firstMs: 5, lastMs: 50 };
/** Poll interval after `MAX_UNREAD_MS`. Reading the socket tables takes about 10 ms. */
const SLOW_POLL_MS = 200;

export type DrainOptions = Readonly<{
  /** Called with a description of the hosts that are unusually slow to stop sending the task new connections. */
  waits: (waitsFor: string) => void;
  /**
   * Waits until this host stops routing new connections to the task, which the managers may not track. Returns true if
   * it had to wait.
   */
  loadBalancerSync: () => Promise<boolean>;
  pendingInput: () => Promise<PendingInput>;
  /** Reports whether another task of the service is ready. */
  hasOtherBackend: () => boolean;
  /** Reports whether new connections to the service wait for its next task. */
  isHeld: () => boolean;
}>;

/** Delays the stop of a task until no host sends it new connections. */
export class Drain {
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #unlisted = new AbortController();
  /** A description of the hosts that are slow to stop routing to the task, or undefined if the task is not draining. */
  #waitsFor: string | undefined;
  #changed: () => void = () => undefined;
  #requestWaitMs = 0;

  constructor(deps: Readonly<{ clock: Clock; log: Log }>) {
    this.#clock = deps.clock;
    this.#log = deps.log;
  }

  /** How long the drain waited for the requests of HTTP proxies. That time counts toward the grace period. */
  get requestWaitMs(): number {
    return this.#requestWaitMs;
  }

  /** Call it when a process has started, because each run has its own grace period. */
  beginRun(): void {
    this.#requestWaitMs = 0;
  }

  /** Updates the drain state from the latest assignment. */
  set(waitsFor: string | undefined): void {
    if (waitsFor === this.#waitsFor) return;
    this.#waitsFor = waitsFor;
    this.#changed();
  }

  /** Stops waiting, because the task is no longer assigned to this node. */
  cancel(): void {
    this.set(undefined);
    this.#unlisted.abort();
  }

  /** Resolves when a drain has started and then completed on all hosts. */
  async passed(): Promise<void> {
    const change = () =>
      new Promise<void>((resolve) => {
        this.#changed = resolve;
      });
    while (this.#waitsFor === undefined) await change();
    while (this.#waitsFor !== undefined) await change();
  }

  /**
   * Waits until no host sends new connections or the drain times out. Then waits for the process to read pending input
   * and to finish the requests of HTTP proxies, and for the service's drain delay.
   * Returns true if the process exited in the meantime.
   */
  async endsBy(exit: Promise<unknown>, task: Task, options: DrainOptions): Promise<boolean> {
    if (this.#waitsFor === undefined) {
      // After a reconnect or a restart, the first assignment that stops the task can arrive after the drain has ended.
      // A task with the policy `stop-after` may be stopping because of a partition, and the proxies then still use it.
      const mayHaveRequests =
        routesOfTask(task).length > 0 &&
        partitionPolicyOf(task.serviceLabels).kind !== 'stop-after';
      if ((await options.loadBalancerSync()) || mayHaveRequests)
        await this.#untilIdle(task, options);
      return false;
    }
    const drained = new Promise<'drained'>((resolve) => {
      this.#changed = () => {
        if (this.#waitsFor === undefined) resolve('drained');
        else if (this.#waitsFor !== '') options.waits(this.#waitsFor);
      };
      this.#changed();
    });
    const end = Promise.race([exit.then(() => 'exit' as const), drained]);
    const isInTime = await within(this.#clock, MAX_DRAIN_MS, end);
    this.#changed = () => undefined;
    if (!isInTime)
      this.#log.warn(
        'timed out waiting for the managers to confirm that no node routes connections to the task, stopping the task anyway',
        { task: task.id },
      );
    if (isInTime && (await end) === 'exit') return true;
    await this.#untilIdle(task, options);
    const delayMs = drainDelayMs(task.serviceLabels) ?? 0;
    if (delayMs === 0) return false;
    const early = Promise.race([exit, aborted(this.#unlisted.signal)]);
    return (await within(this.#clock, delayMs, early)) && !this.#unlisted.signal.aborted;
  }

  /**
   * Waits for the process to read its pending input. On a busy host this can lag, and stopping earlier would reset
   * those connections. Also waits for the connections of HTTP proxies to close. The task's own sockets show them, so
   * the wait depends on neither the proxies' nodes nor the managers.
   */
  async #untilIdle(task: Task, options: DrainOptions): Promise<void> {
    const { pendingInput, hasOtherBackend, isHeld } = options;
    const sinceMs = this.#clock.monotonicMs();
    const { signal } = this.#unlisted;
    let limitMs: number | undefined;
    for (let polls = 1; !signal.aborted; polls += 1) {
      const input = await pendingInput();
      // Many servers drop their requests at the stop signal. While new callers are refused, a wait would prolong the outage.
      if (input === 'none' || (input === 'open' && !hasOtherBackend() && !isHeld())) return;
      const waitedMs = this.#clock.monotonicMs() - sinceMs;
      if (input === 'proxied') this.#requestWaitMs = waitedMs;
      const isLate = waitedMs >= MAX_UNREAD_MS;
      if (isLate) {
        limitMs ??= maxRequestWaitMs(task, hasOtherBackend());
        const isQueued = input === 'unaccepted' && waitedMs < maxQueueWaitMs(task);
        if ((input !== 'proxied' && !isQueued) || waitedMs >= limitMs) return;
      }
      await sleepOrAbort(
        this.#clock,
        isLate ? SLOW_POLL_MS : doubledMs(polls, POLL_INTERVALS),
        signal,
      );
    }
  }
}

/**
 * Returns how long the requests of HTTP proxies and unaccepted connections can delay the stop signal. While no other task
 * is ready, the proxies hold new requests, and a long stream must not make those time out.
 */
function maxRequestWaitMs(task: Task, hasOtherBackend: boolean): number {
  const routes = hasOtherBackend ? [] : routesOfTask(task);
  return Math.min(stopGraceMs(task), ...routes.map(({ timeoutMs }) => timeoutMs / 2));
}

/** The managers start the replacement of a task with the policy `stop-after` after a fixed time, which has no such wait. */
function maxQueueWaitMs({ serviceLabels }: Task): number {
  return partitionPolicyOf(serviceLabels).kind === 'stop-after' ? 0 : MAX_UNACCEPTED_MS;
}
