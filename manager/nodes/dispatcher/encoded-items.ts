/** The cache of encoded assignment items is cleared when it exceeds this size. */
const MAX_BYTES = 64 * 1024 * 1024;
/** Estimated overhead per entry for the key, the array view and the map slot. */
const ENTRY_BYTES = 256;

/** Caches encoded assignment items, such as networks, by key. An item that many nodes receive is encoded only once. */
export class EncodedItems {
  readonly #items = new Map<string, Uint8Array>();
  #bytes = 0;

  get(key: string): Uint8Array | undefined {
    return this.#items.get(key);
  }

  keep(key: string, bytes: Uint8Array): void {
    this.#bytes += bytes.length + ENTRY_BYTES;
    if (this.#bytes > MAX_BYTES) {
      this.#items.clear();
      this.#bytes = bytes.length + ENTRY_BYTES;
    }
    this.#items.set(key, bytes);
  }

  forget(key: string): void {
    const bytes = this.#items.get(key);
    if (bytes === undefined) return;
    this.#items.delete(key);
    this.#bytes -= bytes.length + ENTRY_BYTES;
  }
}
