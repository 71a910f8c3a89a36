import type { Entry } from './types.ts';

/**
 * Counts the payload that a leader has appended in its term but not yet handed out for applying. This limits the
 * backlog when the leader has no quorum or its state machine lags. Entries from earlier terms were never counted, so a
 * new leader starts at zero.
 */
export class UncommittedBytes {
  readonly #max: number;
  readonly #term: number;
  #bytes = 0;

  constructor(max: number, term: number) {
    this.#max = max;
    this.#term = term;
  }

  /**
   * Counts a batch against the limit, or returns false if it does not fit. An oversized batch is admitted if nothing
   * else is pending. Empty batches are always admitted, so a leader's no-op is never rejected.
   */
  admit(data: readonly Uint8Array[]): boolean {
    let bytes = 0;
    for (const payload of data) bytes += payload.length;
    const total = this.#bytes + bytes;
    if (bytes > 0 && this.#bytes > 0 && total > this.#max) return false;
    this.#bytes = total;
    return true;
  }

  /** Counts a payload without enforcing the limit. */
  force(payload: Uint8Array): void {
    this.#bytes += payload.length;
  }

  handedOut(entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (entry.term === this.#term) this.#bytes -= entry.data.length;
    }
  }
}
