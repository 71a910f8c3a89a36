// Tests the log helper and the log file reader, with pipes in place of a container.

import assert from 'node:assert/strict';
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable, Writable } from 'node:stream';
import test, { type ExecutionContext } from 'ava';
import {
  matchingLines,
  readLogBlocks,
} from '../../../../../../agent/containers/runtime/streams/io/log-files.ts';
import { sanitized } from '../../../../../support/c-programs.ts';
import { suspend } from '../../../../../support/suspend.ts';

const ALL = { stdout: true, stderr: true, follow: false, tail: -1, sinceMs: 0, untilMs: 0 };
const LOGGER = await sanitized('shoal-logger');

const readLogFiles = (
  folder: string,
  query: typeof ALL,
  ended: () => boolean,
  signal: AbortSignal,
) => matchingLines(readLogBlocks(folder, query, ended, signal), query);

type Logger = {
  folder: string;
  out: Writable;
  err: Writable;
  child: ChildProcess;
  /** Closes both streams and waits for the helper to exit. */
  end: () => Promise<number | null>;
};

async function logger(
  t: ExecutionContext,
  maxBytes: number,
  maxFiles: number,
  { compress = 0, buffer = 0 } = {},
): Promise<Logger> {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-log-'));
  const more = compress + buffer > 0 ? `${compress},${buffer},` : '';
  const value = `${maxBytes},${maxFiles},${more}${folder}`;
  const child = spawn(LOGGER, ['to', value], {
    stdio: ['ignore', 'ignore', 'inherit', 'pipe', 'pipe', 'pipe'],
    env: { CONTAINER_ID: 'x' },
  });
  const ended = new Promise<number | null>((done) => child.once('exit', done));
  t.teardown(() => {
    child.kill('SIGKILL');
    rmSync(folder, { recursive: true, force: true });
  });
  const [out, err, ready] = child.stdio.slice(3);
  assert(out instanceof Writable && err instanceof Writable && ready instanceof Readable);
  // containerd also waits for this readiness pipe to close.
  await new Promise((done) => ready.once('close', done).resume());
  const streams = { out, err };
  const end = () => {
    streams.out.end();
    streams.err.end();
    return ended;
  };
  return { folder, ...streams, child, end };
}

async function read(
  folder: string,
  query: Partial<typeof ALL> = {},
  ended = () => true,
): Promise<string[]> {
  const lines: string[] = [];
  const signal = new AbortController().signal;
  for await (const batch of readLogFiles(folder, { ...ALL, ...query }, ended, signal)) {
    for (const { stream, partial, isOpen, data } of batch) {
      lines.push(`${stream}${partial ? 'P' : isOpen ? 'E' : 'F'}${Buffer.from(data)}`);
    }
  }
  return lines;
}

/** Waits until the helper has written a line. */
async function until(folder: string, line: string): Promise<void> {
  while ((await read(folder, { tail: 1 })).at(-1) !== line) {
    await new Promise((done) => setTimeout(done, 2));
  }
}

test('log lines have a time and a stream, and output without a final newline is kept', async (t) => {
  const { folder, out, err, end } = await logger(t, 0, 1);
  out.write('one\ntwo\n\nth');
  err.write('bad\n');
  out.write('ree');
  t.is(await end(), 0);
  const lines = await read(folder);
  t.deepEqual(
    lines.filter((line) => line.startsWith('1')),
    ['1Fone', '1Ftwo', '1F', '1Ethree'],
  );
  t.deepEqual(
    lines.filter((line) => line.startsWith('2')),
    ['2Fbad'],
  );
  const [first = ''] = readFileSync(join(folder, 'log'), 'utf8').split('\n');
  t.regex(first, /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}Z std(out|err) F /);
});

test('a long line is split into 16 KiB parts without loss', async (t) => {
  const { folder, out, end } = await logger(t, 0, 1);
  const long = 'x'.repeat(16384 * 2 + 10);
  out.write(`${long}\nshort\n`);
  await end();
  const lines = await read(folder);
  t.deepEqual(
    lines.map((line) => [line.slice(0, 2), line.length - 2]),
    [
      ['1P', 16384],
      ['1P', 16384],
      ['1F', 10],
      ['1F', 5],
    ],
  );
});

