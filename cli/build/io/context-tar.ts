import { lstat, readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import type { Pack } from 'tar-stream';
import { parseIgnore } from '../../../shared/docker/dockerignore.ts';
import { modeOf, slashed } from '../../files/io/local-system.ts';
import { addEntry, tarOf } from '../../files/io/tar-entry.ts';

type ContextFilter = Readonly<{
  ignores(path: string): boolean;
  /** Reports whether an ignored directory must still be traversed, because a path under it can be included. */
  looksInto(directory: string): boolean;
  /** Returns the text that replaces the content of a file, if any. */
  replacementOf(path: string): string | undefined;
}>;

/** Packs a build context as `docker build` does, omitting the paths that `.dockerignore` excludes. */
export async function contextTar(directory: string, dockerfile: string): Promise<Readable> {
  if (!(await stat(directory)).isDirectory())
    throw new Error(`build context ${directory} is not a directory`);
  const ignore = await firstFile(directory, [`${dockerfile}.dockerignore`, '.dockerignore']);
  // On Windows, a backslash in a pattern separates directories. The daemon applies the patterns again, on Linux.
  const patterns = slashed(ignore?.text ?? '');
  const rules = parseIgnore(patterns, 'cli');
  // The daemon needs the Dockerfile and the ignore files even if they are ignored. It keeps ignored ones out of the
  // image.
  const always = new Set([dockerfile, `${dockerfile}.dockerignore`, '.dockerignore']);
  const chosen: ContextFilter = {
    ignores: (path) => !always.has(path) && rules.isIgnored(path),
    looksInto: (path) =>
      !rules.canSkip(path) || [...always].some((each) => each.startsWith(`${path}/`)),
    replacementOf: (path) =>
      path === ignore?.name && patterns !== ignore.text ? patterns : undefined,
  };
  return tarOf((tar) => addDirectory(tar, directory, '', chosen));
}

export function noFiles(): Readable {
  return Readable.from([]);
}

async function firstFile(
  directory: string,
  names: readonly string[],
): Promise<Readonly<{ name: string; text: string }> | undefined> {
  for (const name of names) {
    try {
      return { name, text: await readFile(join(directory, name), 'utf8') };
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
  return undefined;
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
    const text = rules.replacementOf(here);
    if (text !== undefined) tar.entry({ name: here, mode: modeOf(file), mtime: file.mtime }, text);
    else if (!isIgnored) await addEntry(tar, here, join(root, here), file);
    if (file.isDirectory()) await addDirectory(tar, root, here, rules);
  }
}
