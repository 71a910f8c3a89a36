import { randomUUID } from 'node:crypto';
import { type FileHandle, open, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { createGunzip } from 'node:zlib';

export const BLOCK_BYTES = 64 << 10;
const FIRST_LINE_TIME = 30;
/** Size of the gzip header before the file name field. */
const GZIP_HEAD = 10;

/** An open log file. It stays readable after it is rotated, compressed or deleted. */
export class LogFile {
  /** Inode of the uncompressed file. It can be reused once that file is deleted and closed. */
  readonly inode: number;
  readonly #directory: string;
  readonly #opened: FileHandle;
  /** Timestamp of the first line. It is set only for a compressed file, in which case `#opened` contains gzip data. */
  readonly #firstAt: string | undefined;
  #text: Promise<FileHandle> | undefined;

  private constructor(directory: string, opened: FileHandle, inode: number, firstAt?: string) {
    this.#directory = directory;
    this.#opened = opened;
    this.inode = inode;
    this.#firstAt = firstAt;
  }

  /** Opens `path`, or `path.gz` if that does not exist. Returns undefined if neither exists. */
  static async open(path: string): Promise<LogFile | undefined> {
    const directory = dirname(path);
    const plain = await open(path, 'r').catch(() => undefined);
    if (plain !== undefined) return new LogFile(directory, plain, (await plain.stat()).ino);
    const packed = await open(`${path}.gz`, 'r').catch(() => undefined);
    if (packed === undefined) return undefined;
    // When the log helper (`native/logger/files.c`) compresses a log file, it stores the original inode and the first line's
    // timestamp in the name field of the gzip header.
    const head = Buffer.alloc(GZIP_HEAD + 64);
    await packed.read(head, 0, head.length, 0);
    const name = head.toString('latin1', GZIP_HEAD, head.indexOf(0, GZIP_HEAD));
    const [inode = '', firstAt = ''] = name.split(' ');
    return new LogFile(directory, packed, Number(inode), firstAt);
  }

  /**
   * Returns a handle to the uncompressed contents. The first call decompresses a gzip file into an unlinked temporary
   * file.
   */
  text(): Promise<FileHandle> {
    if (this.#firstAt === undefined) return Promise.resolve(this.#opened);
    this.#text ??= unpackToTemporary(this.#opened, this.#directory);
    return this.#text;
  }

  /** Reports whether this file is uncompressed and currently at `path`. */
  async isAt(path: string): Promise<boolean> {
    if (this.#firstAt !== undefined) return false;
    return (await stat(path).catch(() => undefined))?.ino === this.inode;
  }

  /** Reports whether `other`, which was opened later, is the same file. It may have been compressed in the meantime. */
  async isSameAs(other: LogFile): Promise<boolean> {
    if (this.inode !== other.inode) return false;
    // While this file is open, no other file can have its inode.
    if (other.#firstAt === undefined) return this.#firstAt === undefined;
    return (await this.firstAt()) === other.#firstAt;
  }

  /** Returns the timestamp of the first line, or an empty string if the file is empty. */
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

async function unpackToTemporary(packed: FileHandle, directory: string): Promise<FileHandle> {
  const path = join(directory, `.unpacked-${randomUUID()}`);
  const text = await open(path, 'wx+', 0o600);
  try {
    await rm(path, { force: true }); // The container's directory may be removed concurrently.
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
  // Allocate a buffer per read, because returned lines are views into it.
  const buffer = Buffer.allocUnsafe(length);
  const { bytesRead } = await handle.read(buffer, 0, length, position);
  return buffer.subarray(0, bytesRead);
}
