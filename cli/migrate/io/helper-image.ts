import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { promisify } from 'node:util';
import { pack } from 'tar-stream';
import type { Engine } from '../../engine/io/engine.ts';

const run = promisify(execFile);

/** The binaries in the helper image. `cat` prints secrets, and `sleep` keeps the container running. */
export const CAT = '/usr/bin/cat';
export const SLEEP = '/usr/bin/sleep';
export const IMAGE_NAME = 'shoal-migrate';

/**
 * Imports a minimal helper image into Docker, built from two binaries of this host and their libraries. This avoids any
 * need for a registry or for an existing image with a shell.
 */
export async function importHelperImage(from: Engine): Promise<string> {
  const tar = pack();
  for (const path of await withLibraries([CAT, SLEEP])) {
    tar.entry({ name: path.slice(1), mode: 0o755 }, await readFile(path));
  }
  tar.finalize();
  const answer = await from.upload(
    `/images/create?fromSrc=-&repo=${IMAGE_NAME}`,
    Readable.from(tar as AsyncIterable<Buffer>),
  );
  const { status = '', error } = JSON.parse(answer.split('\n').at(-1) ?? '{}') as {
    status?: string;
    error?: string;
  };
  if (!status.startsWith('sha256:')) {
    throw new Error(`cannot import the helper image into Docker: ${error ?? status}`);
  }
  return status;
}

async function withLibraries(programs: readonly string[]): Promise<ReadonlySet<string>> {
  const { stdout } = await run('ldd', [...programs]);
  const libraries = stdout.matchAll(/(\/\S+) \(0x/g);
  return new Set([...programs, ...[...libraries].map(([, path = '']) => path)]);
}
