import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { SANITIZER_EXIT_CODE } from '../support/c-programs.ts';

const WARNS = 'int main(int unused, char **argv) { return argv == 0; }';

function compile(t: ExecutionContext, source: string, mode: string) {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-compile-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const [file, target] = [join(directory, 'main.c'), join(directory, 'tool')];
  writeFileSync(file, source);
  const args = ['deploy/compile.sh', target, 'a feature is missing', '-static', file];
  const env = { ...process.env, SHOAL_C_BUILD: mode };
  const { status, stderr } = spawnSync('sh', args, { env, encoding: 'utf8' });
  return { status, stderr, target, isBuilt: existsSync(target) };
}

test('a compiler warning is shown, and fails only a strict build', (t) => {
  const [usual, strict] = [compile(t, WARNS, ''), compile(t, WARNS, 'strict')];
  t.like(usual, { status: 0, isBuilt: true });
  t.like(strict, { status: 1, isBuilt: false });
  for (const { stderr } of [usual, strict]) t.regex(stderr, /unused-parameter/);
});

test("a failed build shows the compiler's output and what is missing as a result", (t) => {
  const { stderr, isBuilt } = compile(t, '#error broken on purpose', '');
  t.false(isBuilt);
  t.regex(
    stderr,
    /broken on purpose.*cannot build tool: compilation failed.*a feature is missing/s,
  );
});

test('a sanitized program exits on a memory error and on undefined behavior', (t) => {
  const source = `#include <stdlib.h>
    int main(int count, char **args) {
      volatile char *volatile block = malloc(1);
      volatile int large = 2147483647;
      return args[1] ? large + count : block[count];
    }`;
  const { target } = compile(t, source, 'sanitized');
  for (const args of [[], ['overflow']]) {
    t.is(spawnSync(target, args, { env: {} }).status, SANITIZER_EXIT_CODE);
  }
});
