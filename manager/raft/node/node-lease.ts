import type { Clock } from '../../../shared/clock.ts';
import type { HardState, Message, Ready } from '../core/types.ts';
import type { LeaseState } from './ports.ts';
import type { LeaseGrant } from './protocol.ts';

/** Length of a member's promise, as a multiple of the lease's. The difference allows for clocks that run at different rates. */
const PROMISE_LEASES = 2;

export type LeasePorts = Readonly<{
  clock: Pick<Clock, 'monotonicMs'>;
  state: LeaseState;
  /** Length of a lease. With 0, this node grants no leases and makes no promises. */
  leaseMs: number;
  hardState: HardState;
}>;

/**
 * The Raft thread's side of read leases (`client/read-lease.ts`).
 *
 * A follower promises not to help elect another leader for some time after each heartbeat. A quorum that confirms a
 * read has therefore also confirmed that no other leader can exist shortly afterwards, and the leader grants its client
 * a lease for that time. The promise is measured with the clock, because the core's ticks can arrive in bulk.
 */
export class NodeLease {
  readonly #ports: LeasePorts;
  #term: number;
  /** Set while this node leads and has not started to transfer leadership. */
  #canGrant = false;
  #grantsFromMs = Number.NEGATIVE_INFINITY;
  #promisedUntilMs = 0;

  constructor(ports: LeasePorts) {
    this.#ports = ports;
    this.#term = ports.hardState.term;
    // The process may have made a promise just before it restarted.
    if (this.#term > 0) this.#promise();
  }

  /** Records an incoming message. Returns false if the message must be dropped to keep a promise. */
  admits(message: Message): boolean {
    if (message.type === 'heartbeat' && message.term >= this.#term) this.#promise();
    return !this.#breaksPromise(message);
  }

  /** Returns the outgoing messages without the vote requests that would break a promise. */
  sendable(messages: readonly Message[]): readonly Message[] {
    return messages.filter((message) => !this.#breaksPromise(message));
  }

  /**
   * Updates the state that the client checks before each read. Call it before the `Ready` has any other effect, so that
   * no member can see a commit or start an election that the client does not take into account.
   */
  publish({ softState, hardState, messages }: Ready): void {
    if (hardState !== undefined) this.#ports.state.commitIndex = hardState.commit;
    if (softState !== undefined) {
      this.#term = softState.term;
      this.#canGrant = softState.role === 'leader';
      this.revoke();
    }
    // `timeout-now` can arrive at any later time in this term, and its election overrides all promises.
    if (messages.some(({ type }) => type === 'timeout-now')) {
      this.#canGrant = false;
      this.revoke();
    }
  }

  /** Returns the lease for a read that a quorum has just confirmed, or undefined if no lease can be granted. */
  grant(): LeaseGrant | undefined {
    const { clock, state, leaseMs } = this.#ports;
    if (!this.#canGrant || leaseMs === 0 || clock.monotonicMs() < this.#grantsFromMs) {
      return undefined;
    }
    return { epoch: state.epoch, durationMs: leaseMs };
  }

  /** Invalidates all leases granted so far. */
  revoke(): void {
    this.#ports.state.epoch++;
  }

  /**
   * Suspends grants for the length of a lease, because a reply without a promise may have confirmed pending reads. A
   * lease starts when its read was requested, so any later lease that depends on that reply has already expired.
   */
  suspend(): void {
    this.#grantsFromMs = this.#ports.clock.monotonicMs() + this.#ports.leaseMs;
  }

  #promise(): void {
    const { clock, leaseMs } = this.#ports;
    this.#promisedUntilMs = clock.monotonicMs() + PROMISE_LEASES * leaseMs;
  }

  #breaksPromise(message: Message): boolean {
    if (message.type !== 'vote' || message.transfer) return false;
    return this.#ports.clock.monotonicMs() < this.#promisedUntilMs;
  }
}
