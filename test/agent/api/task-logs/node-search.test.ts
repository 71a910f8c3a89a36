// Searches real log files of one node, and compares the results with those of a plain filter.
import { mkdtempSync, readdirSync, readlinkSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { gzipSync } from 'node:zlib';
import test, { type ExecutionContext } from 'ava';
import { ClusterReader } from '../../../../agent/api/log-search/cluster-reader.ts';
import type { NodeLog } from '../../../../agent/api/log-search/node-route.ts';
import { lanesOf } from '../../../../agent/api/task-logs/lanes.ts';
import { parseTaskLogQuery, type TaskLogQuery } from '../../../../agent/api/task-logs/query.ts';
import { type TaskLogRecord, taskLogKind } from '../../../../agent/api/task-logs/records.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { storedLine, TaskLogFiles } from '../../../support/task-log-files.ts';
import { until } from '../../../support/until.ts';

const START_MS = Date.parse('2026-01-02T00:00:00Z');
const PART = 16 << 10;
const PATIENCE_MS = 120_000;

function nodeOf(t: ExecutionContext): TaskLogFiles {
  const directory = mkdtempSync(`${tmpdir()}/shoal-search-`);
  t.teardown(() => rmSync(directory, { recursive: true, force: true }));
  return new TaskLogFiles(directory);
}

const queryOf = (parameters: Record<string, string>) =>
  parseTaskLogQuery(new URLSearchParams({ stack: 'shop', ...parameters }), Date.now());

const timeOf = (ms: number) => new Date(START_MS + ms).toISOString();

/** Returns the matching lines and the gaps. A line that continues ends with three dots. */
async function search(
  node: TaskLogFiles,
  parameters: Record<string, string> = {},
): Promise<string[]> {
  const batches = await Array.fromAsync(
    node.search.read(queryOf(parameters), new AbortController().signal),
  );
  return batches.flat().flatMap((record) => {
    if ('Text' in record) return record.Text + (record.Partial ? '...' : '');
    return 'Gap' in record ? record.Gap : [];
  });
}

/** Returns a line as the log helper stores it, in parts of 16 KiB. */
function splitLine(text: string, atMs: number): Buffer[] {
  const bytes = Buffer.from(text);
  return Array.from({ length: Math.floor(bytes.length / PART) + 1 }, (_, index) => {
    const part = bytes.subarray(index * PART, (index + 1) * PART);
    return storedLine(part, { atMs, flag: part.length === PART ? 'P' : 'F' });
  });
}

function openFilesIn(directory: string): string[] {
  return readdirSync('/proc/self/fd').filter((fd) => {
    try {
      return readlinkSync(`/proc/self/fd/${fd}`).startsWith(directory);
    } catch {
      return false;
    }
  });
}

test('every combination of times, pattern and tail selects the same lines as a plain filter', async (t) => {
  const node = nodeOf(t);
  const all = Array.from({ length: 6_000 }, (_, ms) => {
    const padding = 'x'.repeat(ms % 499 === 0 ? 40_000 : 150);
    return { ms, text: `line ${ms} ${padding} ${ms % 7 === 0 ? 'Timeout' : 'ok'}` };
  });
  // One task runs all the time, and two others run one after the other.
  for (const [task, fields, isOwn] of [
    ['t1', {}, (ms: number) => ms % 2 === 0],
    ['t2', { untilMs: START_MS + 2_999 }, (ms: number) => ms % 2 === 1 && ms < 3_000],
    ['t3', { fromMs: START_MS + 3_000 }, (ms: number) => ms % 2 === 1 && ms >= 3_000],
  ] as const) {
    const log = node.add(task, 'shop_web', fields);
    for (const [index, lines] of [all.slice(0, 2_000), all.slice(2_000)].entries()) {
      if (index > 0) log.rotate();
      log.append(
        Buffer.concat(
          lines
            .filter(({ ms }) => isOwn(ms))
            .flatMap(({ ms, text }) => splitLine(text, START_MS + ms)),
        ),
      );
    }
  }
  node.add('t4', 'blog_web').write('Timeout', { atMs: START_MS });
  for (const grep of ['', 'Timeout', '(?i)TIMEOUT|line 12\\b', '^line \\d*499 .*ok$', 'stdout']) {
    const expression = new RegExp(grep.replace('(?i)', ''), grep.startsWith('(?i)') ? 'i' : '');
    for (const [since, end] of [
      [0, 6_000],
      [1_996, 2_003],
      [3_493, 5_489],
    ] as const) {
      const matching = all.filter(
        ({ ms, text }) => ms >= since && ms <= end && expression.test(text),
      );
      for (const tail of ['all', '3', '2500']) {
        const expected = matching.slice(tail === 'all' ? 0 : -tail).map(({ text }) => text);
        const found = await search(node, { grep, tail, since: timeOf(since), until: timeOf(end) });
        t.true(
          found.join() === expected.join(),
          `${grep} ${since} ${tail}: ${found.length} of ${expected.length}`,
        );
      }
    }
  }
});

test('split lines are joined before they are matched, and any bytes become text', async (t) => {
  const node = nodeOf(t);
  const log = node.add('t1', 'shop_web');
  const long = `${'a'.repeat(PART - 4)}neeédle`;
  const [first, second] = splitLine(long, START_MS);
  const between = storedLine('between', { atMs: START_MS, stream: 'stderr' });
  log.append(Buffer.concat([first, between, second].flatMap((part) => part ?? [])));
  log.append(Buffer.from('torn\n'));
  log.write(Buffer.from([0x61, 0xff, 0x0d]));
  log.write('a.*b (');
  log.write('b'.repeat(PART), { flag: 'P' });
  log.append(storedLine('still being written').subarray(0, -1));
  const expected = ['between', long, 'a\uFFFD', 'a.*b (', `${'b'.repeat(PART)}...`];
  t.deepEqual(await search(node), expected);
  t.deepEqual(await search(node, { tail: '9' }), expected);
  t.deepEqual(await search(node, { grep: 'neeédle' }), [long]);
  t.deepEqual(await search(node, { grep: 'NEEÉDLE', ignoreCase: '1' }), [long]);
  t.deepEqual(await search(node, { grep: '.*B (', fixed: '1', ignoreCase: '1' }), ['a.*b (']);
});

test('a line without an end is returned in pieces, and a tail that is too large is reported', async (t) => {
  const node = nodeOf(t);
  node.add('t1', 'shop_web').append(Buffer.concat(splitLine('a'.repeat(33 << 20), START_MS)));
  const pieces = await search(node);
  t.is(pieces[0], `${'a'.repeat(256 << 10)}...`);
  t.is(pieces.length, 33 * 4 + 1);
  t.regex(
    (await search(node, { tail: '500' })).join('\n').replaceAll(/^a*\.*\n/gm, ''),
    /^the l.* exceed 32 MiB/,
  );
});

test('compressed files are searched, and a damaged one is reported', async (t) => {
  const node = nodeOf(t);
  const good = node.add('t1', 'shop_web');
  writeFileSync(`${good.directory}/log.1.gz`, gzipSync(storedLine('found 1', { atMs: START_MS })));
  good.write('found 2');
  writeFileSync(`${node.add('t2', 'shop_web').directory}/log.1.gz`, 'damaged');
  t.deepEqual((await search(node, { grep: 'found' })).sort(), [
    'cannot read the log of shop_web.1.t2: incorrect header check',
    'found 1',
    'found 2',
  ]);
});

test('an expensive pattern fails, and other searches continue', async (t) => {
  const node = nodeOf(t);
  const noise = Array.from({ length: 200_000 }, (_, index) =>
    Math.sin(index * index) > 0 ? 'a' : 'b',
  );
  node.add('t1', 'shop_web').append(Buffer.concat(splitLine(`${noise.join('')}!`, START_MS)));
  const grep = `${'[ab]*a[ab]{999}'.repeat(5)}[^ab!]`;
  const expensive = t.throwsAsync(search(node, { grep }), {
    // On a busy machine, its compilation already exceeds the limit.
    message: /the pattern takes too long|expression too large/,
  });
  t.is((await search(node, { grep: '!' })).length, 1);
  await expensive;
});

test('a cancelled search stops and closes its files', async (t) => {
  const node = nodeOf(t);
  const log = node.add('t1', 'shop_web');
  log.append(Buffer.concat(Array(50_000).fill(storedLine('found'))));
  const stop = new AbortController();
  const batches = node.search.read(queryOf({ grep: 'found' }), stop.signal);
  await until('a line', async () => (await batches.next()).value.length > 0, PATIENCE_MS);
  t.is(openFilesIn(log.directory).length, 1);
  stop.abort(new Error('cancelled'));
  await t.throwsAsync(batches.next(), { message: 'cancelled' });
  await until('the closed file', async () => openFilesIn(log.directory).length === 0, PATIENCE_MS);
});

test('a follower gets each line once, across rotations, new tasks and a lost connection', async (t) => {
  const node = nodeOf(t);
  let connection = new AbortController();
  const log: NodeLog<TaskLogQuery, TaskLogRecord> = {
    read: (query, signal) => node.search.read(query, AbortSignal.any([signal, connection.signal])),
  };
  const targets = { nodes: [{ id: 'n1', name: 'h1', isRequired: true, log }], scope: {} };
  const first = node.add('t1', 'shop_web');
  for (const text of ['old', 'a']) first.write(text, { atMs: START_MS });
  const deps = { kind: taskLogKind(), refresh: async () => targets, clock: systemClock };
  const reader = new ClusterReader(deps, queryOf({ follow: '1', tail: '1' }), targets);
  const stop = new AbortController();
  const seen: string[] = [];
  const done = t.throwsAsync(async () => {
    for await (const lines of reader.read(stop.signal)) {
      seen.push(...lines.map((line) => ('Warning' in line ? line.Warning : line.Text)));
    }
  });
  const sees = (text: string) => until(text, async () => seen.includes(text), PATIENCE_MS);
  await sees('a');
  first.write('b');
  await sees('b');
  const atMs = Date.now();
  first.write('c', { atMs });
  first.rotate();
  first.write('d', { atMs });
  await sees('d');
  connection.abort(new Error('reset'));
  await sees('cannot read the logs of node h1: reset');
  first.write('e', { atMs });
  first.end();
  connection = new AbortController();
  await sees('e');
  node.add('t2', 'shop_db').write('f');
  await sees('f');
  stop.abort();
  await done;
  t.deepEqual(seen, [
    ...['a', 'b', 'c', 'd', 'cannot read the logs of node h1: reset'],
    ...['the logs of node h1 are available again', 'e', 'f'],
  ]);
});

test('a follower reports files that were rotated away before it read them', async (t) => {
  const node = nodeOf(t);
  const log = node.add('t1', 'shop_web');
  log.write('a');
  const seen: string[] = [];
  for await (const records of node.search.read(
    queryOf({ follow: '1' }),
    new AbortController().signal,
  )) {
    for (const record of records)
      if (!('Progress' in record)) seen.push('Gap' in record ? record.Gap : record.Text);
    if (seen.includes('c')) break;
    if (seen.length !== 1 || !records.some((record) => 'Text' in record)) continue;
    for (const text of ['lost', 'b', 'c']) {
      log.rotate(2);
      log.write(text);
    }
  }
  t.deepEqual(seen.sort(), [
    'a',
    'b',
    'c',
    'lines of shop_web.1.t1 can be missing, because its log was rotated faster than it was read',
  ]);
});

test('lanesOf() puts the tasks of a crash loop into one sequence', (t) => {
  const crashes = [2, 0, 1].map((index) => ({ fromMs: index * 10, untilMs: index * 10 + 5 }));
  const lanes = lanesOf([...crashes, { fromMs: 3, untilMs: undefined }]);
  t.deepEqual(
    lanes.map((lane) => lane.map(({ fromMs }) => fromMs)),
    [[0, 10, 20], [3]],
  );
});
