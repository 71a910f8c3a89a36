import test from 'ava';
import { createFile } from '../../../../manager/api/control/files.ts';
import { unsupportedFeatureInUse } from '../../../../manager/model/version-gates.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import { NodeRole, SecretSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { controlFixture } from '../../../support/control.ts';
import { nodeFixture } from '../../../support/objects.ts';

for (const kind of ['secret', 'config'] as const) {
  const max = { secret: 512_000, config: 1_024_000 }[kind];

  test(`the data of a ${kind} must be non-empty and below the size limit`, async (t) => {
    const { createFile, store } = await controlFixture();
    const message = `${kind} data must be larger than 0 and less than ${max} bytes`;
    await t.throwsAsync(createFile(kind, 'none', ''), { message });
    await t.throwsAsync(createFile(kind, 'large', 'x'.repeat(max)), { message });
    const id = await createFile(kind, 'full', 'x'.repeat(max - 1));
    t.is(store.get(kind, id)?.spec?.data.length, max - 1);
  });

  test(`the name of a ${kind} must be valid and unique`, async (t) => {
    const { createFile } = await controlFixture();
    await t.throwsAsync(createFile(kind, 'a b'), { message: /^invalid name, only 64/ });
    await t.throwsAsync(createFile(kind, 'a'.repeat(65)), { message: /^invalid name, only 64/ });
    await createFile(kind, 'a');
    const error = await t.throwsAsync(createFile(kind, 'a'), {
      message: `${kind} a already exists`,
    });
    t.true(isShoalError(error, 'already-exists'));
  });

  test(`a ${kind} supports only Go templates`, async (t) => {
    const { store, writer, random } = await controlFixture();
    const create = (templating: string) =>
      createFile({ store, writer, random }, kind, {
        name: 'a',
        labels: {},
        data: Buffer.from('{{.Task.Slot}}'),
        templating,
      });
    await t.throwsAsync(create('jinja'), {
      message: `${kind}: template driver "jinja" is unknown: use golang`,
    });
    t.is(store.get(kind, await create('golang'))?.spec?.templating, 'golang');
  });

  test(`only the labels of a ${kind} can be updated`, async (t) => {
    const { createFile, updateObject, store } = await controlFixture();
    const id = await createFile(kind, 'a', 'data');
    const update = (spec: object, version = store.get(kind, id)?.meta?.version ?? 0) =>
      updateObject(kind, id, version, { spec: { name: 'a', ...spec } });
    await update({ labels: { x: '1' } });
    await update({ labels: { x: '2' }, data: Buffer.from('data') });
    t.deepEqual(store.get(kind, id)?.spec?.labels, { x: '2' });
    t.is(store.get(kind, id)?.spec?.data.toString(), 'data');
    const message = 'only updates to Labels are allowed';
    await t.throwsAsync(update({ data: Buffer.from('else') }), { message });
    await t.throwsAsync(update({ name: 'b' }), { message });
    await t.throwsAsync(update({}, 1), { message: 'update out of sequence' });
  });

  test(`a ${kind} that services use cannot be removed`, async (t) => {
    const { createFile, createService, remove, store } = await controlFixture();
    const id = await createFile(kind, 'a');
    const uses =
      kind === 'secret' ? { secrets: [{ secretId: id }] } : { configs: [{ configId: id }] };
    const task = { container: { image: 'web', ...uses } };
    await createService({ name: 'y', task });
    await t.throwsAsync(remove(kind, 'a'), {
      message: `${kind} 'a' is in use by the following service: y`,
    });
    await createService({ name: 'b', task });
    await t.throwsAsync(remove(kind, 'a'), {
      message: `${kind} 'a' is in use by the following services: b, y`,
    });
    await remove('service', 'y');
    await remove('service', 'b');
    await remove(kind, 'a');
    t.is(store.count(kind), 0);
  });
}

test('responses include config data but never secret data', async (t) => {
  const { createFile, control, list, updateObject, store } = await controlFixture();
  const secret = await createFile('secret', 'pass', 'hush');
  const config = await createFile('config', 'conf', 'loud');
  const version = store.get('secret', secret)?.meta?.version ?? 0;
  const answers = [
    (await control.get({ kind: 'secret', id: secret, stale: false })).object,
    await updateObject('secret', secret, version, { spec: { name: 'pass' } }),
    ...(await list('secret')).objects,
  ];
  for (const kind of answers.map((answer) => answer?.kind)) {
    t.is(kind?.$case === 'secret' ? kind.value.spec?.data.length : undefined, 0);
  }
  const { object } = await control.get({ kind: 'config', id: config, stale: false });
  const kind = object?.kind;
  t.is(kind?.$case === 'config' ? kind.value.spec?.data.toString() : '', 'loud');
  t.is(store.get('secret', secret)?.spec?.data.toString(), 'hush', 'it is still stored');
});

test('removing a secret cannot race with a service that starts to use it', async (t) => {
  const { createFile, createService, remove, store } = await controlFixture();
  const secretId = await createFile('secret', 'pass');
  const outcomes = await Promise.allSettled([
    createService({ task: { container: { image: 'web', secrets: [{ secretId }] } } }),
    remove('secret', 'pass'),
  ]);
  t.deepEqual(
    outcomes.map(({ status }) => status),
    ['fulfilled', 'rejected'],
  );
  t.is(store.count('secret'), 1);
});

test('a driver-backed secret has no data, keeps its driver and requires support from all managers', async (t) => {
  const driver = { name: 'vault', options: {} };
  const spec = SecretSpec.fromPartial({ name: 'a', driver });
  const old = nodeFixture({ spec: { role: NodeRole.MANAGER }, description: { features: [] } });
  await t.throwsAsync(createFile(await controlFixture({ node: [old] }), 'secret', spec), {
    message: /^cannot use secret drivers: manager/,
  });
  const the = await controlFixture();
  await t.throwsAsync(createFile(the, 'secret', { ...spec, data: Buffer.from('a') }), {
    message: /cannot have both/,
  });
  await t.throwsAsync(
    createFile(the, 'secret', { ...spec, driver: { ...driver, name: 'a/b:1' } }),
    { message: /name of a plugin/ },
  );
  const id = await createFile(the, 'secret', spec);
  const update = (change: object) =>
    the.updateObject('secret', id, the.store.get('secret', id)?.meta?.version ?? 0, {
      spec: { name: 'a', ...change },
    });
  await t.throwsAsync(update({ driver: { name: 'other' } }), { message: /only updates to Labels/ });
  await update({ labels: { a: 'b' } });
  t.like(the.store.get('secret', id)?.spec, { labels: { a: 'b' }, driver: { name: 'vault' } });
  t.is(unsupportedFeatureInUse(the.store, []), 'secret-drivers');
});
