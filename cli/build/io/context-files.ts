// Lists and reads a build context. It uses synchronous calls, because the thread pool makes small files ten times slower.

import {
  closeSync,
  lstatSync,
  openSync,
  readdirSync,
  readSync,
  realpathSync,
  type Stats,
} from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join, sep } from 'node:path';
import type { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { setImmediate } from 'node:timers/promises';
import type { ContextEntry } from '../../../shared/docker/api/service-images.ts';
import { decodeIgnoreFile, parseIgnore } from '../../../shared/docker/dockerignore.ts';
import { committedMode } from '../../../shared/shipped/committed.ts';
import { linkTargetOf, modeOf, slashed } from '../../files/io/local-system.ts';
import { noteRead } from '../../files/io/read-observer.ts';
import { tarOf } from '../../files/io/tar-entry.ts';
import type { BuildOptions } from '../build-options.ts';
import { checkContext, type Dockerfile } from './build-files.ts';

export type ContextFile = Readonly<{ entry: ContextEntry; content: Iterable<Uint8Array> }>;

type Modes = Pick<BuildOptions, 'isCommitted'>;

const BLOCK_BYTES = 1 << 20;
/** The longest time for which reading delays signals and the connection. */
const TURN_MS = 20;

type ContextFilter = Readonly<{
  ignores(path: string): boolean;
  /** Reports whether an ignored directory must still be traversed, because a path under it can be included. */
  looksInto(directory: string): boolean;
  /** Returns the text that replaces the content of a file, if any. */
  replacementOf(path: string): string | undefined;
}>;

/** Packs a build context as `docker build` does. */
export async function contextTar(
  directory: string,
  dockerfile?: Dockerfile,
  modes: Modes = {},
): Promise<Readable> {
  const files = await filesToSend(directory, dockerfile, modes);
  return tarOf(async (tar) => {
    for (const { entry, content } of files) {
      const [name, type, mode, seconds, size, linkname] = entry;
      const header = { name, type, mode, mtime: new Date(seconds * 1000), size, uid: 0, gid: 0 };
      if (type === 'file') await pipeline(inTurns(content), tar.entry(header));
      else tar.entry({ ...header, ...(type === 'symlink' && { linkname }) });
    }
  });
}

/** Like `contextFiles`, with the modes that the build gets. */
export async function filesToSend(
  directory: string,
  dockerfile: Dockerfile | undefined,
  modes: Modes,
): Promise<Iterable<ContextFile>> {
  const files = await contextFiles(directory, dockerfile);
  return Iterator.from(files).map(committedFile(directory, modes));
}

/** Returns a function that gives a file of a context the mode of its commit, so that the checkout's umask does not change the image. */
export function committedFile(
  directory: string,
  { isCommitted }: Modes,
): (file: ContextFile) => ContextFile {
  let root: string | undefined;
  return (file) => {
    const [name, type, mode, ...rest] = file.entry;
    if (isCommitted === undefined) return file;
    root ??= realpathSync(directory);
    if (!isCommitted(join(root, name))) return file;
    const committed = committedMode(type === 'symlink' ? 'link' : type, mode);
    return { ...file, entry: [name, type, committed, ...rest] };
  };
}

let turnEndMs = 0;

/** Yields the items of a synchronous reader, and lets the event loop run in between. */
export async function* inTurns<T>(items: Iterable<T>): AsyncGenerator<T> {
  for (const item of items) {
    yield item;
    if (performance.now() < turnEndMs) continue;
    await setImmediate();
    turnEndMs = performance.now() + TURN_MS;
  }
}

/** Lists a build context for one pass, omitting the paths that `.dockerignore` excludes. */
export async function contextFiles(
  directory: string,
  dockerfile?: Dockerfile,
  maxDepth = Infinity,
): Promise<Iterable<ContextFile>> {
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
  return (function* () {
    yield* filesIn(directory, '', chosen, maxDepth);
    if (name === undefined || content === undefined) return;
    yield madeFile(name, content);
    // The two added files exclude themselves, so that COPY does not see them.
    const excluding = `${patterns}\n${name}\n${name}.dockerignore\n`;
    yield madeFile(`${name}.dockerignore`, Buffer.from(excluding));
  })();
}

async function optionalText(path: string): Promise<string | undefined> {
  try {
    return decodeIgnoreFile(await readFile(path), path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    return undefined;
  }
}

function* filesIn(
  root: string,
  path: string,
  rules: ContextFilter,
  depth: number,
): Generator<ContextFile> {
  // The path is normalized once per directory instead of twice per file.
  const directory = join(root, path, sep);
  noteRead(directory);
  for (const name of readdirSync(directory).sort()) {
    const here = path === '' ? name : `${path}/${name}`;
    const isIgnored = rules.ignores(here);
    if (isIgnored && !rules.looksInto(here)) continue;
    const file = lstatSync(directory + name);
    const text = rules.replacementOf(here);
    if (text !== undefined) yield madeFile(here, Buffer.from(text), modeOf(file), secondsOf(file));
    else if (!isIgnored) yield* localFile(here, directory + name, file);
    if (file.isDirectory() && depth > 1) yield* filesIn(root, here, rules, depth - 1);
  }
}

const secondsOf = ({ mtimeMs }: Stats): number => Math.max(0, Math.floor(mtimeMs / 1000));

function madeFile(name: string, bytes: Uint8Array, mode = 0o644, seconds = 0): ContextFile {
  return { entry: [name, 'file', mode, seconds, bytes.length, ''], content: [bytes] };
}

/** Yields nothing for a socket, a pipe or a device, which has no content to send. */
function* localFile(name: string, path: string, file: Stats): Generator<ContextFile> {
  const [mode, seconds] = [modeOf(file), secondsOf(file)];
  if (file.isDirectory()) yield { entry: [name, 'directory', mode, seconds, 0, ''], content: [] };
  else if (file.isSymbolicLink()) {
    yield { entry: [name, 'symlink', mode, seconds, 0, String(linkTargetOf(path))], content: [] };
  } else if (file.isFile()) {
    noteRead(path);
    yield {
      entry: [name, 'file', mode, seconds, file.size, ''],
      content: blocksOf(path, file.size),
    };
  }
}

/** Reads only `size` bytes, because a file such as a log can grow in the meantime. */
function* blocksOf(path: string, size: number): Generator<Uint8Array> {
  if (size === 0) return;
  const descriptor = openSync(path, 'r');
  try {
    for (let left = size; left > 0; ) {
      const block = Buffer.allocUnsafe(Math.min(left, BLOCK_BYTES));
      const count = readSync(descriptor, block);
      if (count === 0) throw new Error(`${path} has shrunk while it was read: try again`);
      left -= count;
      yield block.subarray(0, count);
    }
  } finally {
    closeSync(descriptor);
  }
}
