import { lstat, readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import type { Pack } from 'tar-stream';
import { parseIgnore } from '../../../shared/docker/dockerignore.ts';
import { addEntry, tarOf } from '../../files/io/tar-entry.ts';

type ContextFilter = Readonly<{
  ignores(path: string): boolean;
  /** Reports whether an ignored directory must still be traversed, because a path under it can be included. */
  looksInto(directory: string): boolean;
}>;

/** Packs a build context as `docker build` does, omitting the paths that `.dockerignore` excludes. */
export async function contextTar(directory: string, dockerfile: string): Promise<Readable> {
  if (!(await stat(directory)).isDirectory())
    throw new Error(`build context ${directory} is not a directory`);
  const ignore = await firstText([
    join(directory, `${dockerfile}.dockerignore`),
    join(directory, '.dockerignore'),
  ]);
  const rules = parseIgnore(ignore, 'cli');
  // The daemon needs the Dockerfile and the ignore files even if they are ignored. It keeps ignored ones out of the
  // image.
  const always = new Set([dockerfile, `${dockerfile}.dockerignore`, '.dockerignore']);
  const chosen: ContextFilter = {
    ignores: (path) => !always.has(path) && rules.isIgnored(path),
    looksInto: (path) =>
      !rules.canSkip(path) || [...always].some((each) => each.startsWith(`${path}/`)),
  };
  return tarOf((tar) => addDirectory(tar, directory, '', chosen));
}

export function noFiles(): Readable {
  return Readable.from([]);
}

async function firstText(paths: readonly string[]): Promise<string> {
  for (const path of paths) {
    try {
      return await readFile(path, 'utf8');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
  return '';
}

async function addDirectory(
  tar: Pack,
  root: string,
  path: string,
  rules: ContextFilter,
): Promise<void> {
  for (const name of (await readdir(join(root, path))).sort()) {
    const here = path === '' ? name : `${path}/${name}`;
    const isIgnored = rules.ignores(here);
    if (isIgnored && !rules.looksInto(here)) continue;
    const file = await lstat(join(root, here));
    if (!isIgnored) await addEntry(tar, here, join(root, here), file);
    if (file.isDirectory()) await addDirectory(tar, root, here, rules);
  }
}
