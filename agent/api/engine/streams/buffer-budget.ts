/** Memory that is buffered for one client and counted against a `BufferBudget`. `release` is idempotent. */
export type BufferAllocation = Readonly<{ grow: (bytes: number) => void; release: () => void }>;

/**
 * Limits the memory that the daemon buffers for clients, namely incomplete request bodies and unread responses. When
 * the limit is exceeded, the connection with the oldest allocation is closed. An active connection holds its buffers
 * for only milliseconds, so the oldest allocation belongs to a stalled client.
 */
export class BufferBudget {
  readonly #maxBytes: number;
  /** The tracked buffer allocations, from oldest to newest. */
  readonly #allocations = new Map<object, { bytes: number; readonly cut: () => void }>();
  #bytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  hold(bytes: number, cut: () => void): BufferAllocation {
    const key = {};
    this.#allocations.set(key, { bytes: 0, cut });
    const grow = (more: number) => {
      const holding = this.#allocations.get(key);
      if (holding === undefined) return;
      holding.bytes += more;
      this.#bytes += more;
      this.#evict(key);
    };
    grow(bytes);
    return { grow, release: () => this.#release(key) };
  }

  /**
   * Closes connections until usage is within the limit. Never evicts the allocation that is growing, whose size is
   * limited separately.
   */
  #evict(requester: object): void {
    for (const [key, { bytes, cut }] of this.#allocations) {
      if (this.#bytes <= this.#maxBytes) return;
      if (key === requester || bytes === 0) continue;
      this.#release(key);
      cut();
    }
  }

  #release(key: object): void {
    this.#bytes -= this.#allocations.get(key)?.bytes ?? 0;
    this.#allocations.delete(key);
  }
}
