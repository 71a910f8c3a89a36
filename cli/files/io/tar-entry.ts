import { createReadStream, type Stats } from 'node:fs';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { type Header, type Pack, pack } from 'tar-stream';
import { linkTargetOf, modeOf } from './local-system.ts';

/** Returns a tar stream that `fill` produces on demand. If `fill` rejects, the stream fails with that error. */
export function tarOf(fill: (tar: Pack) => Promise<void>): Readable {
  const tar = pack();
  fill(tar).then(
    () => tar.finalize(),
    (error: Error) => tar.destroy(error),
  );
  return Readable.from(tar as AsyncIterable<Buffer>);
}

/** Adds a local file, directory or symbolic link to the archive as `name`, owned by root. */
export async function addEntry(tar: Pack, name: string, path: string, file: Stats): Promise<void> {
  const headers: Partial<Header> & { name: string } = {
    name,
    mode: modeOf(file),
    mtime: file.mtime,
    uid: 0,
    gid: 0,
  };
  if (file.isDirectory()) tar.entry({ ...headers, type: 'directory' });
  else if (file.isSymbolicLink()) {
    tar.entry({ ...headers, type: 'symlink', linkname: linkTargetOf(path).toString() });
  } else if (file.isFile()) {
    const entry = tar.entry({ ...headers, size: file.size });
    // Read only as many bytes as the tar header declares, because a file such as a log can grow in the meantime.
    const bytes =
      file.size === 0 ? Readable.from([]) : createReadStream(path, { end: file.size - 1 });
    await pipeline(bytes, entry);
  }
  // Sockets, pipes and devices are skipped, because they have no content to send.
}
