import type { Readable } from 'node:stream';
import { extract, type Header } from 'tar-stream';

type TarEntry = Readonly<{ header: Header; content: AsyncIterable<Buffer> }>;

/** Yields the entries of a tar stream. The caller must read the content of each entry. Destroys `tar` when it stops. */
export async function* entriesOf(tar: Readable): AsyncGenerator<TarEntry> {
  const entries = extract();
  tar.on('error', (error) => entries.destroy(error)).pipe(entries);
  try {
    for await (const entry of entries) {
      yield { header: entry.header, content: entry as AsyncIterable<Buffer> };
    }
  } finally {
    tar.destroy();
  }
}
