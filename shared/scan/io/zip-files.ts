import { buffer } from 'node:stream/consumers';
import { openPromise } from 'yauzl';
import { messageOf } from '../../errors.ts';

const MAX_FILES = 5_000_000;
/** yauzl rejects a file whose content exceeds its declared size. */
const MAX_FILE_BYTES = 64 << 20;

/** Yields the files of a zip archive one at a time. Throws if the archive is corrupt or exceeds a limit. */
export async function* zipFiles(path: string): AsyncGenerator<{ name: string; content: Buffer }> {
  try {
    const zip = await openPromise(path);
    for await (const entry of zip.eachEntry()) {
      if (zip.entryCount > MAX_FILES) throw new Error('it has too many files');
      const { fileName: name, compressedSize, uncompressedSize } = entry;
      if (name.endsWith('/')) continue;
      if (Math.max(compressedSize, uncompressedSize) > MAX_FILE_BYTES)
        throw new Error(`${name} is too large`);
      yield { name, content: await buffer(await zip.openReadStreamPromise(entry)) };
    }
  } catch (cause) {
    throw new Error(
      `${path} is a damaged or unsupported zip (${messageOf(cause)}): download it again`,
      { cause },
    );
  }
}
