// Checks that the file tool interprets .dockerignore patterns in the same way as the rest of the builder.

import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import test from 'ava';
import { FileTool } from '../../../../agent/host/file-tool/io/file-tool.ts';
import { IgnoreRules } from '../../../../shared/docker/dockerignore.ts';
import { sanitized } from '../../../support/c-programs.ts';
import { soon } from '../../../support/container-host.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

const tool = new FileTool(await sanitized('shoal-files'));
const folder = mkdtempSync(join(tmpdir(), 'shoal-patterns-'));
test.after.always(() => rmSync(folder, { recursive: true }));

/** Creates and copies files with these paths, and returns the paths that were copied. */
async function copied(
  name: string,
  paths: readonly string[],
  ignored: readonly string[],
): Promise<string[]> {
  const [from, to] = [join(folder, name, 'from'), join(folder, name, 'to')];
  for (const path of paths) {
    mkdirSync(dirname(join(from, path)), { recursive: true });
    writeFileSync(join(from, path), '');
  }
  mkdirSync(to);
  const list = [...ignored.map((pattern) => `g${pattern}`), 's.'];
  await tool.read(
    ['copy', from, to, '/', '', ''],
    soon(),
    list.map((line) => `${line}\0`).join(''),
  );
  const found = readdirSync(to, { recursive: true, withFileTypes: true });
  return found
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name: file }) => join(parentPath, file).slice(to.length + 1))
    .sort();
}

for (let seed = 1; seed <= 10; seed++) {
  test(`the pattern matcher and the copy tool select the same files, seed ${seed}`, async (t) => {
    const random = new SeededRandom(seed);
    const one = (words: readonly string[]) => words[Math.floor(random.next() * words.length)] ?? '';
    const some = (words: readonly string[]) =>
      Array.from({ length: 1 + Math.floor(random.next() * 3) }, () => one(words)).join('/');
    const folders = Array.from({ length: 30 }, () => some(['a', 'b', 'ab', 'ba']));
    const paths = [...new Set(folders.map((path) => `${path}/${one(['x', 'y.md', 'xy'])}`))].sort();
    const patterns = Array.from(
      { length: 4 },
      () => one(['', '', '!']) + some(['a', '*', '**', 'a*', '?', '[^a]', 'x*', '*.md']),
    );
    const rules = new IgnoreRules(patterns);
    const expected = paths.filter((path) => !rules.isIgnored(path));
    t.deepEqual(await copied(`${seed}`, paths, patterns), expected, patterns.join(' '));
  });
}

test('no file pattern takes long to match', async (t) => {
  const name = 'a'.repeat(250);
  const patterns = [`${'*a'.repeat(30)}*b`, `${'**/a*/'.repeat(10)}b`];
  t.deepEqual(await copied('long', [name, 'a/'.repeat(100) + name], patterns), [
    'a/'.repeat(100) + name,
    name,
  ]);
});
