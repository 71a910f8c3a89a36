import test from 'ava';
import { ProgressLog } from '../../../../agent/api/buildkit/progress-log.ts';
import type { StatusResponse } from '../../../../shared/gen/buildkit/control.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const never = new AbortController().signal;
const vertex = { id: 'sha256:1', inputs: [], name: '[1/1] RUN x', startedMs: 1_500 };

function log(text: string) {
  const data = Buffer.from(text);
  return { kind: 'log', vertex: 'sha256:1', stream: 'stdout', data, atMs: 2_000 } as const;
}

async function all(progress: ProgressLog): Promise<StatusResponse[]> {
  const responses: StatusResponse[] = [];
  for await (const response of progress.watch(never)) responses.push(response);
  return responses;
}

test('a late client receives all output and the latest state of each step', async (t) => {
  const progress = new ProgressLog(new ManualClock());
  progress.add({ kind: 'vertex', vertex });
  progress.add(log('hello'));
  progress.add({ kind: 'warning', vertex: 'sha256:1', message: 'careful', line: 3 });
  progress.add({ kind: 'vertex', vertex: { ...vertex, completedMs: 2_500, error: 'no' } });
  progress.end();
  const [response, ...more] = await all(progress);
  t.is(more.length, 0);
  t.deepEqual(
    response?.vertexes.map(({ started, completed, error }) => [started, completed, error]),
    [[{ seconds: 1, nanos: 5e8 }, { seconds: 2, nanos: 5e8 }, 'no']],
  );
  t.deepEqual(
    response?.logs.map(({ stream, msg }) => [stream, msg.toString()]),
    [[1, 'hello']],
  );
  t.is(response?.warnings[0]?.short.toString(), 'careful');
  t.is(response?.warnings[0]?.ranges[0]?.start?.line, 3);
});

test('a connected client receives new progress in batches', async (t) => {
  const clock = new ManualClock();
  const progress = new ProgressLog(clock);
  const watched = all(progress);
  await clock.advance(1);
  progress.add(log('a'));
  progress.add(log('b'));
  await clock.advance(100);
  progress.add(log('c'));
  progress.end();
  const texts = (await watched).map(({ logs }) => logs.map(({ msg }) => msg.toString()).join(''));
  t.deepEqual(texts, ['ab', 'c']);
});

test('unread build output is buffered up to a limit, and steps are never dropped', async (t) => {
  const progress = new ProgressLog(new ManualClock());
  progress.add({ kind: 'vertex', vertex });
  for (let i = 0; i < 200; i++) progress.add(log(`${i} `.padEnd(100_000, 'x')));
  progress.end();
  const responses = await all(progress);
  const logs = responses.flatMap((each) => each.logs);
  t.is(responses.flatMap(({ vertexes }) => vertexes).length, 1);
  t.true(logs.reduce((sum, { msg }) => sum + msg.length, 0) < 5_000_000);
  t.true(Math.max(...responses.map((each) => each.logs.length)) <= 11);
  t.regex(logs[0]?.msg.toString() ?? '', /^\[\d+ chunks of output were dropped\]\n\d+ x/);
  t.true(logs.at(-1)?.msg.toString().startsWith('199 '));
});
