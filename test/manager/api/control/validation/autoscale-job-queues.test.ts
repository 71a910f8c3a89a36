// Follows the sources for job queues from a Compose file to a decision.

import test from 'ava';
import { autoscaleSpec } from '../../../../../agent/api/engine/json/autoscale.ts';
import { settingsChange } from '../../../../../cli/autoscale/autoscale-flags.ts';
import {
  checkServiceSpec,
  completeServiceSpec,
} from '../../../../../manager/api/control/validation/service-spec.ts';
import { ServiceSpec } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { specInLabels } from '../../../../../shared/model/autoscale/labels.ts';
import { queueWarnings } from '../../../../../shared/model/autoscale/queue-warnings.ts';
import { readStack } from '../../../../../shared/project/compose/stack.ts';
import {
  namesOfFiles,
  withFileVersions,
} from '../../../../../shared/project/resolve/desired-files.ts';
import { ask } from '../../../autoscaler/support/decisions.ts';

const COMMON = { address: 'redis:6379', 'per-replica': 1 };

function stackOf(sources: object) {
  const worker = { image: 'worker', 'x-autoscale': { min: 0, max: 50, ...sources } };
  const secrets = { password: { file: 'password.txt' } };
  return readStack({ services: { redis: { image: 'redis' }, worker }, secrets }, 'shop');
}
const workerIn = ({ services }: ReturnType<typeof stackOf>) =>
  services.filter(({ Name }) => Name === 'shop_worker');
const labelsOf = (sources: object) => workerIn(stackOf(sources))[0]?.Labels ?? {};
const serviceOf = (sources: object) =>
  completeServiceSpec(
    ServiceSpec.fromPartial({
      name: 'worker',
      labels: labelsOf(sources),
      task: { container: { image: 'worker' } },
    }),
  );

for (const library of ['bullmq', 'celery', 'sidekiq']) {
  test(`${library} is valid with queues, and has a JSON form and a flag`, (t) => {
    const service = serviceOf({ [library]: { ...COMMON, queues: ['mail', 'reports'] } });
    t.notThrows(() => checkServiceSpec(service));
    const spec = specInLabels(service.labels);
    if (spec === undefined) return t.fail();
    t.regex(JSON.stringify(autoscaleSpec.encode(spec)), /"Queues":"mail,reports"/);
    t.like(settingsChange({ [library]: ['queues=mail,reports,prefix=shop'] }), {
      Set: { [`${library}.queues`]: 'mail,reports', [`${library}.prefix`]: 'shop' },
    });
    const check = (queues: unknown) => () =>
      checkServiceSpec(serviceOf({ [library]: { ...COMMON, queues } }));
    t.throws(check(','), { message: /queues is missing/ });
    t.throws(check(['a,b']), { message: /cannot contain a comma/ });
    t.throws(check([...Array(51).keys()]), { message: /more than 50 names/ });
  });
}

test("redis-list on a library's key gets a hint", (t) => {
  const hints = (key: string) =>
    queueWarnings(
      specInLabels(labelsOf({ 'redis-list': { ...COMMON, key } })),
      1,
      undefined,
    ).join();
  t.regex(hints('bull:mail:wait'), /the source bullmq$/);
  t.regex(hints('celery'), /the source celery$/);
  t.regex(hints('queue:default'), /the source sidekiq$/);
  t.is(hints('jobs'), '');
});

test('a worker with long jobs and no update order gets a warning', (t) => {
  const scaling = specInLabels(labelsOf({ bullmq: { ...COMMON, queues: 'mail' } }));
  t.regex(queueWarnings(scaling, 600e9, undefined).join(), /update order .* to start-first/);
  for (const order of ['start-first', 'stop-first'])
    t.deepEqual(queueWarnings(scaling, 600e9, order), []);
  t.deepEqual(queueWarnings(scaling, 10e9, undefined), []);
});

test("a source uses the current version of the file's secret, or else a secret of the cluster", (t) => {
  const auth = { 'password-secret': 'password', 'ca-secret': 'company-ca' };
  const stack = stackOf({ 'redis-list': { ...COMMON, key: 'jobs', ...auth } });
  t.deepEqual(workerIn(stack).flatMap(namesOfFiles), ['secret shop_password', 'secret company-ca']);
  const versions = new Map([['secret shop_password', 'shop_password.0123456789']]);
  t.like(workerIn(withFileVersions(stack, versions))[0]?.Labels, {
    'autoscale.redis-list.password-secret': 'shop_password.0123456789',
    'autoscale.redis-list.ca-secret': 'company-ca',
  });
});

test("the file's service gets its full name, unless the connection depends on the name", (t) => {
  const addressOf = (fields: object) =>
    labelsOf({ celery: { ...COMMON, queues: 'celery', ...fields } })['autoscale.celery.address'];
  t.is(addressOf({}), 'shop_redis:6379');
  t.is(addressOf({ address: 'other' }), 'other');
  t.is(addressOf({ address: 'rediss://redis' }), 'rediss://redis');
  t.is(addressOf({ tls: true }), 'redis:6379');
});

test('each job gets a worker, without a tolerance or the default rate policies', (t) => {
  const { metrics = [] } = specInLabels(labelsOf({ bullmq: { ...COMMON, queues: 'mail' } })) ?? {};
  const replicasFor = (replicas: number, jobs: number) =>
    ask({ spec: { metrics, up: undefined }, replicas, metrics: [jobs] }).replicas;
  t.deepEqual([replicasFor(1, 2), replicasFor(10, 11), replicasFor(1, 40)], [2, 11, 40]);
});
