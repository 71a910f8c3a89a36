import test from 'ava';
import { countedSpec } from '../../../../../manager/api/control/services/scaled-replicas.ts';
import { updateAction } from '../../../../../manager/store/tables.ts';
import { type Service, ServiceSpec } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { controlFixture } from '../../../../support/control.ts';

const FROM_2_TO_10 = { 'autoscale.min': '2', 'autoscale.max': '10', 'autoscale.cpu': '0.5' };
const RECOMMENDED = { ...FROM_2_TO_10, 'autoscale.mode': 'recommend' };
const specOf = (replicas: number, labels: Record<string, string>) =>
  ServiceSpec.fromPartial({
    name: 'web',
    labels,
    task: { container: { image: 'web:1' } },
    mode: { $case: 'replicated', value: { replicas } },
  });
const replicas = (spec: ServiceSpec | undefined) =>
  spec?.mode?.$case === 'replicated' ? spec.mode.value.replicas : undefined;

type Before = Readonly<{ labels: Record<string, string>; present: number; declared?: number }>;
const scaled = (present: number, declared: number): Before => ({
  labels: FROM_2_TO_10,
  present,
  declared,
});

/** Columns: title, stored service, declared count, declared labels, expected count, expected `declaredReplicas`. */
const TABLE: [string, Before | undefined, number, Record<string, string>, number, number?][] = [
  ['a service without autoscaling is created with the declared count', undefined, 5, {}, 5],
  ['a new service starts with the declared count', undefined, 5, FROM_2_TO_10, 5, 5],
  ['a new service starts with at least min', undefined, 0, FROM_2_TO_10, 2, 0],
  ['a new service starts with at most max', undefined, 50, FROM_2_TO_10, 10, 50],
  ['recommend mode leaves the count unchanged', undefined, 50, RECOMMENDED, 50],
  ['redeploying the same file keeps the count', scaled(7, 2), 2, FROM_2_TO_10, 7, 2],
  [
    'a read-modify-write update with a new image keeps the count',
    scaled(7, 2),
    7,
    FROM_2_TO_10,
    7,
    2,
  ],
  ['a different count is applied', scaled(7, 2), 5, FROM_2_TO_10, 5, 5],
  ['a different count is capped at max', scaled(7, 2), 20, FROM_2_TO_10, 10, 20],
  ['a different count is raised to min', scaled(7, 3), 1, FROM_2_TO_10, 2, 1],
  ['a count of zero pauses autoscaling', scaled(7, 2), 0, FROM_2_TO_10, 0, 0],
  ['redeploying the file after a pause resumes autoscaling', scaled(0, 0), 2, FROM_2_TO_10, 2, 2],
  ['autoscaling is enabled', { labels: {}, present: 1 }, 1, FROM_2_TO_10, 2, 1],
  ['autoscaling is disabled', scaled(7, 2), 7, {}, 7],
  ['autoscaling is disabled by a redeployed file', scaled(7, 2), 2, {}, 2],
  ['recommend mode is turned on', scaled(7, 2), 7, RECOMMENDED, 7],
  ['recommend mode is turned off', { labels: RECOMMENDED, present: 20 }, 20, FROM_2_TO_10, 10, 20],
];
for (const [title, before, given, labels, count, declared] of TABLE) {
  test(`countedSpec(): ${title}`, (t) => {
    const stored = before && {
      spec: specOf(before.present, before.labels),
      declaredReplicas: before.declared,
    };
    const counted = countedSpec(specOf(given, labels), stored, true);
    t.is(replicas(counted.spec), count);
    t.is(counted.declaredReplicas, declared);
  });
}

test('a rollback keeps the autoscaled replica count', (t) => {
  const stored = { spec: specOf(7, FROM_2_TO_10), declaredReplicas: 2 };
  const counted = countedSpec(specOf(3, FROM_2_TO_10), stored, false);
  t.is(replicas(counted.spec), 7);
  t.is(counted.declaredReplicas, 2);
});

