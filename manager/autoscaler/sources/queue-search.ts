// Finds out whether the queues of a library exist. Redis deletes an empty list, so this reads the keys that outlast the jobs.

import type { Library } from '../../../shared/model/autoscale/job-queues.ts';
import type { RedisCall } from '../../integrations/outbound/io/redis.ts';
import { BINDINGS_KEY, bindingsOf } from './kombu-bindings.ts';
import { count, ifAvailable, parsed, strings, unexpected } from './redis.ts';

/** The number of keys that one reading scans for Kombu's exchanges. */
const SCANNED_KEYS = 1_000;
/** Maximum number of worker processes that are read. */
export const MAX_PROCESSES = 1_000;
/** The exchanges of Celery's remote control and events. They can have a binding for every client that has ever connected. */
const CONTROL_EXCHANGE = /(\.pidbox|^celeryev)$/;

/** Searches for each queue until it has been found once. */
export class QueueSearch {
  readonly #registry: Library['registry'];
  readonly #prefix: string;
  readonly #absent: Set<string>;
  #cursor = '0';
  #hasScannedAll = false;
  #hasUnreadBindings = false;

  constructor({ registry }: Library, prefix: string, queues: readonly string[]) {
    this.#registry = registry;
    this.#prefix = prefix;
    this.#absent = new Set(queues);
  }

  found(queue: string): void {
    this.#absent.delete(queue);
  }

  /** Returns the queues that have not been found, or undefined if the search is incomplete or is not permitted. */
  async absent(call: RedisCall): Promise<readonly string[] | undefined> {
    if (this.#absent.size === 0) return [];
    const isComplete = await ifAvailable(this.#search(call));
    return isComplete || this.#absent.size === 0 ? [...this.#absent] : undefined;
  }

  async #search(call: RedisCall): Promise<boolean> {
    const registry = this.#registry;
    if (registry.type === 'bindings') return await this.#searchBindings(call);
    if (registry.type === 'keys') {
      const searches = [...this.#absent].flatMap((queue) =>
        registry.suffixes.map(async (suffix) => {
          const reply = await call('EXISTS', this.#prefix + queue + suffix);
          if (count(reply, 'EXISTS') > 0) this.found(queue);
        }),
      );
      await Promise.all(searches);
      return true;
    }
    const members = async (key: string) =>
      strings(await call('SMEMBERS', this.#prefix + key), 'SMEMBERS');
    for (const queue of await members(registry.key)) this.found(queue);
    if (this.#absent.size === 0) return true;
    const processes = (await members(registry.processes)).slice(0, MAX_PROCESSES);
    const infos = processes.map((name) => call('HGET', this.#prefix + name, 'info'));
    for (const info of await Promise.all(infos)) {
      const queues: unknown = Reflect.get(Object(parsed(String(info))), 'queues');
      if (Array.isArray(queues)) for (const queue of queues) this.found(String(queue));
    }
    return true;
  }

  /** Reads the default exchanges first, because a scan of a large database takes many readings. */
  async #searchBindings(call: RedisCall): Promise<boolean> {
    await this.#readExchanges(call, [...new Set(['celery', ...this.#absent])]);
    if (this.#absent.size === 0) return true;
    const start = this.#prefix + BINDINGS_KEY;
    const pattern = `${start.replace(/[\\*?[\]]/g, '\\$&')}*`;
    const reply = await call('SCAN', this.#cursor, 'MATCH', pattern, 'COUNT', SCANNED_KEYS);
    if (!Array.isArray(reply)) throw unexpected('SCAN');
    const exchanges = strings(reply[1], 'SCAN').map((key) => key.slice(start.length));
    await this.#readExchanges(
      call,
      exchanges.filter((name) => !CONTROL_EXCHANGE.test(name)),
    );
    this.#cursor = String(reply[0]);
    this.#hasScannedAll ||= this.#cursor === '0';
    return this.#hasScannedAll && !this.#hasUnreadBindings;
  }

  async #readExchanges(call: RedisCall, exchanges: readonly string[]): Promise<void> {
    const all = await Promise.all(exchanges.map((name) => bindingsOf(call, this.#prefix, name)));
    for (const bindings of all) {
      this.#hasUnreadBindings ||= bindings === undefined;
      for (const { queue } of bindings ?? []) this.found(queue);
    }
  }
}
