import test from 'ava';
import {
  canaryRulesOf,
  rolloutErrors,
  rolloutOf,
} from '../../../../shared/model/service/rollout-labels.ts';
import { labelsOfService } from '../../../../shared/project/compose/x-labels.ts';

test('every key of x-canary becomes a valid label, also under deploy', (t) => {
  const canary = {
    replicas: 2,
    share: '5%',
    analysis: '2m',
    error_tolerance: '0.5%',
    'latency-tolerance': '100%',
    min_requests: 500,
    inconclusive: 'rollback',
  };
  const labels = labelsOfService({ 'x-canary': canary });
  t.deepEqual(labelsOfService({ deploy: { 'x-canary': canary } }), labels);
  t.deepEqual(rolloutErrors({ ...labels, 'shoal.http.host': 'a.test' }), []);
  t.is(rolloutOf(labels).canary, 2);
  t.deepEqual(canaryRulesOf(labels), {
    share: 0.05,
    analysis: {
      periodMs: 120_000,
      errorTolerance: 0.005,
      latencyTolerance: 1,
      minRequests: 500,
      inconclusive: 'rollback',
    },
  });
});

for (const [canary, message] of [
  ['10%', /x-canary: expected a mapping/],
  [{ weight: 1 }, /x-canary\.weight: unknown key: use replicas, share/],
  [{ share: ['5%'] }, /x-canary\.share: expected a string or a number/],
] as const) {
  test(`x-canary: ${JSON.stringify(canary)} is rejected`, (t) => {
    t.throws(() => labelsOfService({ 'x-canary': canary }), { message });
  });
}
