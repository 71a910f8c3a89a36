import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { operatorProgram } from '../../../../manager/integrations/outbound/io/operator-program.ts';
import { type Log, type LogFields, silentLog } from '../../../../shared/log.ts';

const folder = mkdtempSync(join(tmpdir(), 'shoal-host-program-'));
test.after.always(() => rmSync(folder, { recursive: true }));

const SECRET = 'secretsecretsecretsecrets';
const INPUT = { text: `{"name":"h","token":"SWMTKN-1-x-${SECRET}"}\n`, secret: SECRET };

function program(name: string, script: string, withinMs?: number) {
  const path = join(folder, name);
  writeFileSync(path, `#!/bin/sh\n${script}\n`);
  chmodSync(path, 0o755);
  const lines: string[] = [];
  const info = (_: string, fields?: LogFields) => lines.push(String(fields?.line));
  const log: Log = { ...silentLog, info, with: () => log };
  return { lines, run: operatorProgram('host provisioning program', path, log, withinMs), path };
}

test('the action is the only argument, and all other input is passed on stdin', async (t) => {
  const { run, path } = program(
    'args',
    `echo "$#" "$@" >${folder}/args.txt; cat >>${folder}/args.txt`,
  );
  t.is(await run.call('add', INPUT, new AbortController().signal), undefined);
  t.is(readFileSync(`${path}.txt`, 'utf8'), `1 add\n${INPUT.text}`);
});

test('logged output is bounded and has the secret redacted', async (t) => {
  const { run, lines } = program('says', 'cat; yes "a long line" | head -n 5000');
  t.is(await run.call('add', INPUT, new AbortController().signal), undefined);
  t.is(lines[0], '{"name":"h","token":"SWMTKN-1-x-***"}');
  t.is(lines.length, 50);
});

test("a failure is reported with the program's last output, or else its exit code", async (t) => {
  const { signal } = new AbortController();
  const words = program('words', 'echo starting >&2; echo "quota exceeded" >&2; exit 3');
  t.is(await words.run.call('add', INPUT, signal), 'quota exceeded');
  t.is(await program('code', 'exit 3').run.call('remove', INPUT, signal), 'exit code 3');
  const absent = operatorProgram('host provisioning program', join(folder, 'absent'), silentLog);
  t.regex((await absent.call('add', INPUT, signal)) ?? '', /^cannot run .*absent: .*ENOENT/);
});

test('a program that does not exit is killed together with its children', async (t) => {
  const { run } = program('hangs', `sleep 1000 & echo $! >${folder}/child; wait`, 500);
  t.is(await run.call('add', INPUT, new AbortController().signal), 'timed out after 0.5 s');
  const child = readFileSync(`${folder}/child`, 'utf8').trim();
  t.throws(() => readFileSync(`/proc/${child}/cmdline`, 'utf8').length || gone(), {
    message: /ENOENT|gone/,
  });
  const stop = new AbortController();
  const ended = program('again', 'sleep 1000').run.call('add', INPUT, stop.signal);
  stop.abort();
  t.is(await ended, 'this manager is no longer the leader');
});

/** Called for a process without a command line, which is a zombie and counts as gone. */
function gone(): never {
  throw new Error('gone');
}

test('a run does not wait for background processes that the program leaves behind', async (t) => {
  const { run } = program('leaves', `sleep 1000 & echo $! >${folder}/left`);
  t.is(await run.call('add', INPUT, new AbortController().signal), undefined);
  const pid = Number(readFileSync(`${folder}/left`, 'utf8'));
  t.true(process.kill(pid));
});
