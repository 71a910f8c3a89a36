import { randomBytes } from 'node:crypto';
import test, { type ExecutionContext } from 'ava';
import { sha256 } from '../../../cli/provision/io/package-files.ts';
import { ScriptError, Shell } from '../../../cli/provision/io/shell.ts';
import { quote } from '../../../shared/maintenance/shell.ts';

async function open(t: ExecutionContext, program = 'sh'): Promise<Shell> {
  const shell = await Shell.open('sh', ['-c', `printf 'output of a profile'; exec ${program}`]);
  t.teardown(() => shell.close());
  return shell;
}

for (const program of ['sh', 'bash']) {
  test(`Shell passes scripts and binary input through ${program}`, async (t) => {
    const shell = await open(t, program);
    const text = `it's "$HOME" \`id\` \\n`;
    t.is(await shell.run(`printf %s ${quote(text)}`), text);
    const input = randomBytes(3_000_001);
    t.is(await shell.run('sha256sum', { input }), `${sha256(input)}  -`);
    t.is(await shell.run('cat'), '');
  });
}

test('Shell reports a failed script, and never executes the input that it left unread', async (t) => {
  const shell = await open(t);
  const input = Buffer.from('echo executed\n'.repeat(50_000));
  await t.throwsAsync(shell.run('echo no space >&2; false; echo continued', { input }), {
    instanceOf: ScriptError,
    message: 'no space',
  });
  t.is(await shell.run('echo next'), 'next');
});

test('Shell returns its own output to each of several concurrent callers', async (t) => {
  const shell = await open(t);
  const outputs = await Promise.all(
    ['a', 'b', 'c'].map((text) => shell.run(`echo ${text}; echo ${text}`)),
  );
  t.deepEqual(outputs, ['a\na', 'b\nb', 'c\nc']);
});

test('Shell logs in again after a lost connection, but not after close()', async (t) => {
  const shell = await open(t);
  await t.throwsAsync(shell.run('kill -9 $PPID'), { message: /the SSH connection closed/ });
  t.is(await shell.run('echo next'), 'next');
  shell.close();
  await t.throwsAsync(shell.run('true'), { message: /is closed/ });
});

test('Shell reports why the connection failed', async (t) => {
  await t.throwsAsync(Shell.open('sh', ['-c', 'echo Permission denied >&2']), {
    message: /closed: Permission denied/,
  });
  await t.throwsAsync(Shell.open('missing-ssh', []), { message: /cannot run missing-ssh/ });
});
