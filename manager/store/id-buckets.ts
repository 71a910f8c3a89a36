type Identified = Readonly<{ id: string }>;

/** Number of leading id characters that select a bucket. Ids are random, so 500,000 give buckets of about 400. */
const KEY_CHARACTERS = 2;

/** Groups the objects of a table by the start of their ids, for lookups by id prefix and for sorting in small steps. */
export class IdBuckets<T extends Identified> {
  readonly #buckets = new Map<number, Map<string, T>>();

  set(object: T): void {
    const key = bucketKey(object.id);
    const bucket = this.#buckets.get(key);
    if (bucket === undefined) this.#buckets.set(key, new Map([[object.id, object]]));
    else bucket.set(object.id, object);
  }

  delete(id: string): void {
    const key = bucketKey(id);
    const bucket = this.#buckets.get(key);
    if (bucket?.delete(id) && bucket.size === 0) this.#buckets.delete(key);
  }

  withPrefix(prefix: string, limit: number): T[] {
    const found: T[] = [];
    for (const bucket of this.#bucketsFor(prefix)) {
      for (const [id, object] of bucket) {
        if (found.length >= limit) return found;
        if (id.startsWith(prefix)) found.push(object);
      }
    }
    return found;
  }

  /** Returns the current objects that pass `test`, in id order. Testing and sorting happen during iteration. */
  sorted(test?: (object: T) => boolean): Iterable<T> {
    const copies = new Map<number, T[]>();
    for (const [key, bucket] of this.#buckets) copies.set(key, [...bucket.values()]);
    return inOrder(copies, test);
  }

  *#bucketsFor(prefix: string): Generator<ReadonlyMap<string, T>> {
    if (prefix.length >= KEY_CHARACTERS) {
      const bucket = this.#buckets.get(bucketKey(prefix));
      if (bucket !== undefined) yield bucket;
      return;
    }
    for (const bucket of this.#buckets.values()) {
      const [anyId = ''] = bucket.keys();
      if (anyId.startsWith(prefix)) yield bucket;
    }
  }
}

/** Lists up to this length are sorted at once, which takes less than a millisecond. */
const SORT_AT_ONCE = 2048;

/**
 * Returns the objects in id order. A long list is sorted one bucket at a time during iteration, because sorting 24,000
 * objects at once would block for 30 ms.
 */
export function sortedById<T extends Identified>(objects: readonly T[]): Iterable<T> {
  if (objects.length <= SORT_AT_ONCE) return objects.toSorted(compareIds);
  return inOrder(Map.groupBy(objects, ({ id }) => bucketKey(id)));
}

function* inOrder<T extends Identified>(
  buckets: Map<number, T[]>,
  test?: (object: T) => boolean,
): Generator<T> {
  for (const key of [...buckets.keys()].sort((a, b) => a - b)) {
    const bucket = buckets.get(key) ?? [];
    buckets.delete(key); // A slow reader must not retain the objects that it has already read.
    yield* (test === undefined ? bucket : bucket.filter(test)).sort(compareIds);
  }
}

function compareIds(a: Identified, b: Identified): number {
  return a.id < b.id ? -1 : 1;
}

/** Returns a number that orders ids by their first two characters. */
function bucketKey(id: string): number {
  return (id.charCodeAt(0) || 0) * 0x1_0000 + (id.charCodeAt(1) || 0);
}
