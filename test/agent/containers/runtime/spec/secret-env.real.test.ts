// Runs the real shoal-secret-env binary.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { withSecretEnv } from '../../../../../agent/containers/runtime/spec/secret-env.ts';
import { sanitized } from '../../../../support/c-programs.ts';

const PROGRAM = await sanitized('shoal-secret-env');
const directory = mkdtempSync(join(tmpdir(), 'shoal-secret-env-'));
test.after.always(() => rmSync(directory, { recursive: true }));

/** Runs the command with the variable KEY. Without `value`, the secret's file does not exist. */
function launch(value: string | undefined, ...command: string[]) {
  const file = join(directory, value === undefined ? 'missing' : 'a=b');
  if (value !== undefined) writeFileSync(file, value);
  const [, ...args] = withSecretEnv(command, [{ name: 'KEY', file }]);
  return spawnSync(PROGRAM, args, {
    encoding: 'utf8',
    env: { KEY: 'old', PATH: process.env.PATH },
  });
}

const MAX_BYTES = 128 * 1024 - 'KEY=\0'.length;

test('the command receives the exact content of the secret', (t) => {
  for (const value of ['', 'é "$x"\n\n', 'x'.repeat(MAX_BYTES)]) {
    t.like(launch(value, 'printenv', '--', 'KEY'), { status: 0, stdout: `${value}\n` });
  }
});

test('a secret that cannot be a variable stops the command and is not printed', (t) => {
  for (const [value, reason] of [
    ['hidden\0', /zero byte/],
    ['hidden'.padEnd(MAX_BYTES + 1), /128 KiB/],
    ['hidden'.padEnd(500_000), /128 KiB/],
    [undefined, /No such file/],
  ] as const) {
    const { status, stdout, stderr } = launch(value, 'echo', 'started');
    t.deepEqual([status, stdout], [126, '']);
    t.regex(stderr, reason);
    t.notRegex(stderr, /hidden/);
  }
});

test('a missing command has the exit code 127', (t) => {
  t.like(launch('', 'no=such-command'), {
    status: 127,
    stderr: 'exec no=such-command: No such file or directory\n',
  });
});
