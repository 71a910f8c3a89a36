import { createHash } from 'node:crypto';
import { pipeline } from 'node:stream/promises';
import { extract } from 'tar-stream';

/** Maps each path in a volume's archive to a digest of the entry's type, owner, mode and content. */
export type ArchiveIndex = ReadonlyMap<string, string>;

/** Indexes a tar archive whose only top-level entry is the volume's directory. */
export async function indexArchive(tar: AsyncIterable<Uint8Array>): Promise<ArchiveIndex> {
  const index = new Map<string, string>();
  const entries = extract();
  const read = async () => {
    for await (const entry of entries) {
      const { name, type, mode = 0, uid, gid, linkname, devmajor, devminor } = entry.header;
      const hash = createHash('sha256');
      const detail =
        type === 'symlink' ? linkname : /device/.test(type ?? '') && [devmajor, devminor];
      hash.update(JSON.stringify([type, mode & 0o7777, uid, gid, detail]));
      for await (const chunk of entry) hash.update(chunk as Uint8Array);
      // Two archives may store the content of hard-linked files under different names.
      const linked = type === 'link' ? index.get(pathIn(linkname ?? '')) : undefined;
      index.set(pathIn(name), linked ?? hash.digest('base64'));
    }
  };
  await Promise.all([pipeline(tar, entries), read()]);
  return index;
}

/** Returns a digest of all entries, which does not depend on their order or their modification times. */
export function digestOf(index: ArchiveIndex): string {
  const hash = createHash('sha256');
  for (const path of [...index.keys()].sort()) hash.update(`${path}\0${index.get(path)}\0`);
  return hash.digest('hex');
}

/** Returns the paths that only one archive has, or that differ. */
export function changedPaths(original: ArchiveIndex, copy: ArchiveIndex): string[] {
  return [
    ...[...original.keys()].filter((path) => original.get(path) !== copy.get(path)),
    ...[...copy.keys()].filter((path) => !original.has(path)),
  ];
}

const pathIn = (name: string) => `/${name.split('/').slice(1).filter(Boolean).join('/')}`;
