import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { tallyOf } from './tally.ts';

const file = join(process.cwd(), 'test/x.test.ts');

test('each test result is one line, whatever its message contains', (t) => {
  t.deepEqual(
    tallyOf({
      type: 'test-passed',
      title: 'a',
      duration: 1,
      knownFailing: false,
      logs: [],
      testFile: file,
    }),
    ['ok test/x.test.ts: a'],
  );
  t.deepEqual(
    tallyOf({
      type: 'hook-failed',
      title: 'before hook',
      testFile: file,
      err: { message: 'one\n  two' },
    }),
    ['not ok test/x.test.ts: before hook: one two'],
  );
  const err = {
    message: '',
    formattedDetails: [
      { label: 'Value must match:', formatted: '\x1b[34m`not-found`\x1b[39m' },
      { label: 'Regular expression:', formatted: '/^ok/' },
    ],
    source: { line: 7 },
  };
  t.deepEqual(tallyOf({ type: 'hook-failed', title: 'a', testFile: file, err }), [
    'not ok test/x.test.ts: a: Value must match: `not-found` Regular expression: /^ok/ (line 7)',
  ]);
});

test('selecting a test produces a line only if the test is skipped', (t) => {
  const selected = {
    type: 'selected-test',
    title: 'a',
    testFile: file,
    knownFailing: false,
  } as const;
  t.deepEqual(tallyOf({ ...selected, skip: true, todo: false }), ['skipped test/x.test.ts: a']);
  t.deepEqual(tallyOf({ ...selected, skip: false, todo: false }), []);
});

test('tests that are pending when their process exits are reported as failures by name', (t) => {
  const pendingTests = new Map([[file, new Set(['a', 'b'])]]);
  t.deepEqual(tallyOf({ type: 'process-exit', testFile: file, pendingTests }), [
    'not ok test/x.test.ts: a: called process.exit()',
    'not ok test/x.test.ts: b: called process.exit()',
  ]);
});

test('a test file that crashes, is empty or has an unhandled rejection counts as a failure', (t) => {
  for (const type of ['uncaught-exception', 'unhandled-rejection'] as const) {
    t.is(tallyOf({ type, testFile: file, err: { message: 'no' } }).length, 1);
  }
  t.is(tallyOf({ type: 'missing-ava-import', testFile: file }).length, 1);
  const died = { type: 'worker-failed' as const, signal: 'SIGKILL', testFile: file };
  t.deepEqual(tallyOf(died), ['not ok test/x.test.ts: the file: ended by SIGKILL']);
});

test('a hanging test fails the run and is named, and its leftovers do not block the run', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-tally-'));
  t.teardown(() => rm(folder, { recursive: true }));
  const [tally, daemon] = [join(folder, 'tally'), join(folder, 'daemon')];
  const run = (seconds: number) =>
    new Promise<boolean>((resolve) => {
      const args = ['node_modules/ava/entrypoints/cli.js', `--timeout=${seconds}s`];
      args.push('--config', 'test/support/fixtures/ava.config.js');
      const env = { ...process.env, SHOAL_TEST_TALLY: tally, HANGING_DAEMON: daemon };
      execFile(process.execPath, args, { env }, (error) => resolve(error !== null));
    });
  // Retry with a longer timeout, because a busy machine takes longer to reach the hanging test.
  let seconds = 5;
  for (; ; seconds *= 3) {
    await rm(tally, { force: true });
    t.true(await run(seconds));
    if (existsSync(daemon)) break;
  }
  process.kill(Number(await readFile(daemon, 'utf8')), 'SIGKILL');
  const lines = (await readFile(tally, 'utf8')).replace(/^took [\d.]+ s/m, 'took N s');
  t.deepEqual(lines.trim().split('\n'), [
    'ok test/support/fixtures/hanging.ts: one that passes',
    `not ok test/support/fixtures/hanging.ts: one that never ends: did not end: no test did in ${seconds}000 ms`,
    'took N s test/support/fixtures/hanging.ts',
    'end',
  ]);
});