test('lines are read across blocks, zeros from a power cut and a torn end of a file', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-log-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  const line = (text: string) => `2026-01-01T00:00:00.000000001Z stdout F ${text}`;
  const texts = Array.from({ length: 200 }, (_, index) => `${index}`.padEnd(1_000, '.'));
  const older = [...texts.map(line), '\0'.repeat(150_000), line('after'), line('torn')];
  writeFileSync(join(folder, 'log.1'), older.join('\n'));
  writeFileSync(join(folder, 'log'), `${line('last')}\n`);
  t.deepEqual(
    await read(folder),
    [...texts, 'after', 'last'].map((text) => `1F${text}`),
  );
});

test('log files rotate by size, the oldest are deleted, and tail reads across files', async (t) => {
  const { folder, out, end } = await logger(t, 2000, 3);
  for (let n = 0; n < 200; n += 1) {
    out.write(`line ${n}\n`);
    // The helper writes all available input at once. Pace the input so that no file grows far beyond its limit.
    if (n % 10 === 9) await until(folder, `1Fline ${n}`);
  }
  await end();
  t.deepEqual(readdirSync(folder).sort(), ['log', 'log.1', 'log.2']);
  for (const name of ['log.1', 'log.2']) {
    const { size } = statSync(join(folder, name));
    t.true(size >= 2000 && size < 4000, `${name}: ${size}`);
  }
  const all = await read(folder);
  t.is(all.at(-1), '1Fline 199');
  t.true(all.length < 200);
  for (const tail of [0, 1, 5, 60, 100, 1000]) {
    t.deepEqual(await read(folder, { tail }), tail === 0 ? [] : all.slice(-tail), `tail ${tail}`);
  }
});

test('rotated log files are compressed and stay readable', async (t) => {
  const { folder, out, end } = await logger(t, 3000, 4, { compress: 1 });
  let over = false;
  const following = read(folder, { follow: true }, () => over);
  for (let n = 0; n < 600; n += 1) {
    out.write(`line ${n}\n`);
    if (n % 20 === 19) await until(folder, `1Fline ${n}`);
  }
  await end();
  over = true;
  // Wait for the reader first, because it briefly keeps a temporary file in the directory.
  const followed = await following;
  t.deepEqual(readdirSync(folder).sort(), ['log', 'log.1.gz', 'log.2.gz', 'log.3.gz']);
  const all = await read(folder);
  const expected = Array.from({ length: 600 }, (_, n) => `1Fline ${n}`);
  t.deepEqual(all, expected.slice(-all.length));
  t.true(all.length > 150 && all.length < 400, `${all.length}`);
  t.deepEqual(followed, expected);
  for (const tail of [0, 1, 60, 200]) {
    t.deepEqual(await read(folder, { tail }), tail === 0 ? [] : all.slice(-tail), `tail ${tail}`);
  }
  const text = execFileSync('gzip', ['-dc', join(folder, 'log.1.gz')], { encoding: 'utf8' });
  t.regex(text, /^\S+ stdout F line \d+\n/);
});

