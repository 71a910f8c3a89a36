/**
 * A set of ids in which an id can be abbreviated to its 32-bit hash, unless another member has the same hash. A manager
 * and an agent that hold the same members resolve abbreviations identically, without exchanging a dictionary.
 */
export class ShortIds implements Iterable<string> {
  /** An array holds two or more ids whose hashes collide. */
  readonly #byHash = new Map<number, string | readonly string[]>();
  #size = 0;
  #epoch = 0;

  get size(): number {
    return this.#size;
  }

  /** A counter that increases whenever an abbreviation that was returned earlier may have become invalid. */
  get epoch(): number {
    return this.#epoch;
  }

  add(id: string): void {
    const hash = hashOf(id);
    const present = this.#byHash.get(hash);
    if (present === undefined) this.#byHash.set(hash, id);
    else {
      const others = [present].flat();
      if (others.includes(id)) return;
      this.#byHash.set(hash, [...others, id]);
      this.#epoch += 1;
    }
    this.#size += 1;
  }

  delete(id: string): void {
    const hash = hashOf(id);
    const present = this.#byHash.get(hash);
    if (present === id) this.#byHash.delete(hash);
    else if (typeof present === 'object' && present.includes(id)) {
      const others = present.filter((other) => other !== id);
      this.#byHash.set(hash, others.length > 1 ? others : (others[0] ?? ''));
    } else return;
    this.#size -= 1;
    this.#epoch += 1;
  }

  /** Returns the abbreviation of an id, or undefined if the id is not a member or its hash is ambiguous. */
  abbreviate(id: string): number | undefined {
    const hash = hashOf(id);
    return this.#byHash.get(hash) === id ? hash : undefined;
  }

  /** Returns the only member with this abbreviation, or undefined if there is none. */
  resolve(abbreviation: number): string | undefined {
    const present = this.#byHash.get(abbreviation);
    return typeof present === 'string' ? present : undefined;
  }

  *[Symbol.iterator](): Generator<string> {
    for (const present of this.#byHash.values()) {
      if (typeof present === 'string') yield present;
      else yield* present;
    }
  }
}

/** Returns the FNV-1a hash of an id as a signed 32-bit integer. The function is part of the wire format. */
function hashOf(id: string): number {
  let hash = 0x811c9dc5 | 0;
  for (let i = 0; i < id.length; i++) hash = Math.imul(hash ^ id.charCodeAt(i), 0x01000193);
  return hash;
}
