import type { RaftOptions } from './types.ts';

/**
 * Safety margin subtracted from the election timeout. One tick covers nodes whose ticks are out of phase, and one
 * covers clock drift (10% of the usual timeout of 10 ticks).
 */
const MARGIN_TICKS = 2;

/**
 * A leader lease (dissertation 6.4.1), used only with `readMode: 'lease'`. The lease is held while a quorum has
 * acknowledged a heartbeat that was *sent* less than an election timeout ago. Each of those members rejects all
 * candidates for an election timeout after receiving it.
 *
 * Activity since the last quorum check would not be enough, because it can be up to two election timeouts old.
 */
export class LeaderLease {
  readonly #lengthTicks: number;
  /** Heartbeat rounds that a quorum has not yet acknowledged, oldest first. */
  #rounds: { seq: number; sentAt: number }[] = [];
  #now = 0;
  #heldUntil = 0;
  #givenUp = false;

  constructor(options: RaftOptions) {
    this.#lengthTicks = options.readMode === 'lease' ? options.electionTicks - MARGIN_TICKS : 0;
  }

  tick(): void {
    this.#now++;
  }

  sent(seq: number): void {
    if (this.#lengthTicks <= 0) return;
    // Drop rounds that are too old to extend the lease.
    this.#rounds = this.#rounds.filter(({ sentAt }) => sentAt + this.#lengthTicks > this.#now);
    this.#rounds.push({ seq, sentAt: this.#now });
  }

  confirmed(seq: number): void {
    let round = this.#rounds[0];
    while (round !== undefined && round.seq <= seq) {
      this.#heldUntil = Math.max(this.#heldUntil, round.sentAt + this.#lengthTicks);
      this.#rounds.shift();
      round = this.#rounds[0];
    }
  }

  /** Invalidates the lease until a quorum acknowledges a round sent after this call. */
  lapse(): void {
    this.#heldUntil = this.#now;
    this.#rounds = [];
  }

  /** Gives up the lease for the rest of the term, because another leader may be elected at any time. */
  giveUp(): void {
    this.#givenUp = true;
  }

  held(): boolean {
    return !this.#givenUp && this.#now < this.#heldUntil;
  }
}
