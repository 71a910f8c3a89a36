import { pipeline } from 'node:stream/promises';

/** The compressed archive of a volume without files is smaller than this, even with some directories. */
const MAX_EMPTY_BYTES = 4096;

export type Uncompress = (archive: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;

/** Observes a compressed tar archive while it is streamed, to find out whether it has only directories. */
export class EmptyArchiveCheck {
  readonly #chunks: Uint8Array[] = [];
  #bytes = 0;

  add(chunk: Uint8Array): void {
    this.#bytes += chunk.length;
    if (this.#bytes <= MAX_EMPTY_BYTES) this.#chunks.push(Uint8Array.from(chunk));
  }

  /** An archive that cannot be read counts as empty, because no file can be restored from it. */
  async isEmpty(uncompress: Uncompress): Promise<boolean> {
    if (this.#bytes > MAX_EMPTY_BYTES) return false;
    const { extract } = await import('tar-stream');
    const entries = extract();
    // A failure destroys `entries`, so the loop receives the error.
    pipeline(uncompress(ReadableStream.from(this.#chunks)), entries).catch(() => undefined);
    try {
      for await (const entry of entries) {
        if (entry.header.type !== 'directory') return false;
        entry.resume();
      }
    } catch {
      // The archive is damaged before its first file.
    }
    return true;
  }
}
