/** A block is split in two when it grows beyond this size, which bounds the cost of an insertion. */
const MAX_BLOCK_KEYS = 512;

/** An ordered set of strings that finds the keys with a given prefix in logarithmic time. */
export class SortedKeys {
  /** Sorted, non-empty blocks in ascending order. */
  readonly #blocks: string[][] = [];

  add(key: string): void {
    const blockAt = Math.min(this.#blockOf(key), this.#blocks.length - 1);
    const block = this.#blocks[blockAt];
    if (block === undefined) {
      this.#blocks.push([key]);
      return;
    }
    const at = lowerBound(block.length, (i) => block[i], key);
    if (block[at] === key) return;
    block.splice(at, 0, key);
    if (block.length > MAX_BLOCK_KEYS) {
      this.#blocks.splice(blockAt + 1, 0, block.splice(MAX_BLOCK_KEYS / 2));
    }
  }

  delete(key: string): void {
    const blockAt = this.#blockOf(key);
    const block = this.#blocks[blockAt] ?? [];
    const at = lowerBound(block.length, (i) => block[i], key);
    if (block[at] !== key) return;
    block.splice(at, 1);
    if (block.length === 0) this.#blocks.splice(blockAt, 1);
  }

  /** Returns the keys that start with `prefix`, in ascending order. */
  withPrefix(prefix: string): string[] {
    const found: string[] = [];
    for (let blockAt = this.#blockOf(prefix); blockAt < this.#blocks.length; blockAt++) {
      const block = this.#blocks[blockAt] ?? [];
      for (let at = lowerBound(block.length, (i) => block[i], prefix); at < block.length; at++) {
        const key = block[at] ?? '';
        if (!key.startsWith(prefix)) return found;
        found.push(key);
      }
    }
    return found;
  }

  /** Returns the position of the first block whose last key is not below `key`. */
  #blockOf(key: string): number {
    return lowerBound(this.#blocks.length, (i) => this.#blocks[i]?.at(-1), key);
  }
}

/** Returns the first position whose key is not below `key`, or `length` if there is none. */
function lowerBound(length: number, keyAt: (i: number) => string | undefined, key: string): number {
  let low = 0;
  let high = length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((keyAt(middle) ?? '') < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
