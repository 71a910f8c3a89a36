// Renames directories in a real overlay whose mount has redirect_dir, in a mount namespace of its own. Requires root.
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { toolMount } from '../../../../agent/builder/solver/io/snapshots.ts';
import { parseChanges } from '../../../../agent/containers/files/changes.ts';
import { FileTool } from '../../../../agent/host/file-tool/io/file-tool.ts';
import { sanitized } from '../../../support/c-programs.ts';

const tool = new FileTool(await sanitized('shoal-files'));

/** Runs a script in an overlay of two layers, and returns the directories of all layers. */
function change(
  t: ExecutionContext,
  script: string,
  adapt = (options: string[]) => options.join(),
) {
  const root = mkdtempSync(join(tmpdir(), 'shoal-renamed-'));
  t.teardown(() => rmSync(root, { recursive: true }));
  for (const file of ['base/a/one', 'base/b/one', 'base/b/own', 'top/a/sub/two']) {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    writeFileSync(join(root, file), file);
  }
  for (const name of ['upper', 'work', 'view']) mkdirSync(join(root, name));
  const layers = ['upper', 'top', 'base'].map((name) => join(root, name));
  const [upper = '', ...lower] = layers;
  const options = [`lowerdir=${lower.join(':')}`, `upperdir=${upper}`, `workdir=${root}/work`];
  const mount = `mount -t overlay overlay -o ${adapt([...options, 'redirect_dir=on'])} ${root}/view`;
  execFileSync('unshare', ['--mount', 'sh', '-ec', `${mount}; cd ${root}/view; ${script}`], {
    cwd: dirname(root),
  });
  return { layers, upper };
}

for (const [script, expected] of [
  ['mv a c', 'added /c, added /c/one, added /c/sub, added /c/sub/two, deleted /a'],
  [
    'mv a c; rm c/one; touch c/new',
    'added /c, added /c/new, added /c/sub, added /c/sub/two, deleted /a',
  ],
  ['mkdir c; mv a/sub c/d', 'added /c, added /c/d, added /c/d/two, changed /a, deleted /a/sub'],
  ['mv a c; mv c/sub c/d', 'added /c, added /c/d, added /c/d/two, added /c/one, deleted /a'],
  [
    'rm -r b; mv a b',
    'added /b/sub, added /b/sub/two, changed /b, changed /b/one, deleted /a, deleted /b/own',
  ],
  ['mv a c; mv c a', ''],
] as const) {
  test(`diff lists the content of renamed directories after "${script}"`, async (t) => {
    const { layers } = change(t, script);
    const list = await tool.read(['changes', ...layers], AbortSignal.timeout(100_000));
    const changes = parseChanges(list.toString()).map(({ kind, path }) => `${kind} ${path}`);
    t.is(changes.sort().join(', '), expected);
  });
}

test("a build step's layer has the content of a directory that the step has renamed", (t) => {
  const forStep = (options: string[]) =>
    toolMount({ type: 'overlay', source: 'overlay', target: '', options }, '')[3] ?? '';
  const { upper } = change(t, 'mv a c', forStep);
  t.is(readFileSync(join(upper, 'c/sub/two'), 'utf8'), 'top/a/sub/two');
});
