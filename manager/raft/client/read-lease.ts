import type { Clock } from '../../../shared/clock.ts';
import type { LeaseState } from '../node/ports.ts';
import type { LeaseGrant } from '../node/protocol.ts';

/** The time at which a read was requested, on both clocks. */
export type LeaseStart = Readonly<{ monotonicMs: number; wallMs: number }>;

/**
 * Lets the leader serve linearizable reads without contacting the Raft thread or other members, for a short time after
 * a quorum confirmed a read. `node/node-lease.ts` ensures that no other leader is elected during that time.
 */
export class ReadLease {
  readonly #clock: Pick<Clock, 'now' | 'monotonicMs'>;
  readonly #state: Readonly<LeaseState>;
  #held: Readonly<{ start: LeaseStart; grant: LeaseGrant }> | undefined;

  constructor(clock: Pick<Clock, 'now' | 'monotonicMs'>, state: Readonly<LeaseState>) {
    this.#clock = clock;
    this.#state = state;
  }

  /** Returns the start of the lease that a read can earn. Call it before the read is sent to the Raft thread. */
  start(): LeaseStart {
    return { monotonicMs: this.#clock.monotonicMs(), wallMs: this.#clock.now() };
  }

  granted(start: LeaseStart, grant: LeaseGrant): void {
    this.#held = { start, grant };
  }

  /** Reports whether the state at `appliedIndex` is certain to include every write that has been committed so far. */
  covers(appliedIndex: number): boolean {
    if (this.#held === undefined) return false;
    const { start, grant } = this.#held;
    return (
      appliedIndex >= this.#state.commitIndex &&
      grant.epoch === this.#state.epoch &&
      this.#clock.monotonicMs() - start.monotonicMs < grant.durationMs &&
      // The monotonic clock stops while the machine is suspended, but the wall clock does not.
      this.#clock.now() - start.wallMs < grant.durationMs
    );
  }
}