test('a slow disk either blocks the container or drops output that overflows the buffer', async (t) => {
  const lines = Array.from({ length: 200_000 }, (_, n) => `line ${n}`);
  const text = `${lines.slice(0, 20_000).join('\n')}\n`;
  const waiting = await logger(t, 0, 1);
  // Stop the process to simulate a blocked disk.
  await suspend(waiting.child.pid);
  let isTaken = false;
  waiting.out.write(text, () => {
    isTaken = true;
  });
  await new Promise((done) => setTimeout(done, 200));
  t.false(isTaken);
  process.kill(waiting.child.pid ?? 0, 'SIGCONT');
  await waiting.end();
  t.deepEqual(
    await read(waiting.folder),
    lines.slice(0, 20_000).map((line) => `1F${line}`),
  );

  const losing = await logger(t, 0, 1, { buffer: 100_000 });
  const { pid } = losing.child;
  const writer = Number(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8'));
  await suspend(writer);
  // The input far exceeds the pipe and the buffer combined, so a completed write proves that the helper kept reading.
  await new Promise<void>((done) => losing.out.write(`${lines.join('\n')}\n`, () => done()));
  process.kill(writer, 'SIGCONT');
  await losing.end();
  const kept = await read(losing.folder);
  // Lines that arrive after the disk recovers can fit into the buffer again.
  t.true(kept.length > 1_000 && kept.length < lines.length, `${kept.length}`);
  const places = kept.map((line) => {
    const place = Number(line.slice('1Fline '.length));
    return line === `1F${lines[place]}` ? place : -1;
  });
  t.true(places.every((place, index) => place > (places[index - 1] ?? -1)));
});

test('the log helper survives SIGTERM until its streams close', async (t) => {
  const { folder, out, child, end } = await logger(t, 0, 1);
  child.kill('SIGTERM');
  await new Promise((done) => setTimeout(done, 50));
  out.write('still here\n');
  t.is(await end(), 0);
  t.deepEqual(await read(folder), ['1Fstill here']);
});

test('a follower receives new lines across rotations and ends after the last line', async (t) => {
  const { folder, out, end } = await logger(t, 1500, 4);
  let over = false;
  const signal = new AbortController().signal;
  const seen: string[] = [];
  const following = (async () => {
    const query = { ...ALL, follow: true };
    for await (const lines of readLogFiles(folder, query, () => over, signal)) {
      for (const { data } of lines) seen.push(`${Buffer.from(data)}`);
    }
  })();
  for (let n = 0; n < 120; n += 1) {
    out.write(`line ${n}\n`);
    // Pace the input, because the helper writes all available input into one file.
    if (n % 10 === 9) await until(folder, `1Fline ${n}`);
  }
  await end();
  over = true;
  await following;
  t.deepEqual(
    seen,
    Array.from({ length: 120 }, (_, n) => `line ${n}`),
  );
  t.true(readdirSync(folder).length > 2);
});

test('a follower stops when its signal aborts, and filters lines by time', async (t) => {
  const { folder, out, end } = await logger(t, 0, 1);
  out.write('early\n');
  await until(folder, '1Fearly');
  await new Promise((done) => setTimeout(done, 20));
  const between = Date.now();
  await new Promise((done) => setTimeout(done, 20));
  out.write('late\n');
  await end();
  t.deepEqual(await read(folder, { sinceMs: between }), ['1Flate']);
  t.deepEqual(await read(folder, { untilMs: between }), ['1Fearly']);
  t.deepEqual(await read(folder, { stdout: false }), []);
  const stop = new AbortController();
  const lines = readLogFiles(folder, { ...ALL, follow: true }, () => false, stop.signal);
  t.is((await lines.next()).value?.length, 2);
  setTimeout(() => stop.abort(), 20);
  await t.throwsAsync(lines.next());
  t.deepEqual(await read(join(folder, 'missing')), []);
});

test('a full disk drops whole log lines and does not stop the container', async (t) => {
  // A file size limit simulates a full disk, because it causes the same short write.
  const folder = mkdtempSync(join(tmpdir(), 'shoal-log-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true }));
  const script = `trap '' XFSZ; ulimit -f 2; exec 5>/dev/null; (i=0; while [ $i -lt 300 ]; do echo "line $i"; i=$((i+1)); done) |
    ${LOGGER} to 0,1,${folder} 3<&0 4</dev/null`;
  execFileSync('bash', ['-c', script]);
  const text = readFileSync(join(folder, 'log'), 'utf8');
  t.true(text.length <= 2048 && text.length > 0, `${text.length} bytes`);
  t.true(text.endsWith('\n'));
  t.true((await read(folder)).every((line, n) => line === `1Fline ${n}`));
});
