import test from 'ava';
import {
  DetachDetector,
  detachKeys,
  forwardInput,
} from '../../../../../agent/api/engine/streams/detach-keys.ts';

test('detach keys are control or plain characters, and default to ctrl-p ctrl-q on a terminal', (t) => {
  t.deepEqual(detachKeys('', true), [16, 17]);
  t.deepEqual(detachKeys('', false), []);
  t.deepEqual(detachKeys('a,ctrl-C,ctrl-@,ctrl-[,ctrl-_,~', false), [97, 3, 0, 27, 31, 126]);
  for (const text of ['ctrl-', 'ctrl-1', 'abc', 'a,,b', 'é'])
    t.throws(() => detachKeys(text, true), { message: `Invalid detach keys (${text}) provided` });
});

/** Feeds the pieces to a DetachWatch. Returns the input that was passed through and whether the client detached. */
function typed(keys: string, ...pieces: string[]): [string, boolean] {
  const watch = new DetachDetector([...Buffer.from(keys)]);
  let passed = '';
  for (const piece of pieces) {
    const { data, isDetached } = watch.push(Buffer.from(piece));
    passed += Buffer.from(data);
    if (isDetached) return [passed, true];
  }
  return [passed + Buffer.from(watch.rest()), false];
}

test('detach keys are detected across chunks, and a partial match is forwarded', (t) => {
  t.deepEqual(typed('pq', 'abpq', 'never'), ['ab', true]);
  t.deepEqual(typed('pq', 'ab', 'p', 'q'), ['ab', true]);
  t.deepEqual(typed('pq', 'ap', 'bppq'), ['apbp', true]);
  t.deepEqual(typed('pq', 'p', 'xp'), ['pxp', false]);
  t.deepEqual(typed('', 'pq'), ['pq', false]);
});

test('a process receives input until the detach keys are typed', async (t) => {
  let written = '';
  const process = {
    writeStdin: async (data: Uint8Array) => {
      written += Buffer.from(data);
    },
  };
  async function* input(...pieces: string[]) {
    for (const piece of pieces) yield Buffer.from(piece);
  }
  t.true(await forwardInput(process, input('ls\n', 'pq', 'rm\n'), [112, 113]));
  t.is(written, 'ls\n');
  t.false(await forwardInput(process, input('ls', 'p'), [112, 113]));
  t.is(written, 'ls\nlsp');
});
