import { randomUUID } from 'node:crypto';
import { type FileHandle, open, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { createGunzip } from 'node:zlib';

export const BLOCK_BYTES = 64 << 10;
const FIRST_LINE_TIME = 30;
/** Before the name in a gzip file. */
const GZIP_HEAD = 10;

/** One of a container's log files, opened: it stays readable when it is moved, compressed or deleted. */
export class LogFile {
  /** Of the file as it was written: free for another one as soon as nobody has it open. */
  readonly inode: number;
  readonly #folder: string;
  readonly #opened: FileHandle;
  /** Of a compressed one; then `opened` is not the text itself. */
  readonly #firstAt: string | undefined;
  #text: Promise<FileHandle> | undefined;

  private constructor(folder: string, opened: FileHandle, inode: number, firstAt?: string) {
    this.#folder = folder;
    this.#opened = opened;
    this.inode = inode;
    this.#firstAt = firstAt;
  }

  /** Undefined when there is none. `path` is without the `.gz`. */
  static async open(path: string): Promise<LogFile | undefined> {
    const folder = dirname(path);
    const plain = await open(path, 'r').catch(() => undefined);
    if (plain !== undefined) return new LogFile(folder, plain, (await plain.stat()).ino);
    const packed = await open(`${path}.gz`, 'r').catch(() => undefined);
    if (packed === undefined) return undefined;
    // As `logger/files.c` writes it.
    const head = Buffer.alloc(GZIP_HEAD + 64);
    await packed.read(head, 0, head.length, 0);
    const name = head.toString('latin1', GZIP_HEAD, head.indexOf(0, GZIP_HEAD));
    const [inode = '', firstAt = ''] = name.split(' ');
    return new LogFile(folder, packed, Number(inode), firstAt);
  }

  /** Its text. A compressed file is unpacked at the first call, into a file without a name. */
  text(): Promise<FileHandle> {
    if (this.#firstAt === undefined) return Promise.resolve(this.#opened);
    this.#text ??= unpacked(this.#opened, this.#folder);
    return this.#text;
  }

  /** Whether it has this path, uncompressed. */
  async isAt(path: string): Promise<boolean> {
    if (this.#firstAt !== undefined) return false;
    return (await stat(path).catch(() => undefined))?.ino === this.inode;
  }

  /** Whether `other`, opened later, is the same file, which may have been compressed meanwhile. */
  async isSameAs(other: LogFile): Promise<boolean> {
    if (this.inode !== other.inode) return false;
    // As long as this one is open, no other file has its inode.
    if (other.#firstAt === undefined) return this.#firstAt === undefined;
    return (await this.firstAt()) === other.#firstAt;
  }

  /** The time of its first line; empty if it has none. */
  async firstAt(): Promise<string> {
    return this.#firstAt ?? (await firstTime(this.#opened));
  }

  async close(): Promise<void> {
    await this.#opened.close();
    await this.#text?.then((text) => text.close()).catch(() => undefined);
  }
}

async function firstTime(file: FileHandle): Promise<string> {
  const { buffer, bytesRead } = await file.read(
    Buffer.alloc(FIRST_LINE_TIME),
    0,
    FIRST_LINE_TIME,
    0,
  );
  return buffer.toString('latin1', 0, bytesRead);
}

async function unpacked(packed: FileHandle, folder: string): Promise<FileHandle> {
  const path = join(folder, `.unpacked-${randomUUID()}`);
  const text = await open(path, 'wx+', 0o600);
  try {
    await rm(path, { force: true }); // the container may be removed at this moment, and its folder with it
    await pipeline(bytesOf(packed), createGunzip(), async (chunks: AsyncIterable<Uint8Array>) => {
      for await (const chunk of chunks) await text.write(chunk);
    });
    return text;
  } catch (error) {
    await text.close();
    throw error;
  }
}

async function* bytesOf(file: FileHandle): AsyncGenerator<Uint8Array, void, void> {
  for (let position = 0; ; ) {
    const block = await readBlock(file, position);
    if (block.length === 0) return;
    position += block.length;
    yield block;
  }
}

export async function readBlock(
  handle: FileHandle,
  position: number,
  length = BLOCK_BYTES,
): Promise<Uint8Array> {
  // Not shared between reads: lines that were handed out are views of it.
  const buffer = Buffer.allocUnsafe(length);
  const { bytesRead } = await handle.read(buffer, 0, length, position);
  return buffer.subarray(0, bytesRead);
}
