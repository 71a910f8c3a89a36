import test from 'ava';
import { newest } from '../../../../agent/cluster/session/samples.ts';
import { TaskSamples } from '../../../../shared/gen/shoal/v1/autoscale.ts';

const message = (task: string, knocks: [string, number][] = []) =>
  TaskSamples.fromPartial({
    samples: task === '' ? [] : [{ taskId: task }],
    knocks: knocks.map(([serviceId, connections]) => ({ serviceId, connections })),
  });

test('newest() keeps the later samples and the held connections of both messages', (t) => {
  const both = newest(
    message('old', [['web', 2]]),
    message('new', [
      ['web', 1],
      ['db', 4],
    ]),
  );
  t.deepEqual(
    both,
    message('new', [
      ['web', 3],
      ['db', 4],
    ]),
  );
});

test('newest() keeps the earlier samples if the later message has only held connections', (t) => {
  t.deepEqual(newest(message('old'), message('', [['web', 1]])), message('old', [['web', 1]]));
  t.deepEqual(newest(undefined, message('new')), message('new'));
});

test("newest() keeps each service's latest size", (t) => {
  const sized = (peaks: Record<string, number>) =>
    TaskSamples.fromPartial({
      memory: {
        services: Object.entries(peaks).map(([serviceId, peakBytes]) => ({ serviceId, peakBytes })),
      },
    });
  t.deepEqual(newest(sized({ db: 1, web: 1 }), sized({ web: 2 })), sized({ db: 1, web: 2 }));
  t.deepEqual(newest(sized({ db: 1 }), message('')), sized({ db: 1 }));
});

test("newest() keeps the proxy's latest sample", (t) => {
  const sampled = (windowMs: number) => TaskSamples.fromPartial({ proxy: { windowMs } });
  t.deepEqual(newest(sampled(1), message('')), sampled(1));
  t.deepEqual(newest(sampled(1), sampled(2)), sampled(2));
});
