/** One tracked allocation. `release` is idempotent. */
export type Holding = Readonly<{ grow: (bytes: number) => void; release: () => void }>;

/**
 * Limits the memory that the daemon buffers for clients, namely incomplete request bodies and unread responses. When
 * the limit is exceeded, the connection with the oldest allocation is closed. An active connection holds its buffers
 * for only milliseconds, so the oldest allocation belongs to a stalled client.
 */
export class HeldMemory {
  readonly #mostBytes: number;
  /** Ordered from oldest to newest. */
  readonly #holdings = new Map<object, { bytes: number; readonly cut: () => void }>();
  #bytes = 0;

  constructor(mostBytes: number) {
    this.#mostBytes = mostBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  hold(bytes: number, cut: () => void): Holding {
    const key = {};
    this.#holdings.set(key, { bytes: 0, cut });
    const grow = (more: number) => {
      const holding = this.#holdings.get(key);
      if (holding === undefined) return;
      holding.bytes += more;
      this.#bytes += more;
      this.#makeRoom(key);
    };
    grow(bytes);
    return { grow, release: () => this.#release(key) };
  }

  /**
   * Closes connections until usage is within the limit. Skips the requesting allocation, whose size has its own limit.
   */
  #makeRoom(asking: object): void {
    for (const [key, { bytes, cut }] of this.#holdings) {
      if (this.#bytes <= this.#mostBytes) return;
      if (key === asking || bytes === 0) continue;
      this.#release(key);
      cut();
    }
  }

  #release(key: object): void {
    this.#bytes -= this.#holdings.get(key)?.bytes ?? 0;
    this.#holdings.delete(key);
  }
}
