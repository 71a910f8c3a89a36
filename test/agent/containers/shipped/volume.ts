// The volume of a bind in a temporary directory.

import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import {
  compareVolume,
  seedVolume,
} from '../../../../agent/containers/shipped/io/seeded-volume.ts';
import {
  type Preparation,
  writePreparation,
} from '../../../../agent/containers/shipped/io/volume-records.ts';
import type { ShippedEntry } from '../../../../shared/shipped/archive.ts';
import { fingerprintsOf } from '../../../../shared/shipped/io/fingerprints.ts';

/** Files by path. A path that ends in a slash is a directory, and one that ends in `*` is executable. */
export type Files = Readonly<Record<string, string>>;

/** Each update syncs its whole file system, which is slow on a disk that other tests write to. */
const PARENT = fs.existsSync('/dev/shm') ? '/dev/shm' : tmpdir();

export function entriesOf(files: Files): ShippedEntry[] {
  const owner = { uid: process.getuid?.() ?? 0, gid: process.getgid?.() ?? 0 };
  return Object.entries({ '/': '', ...files }).map(([path, text]) => ({
    ...owner,
    mode: /[/*]$/.test(path) ? 0o750 : 0o640,
    path: path.replace(/[/*]$/, ''),
    type: path.endsWith('/') ? 'directory' : 'file',
    data: Buffer.from(text),
  }));
}

/** Lists a link as `-> TARGET`, without following it. */
function filesIn(directory: string, prefix = ''): [string, string][] {
  return fs.readdirSync(directory, { withFileTypes: true }).flatMap((found): [string, string][] => {
    const [path, name] = [join(directory, found.name), prefix + found.name];
    if (found.isDirectory()) return [[`${name}/`, ''], ...filesIn(path, `${name}/`)];
    if (found.isSymbolicLink()) return [[name, `-> ${fs.readlinkSync(path)}`]];
    return [[name, found.isFile() ? fs.readFileSync(path, 'utf8') : '']];
  });
}

export function volume(t: ExecutionContext) {
  const directory = fs.mkdtempSync(join(PARENT, 'shoal-seed-'));
  t.teardown(() => fs.rmSync(directory, { recursive: true }));
  const root = join(directory, '_data');
  const content = join(root, 'content');
  fs.mkdirSync(root);
  return {
    directory,
    root,
    content,
    seed: (version: string, files: Files, subpath = 'content') =>
      seedVolume(root, { version, subpath, read: async () => entriesOf(files) }),
    compare: (Secret: string, files?: Files) =>
      compareVolume(root, {
        Source: '.',
        Secret,
        Databases: [],
        ...(files && { Files: fingerprintsOf(entriesOf(files)) }),
      }),
    prepare: (Secret: string, fields: Partial<Preparation> = {}) =>
      writePreparation(root, {
        Secret,
        Databases: [],
        Keep: [],
        Overwrite: [],
        Strict: true,
        ...fields,
      }),
    /** Runs a script as a task would. */
    shell: (script: string) => execFileSync('sh', ['-c', script], { cwd: content }),
    files: (path = content): Files => Object.fromEntries(filesIn(path)),
  };
}
