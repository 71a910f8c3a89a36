import { aborted } from '../../../shared/abort.ts';
import { doubledMs } from '../../../shared/backoff.ts';
import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import { drainDelayMs } from '../../../shared/model/service/drain-delay.ts';
import { within } from '../../../shared/within.ts';

/** Maximum drain time. It exceeds the managers' own timeout, so it only applies if they cannot reach this agent. */
const MAX_DRAIN_MS = 65_000;
/** Maximum wait for a process to read pending input. A process that takes longer is unlikely to respond at all. */
const MAX_UNREAD_MS = 2_000;
const POLL_INTERVALS = { firstMs: 5, lastMs: 50 };

export type DrainOptions = Readonly<{
  /** Called with a description of the hosts that are unusually slow to stop sending the task new connections. */
  waits: (waitsFor: string) => void;
  /**
   * Waits until this host stops routing new connections to the task, which the managers may not track. Returns true if
   * it had to wait.
   */
  loadBalancerSync: () => Promise<boolean>;
  /** Reports whether the process has unaccepted connections or unread requests. */
  hasUnread: () => Promise<boolean>;
}>;

/** Delays the stop of a task until no host sends it new connections. */
export class Drain {
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #unlisted = new AbortController();
  /** A description of the hosts that are slow to stop routing to the task, or undefined if the task is not draining. */
  #waitsFor: string | undefined;
  #changed: () => void = () => undefined;

  constructor(deps: Readonly<{ clock: Clock; log: Log }>) {
    this.#clock = deps.clock;
    this.#log = deps.log;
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
   * Waits until no host sends new connections or the drain times out. Then waits for the process to read pending input,
   * and for the service's drain delay. Returns true if the process exited in the meantime.
   */
  async endsBy(exit: Promise<unknown>, task: Task, options: DrainOptions): Promise<boolean> {
    if (this.#waitsFor === undefined) {
      if (await options.loadBalancerSync()) await this.#untilRead(options.hasUnread);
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
    await this.#untilRead(options.hasUnread);
    const delayMs = drainDelayMs(task.serviceLabels) ?? 0;
    if (delayMs === 0) return false;
    const early = Promise.race([exit, aborted(this.#unlisted.signal)]);
    return (await within(this.#clock, delayMs, early)) && !this.#unlisted.signal.aborted;
  }

  /**
   * Waits for the process to read its pending input. On a busy host this can lag, and stopping earlier would reset
   * those connections.
   */
  async #untilRead(hasUnread: () => Promise<boolean>): Promise<void> {
    const untilMs = this.#clock.monotonicMs() + MAX_UNREAD_MS;
    const { signal } = this.#unlisted;
    for (let polls = 1; !signal.aborted && this.#clock.monotonicMs() < untilMs; polls += 1) {
      if (!(await hasUnread())) return;
      await sleepOrAbort(this.#clock, doubledMs(polls, POLL_INTERVALS), signal);
    }
  }
}
