/**
 * An image transfer to this host that is in progress. Other hosts wait for it instead of fetching the image from its
 * origin.
 */
export class Transfer {
  readonly #blobs = new Map<string, number>();
  #wake = Promise.withResolvers<void>();
  #fromOthersBytes = 0;
  isOver = false;

  /** The transfer's progress. Other hosts keep waiting as long as it increases. */
  get reachedBytes(): number {
    const own = [...this.#blobs.values()].reduce((sum, bytes) => sum + bytes, 0);
    return Math.max(own, this.#fromOthersBytes);
  }

  reached(digest: string, bytes: number): void {
    this.#blobs.set(digest, Math.max(bytes, this.#blobs.get(digest) ?? 0));
  }

  /**
   * Records the progress of the host that this host is waiting for. The maximum is kept rather than a sum, so two hosts
   * that wait for each other do not appear to make progress.
   */
  othersReached(bytes: number): void {
    this.#fromOthersBytes = Math.max(this.#fromOthersBytes, bytes);
  }

  /** Wakes the waiters after a blob has been stored or the transfer has ended. */
  changed(): void {
    this.#wake.resolve();
    this.#wake = Promise.withResolvers();
  }

  get nextChange(): Promise<void> {
    return this.#wake.promise;
  }
}

/** The transfers in progress, keyed by the digest of the image's manifest or index. */
export class Transfers {
  readonly #running = new Map<string, Transfer>();

  of(imageDigest: string): Transfer | undefined {
    return this.#running.get(imageDigest);
  }

  async during<T>(imageDigest: string, work: (transfer: Transfer) => Promise<T>): Promise<T> {
    const transfer = new Transfer();
    this.#running.set(imageDigest, transfer);
    try {
      return await work(transfer);
    } finally {
      // Another pull of the same image under a different name may have replaced this transfer in the map.
      if (this.#running.get(imageDigest) === transfer) this.#running.delete(imageDigest);
      transfer.isOver = true;
      transfer.changed();
    }
  }
}
