import { ListChunk } from '../../../../shared/gen/shoal/v1/control.ts';
import type { StoreObject } from '../../../../shared/gen/shoal/v1/objects.ts';

/** Size of the cache. It holds about 5,000 services of average size. */
const CACHE_BYTES = 2 * 1024 * 1024;
/** Larger objects, such as configs, are not cached because they would evict many frequently listed ones. */
const MAX_ENTRY_BYTES = 16 * 1024;

/**
 * Caches stored objects in their encoding as `ListChunk` entries. Stored objects are immutable, so an entry stays valid
 * until its object is replaced. The cache saves 5 ms of CPU time on each repeated list of 1,000 services.
 */
export class EncodedObjects {
  readonly #maxBytes: number;
  /** The references are weak, because the entry of a removed object stays until it is evicted. */
  readonly #entries = new Map<string, Readonly<{ stored: WeakRef<object>; bytes: Uint8Array }>>();
  #bytes = 0;

  constructor(keptBytes = CACHE_BYTES) {
    this.#maxBytes = keptBytes;
  }

  /** Returns the encoded entry for an object. `shown` returns the redacted object and must depend only on `stored`. */
  entryOf(stored: { readonly id: string }, shown: () => StoreObject): Uint8Array {
    const known = this.#entries.get(stored.id);
    if (known?.stored.deref() === stored) return known.bytes;
    this.#evict(stored.id);
    const bytes = encodeEntry(shown());
    if (bytes.length > MAX_ENTRY_BYTES) return bytes;
    this.#entries.set(stored.id, { stored: new WeakRef(stored), bytes });
    this.#bytes += bytes.length;
    for (const id of this.#entries.keys()) {
      if (this.#bytes <= this.#maxBytes) break;
      this.#evict(id);
    }
    return bytes;
  }

  #evict(id: string): void {
    this.#bytes -= this.#entries.get(id)?.bytes.length ?? 0;
    this.#entries.delete(id);
  }
}

/**
 * Encodes a `ListChunk` that contains one object. Concatenated protobuf messages decode as one merged message, so a
 * chunk can be built by concatenating entries and the remaining fields.
 */
export function encodeEntry(object: StoreObject): Uint8Array {
  return ListChunk.encode({ objects: [object], serviceStatus: [], index: 0 }).finish();
}