const AUTOSCALE = {
  min: 2,
  max: 10,
  metrics: [{ kind: { $case: 'cpu' as const, value: { average: 0.5 } } }],
};

test('an update that omits the autoscale field keeps it, and an explicit removal deletes it', async (t) => {
  const { createService, service, updateService } = await controlFixture();
  const id = await createService({ autoscale: AUTOSCALE });
  const change = async (...[spec, options]: [object, object?]) => {
    await updateService(id, (await service(id)).meta?.version, spec, options);
    return (await service(id)).spec?.autoscale;
  };
  const image = { task: { container: { image: 'web:2' } } };
  t.like(await change(image), { max: 10 });
  t.like(await change({ ...image, autoscale: { ...AUTOSCALE, max: 12 } }), { max: 12 });
  t.like(await change({ ...image, autoscale: { mode: 'off' } }), { mode: 'off' });
  t.is(await change(image, { removeAutoscale: true }), undefined);
});

test('the autoscaled count survives a redeploy of the same file and a rollback', async (t) => {
  const { createService, service, updateService, writer, store } = await controlFixture();
  const mode = (count: number) => ({
    mode: { $case: 'replicated' as const, value: { replicas: count } },
  });
  const file = { labels: FROM_2_TO_10, ...mode(3) };
  const id = await createService(file);
  t.is(replicas((await service(id)).spec), 3);
  const version = async () => (await service(id)).meta?.version;
  const stored = store.get('service', id) as Service;
  const byLoad = { ...stored, spec: { ...(stored.spec as ServiceSpec), ...mode(8) } };
  await writer.write([updateAction('service', byLoad)]);
  await updateService(id, await version(), { ...file, task: { container: { image: 'web:2' } } });
  t.is(replicas((await service(id)).spec), 8);
  t.is((await service(id)).spec?.task?.container?.image, 'web:2');
  await updateService(id, await version(), {}, { rollback: true });
  t.is(replicas((await service(id)).spec), 8);
  t.is((await service(id)).spec?.task?.container?.image, 'web:1');
  await updateService(id, await version(), { ...file, ...mode(40) });
  t.is(replicas((await service(id)).spec), 10);
  t.is((await service(id)).declaredReplicas, 40);
});

test('a file without a replica count leaves it to the autoscaler, even if one was declared before', async (t) => {
  const { createService, service, updateService, writer, store } = await controlFixture();
  const mode = (count?: number) => ({
    mode: { $case: 'replicated' as const, value: count === undefined ? {} : { replicas: count } },
  });
  const id = await createService({ labels: FROM_2_TO_10, ...mode(3) });
  const version = async () => (await service(id)).meta?.version;
  const stored = store.get('service', id) as Service;
  const byLoad = { ...stored, spec: { ...(stored.spec as ServiceSpec), ...mode(8) } };
  await writer.write([updateAction('service', byLoad)]);
  await updateService(id, await version(), { labels: FROM_2_TO_10, ...mode() });
  t.is(replicas((await service(id)).spec), 8);
  t.is((await service(id)).declaredReplicas, 3);
  await updateService(id, await version(), { labels: {}, ...mode() });
  t.is(replicas((await service(id)).spec), 1, 'as in Swarm where nothing scales it');
});

test('the secrets of a metric source must exist and cannot be removed while referenced', async (t) => {
  const { createService, createFile, remove } = await controlFixture();
  const labels = {
    'autoscale.max': '5',
    'autoscale.redis-list.address': 'redis:6379',
    'autoscale.redis-list.key': 'jobs',
    'autoscale.redis-list.per-replica': '5',
    'autoscale.redis-list.password-secret': 'redis',
  };
  await t.throwsAsync(createService({ labels }), {
    message: 'Autoscale: secret not found: redis (used by metric redis-list jobs)',
  });
  await createFile('secret', 'redis');
  const id = await createService({ labels });
  await t.throwsAsync(remove('secret', 'redis'), {
    message: /in use by the following service: web/,
  });
  await remove('service', id);
  await t.notThrowsAsync(remove('secret', 'redis'));
});
