// The only polling loop of the client. Every wait for the cluster, and every repeated request, goes through `follow`.
import { AsyncLocalStorage } from 'node:async_hooks';
import { type Clock, sleep, type Timer } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import { systemClock } from '../../../shared/io/system.ts';
import { ConnectionLostError, DaemonGoneError } from '../../engine/io/connection.ts';
import { EngineError, NotManagerError } from '../../engine/io/engine.ts';
import { clearStatus, inform, showStatus, warn } from '../../output/io/output.ts';

const POLL_MS = 250;
const MAX_RETRY_MS = 4_000;
/** Covers an election and the restart of a manager. */
export const OUTAGE_MS = 120_000;
/** A daemon that is starting can report for a moment that it is not a manager. */
const NOT_MANAGER_MS = 20_000;
/** A shorter outage, such as most elections, is not reported. */
const QUIET_MS = 2_000;
const REMINDER_MS = 30_000;
/** How long a poll can take although the user's timeout has elapsed. It covers most elections. */
const GRACE_MS = 5_000;
/** A timer with a longer delay fires at once. */
const MAX_TIMER_MS = 2 ** 31 - 1;

export type Operation = Readonly<{
  /** Completes "waiting for ...", for example `release 4`. */
  subject: string;
  /** The command that shows the state of the operation. */
  check: string;
  /** Ends the wait at once, with the signal's reason. */
  signal?: AbortSignal | undefined;
  intervalMs?: number | undefined;
  /** How long polls can fail in a row. The default is two minutes. */
  outageMs?: number | undefined;
  /**
   * Returns the monotonic time at which the user's timeout elapses. After that time, the wait ends unless polls succeed. A
   * successful poll never ends it, because the operation then applies the timeout itself.
   */
  deadlineMs?: (() => number) | undefined;
  /** Selects the errors after which the poll is repeated. The default accepts lost connections and server errors. */
  isTransient?: (error: unknown) => boolean;
  /** Omits the progress line, because the terminal shows the output of a remote process. */
  isSilent?: boolean;
  clock?: Clock;
}>;

/** Returns the result, or undefined to be called again. `show` sets the progress lines of a terminal. */
export type Poll<T> = (show: (progress: string) => void) => Promise<T | undefined>;

/** The managers were unavailable for too long, so the outcome of an operation is unknown. */
export class OutageError extends Error {}

/** The user's timeout has elapsed during an outage. A request can still be open. */
export class DeadlineError extends OutageError {}

const polls = new AsyncLocalStorage<true>();

/** Reports whether the caller runs inside a poll, which is repeated as a whole if one of its requests fails. */
export function isPolling(): boolean {
  return polls.getStore() === true;
}

/** Runs a part of a poll whose requests are repeated one by one. */
export function outsidePoll<T>(work: () => Promise<T>): Promise<T> {
  return polls.exit(work);
}

/**
 * Calls `poll` until it returns a result, and shows the progress. A poll that fails because of an outage is repeated, and
 * its requests then go to the next manager of the context. Throws an OutageError if the outage lasts, and any other
 * error of `poll` at once. `poll` decides when the operation has taken too long.
 */
export async function follow<T>(operation: Operation, poll: Poll<T>): Promise<T> {
  const { subject, intervalMs = POLL_MS, clock = systemClock } = operation;
  const deadline = operation.deadlineMs && new Deadline(operation, operation.deadlineMs, clock);
  const signal = deadline?.signal ?? operation.signal;
  const { isTransient = isFailure } = operation;
  const startMs = clock.monotonicMs();
  let outage: Outage | undefined;
  try {
    for (;;) {
      signal?.throwIfAborted();
      let progress: string | undefined;
      const show = (text: string) => {
        progress = text;
      };
      try {
        const result = await unlessAborted(polls.run(true, poll, show), signal);
        outage?.end();
        outage = undefined;
        if (result !== undefined) return result;
        deadline?.renew();
      } catch (error) {
        signal?.throwIfAborted();
        if (!isTransient(error)) throw error;
        outage ??= new Outage(operation, clock);
        outage.record(error);
        deadline?.record(error);
      }
      const seconds = Math.floor((clock.monotonicMs() - startMs) / 1_000);
      if (!operation.isSilent)
        showStatus(progress || `waiting for ${outage ? 'the managers' : subject} (${seconds} s)`);
      await sleep(clock, outage?.retryMs ?? intervalMs, signal);
    }
  } finally {
    deadline?.cancel();
    clearStatus();
  }
}

