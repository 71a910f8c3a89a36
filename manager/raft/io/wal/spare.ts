import type { Disk, DiskFile } from '../disk.ts';
import { isDiskFull } from '../disk.ts';

const CHUNK_BYTES = 256 << 10;

export type SpareFile = Readonly<{ name: string; file: DiskFile; size: number }>;

/**
 * Preallocates zero-filled files for new segments. Syncing writes to allocated space does not wait for the file
 * system's journal and cannot fail on a full disk. One file is prepared ahead in the background.
 */
export class Spares {
  readonly #disk: Disk;
  #createdCount = 0;
  #ready: SpareFile | undefined;
  #creating = false;
  #closed = false;
  #full = false;
  #failure: unknown;

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  /** True if the last allocation failed because the disk is full. */
  get full(): boolean {
    return this.#full;
  }

  /** Starts preparing a file in the background, unless one is ready or in progress. */
  prepare(size: number): void {
    if (this.#ready !== undefined || this.#creating || this.#closed) return;
    this.#creating = true;
    void this.#createAsync(size).then(() => {
      this.#creating = false;
    });
  }

  /**
   * Returns a file of at least `minSize` bytes, or undefined if the disk is full. If no suitable file is ready, it
   * creates one synchronously, preferably of `size` bytes.
   */
  take(size: number, minSize: number): SpareFile | undefined {
    if (this.#failure !== undefined) throw this.#failure;
    const ready = this.#ready;
    if (ready !== undefined && ready.size >= minSize) {
      this.#ready = undefined;
      return ready;
    }
    const created = this.#createSync(Math.max(size, minSize)) ?? this.#createSync(minSize);
    this.#full = created === undefined;
    return created;
  }

  close(): void {
    if (this.#ready !== undefined) this.#discard(this.#ready);
    this.#ready = undefined;
    this.#closed = true;
  }

  #createSync(size: number): SpareFile | undefined {
    let spare: SpareFile | undefined;
    try {
      spare = this.#create(size);
      for (let at = 0; at < size; at += CHUNK_BYTES) spare.file.write(zeros(size, at), at);
      spare.file.sync();
      return spare;
    } catch (error) {
      if (spare !== undefined) this.#discard(spare);
      if (isDiskFull(error)) return undefined;
      throw error;
    }
  }

  async #createAsync(size: number): Promise<void> {
    let spare: SpareFile | undefined;
    try {
      spare = this.#create(size);
      for (let at = 0; at < size && !this.#closed; at += CHUNK_BYTES) {
        await spare.file.writeSoon(zeros(size, at), at);
      }
      await spare.file.syncSoon();
      if (this.#closed) this.#discard(spare);
      else this.#ready = spare;
      this.#full = false;
    } catch (error) {
      if (isDiskFull(error)) this.#full = true;
      else this.#failure = error;
      if (spare !== undefined) this.#discard(spare);
    }
  }

  #create(size: number): SpareFile {
    const name = `spare-${++this.#createdCount}.tmp`;
    return { name, file: this.#disk.create(name), size };
  }

  #discard({ name, file }: SpareFile): void {
    file.close();
    // After close(), a reopened log may be using the same names. That log deletes the leftovers itself.
    if (!this.#closed) this.#disk.remove(name);
  }
}

const ZEROS = new Uint8Array(CHUNK_BYTES);

function zeros(size: number, at: number): Uint8Array {
  return ZEROS.subarray(0, Math.min(CHUNK_BYTES, size - at));
}
