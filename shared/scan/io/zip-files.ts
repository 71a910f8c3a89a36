// A database has hundreds of thousands of small files. yauzl's streams and asynchronous reads would take ten times as long
// for them, so yauzl only parses the archive.

import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { crc32, inflateRawSync } from 'node:zlib';
import { fromRandomAccessReaderPromise, RandomAccessReader } from 'yauzl';
import { messageOf } from '../../errors.ts';

const MAX_FILES = 5_000_000;
const MAX_FILE_BYTES = 64 << 20;

/** Yields the files of a zip archive one at a time. Throws if the archive is corrupt or exceeds a limit. */
export async function* zipFiles(path: string): AsyncGenerator<{ name: string; content: Buffer }> {
  const file = openSync(path, 'r');
  try {
    // yauzl validates the names that it decodes as paths for an extraction, which does not happen here.
    const zip = await fromRandomAccessReaderPromise(new FileReader(file), fstatSync(file).size, {
      decodeStrings: false,
    });
    if (zip.entryCount > MAX_FILES) throw new Error('it has too many files');
    for await (const entry of zip.eachEntry()) {
      const { compressedSize, uncompressedSize } = entry;
      const name = entry.fileNameRaw.toString();
      if (name.endsWith('/')) continue;
      if (Math.max(compressedSize, uncompressedSize) > MAX_FILE_BYTES)
        throw new Error(`${name} is too large`);
      if (!entry.canDecodeFileData())
        throw new Error(`${name} is encrypted, or has an unknown compression method`);
      const { fileDataStart } = await zip.readLocalFileHeaderPromise(entry, { minimal: true });
      const data = Buffer.alloc(compressedSize);
      readSync(file, data, 0, compressedSize, fileDataStart);
      const maxOutputLength = Math.max(1, uncompressedSize);
      const content =
        entry.compressionMethod === 0 ? data : inflateRawSync(data, { maxOutputLength });
      if (crc32(content) !== entry.crc32) throw new Error(`${name} has a wrong checksum`);
      yield { name, content };
    }
  } catch (cause) {
    const why = messageOf(cause);
    throw new Error(`${path} is a damaged or unsupported zip (${why}): download it again`, {
      cause,
    });
  } finally {
    closeSync(file);
  }
}

class FileReader extends RandomAccessReader {
  readonly #file: number;

  constructor(file: number) {
    super();
    this.#file = file;
  }

  override read(
    into: Buffer,
    offset: number,
    length: number,
    position: number,
    done: (error: Error | null, bytesRead?: number) => void,
  ): void {
    // A corrupt position throws, which must not reach yauzl's callbacks as an exception.
    Promise.resolve()
      .then(() => readSync(this.#file, into, offset, length, position))
      .then((bytesRead) => done(null, bytesRead), done);
  }
}