/** Polls until `holds` returns true. Throws if it still returns false after `withinMs`. */
export async function followUntil(
  operation: Operation,
  withinMs: number,
  holds: () => Promise<boolean>,
): Promise<void> {
  const { subject, check, clock = systemClock } = operation;
  const endMs = clock.monotonicMs() + withinMs;
  await follow(operation, async () => {
    const isLate = clock.monotonicMs() > endMs;
    if (await holds()) return true;
    if (!isLate) return undefined;
    throw new Error(`timed out after ${withinMs / 1000} s waiting for ${subject}: see "${check}"`);
  });
}

/** Aborts a wait whose polls fail or hang when the user's timeout has elapsed. */
class Deadline {
  /** Also aborts with the signal of the operation. */
  readonly signal: AbortSignal;
  readonly #elapsed = new AbortController();
  readonly #operation: Operation;
  readonly #deadlineMs: () => number;
  readonly #clock: Clock;
  #timer: Timer | undefined;
  #cause: unknown;

  constructor(operation: Operation, deadlineMs: () => number, clock: Clock) {
    this.#operation = operation;
    this.#deadlineMs = deadlineMs;
    this.#clock = clock;
    this.signal = AbortSignal.any([this.#elapsed.signal, operation.signal ?? []].flat());
    this.renew();
  }

  /** Restarts the timer after a successful poll. */
  renew(): void {
    this.cancel();
    this.#cause = undefined;
    const delayMs = Math.max(this.#deadlineMs() - this.#clock.monotonicMs(), GRACE_MS);
    if (delayMs <= MAX_TIMER_MS) this.#timer = this.#clock.after(delayMs, () => this.#expire());
  }

  /** Keeps the error of a failed poll for the message. */
  record(error: unknown): void {
    this.#cause = error;
  }

  cancel(): void {
    this.#timer?.cancel();
  }

  #expire(): void {
    const { subject, check } = this.#operation;
    const cause = this.#cause;
    const reason = cause === undefined ? 'the daemon does not respond' : messageOf(cause);
    const message = `timed out waiting for ${subject} without a working manager: ${reason}\n${unknownResultText(check)}`;
    this.#elapsed.abort(new DeadlineError(message, { cause }));
  }
}

function unknownResultText(check: string): string {
  return `The result is unknown, and the operation may still be running. To check, run "${check}"`;
}

/** A series of failed polls. */
class Outage {
  /** The delay before the next poll. */
  retryMs = POLL_MS / 4;
  readonly #operation: Operation;
  readonly #clock: Clock;
  readonly #startMs: number;
  #notManagerSinceMs: number | undefined;
  #reportedAtMs: number | undefined;

  constructor(operation: Operation, clock: Clock) {
    this.#operation = operation;
    this.#clock = clock;
    this.#startMs = clock.monotonicMs();
  }

  /** Reports a failure to the user if a report is due. Throws an OutageError if the outage has lasted too long. */
  record(error: unknown): void {
    const { subject, check, outageMs = OUTAGE_MS } = this.#operation;
    const nowMs = this.#clock.monotonicMs();
    const lastedMs = nowMs - this.#startMs;
    this.#notManagerSinceMs =
      error instanceof NotManagerError ? (this.#notManagerSinceMs ?? nowMs) : undefined;
    if (lastedMs >= outageMs || nowMs - (this.#notManagerSinceMs ?? nowMs) >= NOT_MANAGER_MS) {
      throw new OutageError(
        `gave up waiting for ${subject} after ${Math.round(lastedMs / 1_000)} s without a working manager: ${messageOf(error)}\n${unknownResultText(check)}`,
        { cause: error },
      );
    }
    this.retryMs = Math.min(2 * this.retryMs, MAX_RETRY_MS);
    const reportedAtMs = this.#reportedAtMs;
    if (reportedAtMs === undefined ? lastedMs < QUIET_MS : nowMs - reportedAtMs < REMINDER_MS)
      return;
    this.#reportedAtMs = nowMs;
    warn(`waiting for the managers: ${messageOf(error)}`);
  }

  end(): void {
    if (this.#reportedAtMs !== undefined) inform('the managers are available again');
  }
}

/** Reports whether a request has failed because of a lost connection or any server error. */
export function isFailure(error: unknown): boolean {
  if (error instanceof EngineError) return error.status >= 500 && error.status !== 501;
  return error instanceof ConnectionLostError || error instanceof DaemonGoneError;
}

/** Settles like `work`, or rejects as soon as the signal aborts. */
function unlessAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal?.reason);
    signal?.addEventListener('abort', abort, { once: true });
    work.then(resolve, reject).finally(() => signal?.removeEventListener('abort', abort));
  });
}
