import { copyFile, mkdir, utimes } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { extract, type Header } from 'tar-stream';
import { writeStreamToFile } from '../../../shared/io/write-stream.ts';
import { windowsComponents } from '../../files/windows.ts';
import { warn } from '../../output/io/output.ts';

/**
 * Extracts the files and directories of an archive, and returns the number of entries that it skipped with a warning. It
 * creates no symbolic links, because Windows requires a privilege for that. No entry can therefore leave the directory.
 */
export async function extractOnWindows(tar: Readable, directory: string): Promise<number> {
  const extraction = new Extraction(directory);
  const entries = extract();
  let skipped = 0;
  const extractAll = async () => {
    for await (const entry of entries) {
      const reason = await extraction.add(entry.header, entry as AsyncIterable<Buffer>);
      entry.resume();
      if (reason === undefined) continue;
      warn(`skipped ${JSON.stringify(entry.header.name)}: ${reason}`);
      skipped += 1;
    }
  };
  await Promise.all([extractAll(), pipeline(tar, entries)]);
  return skipped;
}

class Extraction {
  readonly #directory: string;
  /** The paths that were created, by their lower-case form. */
  readonly #created = new Map<string, string>();

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Creates an entry, or returns the reason to skip it. */
  async add(header: Header, content: AsyncIterable<Buffer>): Promise<string | undefined> {
    const { name, type, linkname, mtime } = header;
    const path = this.#pathOf(name);
    if (path === undefined) return 'the name is not valid on Windows';
    if (type === 'directory') {
      await mkdir(path, { recursive: true });
      return undefined;
    }
    if (type !== 'file' && type !== 'link')
      return 'only files and directories are copied to Windows';
    if ((this.#created.get(path.toLowerCase()) ?? path) !== path)
      return 'the name of another file differs only in case';
    await mkdir(dirname(path), { recursive: true });
    if (type === 'link') {
      const original = this.#pathOf(linkname ?? '');
      if (original === undefined || this.#created.get(original.toLowerCase()) !== original)
        return 'it is a hard link to a file that was skipped';
      await copyFile(original, path);
    } else await writeStreamToFile(path, content);
    if (mtime !== undefined) await utimes(path, mtime, mtime);
    this.#created.set(path.toLowerCase(), path);
    return undefined;
  }

  #pathOf(name: string): string | undefined {
    const components = windowsComponents(name);
    return components && join(this.#directory, ...components);
  }
}
