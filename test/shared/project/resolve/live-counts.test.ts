import test from 'ava';
import { readStack } from '../../../../shared/project/compose/stack.ts';
import { withLiveCounts } from '../../../../shared/project/resolve/live-counts.ts';

const stackOf = (deploy: object) =>
  readStack({ services: { web: { image: 'web', deploy } } }, 'app');
const replicas = (Replicas: number) => ({ Replicated: { Replicas } });
const JOB = { mode: 'replicated-job' };
const SCALED = { labels: { 'autoscale.max': '5' } };

for (const [title, live, file, mode] of [
  ['keeps the live count', { replicas: 3 }, {}, replicas(3)],
  ['keeps a count of 0', { replicas: 0 }, {}, replicas(0)],
  ["applies the file's count", { replicas: 3 }, { replicas: 1 }, replicas(1)],
  ['keeps an autoscaled service idle', { ...SCALED, replicas: 0 }, SCALED, replicas(0)],
  ['starts an idle service that loses its autoscaler', { ...SCALED, replicas: 0 }, {}, replicas(1)],
  [
    'keeps the count of a job',
    { ...JOB, replicas: 2 },
    JOB,
    { ReplicatedJob: { MaxConcurrent: 2, TotalCompletions: 2 } },
  ],
  ['applies another mode', { replicas: 3 }, { mode: 'global' }, { Global: {} }],
  ['gives a former job one replica', { ...JOB, replicas: 2 }, {}, stackOf({}).services[0]?.Mode],
] satisfies [string, object, object, unknown][]) {
  test(`withLiveCounts() ${title}`, (t) => {
    const { stack, notes } = withLiveCounts(stackOf(file), stackOf(live).services);
    t.deepEqual<unknown, unknown>(stack.services[0]?.Mode, mode);
    t.is(notes.length, title === 'keeps a count of 0' ? 1 : 0);
  });
}
