import type { Clock, Timer } from '../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import { DISK_FULL_MESSAGE } from '../node/full-disk.ts';

/** Delay before retrying a dropped read. */
const RETRY_MS = 50;
const MAX_WAITING = 16_384;

export type ReadPorts = Readonly<{
  clock: Clock;
  timeoutMs: number;
  /** Sends a ReadIndex request to the Raft core. The reply carries the same `context`, which identifies the request. */
  ask: (context: number) => void;
  /**
   * Reports whether this member's disk has free space. A member with a full disk does not take part in Raft and cannot
   * reach a leader.
   */
  hasFreeSpace?: () => boolean;
}>;

type Waiter = {
  settle: (outcome: number | Error) => void;
  /** Undefined once the waiter has settled. */
  group: Group | undefined;
};
/** Reads that share one ReadIndex request. No read can join after the request has been sent. */
type Group = { waiters: Set<Waiter>; index: number | undefined };

/**
 * Implements linearizable reads. Reads from the same turn of the event loop share one ReadIndex request. A dropped
 * request is retried with a new context, because an old reply must never confirm a later read.
 */
export class ReadBarriers {
  readonly #ports: ReadPorts;
  readonly #requested = new Map<number, Group>();
  /** Groups that have their read index and are waiting for it to be applied. */
  #answered: Group[] = [];
  #open: Group | undefined;
  #retry: Group = { waiters: new Set(), index: undefined };
  #retryTimer: Timer | undefined;
  #nextContext = 1;
  #waiting = 0;
  constructor(ports: ReadPorts) {
    this.#ports = ports;
  }

  /** Resolves with an applied index that covers everything committed before the call. */
  wait(signal: AbortSignal | undefined): Promise<number> {
    if (this.#waiting >= MAX_WAITING) {
      return Promise.reject(
        new ShoalError('resource-exhausted', 'too many reads are waiting for the leader'),
      );
    }
    const { promise, resolve, reject } = Promise.withResolvers<number>();
    const { clock, timeoutMs } = this.#ports;
    const waiter: Waiter = {
      group: undefined,
      settle: (outcome) => {
        if (waiter.group === undefined) return;
        waiter.group.waiters.delete(waiter);
        waiter.group = undefined;
        this.#waiting--;
        timer.cancel();
        signal?.removeEventListener('abort', onAbort);
        if (typeof outcome === 'number') resolve(outcome);
        else reject(outcome);
      },
    };
    const timer = clock.after(timeoutMs, () =>
      waiter.settle(
        new ShoalError(
          'unavailable',
          this.#ports.hasFreeSpace?.() === false
            ? DISK_FULL_MESSAGE
            : `no leader responded within ${timeoutMs} ms: a majority of the managers cannot be reached`,
        ),
      ),
    );
    const onAbort = () =>
      waiter.settle(
        new ShoalError('cancelled', messageOf(signal?.reason), { cause: signal?.reason }),
      );
    signal?.addEventListener('abort', onAbort, { once: true });
    this.#waiting++;
    this.#join(waiter);
    return promise;
  }

  ready(context: number, index: number, appliedIndex: number): void {
    const group = this.#requested.get(context);
    if (group === undefined) return;
    this.#requested.delete(context);
    group.index = index;
    this.#answered.push(group);
    this.applied(appliedIndex);
  }

  dropped(context: number): void {
    const group = this.#requested.get(context);
    if (group === undefined) return;
    this.#requested.delete(context);
    for (const waiter of group.waiters) {
      waiter.group = this.#retry;
      this.#retry.waiters.add(waiter);
    }
    this.#retryTimer ??= this.#ports.clock.after(RETRY_MS, () => {
      this.#retryTimer = undefined;
      const again = this.#retry;
      this.#retry = { waiters: new Set(), index: undefined };
      if (again.waiters.size > 0) this.#request(again);
    });
  }

  applied(index: number): void {
    if (this.#answered.length === 0) return;
    const due = this.#answered.filter((group) => (group.index ?? 0) <= index);
    if (due.length === 0) return;
    this.#answered = this.#answered.filter((group) => (group.index ?? 0) > index);
    for (const group of due) for (const waiter of [...group.waiters]) waiter.settle(index);
  }

  fail(error: Error): void {
    this.#retryTimer?.cancel();
    for (const group of this.#groups()) {
      for (const waiter of [...group.waiters]) waiter.settle(error);
    }
  }

  #join(waiter: Waiter): void {
    const joined = this.#open;
    const group: Group = joined ?? { waiters: new Set(), index: undefined };
    group.waiters.add(waiter);
    waiter.group = group;
    if (joined !== undefined) return;
    this.#open = group;
    this.#request(group);
  }

  #request(group: Group): void {
    const context = this.#nextContext++;
    this.#requested.set(context, group);
    this.#ports.ask(context);
  }

  /** Closes the current group of reads after its ReadIndex request has been sent. Later reads need a new request. */
  sent(): void {
    this.#open = undefined;
  }

  #groups(): Group[] {
    return [...this.#requested.values(), ...this.#answered, this.#retry];
  }
}
