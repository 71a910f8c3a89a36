// The recent OOM kills of a host, as the node's description lists them.
import type { OomKills } from '../../../shared/gen/shoal/v1/objects.ts';
import { OOM_KILLS_REPORTED_MS } from '../../../shared/model/node/oom-kills.ts';

/** Beyond this number of entries, the oldest is dropped. */
const MAX_ENTRIES = 20;
/** Minimum time between two reports that differ only in the counts and times of their entries. */
const REPEAT_MS = 30_000;

/** Sums the kills by service and cause. The times of the arguments are monotonic. */
export class KillLog {
  /** Least recently killed first. */
  readonly #entries = new Map<string, Readonly<{ kills: OomKills; atMs: number }>>();
  #reported: OomKills[] = [];
  #reportedAtMs = Number.NEGATIVE_INFINITY;

  add(kills: OomKills, atMs: number): void {
    const key = JSON.stringify([kills.serviceId || kills.name, kills.limitBytes]);
    const earlier = this.#entries.get(key)?.kills.count ?? 0;
    if (earlier === 0) this.#reportedAtMs = Number.NEGATIVE_INFINITY;
    this.#entries.delete(key);
    this.#entries.set(key, { kills: { ...kills, count: earlier + kills.count }, atMs });
    const [oldest = ''] = this.#entries.keys();
    if (this.#entries.size > MAX_ENTRIES) this.#entries.delete(oldest);
  }

  /** Returns the entries to report, most recent first. */
  report(nowMs: number): OomKills[] {
    if (nowMs - this.#reportedAtMs < REPEAT_MS) return this.#reported;
    for (const [key, { atMs }] of this.#entries)
      if (nowMs - atMs >= OOM_KILLS_REPORTED_MS) this.#entries.delete(key);
    this.#reportedAtMs = nowMs;
    this.#reported = Array.from(this.#entries.values(), ({ kills }) => kills).reverse();
    return this.#reported;
  }
}
