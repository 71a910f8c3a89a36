import { closeSync, openSync, readSync, writeSync } from 'node:fs';
import { readStat, type Stat, writeStat } from '../packets.ts';

const BLOCK_BYTES = 256 * 1024;
/**
 * Size of an index entry's header, which holds the entry's length and a flag for whether the file's content must be
 * requested from the client.
 */
const HEAD_BYTES = 5;

export type IndexEntry = Readonly<{ id: number; stat: Stat; isWanted: boolean }>;

/**
 * Writes an index of a directory's entries in walk order. The next build compares against the index instead of scanning
 * the disk.
 */
export class IndexWriter {
  readonly path: string;
  readonly #file: number;
  #block = Buffer.allocUnsafe(BLOCK_BYTES);
  #used = 0;
  #written = 0;

  constructor(path: string) {
    this.path = path;
    this.#file = openSync(path, 'wx', 0o600);
  }

  /** Offset at which the next entry will start. */
  get position(): number {
    return this.#written + this.#used;
  }

  add(stat: Stat, isWanted: boolean): void {
    const entry = writeStat(stat);
    if (this.#used + HEAD_BYTES + entry.length > this.#block.length) this.flush();
    this.#block.writeUInt32LE(entry.length, this.#used);
    this.#block[this.#used + 4] = isWanted ? 1 : 0;
    entry.copy(this.#block, this.#used + HEAD_BYTES);
    this.#used += HEAD_BYTES + entry.length;
  }

  flush(): void {
    for (let at = 0; at < this.#used; )
      at += writeSync(this.#file, this.#block, at, this.#used - at);
    this.#written += this.#used;
    this.#used = 0;
  }

  close(): void {
    closeSync(this.#file);
  }
}

/**
 * Reads an index file starting at the byte offset `position`. `firstId` is the sequence number of the entry at that
 * offset.
 */
export class IndexReader {
  readonly #file: number;
  #block = Buffer.alloc(0);
  #position: number;
  #id: number;
  #next: IndexEntry | undefined;
  #hasEnded = false;

  constructor(path: string, position = 0, firstId = 0) {
    this.#file = openSync(path, 'r');
    this.#position = position;
    this.#id = firstId;
  }

  /** Returns the next entry without consuming it. */
  peek(): IndexEntry | undefined {
    if (this.#next === undefined && !this.#hasEnded) {
      this.#next = this.#read();
      this.#hasEnded = this.#next === undefined;
    }
    return this.#next;
  }

  take(): IndexEntry | undefined {
    const entry = this.peek();
    this.#next = undefined;
    return entry;
  }

  close(): void {
    closeSync(this.#file);
  }

  #read(): IndexEntry | undefined {
    if (!this.#ensureBuffered(HEAD_BYTES)) return undefined;
    const length = HEAD_BYTES + this.#block.readUInt32LE(0);
    if (!this.#ensureBuffered(length)) return undefined;
    const stat = readStat(this.#block.subarray(HEAD_BYTES, length));
    const isWanted = this.#block[4] === 1;
    this.#block = this.#block.subarray(length);
    return { id: this.#id++, stat, isWanted };
  }

  /** Buffers at least `length` bytes of the index file. Returns false if fewer bytes remain. */
  #ensureBuffered(length: number): boolean {
    while (this.#block.length < length) {
      const more = Buffer.allocUnsafe(BLOCK_BYTES);
      const count = readSync(this.#file, more, 0, more.length, this.#position);
      if (count === 0) return false;
      this.#position += count;
      this.#block = Buffer.concat([this.#block, more.subarray(0, count)]);
    }
    return true;
  }
}
