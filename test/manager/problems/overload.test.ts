import test from 'ava';
import { capacityRemedy, overloaded } from '../../../manager/problems/overload.ts';
import { Autoscaling } from '../../../shared/gen/shoal/v1/objects.ts';
import { serviceFixture } from '../../support/objects.ts';

const scaling = (reason: string) => Autoscaling.fromPartial({ memory: { overload: { reason } } });
const serviceWith = (labels: Record<string, string>) =>
  serviceFixture({ spec: { name: 'web', labels: { 'autoscale.max': '3', ...labels } } });

test('the remedy for tasks that do not help fits the metric', (t) => {
  const remedyOf = (labels: Record<string, string>) =>
    overloaded(scaling('no-help'), serviceWith(labels)).remedy ?? '';
  t.regex(remedyOf({ 'autoscale.memory': '1MiB' }), /", and reduce what an idle task uses, or/);
  t.regex(remedyOf({ 'autoscale.latency': '1s' }), /", and check the service's dependencies/);
  const list = {
    'autoscale.redis-list.address': 'redis:6379',
    'autoscale.redis-list.key': 'jobs',
    'autoscale.redis-list.per-replica': '5',
  };
  t.regex(remedyOf(list), /", and check that the workers take jobs/);
});

test('another node is no remedy while one copy keeps the replicas together', (t) => {
  const remedyOf = (reason: string) =>
    overloaded(scaling(reason), serviceWith({ 'autoscale.cpu': '1' }), () => 'one copy').remedy;
  t.deepEqual(['no-room', 'no-cpu'].map(remedyOf), ['one copy', 'one copy']);
  t.regex(remedyOf('at-max') ?? '', /--max 6/);
});

test('the remedy for a route that is down at the maximum starts with the maximum', (t) => {
  const service = serviceWith({ 'autoscale.latency': '1s' });
  t.regex(capacityRemedy(scaling('at-max'), service) ?? '', /--max 6".*service logs/);
  t.is(capacityRemedy(scaling('no-help'), service), undefined);
  t.is(capacityRemedy(undefined, service), undefined);
});
