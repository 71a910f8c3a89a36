import test from 'ava';
import { isAlive } from '../../../agent/host/process/io/processes.ts';
import { streamOnPath } from '../../../shared/io/run-on-path.ts';
import { ProgramError, runChecked, runProgram } from '../../../shared/io/run-program.ts';
import { until } from '../../support/until.ts';

const sh = (script: string) => ['sh', ['-c', script]] as const;
const STREAM = { stallMs: 600_000, signal: new AbortController().signal };

test('runProgram() returns the status and the output', async (t) => {
  t.deepEqual(await runProgram(...sh('cat; echo no >&2; exit 3'), { input: 'ä' }), {
    status: 3,
    stdout: 'ä',
    stderr: 'no\n',
  });
  t.like(await runProgram(...sh('kill -TERM $$')), { status: -1, killedBy: 'SIGTERM' });
  t.like(await runProgram('seq', ['100000'], { keepBytes: 4 }), { status: 0, stdout: '1\n2\n' });
  t.like(await runProgram('true', [], { input: 'x'.repeat(1 << 22) }), { status: 0 });
  await t.throwsAsync(runChecked(...sh('echo why >&2; false')), {
    instanceOf: ProgramError,
    message: 'sh failed: why',
  });
});

test('runProgram() reports a program that cannot be started', async (t) => {
  for (const isUserProgram of [false, true]) {
    const { promise: gone, resolve: onGone } = Promise.withResolvers<void>();
    await t.throwsAsync(runProgram('/no/such', [], { isUserProgram, onGone }), { code: 'ENOENT' });
    await gone;
    await t.throwsAsync(runProgram('/etc/passwd', [], { isUserProgram }), { code: 'EACCES' });
  }
  t.like(await runProgram(...sh('exit 127'), { isUserProgram: true }), { status: 127 });
});

test('runProgram() kills a program at the deadline', async (t) => {
  await t.throwsAsync(runProgram('sleep', ['999'], { timeoutMs: 10 }), {
    code: 'deadline-exceeded',
    message: 'sleep timed out after 0.01 s',
  });
});

test('runProgram() does not wait for a background process that keeps the pipes open', async (t) => {
  const pid = Number(await runChecked(...sh('sleep 999 & echo $!')));
  t.true(isAlive(pid));
  process.kill(pid);
});

test('streamOnPath() passes on all output, and then the failure', async (t) => {
  const chunks: Uint8Array[] = [];
  const read = async () => {
    for await (const chunk of streamOnPath('/', ...sh('head -c 1000000 /dev/zero; false'), STREAM))
      chunks.push(chunk);
  };
  await t.throwsAsync(read, { instanceOf: ProgramError });
  t.is(Buffer.concat(chunks).length, 1_000_000);
});

test('streamOnPath() reports why a program stopped reading its input', async (t) => {
  async function* endless(): AsyncGenerator<Uint8Array> {
    for (;;) yield Buffer.alloc(1 << 16);
  }
  const output = streamOnPath('/', 'dd', ['of=/dev/full'], { ...STREAM, input: endless() });
  await t.throwsAsync(Array.fromAsync(output), { message: /No space left on device/ });
});

test('streamOnPath() kills the program when the reader stops', async (t) => {
  let pid = 0;
  for await (const chunk of streamOnPath('/', ...sh('echo $$; exec sleep 999'), STREAM)) {
    pid = Number(chunk);
    break;
  }
  t.true(await until('the exit', async () => pid > 0 && !isAlive(pid)));
});
