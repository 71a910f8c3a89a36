// Runs the build script on a small source tree.
import { spawnSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { SANITIZER_EXIT_CODE, sanitized } from '../support/c-programs.ts';

const TABLE = `const char *names[][1] = {
  {"shoal-tool"},
};
`;
const exitsWith = (code: number) => `int main(void) { return ${code}; }`;

function sourceTree(t: ExecutionContext) {
  const root = mkdtempSync(join(tmpdir(), 'shoal-native-'));
  t.teardown(() => rmSync(root, { recursive: true }));
  for (const path of ['native/build.sh', 'test/support/sanitizer-options.c'])
    cpSync(path, join(root, path));
  for (const name of ['addon', 'tool']) mkdirSync(join(root, 'native', name));
  writeFileSync(join(root, 'native/main.c'), TABLE);
  writeFileSync(join(root, 'native/addon/exports.c'), 'int exported;');
  const out = join(root, 'out');
  const build = (source: string, settings: NodeJS.ProcessEnv = {}) => {
    const file = join(root, 'native/tool/tool.c');
    writeFileSync(file, source);
    utimesSync(file, 0, 0); // All files in an npm package have the same mtime.
    const env = { PATH: process.env.PATH, ...settings };
    return spawnSync('sh', [join(root, 'native/build.sh'), out], { env, encoding: 'utf8' });
  };
  return { out, tool: join(out, 'shoal-tool'), build };
}

test('a compiler warning is shown, and fails only a strict build', (t) => {
  const { tool, build } = sourceTree(t);
  const warns = 'int main(int unused, char **argv) { return argv == 0; }';
  const strict = build(warns, { SHOAL_C_BUILD: 'strict' });
  t.deepEqual([strict.status, existsSync(tool)], [1, false]);
  const usual = build(warns);
  t.deepEqual([usual.status, existsSync(tool)], [0, true]);
  for (const { stderr } of [usual, strict]) t.regex(stderr, /unused-parameter/);
});

test('only a change of the sources causes a build, and a failed build keeps the programs', (t) => {
  const { out, tool, build } = sourceTree(t);
  build(exitsWith(3));
  const { ino } = statSync(tool);
  t.not(statSync(join(out, 'shoal-secret-env')).ino, ino, 'containers get a separate file');

  // Earlier versions install a separate program under each name.
  rmSync(tool);
  writeFileSync(tool, '');
  t.is(build(exitsWith(3)).status, 0);
  t.true(lstatSync(tool).isSymbolicLink());
  t.is(statSync(tool).ino, ino);

  const broken = build('#error broken on purpose');
  t.is(broken.status, 1);
  t.regex(broken.stderr, /broken on purpose.*compilation failed/s);
  const withoutCompiler = build(exitsWith(4), { SHOAL_CC: 'missing-cc' });
  t.is(withoutCompiler.status, 1);
  t.regex(withoutCompiler.stderr, /missing-cc was not found: install gcc/);
  t.is(spawnSync(tool).status, 3);

  build(exitsWith(4));
  t.is(spawnSync(tool).status, 4);
});

test('a sanitized program exits on a memory error and on undefined behavior', (t) => {
  const { tool, build } = sourceTree(t);
  const source = `#include <stdlib.h>
    int main(int count, char **args) {
      volatile char *volatile block = malloc(1);
      volatile int large = 2147483647;
      return args[1] ? large + count : block[count];
    }`;
  build(source, { SHOAL_C_BUILD: 'sanitized' });
  for (const args of [[], ['overflow']]) {
    t.is(spawnSync(tool, args, { env: {} }).status, SANITIZER_EXIT_CODE);
  }
});

test('the binary selects its program by name, and rejects an unknown name', async (t) => {
  const binary = await sanitized('shoal-native');
  const run = (argv0: string) => spawnSync(binary, { argv0, encoding: 'utf8' });
  t.regex(run('/.shoal-secret-env').stderr, /^usage: secret-env/);
  t.regex(run('/run/shoal/drbd-handler').stderr, /^usage: shoal-drbd/);
  t.is(run('other').status, 127);
  t.regex(run('other').stderr, /unknown program "other"/);
});
