import type { Reads, Reply } from '../http/http.ts';

/**
 * Tracks one request's reads of cluster state and reports their freshness in response headers. `Shoal-Index` is the
 * store index of this manager's replica at the oldest read, so a watch from that index misses no change. `Shoal-Stale`
 * is set if the reads did not consult the leader.
 */
export class ReadTracker implements Reads {
  readonly stale: boolean;
  #index: number | undefined;

  constructor(stale: boolean) {
    this.stale = stale;
  }

  note(index: number): void {
    this.#index = Math.min(index, this.#index ?? index);
  }

  /** Adds the freshness headers to the reply. Returns the reply unchanged if nothing was read. */
  mark(reply: Reply): Reply {
    if (this.#index === undefined || reply.kind === 'hijack') {
      return reply;
    }
    const index = { 'Shoal-Index': String(this.#index) };
    const marks = this.stale ? { ...index, 'Shoal-Stale': 'true' } : index;
    return { ...reply, headers: { ...reply.headers, ...marks } };
  }
}
