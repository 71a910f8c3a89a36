import { LRUCache } from 'lru-cache';

/** Returns an LRU cache that grows with use. With the option `max`, an idle daemon would allocate all of its entries. */
export function lruCache<V extends NonNullable<unknown>>(maxEntries: number): LRUCache<string, V> {
  return new LRUCache({ maxSize: maxEntries, sizeCalculation: () => 1 });
}
