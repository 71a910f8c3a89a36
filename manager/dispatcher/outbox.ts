import { encodeAssignments, encodeRemoval, sizeInMessage } from './wire.ts';

/** Provides the assignment items that an outbox sends to an agent. It is one node's view of an `AssignmentIndex`. */
export interface ItemSource {
  keys(): Iterable<string>;
  /** Returns undefined if the node currently has no item with this key. */
  encodedChange(key: string): Uint8Array | undefined;
  /** Returns the store index that the items currently reflect. */
  revision(): number;
}

/** With more pending keys than this, the outbox discards the keys and resends the complete set of assignments. */
const DIRTY_MAX_KEYS = 20_000;

export type OutboxLimits = Readonly<{ chunkMaxBytes: number; dirtyMaxKeys?: number }>;

type Listing = { readonly keys: readonly string[]; next: number; readonly revision: number };

/**
 * Tracks the assignment changes that have not been sent to a session. It queues keys, not messages, so memory stays
 * bounded however long the agent does not read. Each item is encoded in its current state when it is sent.
 */
export class Outbox {
  readonly #source: ItemSource;
  readonly #chunkMaxBytes: number;
  readonly #dirtyMaxKeys: number;
  readonly #dirty = new Set<string>();
  /** Progress in sending the complete set of assignments, or undefined once the set has been sent. */
  #listing: Listing | undefined;
  #needsRelist = false;
  #sequence = 0;
  /** All changes up to this store index have been sent. */
  #sentRevision = 0;

  constructor(source: ItemSource, limits: OutboxLimits) {
    this.#source = source;
    this.#chunkMaxBytes = limits.chunkMaxBytes;
    this.#dirtyMaxKeys = limits.dirtyMaxKeys ?? DIRTY_MAX_KEYS;
    this.#list();
  }

  /** True while there is something to send. */
  get pending(): boolean {
    return this.#listing !== undefined || this.#dirty.size > 0;
  }

  /**
   * True while the complete set of assignments is being sent. Unlike incremental changes, the complete set is never
   * delayed for batching.
   */
  get isListing(): boolean {
    return this.#listing !== undefined;
  }

  /** Store index that the agent has reached after applying the last message. */
  get sentRevision(): number {
    return this.#sentRevision;
  }

  touch(key: string): void {
    this.#dirty.add(key);
    if (this.#dirty.size <= this.#dirtyMaxKeys) return;
    // Never restart sending the complete set midway, because the agent would merge the partial set with the next one.
    if (this.#listing === undefined) this.#list();
    else this.#needsRelist = true;
    this.#dirty.clear();
  }

  /** Returns the next encoded message, or undefined if nothing is pending. */
  next(): Uint8Array | undefined {
    if (this.#listing !== undefined) return this.#nextChunk(this.#listing);
    if (this.#dirty.size === 0) return undefined;
    const changes = this.#take(
      this.#dirty,
      (key) => this.#source.encodedChange(key) ?? encodeRemoval(key),
      (key) => this.#dirty.delete(key),
    );
    // The agent reaches the current revision only with the last pending change.
    if (this.#dirty.size === 0) this.#sentRevision = this.#source.revision();
    return this.#encode(false, false, changes);
  }

  #list(): void {
    // Later changes are sent after the complete set of assignments, so that set carries the current store revision.
    this.#dirty.clear();
    this.#needsRelist = false;
    this.#listing = { keys: [...this.#source.keys()], next: 0, revision: this.#source.revision() };
  }

  #nextChunk(listing: Listing): Uint8Array {
    const changes = this.#take(
      rest(listing),
      (key) => this.#source.encodedChange(key),
      () => {
        listing.next += 1;
      },
    );
    const more = listing.next < listing.keys.length;
    if (!more) {
      this.#listing = undefined;
      this.#sentRevision = listing.revision;
      if (this.#needsRelist) this.#list();
    }
    return this.#encode(true, more, changes);
  }

  /**
   * Encodes as many changes as fit in a message, and at least one. Calls `taken` for each key before reading the next.
   */
  #take(
    keys: Iterable<string>,
    encode: (key: string) => Uint8Array | undefined,
    taken: (key: string) => void,
  ): Uint8Array[] {
    const changes: Uint8Array[] = [];
    let size = 0;
    for (const key of keys) {
      const change = encode(key);
      if (change !== undefined) {
        size += sizeInMessage(change);
        if (changes.length > 0 && size > this.#chunkMaxBytes) break;
        changes.push(change);
      }
      taken(key);
    }
    return changes;
  }

  #encode(complete: boolean, more: boolean, changes: readonly Uint8Array[]): Uint8Array {
    const appliesTo = this.#sequence;
    this.#sequence += 1;
    const resultsIn = this.#sequence;
    const revision = this.#sentRevision;
    return encodeAssignments({ complete, more, appliesTo, resultsIn, revision }, changes);
  }
}

function* rest({ keys, next }: Listing): Generator<string> {
  for (let i = next; i < keys.length; i++) yield keys[i] ?? '';
}
