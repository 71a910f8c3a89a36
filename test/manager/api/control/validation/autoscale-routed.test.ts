import test from 'ava';
import { autoscaleSpec } from '../../../../../agent/api/engine/json/autoscale.ts';
import { settingsChange } from '../../../../../cli/autoscale/autoscale-flags.ts';
import {
  checkServiceSpec,
  completeServiceSpec,
} from '../../../../../manager/api/control/validation/service-spec.ts';
import type { AutoscaleSpec } from '../../../../../shared/gen/shoal/v1/autoscale.ts';
import { ServiceSpec } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { withAutoscaleDefaults } from '../../../../../shared/model/autoscale/autoscale.ts';
import { parseSettings, type Settings } from '../../../../../shared/model/autoscale/settings.ts';
import { settingsOf } from '../../../../../shared/model/autoscale/settings-of.ts';
import {
  labelsOfCompose,
  settingsOfTree,
} from '../../../../../shared/project/compose/x-autoscale.ts';

const ROUTE = { 'shoal.http.host': 'shop.example.com', 'shoal.http.port': '8080' };

const serviceWith = (labels: Settings, autoscale?: AutoscaleSpec) =>
  completeServiceSpec(
    ServiceSpec.fromPartial({
      name: 'web',
      labels,
      autoscale,
      task: { container: { image: 'shop:1' } },
    }),
  );

const labelsOf = (tree: object) =>
  labelsOfCompose({ services: { web: { 'x-autoscale': { max: 20, ...tree } } } }).web ?? {};

function specOf(settings: Settings): AutoscaleSpec {
  const result = parseSettings({ max: '20', ...settings });
  if (!result.ok) throw new Error(JSON.stringify(result.errors));
  return result.spec;
}

test('a service with a route can scale to zero on latency or concurrency', (t) => {
  for (const metric of [{ latency: '200ms' }, { concurrency: 10 }]) {
    const labels = { ...ROUTE, ...labelsOf({ min: 0, ...metric }) };
    t.notThrows(() => checkServiceSpec(serviceWith(labels)));
  }
});

test('Compose trees and flags produce the same settings', (t) => {
  const expected = { concurrency: '8', latency: '1s', 'latency.percentile': 'p99' };
  const latency = { target: '1s', percentile: 'p99' };
  t.deepEqual(settingsOfTree({ concurrency: 8, latency }), expected);
  t.deepEqual(
    settingsOfTree({ metrics: [{ concurrency: { perReplica: 8 } }, { latency }] }),
    expected,
  );
  t.deepEqual(settingsOfTree({ metrics: [{ latency: '1s' }] }), { latency: '1s' });
  const flags = { concurrency: '8', latency: '1s', 'latency-percentile': 'p99' };
  t.deepEqual(settingsChange(flags)?.Set, expected);
  t.throws(() => settingsOfTree({ latency: { percentile: 99 } }), {
    message: 'x-autoscale.latency.target must be a string or a number',
  });
});

test('a percentile has three spellings and defaults to p95', (t) => {
  for (const text of ['p99.9', '99.9', '99.9%']) {
    const spec = specOf({ latency: '200ms', 'latency.percentile': text });
    t.deepEqual(spec.metrics[0]?.kind?.value, { targetNs: 2e8, percentile: 0.999 });
    t.deepEqual(settingsOf(spec), { max: '20', latency: '200ms', 'latency.percentile': 'p99.9' });
  }
  const filled = withAutoscaleDefaults(specOf({ latency: '200ms' }));
  t.is(settingsOf(filled)['latency.percentile'], 'p95');
});

test('the API names both metrics', (t) => {
  const spec = specOf({ concurrency: '8', latency: '200ms', 'latency.percentile': 'p99' });
  t.deepEqual(JSON.parse(JSON.stringify(autoscaleSpec.encode(spec))), {
    Max: 20,
    Metrics: [{ Concurrency: { PerReplica: 8 } }, { Latency: { Target: 2e8, Percentile: 0.99 } }],
  });
});

const REJECTED: readonly (readonly [object, RegExp, Settings?])[] = [
  [{ latency: '200ms' }, /^labels: autoscale\.latency .* has no route: add one with x-http/, {}],
  [{ concurrency: 5 }, /^labels: autoscale\.concurrency .* has no route/, {}],
  [{ concurrency: 0 }, /autoscale\.concurrency must be above 0/],
  [{ latency: 200 }, /autoscale\.latency "200" is invalid: expected a duration, like 200ms/],
  [{ latency: '0s' }, /autoscale\.latency must be from 0\.002s to 30s, not 0s/],
  [{ latency: '1m' }, /autoscale\.latency must be from/],
  [{ 'latency.percentile': 'p99' }, /autoscale\.latency is missing/],
  [{ latency: { target: '1s', percentile: 0.95 } }, /percentile must be from 50% to 99\.9%/],
  [{ latency: { target: '1s', percentile: 'p100' } }, /percentile must be from/],
  [{ latency: { target: '1s', percentile: 'max' } }, /expected a percentile, like p99/],
  [{ latency: { target: '1s', percentil: 99 } }, /did you mean autoscale\.latency\.percentile/],
];
for (const [tree, message, route = ROUTE] of REJECTED) {
  test(`rejects ${JSON.stringify(tree)}`, (t) => {
    const service = serviceWith({ ...route, ...labelsOf(tree) });
    t.throws(() => checkServiceSpec(service), { message, code: 'invalid-argument' });
  });
}
