/**
 * How a commit changed an item of a topic. `added` means that the item did not exist before, and `state` means that only
 * the readiness of an endpoint changed. `other` is correct for any change.
 */
export type ChangeKind = 'added' | 'state' | 'other';

/**
 * A bounded log of the keys that changed in one topic, in commit order. A position counts the entries since the log was
 * created, so it stays valid when old entries are dropped.
 */
export class TopicLog {
  #keys: string[] = [];
  #revisions: number[] = [];
  #kinds: ChangeKind[] = [];
  #dropped = 0;
  /** The log has all changes after this store index. */
  #floor: number;

  constructor(floor: number) {
    this.#floor = floor;
  }

  /** The position after the last entry. */
  get end(): number {
    return this.#dropped + this.#keys.length;
  }

  append(key: string, revision: number, kind: ChangeKind): void {
    this.#keys.push(key);
    this.#revisions.push(revision);
    this.#kinds.push(kind);
  }

  /** Drops all but the newest `keep` entries, once the log has twice that many. */
  trim(keep: number): void {
    const count = this.#keys.length - keep;
    if (count <= keep) return;
    this.#floor = Math.max(this.#floor, this.#revisions[count - 1] ?? 0);
    this.#dropped += count;
    this.#keys = this.#keys.slice(count);
    this.#revisions = this.#revisions.slice(count);
    this.#kinds = this.#kinds.slice(count);
  }

  /** Returns the position of the first change after a store index, or undefined if some changes are no longer kept. */
  positionAfter(revision: number): number | undefined {
    if (revision < this.#floor) return undefined;
    return this.#dropped + countUpTo(this.#revisions, revision);
  }

  /** Returns the keys that changed from a position on. The value is true if only the item's readiness changed. */
  changesFrom(position: number): ReadonlyMap<string, boolean> {
    const changes = new Map<string, boolean>();
    for (let i = position - this.#dropped; i < this.#keys.length; i++) {
      const key = this.#keys[i] ?? '';
      changes.set(key, this.#kinds[i] === 'state' && changes.get(key) !== false);
    }
    return changes;
  }
}

/** Returns how many numbers of an ascending list are at most `limit`. */
export function countUpTo(ascending: readonly number[], limit: number): number {
  let [low, high] = [0, ascending.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((ascending[middle] ?? 0) <= limit) low = middle + 1;
    else high = middle;
  }
  return low;
}
