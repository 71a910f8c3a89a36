import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import type { ExecutionContext } from 'ava';

/** Copies one of a program's shared libraries to a directory for `LD_LIBRARY_PATH`. `update` replaces the copy as dpkg does. */
export function updatableLibrary(t: ExecutionContext, program: string, name: string) {
  const listed = execFileSync('ldd', [program], { encoding: 'utf8' }).split(/\s+/);
  const original = listed.find((word) => word.endsWith(`/${name}`));
  if (original === undefined) throw new Error(`${program} does not use ${name}`);
  const directory = mkdtempSync(`${tmpdir()}/shoal-library-`);
  t.teardown(() => rmSync(directory, { recursive: true }));
  const path = `${directory}/${name}`;
  const update = () => {
    copyFileSync(original, `${path}.new`);
    renameSync(`${path}.new`, path);
  };
  update();
  return { directory, path, update };
}
