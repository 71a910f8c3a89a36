import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';

const MODULE = new URL('../../../cli/terminal/io/confirm.ts', import.meta.url);
const PROGRAM = `process.stdin.isTTY = process.stderr.isTTY = true;
const { confirm } = await import('${MODULE}');
console.log(await confirm('Continue?', '--yes').catch((error) => error.constructor.name));`;

for (const [title, keys, expected, CI = ''] of [
  ['yes', 'y\r', 'true'],
  ['Enter', '\r', 'false'],
  ['Ctrl-D', '\x04', 'false'],
  ['Ctrl-C', '\x03', 'InterruptedError'],
  ['yes in CI', 'y\r', 'Error', 'true'],
] as const) {
  test(`confirm() after ${title}`, async (t) => {
    const run = promisify(execFile)(process.execPath, ['--input-type=module', '-e', PROGRAM], {
      env: { TERM: 'xterm', CI },
    });
    run.child.stdin?.end(keys);
    t.is((await run).stdout.trim(), expected);
  });
}
