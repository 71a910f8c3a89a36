const MAX_BYTES = 4 << 20;

/** Keeps the manifests and configurations that lookups have downloaded, and evicts the least recently used. */
export class RecentDocuments {
  readonly #byDigest = new Map<string, Buffer>();
  #sizeBytes = 0;

  get(digest: string): Buffer | undefined {
    const bytes = this.#byDigest.get(digest);
    if (bytes !== undefined) this.add(digest, bytes);
    return bytes;
  }

  /** The caller must have verified the bytes against the digest. */
  add(digest: string, bytes: Buffer): void {
    if (!this.#byDigest.delete(digest)) this.#sizeBytes += bytes.length;
    this.#byDigest.set(digest, bytes);
    for (const [oldest, { length }] of this.#byDigest) {
      if (this.#sizeBytes <= MAX_BYTES) return;
      this.#byDigest.delete(oldest);
      this.#sizeBytes -= length;
    }
  }
}
