import test from 'ava';
import { MoveImages } from '../../../../agent/cluster/node/move-images.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const never = new AbortController().signal;
const IMAGE = { taskId: 't1', image: 'postgres:17', registryAuth: 'login' };

/** The node's manager lists the task from its third response on. */
function lagging() {
  const clock = new ManualClock();
  const pulled: unknown[] = [];
  let calls = 0;
  const images = new MoveImages({
    list: async () => (++calls < 3 ? [] : [IMAGE]),
    pull: async (image) => void pulled.push(image),
    clock,
  });
  return { clock, pulled, images };
}

test('fetch() waits for a lagging manager, and keeps the image for a limited time', async (t) => {
  const { clock, pulled, images } = lagging();
  await Promise.all([images.fetch('t1', never), clock.advance(1_000)]);
  t.deepEqual(pulled, [IMAGE]);
  t.deepEqual(images.references(), ['postgres:17']);
  await clock.advance(24 * 3_600_000);
  t.deepEqual(images.references(), []);
});

test('fetch() rejects a task that is not moving to the node', async (t) => {
  const { clock, pulled, images } = lagging();
  const message = 'no volume of task t2 is moving to this node';
  await Promise.all([t.throwsAsync(images.fetch('t2', never), { message }), clock.advance(60_000)]);
  t.deepEqual(pulled, []);
});
