import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { checkoutOf, isTracked, untrackedIn } from '../../../cli/files/io/checkout.ts';

/** Creates a clone that tracks `app/.env` and `docs/.env`. */
function cloneIn(t: ExecutionContext) {
  const parent = mkdtempSync(join(tmpdir(), 'shoal-checkout-'));
  t.teardown(() => rmSync(parent, { recursive: true }));
  const root = join(parent, 'clone');
  for (const name of ['app', 'docs']) {
    mkdirSync(join(root, name), { recursive: true });
    writeFileSync(join(root, name, '.env'), `NAME=${name}\n`);
  }
  const git = (...args: string[]) =>
    execFileSync('git', args, { cwd: root, encoding: 'utf8', stdio: 'pipe' }).trim();
  git('init');
  git('add', '--force', '--all');
  git('-c', 'user.name=Test', '-c', 'user.email=test@example.com', 'commit', '-m', 'Add files');
  return { parent, root, git };
}

test('isTracked() distinguishes tracked files, untracked files and files outside a clone', (t) => {
  const { parent, root } = cloneIn(t);
  const paths = [join(root, 'app/.env'), join(root, '.env'), join(parent, '.env')];
  for (const path of paths) writeFileSync(path, '');
  t.deepEqual(paths.map(isTracked), [true, false, undefined]);
});

test('untrackedIn() lists the tracked files only once', (t) => {
  const { parent, root } = cloneIn(t);
  const [tracked, untracked] = [join(root, 'app/.env'), [join(root, '.env'), join(parent, '.env')]];
  for (const path of untracked) writeFileSync(path, '');
  const checkout = checkoutOf(root);
  if (checkout === undefined) return t.fail();
  t.deepEqual(untrackedIn(checkout, [tracked]), []);
  // Another call of Git would fail now.
  rmSync(join(root, '.git'), { recursive: true });
  t.deepEqual(untrackedIn(checkout, [tracked, ...untracked]), untracked);
});

test("isTracked() runs no program that the clone's configuration names", (t) => {
  const { parent, root, git } = cloneIn(t);
  const touch = `touch ${parent}/ran`;
  // To list the files of a sparse index, Git fetches the missing tree of `docs` from the remote.
  git('sparse-checkout', 'set', '--cone', '--sparse-index', 'app');
  const tree = git('rev-parse', 'HEAD:docs');
  rmSync(join(root, '.git/objects', tree.slice(0, 2), tree.slice(2)));
  const settings = {
    'remote.origin.promisor': 'true',
    'remote.origin.url': `ext::${touch}`,
    'protocol.ext.allow': 'always',
    'core.fsmonitor': touch,
  };
  for (const setting of Object.entries(settings)) git('config', ...setting);
  try {
    isTracked(join(root, 'app/.env'));
  } catch (error) {
    // Some versions of Git fail without the tree.
    t.regex(String(error), /cannot list the files/);
  }
  t.false(existsSync(join(parent, 'ran')));
});
