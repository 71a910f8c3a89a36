import test from 'ava';
import { holdsConnections, queuesByDefault } from '../../../../manager/model/services/scaling.ts';
import { AutoscaleSpec } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { Service } from '../../../../shared/gen/shoal/v1/objects.ts';

function scaled(autoscale: Parameters<typeof AutoscaleSpec.fromPartial>[0]): Service {
  const mode = { $case: 'replicated', value: { replicas: 1 } } as const;
  const spec = { name: 'web', mode, autoscale: AutoscaleSpec.fromPartial(autoscale) };
  return Service.fromPartial({ id: 'web', spec });
}

const ROWS: readonly [string, Parameters<typeof scaled>[0], boolean][] = [
  ['that can scale to zero', { min: 0, max: 5 }, true],
  ['with a minimum of one', { min: 1, max: 5 }, false],
  ['without an explicit minimum', { max: 5 }, false],
  [
    'that can scale to zero at night',
    { min: 1, max: 5, schedules: [{ cron: '0 22 * * *', min: 0 }] },
    true,
  ],
  [
    'with a higher minimum by day',
    { min: 1, max: 5, schedules: [{ cron: '0 8 * * *', min: 3 }] },
    false,
  ],
  ['in recommend mode', { mode: 'recommend', min: 0, max: 5 }, false],
  ['without autoscaling', { mode: 'off', min: 0, max: 5 }, false],
];

for (const [which, autoscale, holds] of ROWS) {
  test(`connections to a service ${which} are ${holds ? 'held' : 'refused'}`, (t) => {
    t.is(holdsConnections(scaled(autoscale)), holds);
  });
}

test('routes have a queue by default if their service actively scales on latency or concurrency', (t) => {
  const has = ($case: 'latency' | 'concurrency' | 'cpu', fields = {}) =>
    queuesByDefault(scaled({ max: 5, metrics: [{ kind: { $case, value: {} } }], ...fields }));
  t.deepEqual([has('latency'), has('concurrency'), has('latency', { min: 5 })], [true, true, true]);
  t.deepEqual(
    [has('cpu'), has('latency', { mode: 'recommend' }), has('latency', { mode: 'off' })],
    [false, false, false],
  );
});
