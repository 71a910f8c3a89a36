import { lstat, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import type { Pack } from 'tar-stream';
import { parseIgnore } from '../../../shared/docker/dockerignore.ts';
import { modeOf, slashed } from '../../files/io/local-system.ts';
import { addEntry, tarOf } from '../../files/io/tar-entry.ts';
import { checkContext, type Dockerfile } from './build-files.ts';

type ContextFilter = Readonly<{
  ignores(path: string): boolean;
  /** Reports whether an ignored directory must still be traversed, because a path under it can be included. */
  looksInto(directory: string): boolean;
  /** Returns the text that replaces the content of a file, if any. */
  replacementOf(path: string): string | undefined;
}>;

/** Packs a build context as `docker build` does, omitting the paths that `.dockerignore` excludes. */
export async function contextTar(directory: string, dockerfile?: Dockerfile): Promise<Readable> {
  await checkContext(directory);
  const { name, ignorePath, content } = dockerfile ?? {};
  const own = ignorePath === undefined ? undefined : await optionalText(ignorePath);
  const text = own ?? (await optionalText(join(directory, '.dockerignore'))) ?? '';
  const ignoreName = own === undefined ? '.dockerignore' : `${name}.dockerignore`;
  // On Windows, a backslash in a pattern separates directories. The daemon applies the patterns again, on Linux.
  const patterns = slashed(text);
  const rules = parseIgnore(patterns, 'cli');
  // The daemon needs the Dockerfile and the ignore files even if they are ignored. It keeps ignored ones out of the
  // image.
  const always = new Set(name === undefined ? [] : [name, `${name}.dockerignore`, '.dockerignore']);
  const chosen: ContextFilter = {
    ignores: (path) => !always.has(path) && rules.isIgnored(path),
    looksInto: (path) =>
      !rules.canSkip(path) || [...always].some((each) => each.startsWith(`${path}/`)),
    replacementOf: (path) => (path === ignoreName && patterns !== text ? patterns : undefined),
  };
  return tarOf(async (tar) => {
    await addDirectory(tar, directory, '', chosen);
    if (name === undefined || content === undefined) return;
    const header = { mode: 0o644, mtime: new Date(0) };
    tar.entry({ ...header, name }, Buffer.from(content));
    // The two added files exclude themselves, so that COPY does not see them.
    const excluding = `${patterns}\n${name}\n${name}.dockerignore\n`;
    tar.entry({ ...header, name: `${name}.dockerignore` }, excluding);
  });
}

export function noFiles(): Readable {
  return Readable.from([]);
}

async function optionalText(path: string): Promise<string | undefined> {
  try {
    return await readFile(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    return undefined;
  }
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
