// Reads the output of `docker save`. Docker 24 and older write `ID/layer.tar`, with symbolic links for repeated layers. Newer
// versions write `blobs/sha256/DIGEST`, and the containerd image store keeps those blobs compressed. All versions list the
// files in manifest.json, which can come last.

import { readFile } from 'node:fs/promises';
import { join, posix } from 'node:path';
import type { Readable } from 'node:stream';
import { writeStreamToFile } from '../../../shared/io/write-stream.ts';
import { entriesOf } from './tar-entries.ts';

export type SavedImage = Readonly<{
  config: Buffer;
  /** The local file of each layer, by diff ID. */
  layers: ReadonlyMap<string, string>;
}>;

type Listed = Readonly<{ Config?: string; Layers?: readonly string[] | null }>;

/** Unpacks an archive with one image into `directory`. The names in the archive are never used as local paths. */
export async function readSavedImage(tar: Readable, directory: string): Promise<SavedImage> {
  const files = new Map<string, string>();
  const links = new Map<string, string>();
  let count = 0;
  for await (const { header, content } of entriesOf(tar)) {
    const { name, type, linkname } = header;
    const path = join(directory, `entry-${count++}`);
    await writeStreamToFile(path, content);
    if (type === 'file') files.set(posix.normalize(name), path);
    if (type === 'symlink') links.set(name, posix.join(posix.dirname(name), linkname ?? ''));
  }
  const pathOf = (name: string) => {
    const path = files.get(links.get(name) ?? name);
    if (path === undefined) throw new Error(`the output of "docker save" has no file "${name}"`);
    return path;
  };
  const [image] = JSON.parse(await readFile(pathOf('manifest.json'), 'utf8')) as Listed[];
  const config = await readFile(pathOf(image?.Config ?? ''));
  const { rootfs } = JSON.parse(config.toString()) as { rootfs?: { diff_ids?: string[] | null } };
  const layers = (rootfs?.diff_ids ?? []).map(
    (diffId, index) => [diffId, pathOf(image?.Layers?.[index] ?? diffId)] as const,
  );
  return { config, layers: new Map(layers) };
}
