// Fetches the jobs in a Redis key page by page, up to a limit for each reading.

import type { RedisCall } from '../../integrations/outbound/io/redis.ts';
import { count, strings, unexpected } from './redis.ts';

/** Limits of the jobs that one reading fetches from one key. */
export const MAX_FETCHED_JOBS = 1_000;
const MAX_FETCHED_BYTES = 2 * 2 ** 20;
/** The first page is small, because the size of a job is not yet known. */
const FIRST_PAGE = 20;
const MAX_PAGE = 250;

/** The jobs in one key. `page` returns about `size` further jobs, or undefined after the last. */
export type Jobs = Readonly<{
  length(): Promise<number>;
  page(offset: number, size: number): Promise<readonly string[] | undefined>;
}>;

export async function fetchJobs(
  jobs: Jobs,
  length: number,
): Promise<Readonly<{ texts: readonly string[]; isPartial: boolean }>> {
  const texts: string[] = [];
  let bytes = 0;
  let size = FIRST_PAGE;
  // A page of a hash can be empty, so the number of pages needs its own limit.
  for (let pages = 0; size > 0 && pages < MAX_FETCHED_JOBS / FIRST_PAGE; pages++) {
    const page = await jobs.page(texts.length, size);
    texts.push(...(page ?? []));
    if (page === undefined || texts.length >= length) return { texts, isPartial: false };
    bytes += page.reduce((sum, text) => sum + text.length, 0);
    const fitting = bytes === 0 ? MAX_PAGE : ((MAX_FETCHED_BYTES - bytes) * texts.length) / bytes;
    size = Math.floor(Math.min(MAX_PAGE, MAX_FETCHED_JOBS - texts.length, fitting));
  }
  return { texts, isPartial: true };
}

export function listOf(call: RedisCall, key: string): Jobs {
  return {
    length: async () => count(await call('LLEN', key), 'LLEN'),
    page: async (offset, size) =>
      unlessEmpty(strings(await call('LRANGE', key, offset, offset + size - 1), 'LRANGE')),
  };
}

export function rangeOf(call: RedisCall, key: string, min: string, max: string): Jobs {
  return {
    length: async () => count(await call('ZCOUNT', key, min, max), 'ZCOUNT'),
    async page(offset, size) {
      const reply = await call('ZRANGEBYSCORE', key, min, max, 'LIMIT', offset, size);
      return unlessEmpty(strings(reply, 'ZRANGEBYSCORE'));
    },
  };
}

/** The jobs in a hash, from a cursor of HSCAN. */
export class HashJobs implements Jobs {
  /** The fields of the jobs that `page` has returned, in the same order. */
  readonly fields: string[] = [];
  cursor: string;
  readonly #call: RedisCall;
  readonly #key: string;
  #hasStarted = false;

  constructor(call: RedisCall, key: string, cursor = '0') {
    this.#call = call;
    this.#key = key;
    this.cursor = cursor;
  }

  async length(): Promise<number> {
    return count(await this.#call('HLEN', this.#key), 'HLEN');
  }

  async page(_offset: number, size: number): Promise<readonly string[] | undefined> {
    if (this.#hasStarted && this.cursor === '0') return undefined;
    this.#hasStarted = true;
    const reply = await this.#call('HSCAN', this.#key, this.cursor, 'COUNT', size);
    if (!Array.isArray(reply)) throw unexpected('HSCAN');
    this.cursor = String(reply[0]);
    const pairs = strings(reply[1], 'HSCAN');
    this.fields.push(...pairs.filter((_text, index) => index % 2 === 0));
    return pairs.filter((_text, index) => index % 2 === 1);
  }
}

function unlessEmpty(page: readonly string[]): readonly string[] | undefined {
  return page.length === 0 ? undefined : page;
}
