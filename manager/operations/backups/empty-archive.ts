/** The compressed archive of a volume without files is smaller than this, even with some directories. */
const MAX_EMPTY_BYTES = 4096;
/** A small archive can hold a huge file of zeros, whose header is found without reading all of it. */
const MAX_TAR_BYTES = 4 << 20;
const BLOCK_BYTES = 512;
/** The tar types of a directory, and of the extended headers that describe the next entry. */
const NOT_A_FILE = ['5', 'x', 'g', 'L'];

export type Uncompress = (archive: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;

/** Observes a compressed tar archive while it is streamed, to find out whether it has only directories. */
export class EmptyArchiveCheck {
  readonly #chunks: Uint8Array[] = [];
  #bytes = 0;

  add(chunk: Uint8Array): void {
    this.#bytes += chunk.length;
    if (this.#bytes <= MAX_EMPTY_BYTES) this.#chunks.push(Uint8Array.from(chunk));
  }

  /** An archive that cannot be decompressed counts as empty, because no file can be restored from it. */
  async isEmpty(uncompress: Uncompress): Promise<boolean> {
    if (this.#bytes > MAX_EMPTY_BYTES) return false;
    const parts: Uint8Array[] = [];
    let bytes = 0;
    try {
      for await (const part of uncompress(ReadableStream.from(this.#chunks))) {
        parts.push(part);
        bytes += part.length;
        if (bytes > MAX_TAR_BYTES) break;
      }
    } catch {
      return true;
    }
    return !hasFile(Buffer.concat(parts));
  }
}

function hasFile(tar: Buffer): boolean {
  for (let at = 0; at + BLOCK_BYTES <= tar.length && tar[at] !== 0; ) {
    if (!NOT_A_FILE.includes(tar.toString('latin1', at + 156, at + 157))) return true;
    const size = Math.max(0, Number.parseInt(tar.toString('latin1', at + 124, at + 136), 8) || 0);
    at += BLOCK_BYTES * (1 + Math.ceil(size / BLOCK_BYTES));
  }
  return false;
}
