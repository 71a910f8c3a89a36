import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { AccessEntryJson } from '../../../../shared/docker/api/access-log.ts';
import { diskSpace } from '../../../host/disk/io/disk-space.ts';
import { limitBytes } from '../../../host/disk/limits.ts';
import { byTime, later, mergeByTime } from '../../log-search/order.ts';
import { type AccessQuery, entryFilter } from '../query.ts';
import { type AccessRecord, type DropRecord, isDrop } from '../records.ts';
import { linesOf, RotatedLog } from './rotated-log.ts';

export type StoreLimits = Readonly<{ totalBytes: number; minFileBytes: number; logs: number }>;

const limitsOf = (directory: string): StoreLimits => ({
  totalBytes: limitBytes('access-log', diskSpace(directory).totalBytes),
  minFileBytes: 64 << 10,
  logs: 2048,
});
/** The directories for requests without a route and for records of lost lines. No service ID has an underscore. */
const UNROUTED = '_unrouted';
const DROPS = '_drops';
const END_OF_TIME = '9999';

type Log = {
  readonly files: RotatedLog;
  serviceName: string | undefined;
  newest: string;
  /** The time before which records were removed, since the store was opened. */
  trimmedBefore: string;
};

/**
 * Stores a node's access log, with one rotated log per service. When the store is full, the largest log loses its oldest
 * file, so a busy service cannot erase the log of a quiet one. Writes must not overlap.
 */
export class AccessStore {
  readonly #directory: string;
  readonly #limits: StoreLimits;
  readonly #logs = new Map<string, Log>();

  private constructor(directory: string, limits: StoreLimits) {
    this.#directory = directory;
    this.#limits = limits;
  }

  static async open(directory: string, limits = limitsOf(directory)): Promise<AccessStore> {
    const store = new AccessStore(directory, limits);
    for (const key of await readdir(directory).catch(() => [])) {
      const log = await store.#logOf(key);
      for await (const records of log.files.readBackward(() => '', END_OF_TIME)) {
        note(log, records);
        if (records.length > 0) break;
      }
    }
    return store;
  }

  /** The time of the newest record, or an empty string. */
  get newest(): string {
    return [...this.#logs.values()].map(({ newest }) => newest).reduce(later, '');
  }

  serviceName(serviceId: string): string | undefined {
    return this.#logs.get(serviceId)?.serviceName;
  }

  /** Stores records, and calls `onFailure` for each group that cannot be written. */
  async append(
    records: readonly AccessRecord[],
    onFailure: (records: readonly AccessRecord[], error: unknown) => void,
  ): Promise<void> {
    for (const [key, group] of Map.groupBy(records, keyOf)) {
      const log = await this.#logOf(key);
      // A file holds a quarter of its log, which keeps the number of files small for logs of any size.
      const fileBytes = Math.max(log.files.sizeBytes / 4, this.#limits.minFileBytes);
      await log.files.append(linesOf(group), fileBytes).then(
        () => note(log, group),
        (error: unknown) => onFailure(group, error),
      );
    }
    await this.#trim();
  }

  /**
   * Yields the matching entries in the order of their times. The last batch has one record for all lines that were lost
   * in their period, if there are any. `query.until` must be set.
   */
  async *read(query: AccessQuery): AsyncGenerator<readonly AccessRecord[]> {
    const { after, until, tail, serviceIds, filters } = query;
    const accepts = entryFilter(query);
    const matching = (records: readonly AccessRecord[]) =>
      records.filter((record): record is AccessEntryJson => !isDrop(record) && accepts(record));
    const allowed = serviceIds && new Set(serviceIds);
    const logs = [...this.#logs].flatMap(([key, log]) => {
      const isNamed = filters.service?.some((each) => each === key || each === log.serviceName);
      const isWanted = key !== DROPS && (allowed?.has(key) ?? true) && (isNamed ?? true);
      return isWanted && log.newest > after ? [log] : [];
    });
    if (tail === 0) return;
    // A follower that resumes has missed the records that were removed meanwhile.
    if (query.follow && logs.some(({ trimmedBefore }) => trimmedBefore > after)) {
      yield [{ Time: after, Node: '', Dropped: 0 }];
    }
    let start = after;
    if (tail === undefined) {
      yield* mergeByTime(logs.map(({ files }) => mapped(files.read(after, until), matching)));
    } else {
      let last: AccessEntryJson[] = [];
      for (const log of logs.sort((a, b) => (a.newest < b.newest ? 1 : -1))) {
        if (log.newest <= start) break;
        for await (const records of log.files.readBackward(() => start, until)) {
          last = [...matching(records), ...last].sort(byTime).slice(-tail);
          if (last.length === tail) start = last[0]?.Time ?? start;
          yield [];
        }
      }
      yield last;
    }
    yield await this.#drops(start, until);
  }

  async #drops(after: string, until: string): Promise<DropRecord[]> {
    let total: DropRecord | undefined;
    for await (const records of this.#logs.get(DROPS)?.files.read(after, until) ?? []) {
      for (const record of records.filter(isDrop)) {
        total = { ...record, Dropped: record.Dropped + (total?.Dropped ?? 0) };
      }
    }
    return total === undefined ? [] : [total];
  }

  async #logOf(key: string): Promise<Log> {
    const known = this.#logs.get(key);
    if (known !== undefined) return known;
    const files = await RotatedLog.open(join(this.#directory, key));
    const log = { files, serviceName: undefined, newest: '', trimmedBefore: '' };
    this.#logs.set(key, log);
    return log;
  }

  async #trim(): Promise<void> {
    const surplus = this.#logs.size - this.#limits.logs;
    if (surplus > 0) {
      const byAge = [...this.#logs].sort(([, a], [, b]) => (a.newest < b.newest ? -1 : 1));
      for (const [key, { files }] of byAge.slice(0, surplus)) {
        await files.remove();
        this.#logs.delete(key);
      }
    }
    const all = [...this.#logs.values()];
    while (all.reduce((sum, { files }) => sum + files.sizeBytes, 0) > this.#limits.totalBytes) {
      const largest = all.reduce((a, b) => (b.files.sizeBytes > a.files.sizeBytes ? b : a));
      await largest.files.removeOldestFile();
      largest.trimmedBefore = (await largest.files.oldestTime()) || largest.newest;
    }
  }
}

function keyOf(record: AccessRecord): string {
  return isDrop(record) ? DROPS : (record.ServiceID ?? UNROUTED);
}

function note(log: Log, records: readonly AccessRecord[]): void {
  for (const record of records) {
    log.newest = later(log.newest, record.Time);
    if (!isDrop(record)) log.serviceName ??= record.Service;
  }
}

async function* mapped<A, B>(source: AsyncIterable<A>, map: (item: A) => B): AsyncGenerator<B> {
  for await (const item of source) yield map(item);
}
