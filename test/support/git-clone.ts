// A Git repository in a temporary directory, and clones of it.

import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { ExecutionContext } from 'ava';

const ENV = {
  PATH: process.env.PATH,
  GIT_CONFIG_NOSYSTEM: '1',
  ...{ GIT_AUTHOR_NAME: 'Test', GIT_AUTHOR_EMAIL: 'test@example.com' },
  ...{ GIT_COMMITTER_NAME: 'Test', GIT_COMMITTER_EMAIL: 'test@example.com' },
};

/** Creates a repository in a directory named `name`, with one commit of `files`. A file that starts with `#!` is executable. */
export function gitRepository(
  t: ExecutionContext,
  name: string,
  files: Readonly<Record<string, string>>,
) {
  const parent = realpathSync(mkdtempSync(join(tmpdir(), 'shoal-clones-')));
  t.teardown(() => rmSync(parent, { recursive: true }));
  const directory = join(parent, name);
  const shell = (script: string, cwd = directory) =>
    execFileSync('sh', ['-ec', script], { cwd, env: ENV, encoding: 'utf8' }).trim();
  /** Returns the hash of the new commit. */
  const commit = (changed: Readonly<Record<string, string>>) => {
    for (const [path, text] of Object.entries(changed)) {
      mkdirSync(dirname(join(directory, path)), { recursive: true });
      writeFileSync(join(directory, path), text, { mode: text.startsWith('#!') ? 0o755 : 0o644 });
    }
    return shell('git init -q; git add -A; git commit -qm change; git rev-parse HEAD');
  };
  /** Returns the directory of a new clone. Under root, the clone belongs to another user. */
  const clone = (umask: string) => {
    const own = mkdtempSync(join(parent, 'clone-'));
    shell(`umask ${umask}; git clone -q ../${name}; [ "$(id -u)" != 0 ] || chown -R 501:20 .`, own);
    return join(own, name);
  };
  return { directory, first: commit(files), commit, clone, shell };
}
