import test from 'ava';
import type { AutoscaleMetric } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { parseSettings } from '../../../../shared/model/autoscale/settings.ts';
import { metricKey, settingsOf } from '../../../../shared/model/autoscale/settings-of.ts';
import { nearest } from '../../../../shared/text/nearest.ts';
import { sensibleAutoscale } from '../../../support/autoscale.ts';
import fc from '../../../support/properties.ts';

test('an autoscale spec round-trips through its settings', (t) => {
  fc.assert(
    fc.property(sensibleAutoscale, (spec) => {
      const settings = settingsOf(spec);
      const result = parseSettings(settings);
      if (!result.ok) return t.fail(JSON.stringify([settings, result]));
      // The settings have a canonical order and number their unnamed entries.
      const again = settingsOf(result.spec);
      t.deepEqual(again, settings);
      t.deepEqual(
        { ...result.spec, metrics: [], schedules: result.spec.schedules.length },
        { ...spec, metrics: [], schedules: spec.schedules.length },
      );
      const kinds = (metrics: readonly AutoscaleMetric[]) =>
        [...metrics].sort((a, b) => (a.name + a.kind?.$case < b.name + b.kind?.$case ? -1 : 1));
      t.deepEqual(kinds(result.spec.metrics), kinds(spec.metrics));
    }),
    { numRuns: 300 },
  );
});

test('parseSettings() does not throw on any input', (t) => {
  const key = fc.oneof(
    fc.string(),
    fc.constantFrom('cpu', 'up.policies', 'redis-list.a.key', 'schedule.x.cron', 'memory'),
  );
  fc.assert(
    fc.property(fc.dictionary(key, fc.string(), { noNullPrototype: true }), (settings) => {
      const result = parseSettings(settings);
      t.true(result.ok || result.errors.every(({ message }) => message !== ''));
    }),
    { numRuns: 500 },
  );
});

test('metricKey() returns the name that a metric has in labels', (t) => {
  const target = { perReplica: 1, activation: 0 };
  const list = { address: 'a', key: 'k', database: 0, tls: false, sentinel: '', target };
  const metrics = [
    { name: '', kind: { $case: 'cpu' as const, value: {} } },
    { name: 'mails', kind: { $case: 'redisList' as const, value: list } },
    { name: '', kind: { $case: 'redisList' as const, value: list } },
  ];
  t.deepEqual(
    metrics.map((_, index) => metricKey(metrics, index)),
    ['cpu', 'redis-list.mails', 'redis-list.3'],
  );
});

test('nearest() suggests the closest name, or nothing if no name is close', (t) => {
  const known = ['max', 'min', 'cpu', 'cooldown-to-zero', 'tolerance'];
  const table = [
    ['maxx', 'max'],
    ['mx', 'max'],
    ['CPU', 'cpu'],
    ['cooldownToZero', 'cooldown-to-zero'],
    ['tolerence', 'tolerance'],
    ['foo', undefined],
    ['', undefined],
  ] as const;
  for (const [given, meant] of table) t.is(nearest(given, known), meant, given);
});
