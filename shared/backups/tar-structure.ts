import { damaged } from './format.ts';

const BLOCK = 512;
/** The limit of the file tool's unpacker. */
const MAX_EXTENDED_HEADER_BYTES = 1 << 20;
/** The types that a volume's backup has: file, hard link, symlink, character and block device, directory and FIFO. */
const ENTRY_TYPES = /^[0-6]$/;
/** The block size of a replicated volume, and the bytes for which it has one inode. */
const EXT4 = { blockBytes: 4096, bytesPerInode: 8192 };
const TOP = 'data/';

/**
 * Checks the structure of a volume's tar archive while it is streamed, in constant memory. The methods throw a
 * BackupFileError if a restore would reject the archive.
 */
export class TarStructureCheck {
  /** Receives the next header, or the records of an extended header. */
  #buffer = Buffer.alloc(BLOCK);
  #filled = 0;
  /** Size of the records in `#buffer`, or undefined if it receives a header. */
  #recordBytes: number | undefined;
  #records = new Map<string, string>();
  #contentLeft = 0;
  #entries = 0;
  #zeroBlocks = 0;
  #blocks = 0;

  /** The part of a replicated volume that the entries so far would use, by their blocks or by their inodes. */
  get spaceBytes(): number {
    return Math.max(this.#blocks * EXT4.blockBytes, this.#entries * EXT4.bytesPerInode);
  }

  add(chunk: Uint8Array): void {
    for (let at = 0; at < chunk.length; ) {
      const skipped = Math.min(this.#contentLeft, chunk.length - at);
      this.#contentLeft -= skipped;
      at += skipped;
      const part = chunk.subarray(at, at + this.#buffer.length - this.#filled);
      this.#buffer.set(part, this.#filled);
      this.#filled += part.length;
      at += part.length;
      if (this.#filled === this.#buffer.length) this.#consumeBuffer();
    }
  }

  /** Call it after the last chunk. */
  end(): void {
    if (this.#zeroBlocks < 2 || this.#filled > 0) throw damaged('the archive is truncated');
    if (this.#entries === 0) throw damaged('the archive has no entries');
  }

  #consumeBuffer(): void {
    if (this.#recordBytes === undefined) this.#readHeader(this.#buffer);
    else {
      this.#readRecords(this.#buffer.toString('latin1', 0, this.#recordBytes));
      this.#recordBytes = undefined;
    }
    const wanted = padded(this.#recordBytes ?? BLOCK);
    if (wanted !== this.#buffer.length) this.#buffer = Buffer.alloc(wanted);
    this.#filled = 0;
  }

  #readHeader(header: Buffer): void {
    if (header.every((byte) => byte === 0)) {
      if (this.#records.size > 0) throw this.#invalid('is missing');
      this.#zeroBlocks++;
      return;
    }
    if (this.#zeroBlocks > 0) throw this.#invalid('follows the end of the archive');
    const field = (start: number, length: number) =>
      header.toString('latin1', start, start + length).split('\0', 1)[0] ?? '';
    const sum = header.reduce((all, byte, at) => all + (at >= 148 && at < 156 ? 0x20 : byte), 0);
    if (Number.parseInt(field(148, 8), 8) !== sum) throw this.#invalid('has a wrong checksum');
    const size = Number(this.#records.get('size') ?? Number.parseInt(field(124, 12), 8));
    if (!Number.isSafeInteger(size) || size < 0) throw this.#invalid('has an invalid size');
    const type = field(156, 1);
    if (type === 'x') {
      if (size === 0 || size > MAX_EXTENDED_HEADER_BYTES)
        throw this.#invalid('has an invalid extended header');
      this.#recordBytes = size;
      return;
    }
    if (!ENTRY_TYPES.test(type)) throw this.#invalid('has an unknown type');
    const name = this.#records.get('GNU.sparse.name') ?? this.#records.get('path') ?? field(0, 100);
    const isInside = name.startsWith(TOP) && !name.split('/').includes('..');
    if (this.#entries === 0 ? name !== TOP : !isInside)
      throw this.#invalid(`is not under "${TOP}"`);
    this.#entries++;
    this.#blocks += Math.ceil(size / EXT4.blockBytes);
    this.#records.clear();
    this.#contentLeft = padded(size);
  }

  /** Parses pax records, which have the form `LENGTH KEY=VALUE` and end with a newline. */
  #readRecords(text: string): void {
    this.#records.clear();
    for (let at = 0; at < text.length; ) {
      const length = Number.parseInt(text.slice(at, at + 8), 10);
      const [, key, value = ''] = /^\d+ ([^=]*)=(.*)\n$/s.exec(text.slice(at, at + length)) ?? [];
      if (key === undefined || at + length > text.length)
        throw this.#invalid('has an invalid extended header');
      this.#records.set(key, value);
      at += length;
    }
  }

  #invalid(why: string): Error {
    return damaged(`entry ${this.#entries + 1} of the archive ${why}`);
  }
}

function padded(bytes: number): number {
  return Math.ceil(bytes / BLOCK) * BLOCK;
}
