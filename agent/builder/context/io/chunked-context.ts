// Decodes the formats of `shared/docker/api/service-images.ts`.
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { type Pack, pack } from 'tar-stream';
import {
  type ContextEntry,
  MAX_CHUNK_BYTES,
} from '../../../../shared/docker/api/service-images.ts';
import { ShoalError } from '../../../../shared/errors.ts';

const LENGTH_BYTES = 4;
/** Allows for a path and a link target of 4 KiB each, even if every character is escaped. */
const MAX_LINE_BYTES = 64 * 1024;
const NEWLINE = 0x0a;

/** Yields the chunks of an upload, in which each chunk follows its length as a 32-bit big-endian integer. */
export async function* framedChunks(body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  await using reader = new ByteReader(body);
  while (await reader.hasMore()) {
    const length = (await reader.bytes(LENGTH_BYTES)).readUInt32BE();
    if (length > MAX_CHUNK_BYTES) throw invalid(`a chunk exceeds ${MAX_CHUNK_BYTES} bytes`);
    yield await reader.bytes(length);
  }
}

/** Returns the tar archive that the index and the file data of a context describe. */
export async function* contextArchive(
  index: AsyncIterable<Uint8Array>,
  data: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const tar = pack();
  // tar-stream applies backpressure only to the contents of files, so an index of empty files would fill the memory.
  let isRead = Promise.resolve();
  addEntries(tar, index, data, () => isRead).then(
    () => tar.finalize(),
    (error: Error) => tar.destroy(error),
  );
  let [parts, bytes] = [[] as Buffer[], 0];
  for await (const part of tar as AsyncIterable<Buffer>) {
    parts.push(part);
    bytes += part.length;
    if (bytes < MAX_CHUNK_BYTES) continue;
    const { promise, resolve } = Promise.withResolvers<void>();
    isRead = promise;
    try {
      yield Buffer.concat(parts);
    } finally {
      resolve();
    }
    [parts, bytes] = [[], 0];
  }
  yield Buffer.concat(parts);
}

async function addEntries(
  tar: Pack,
  index: AsyncIterable<Uint8Array>,
  data: AsyncIterable<Uint8Array>,
  waitForReader: () => Promise<void>,
): Promise<void> {
  await using lines = new ByteReader(index);
  await using contents = new ByteReader(data);
  while (await lines.hasMore()) {
    const [name, type, mode, seconds, size, linkname] = parseEntry(await lines.line());
    const header = { name, type, mode, mtime: new Date(seconds * 1000), size, linkname };
    await waitForReader();
    // A stream for each small file would take most of the time of a cached build.
    if (size > MAX_CHUNK_BYTES)
      await pipeline(Readable.from(contents.parts(size)), tar.entry(header));
    else {
      const content = await contents.bytes(size);
      await new Promise((resolve) => tar.entry(header, content, resolve));
    }
  }
  if (await contents.hasMore()) throw invalid('it has more data than its index lists');
}

function parseEntry(line: string): ContextEntry {
  let entry: unknown;
  try {
    entry = JSON.parse(line);
  } catch (cause) {
    throw invalid('a line of its index is not JSON', cause);
  }
  const [name, type, mode, mtime, size, linkname] = Array.isArray(entry) ? entry : [];
  const isValid =
    typeof name === 'string' &&
    typeof linkname === 'string' &&
    ['file', 'directory', 'symlink'].includes(type) &&
    [mode, mtime, size].every(Number.isSafeInteger) &&
    (type === 'file' ? size >= 0 : size === 0);
  if (!isValid) throw invalid('a line of its index is not [name, type, mode, mtime, size, link]');
  return [name, type, mode & 0o7777, mtime, size, linkname];
}

/** Reads a stream in parts of a given length. */
class ByteReader {
  readonly #source: AsyncIterator<Uint8Array>;
  #rest: Uint8Array = new Uint8Array();

  constructor(source: AsyncIterable<Uint8Array>) {
    this.#source = source[Symbol.asyncIterator]();
  }

  async hasMore(): Promise<boolean> {
    while (this.#rest.length === 0) {
      const next = await this.#source.next();
      if (next.done) return false;
      this.#rest = next.value;
    }
    return true;
  }

  async *parts(length: number): AsyncGenerator<Uint8Array> {
    for (let left = length; left > 0; ) {
      if (!(await this.hasMore())) throw invalid('it is truncated');
      const part = this.#take(left);
      left -= part.length;
      yield part;
    }
  }

  async bytes(length: number): Promise<Buffer> {
    return Buffer.concat(await Array.fromAsync(this.parts(length)));
  }

  async line(): Promise<string> {
    let line = Buffer.alloc(0);
    while (line.at(-1) !== NEWLINE) {
      if (!(await this.hasMore())) throw invalid('it is truncated');
      line = Buffer.concat([
        line,
        this.#take(this.#rest.indexOf(NEWLINE) + 1 || this.#rest.length),
      ]);
      if (line.length > MAX_LINE_BYTES) throw invalid('a line of its index is too long');
    }
    return line.toString();
  }

  #take(maxLength: number): Uint8Array {
    const part = this.#rest.subarray(0, maxLength);
    this.#rest = this.#rest.subarray(part.length);
    return part;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#source.return?.();
  }
}

function invalid(reason: string, cause?: unknown): ShoalError {
  return new ShoalError('invalid-argument', `invalid build context: ${reason}`, { cause });
}
