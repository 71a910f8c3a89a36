import test from 'ava';
import { StepLines } from '../../../../../agent/api/engine/build/step-lines.ts';
import type { BuildEvent, Vertex } from '../../../../../agent/builder/types.ts';

const digest = (mark: number) => `sha256:${String(mark).repeat(64)}`;
const short = (mark: number) => String(mark).repeat(12);

function step(number: number, text: string, state: Partial<Vertex> = {}): BuildEvent {
  const done = state.completedMs === undefined ? {} : { result: digest(number + 4) };
  const instruction = { number, count: 4, text, ...done };
  return {
    kind: 'vertex',
    vertex: { id: digest(number), inputs: [], name: 'x', ...state, instruction },
  };
}
const started = { startedMs: 1 };
const over = { startedMs: 1, completedMs: 2 };
const prints = (
  number: number,
  data: Uint8Array | string,
  stream: 'stdout' | 'stderr' = 'stdout',
) => ({ kind: 'log', vertex: digest(number), stream, data: Buffer.from(data), atMs: 1 }) as const;

function textOf(steps: StepLines, events: readonly BuildEvent[]): string {
  return events.flatMap((event) => steps.on(event).map(({ line }) => line.stream)).join('');
}

test('StepLines prints concurrent steps one after the other', (t) => {
  const steps = new StepLines();
  const text = textOf(steps, [
    step(1, 'FROM busybox'),
    step(2, 'RUN slow'),
    step(3, 'COPY a b'),
    step(4, 'RUN quick'),
    step(1, 'FROM busybox', over),
    step(4, 'RUN quick', started),
    step(2, 'RUN slow', started),
    prints(4, 'four\n'),
    prints(2, 'two\n'),
    step(4, 'RUN quick', over),
    prints(2, 'oops\n', 'stderr'),
    step(3, 'COPY a b', { ...over, isCached: true }),
    step(2, 'RUN slow', over),
  ]);
  t.is(
    text,
    [
      `Step 1/4 : FROM busybox\n ---> ${short(5)}\n`,
      `Step 2/4 : RUN slow\n ---> Running in ${short(2)}\ntwo\n\u001b[91moops\n\u001b[0m`,
      ` ---> Removed intermediate container ${short(2)}\n ---> ${short(6)}\n`,
      `Step 3/4 : COPY a b\n ---> Using cache\n ---> ${short(7)}\n`,
      `Step 4/4 : RUN quick\n ---> Running in ${short(4)}\nfour\n`,
      ` ---> Removed intermediate container ${short(4)}\n ---> ${short(8)}\n`,
    ].join(''),
  );
});

test('StepLines prints a failure with all the output that led to it', (t) => {
  const steps = new StepLines();
  const before = textOf(steps, [
    step(1, 'FROM busybox', over),
    step(2, 'RUN slow', started),
    step(3, 'RUN false', started),
    prints(3, 'cannot\n'),
    step(3, 'RUN false', { ...over, error: 'process "false" did not complete successfully' }),
    step(2, 'RUN slow', { ...over, error: 'context canceled' }),
  ]);
  t.true(before.endsWith('Step 2/4 : RUN slow\n'));
  const rest = steps.fail().map(({ line }) => line.stream);
  t.is(rest.join(''), `Step 3/4 : RUN false\n ---> Running in ${short(3)}\ncannot\n`);
});

test('StepLines keeps split characters intact and bounds the output of waiting steps', (t) => {
  const steps = new StepLines();
  const euro = Buffer.from('€\n');
  textOf(steps, [step(1, 'FROM busybox', over), step(2, 'RUN slow', started)]);
  t.is(
    textOf(steps, [prints(2, euro.subarray(0, 1)), prints(2, euro.subarray(1))]).slice(-2),
    '€\n',
  );
  textOf(steps, [step(3, 'RUN yes', started)]);
  const many = Array.from({ length: 40 }, () => prints(3, 'y'.repeat(1 << 16)));
  t.is(textOf(steps, many), '');
  const told = textOf(steps, [step(2, 'RUN slow', over)]);
  t.regex(told, /\[output clipped/);
  t.true(told.length < 1_200_000);
});

test('StepLines ends with the image id in the messages that clients parse', (t) => {
  const steps = new StepLines();
  steps.on({
    kind: 'warning',
    vertex: '',
    message: 'One or more build-args [X] were not consumed',
  });
  t.deepEqual(
    steps.end(digest(9), ['web:1']).map(({ line }) => line),
    [
      { aux: { ID: digest(9) } },
      { stream: '[Warning] One or more build-args [X] were not consumed\n' },
      { stream: `Successfully built ${short(9)}\n` },
      { stream: 'Successfully tagged web:1\n' },
    ],
  );
});
