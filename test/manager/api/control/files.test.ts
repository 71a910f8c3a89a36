import test from 'ava';
import { createFile } from '../../../../manager/api/control/files.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import { Cluster, SecretSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { controlFixture } from '../../../support/control.ts';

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

test('a driver-backed secret has no data, and keeps its driver', async (t) => {
  const driver = { name: 'vault', options: {} };
  const spec = SecretSpec.fromPartial({ name: 'a', driver });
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
});

const SINK = { 'shoal.event-sink': '' };
const SETTINGS: readonly [purpose: string, labels: Record<string, string>, settings: object][] = [
  ['an alert sink', SINK, { type: 'slack', 'url-secret': 'key' }],
  ['an event sink', SINK, { type: 'webhook', url: 'http://hook.test', 'signature-secret': 'key' }],
  [
    'sign-in',
    { 'shoal.sign-in': '' },
    { issuer: 'https://id.test', 'client-id': 'shoal', 'client-secret': 'key', claim: 'email' },
  ],
];
const fileSpec = (name: string, labels: Record<string, string>, text = 'data') =>
  SecretSpec.fromPartial({ name, labels, data: Buffer.from(text) });

for (const [purpose, labels, settings] of SETTINGS) {
  test(`a secret that the cluster uses for ${purpose} can be rotated, but not removed`, async (t) => {
    const the = await controlFixture();
    await the.createFile('secret', 'key');
    await createFile(the, 'config', fileSpec('setting', labels, JSON.stringify(settings)));
    const message = new RegExp(`^secret 'key' is in use for ${purpose}: run "shoal .* rm setting"`);
    await t.throwsAsync(the.remove('secret', 'key'), { message });

    await createFile(the, 'secret', fileSpec('key.2', { 'shoal.version-of': 'key' }));
    await the.remove('secret', 'key');
    await the.createFile('secret', 'key');
    await t.throwsAsync(the.remove('secret', 'key'), { message });
    await the.remove('config', 'setting');
    await the.remove('secret', 'key');
  });

  test(`a stack without services can lose the secret that its config uses for ${purpose}`, async (t) => {
    const the = await controlFixture();
    const ofStack = { 'com.docker.stack.namespace': 'shop' };
    await the.createService({ name: 'shop_web', labels: ofStack });
    await createFile(the, 'secret', fileSpec('key', ofStack));
    const config = fileSpec('setting', { ...labels, ...ofStack }, JSON.stringify(settings));
    await createFile(the, 'config', config);
    await t.throwsAsync(the.remove('secret', 'key'), { message: /is in use for/ });
    await the.remove('service', 'shop_web');
    await the.remove('secret', 'key');
  });
}

for (const [purpose, settings] of [
  ['DNS records', { dns: { provider: 'cloudflare', secret: 'key' } }],
  ['the ACME account', { acme: { directory: 'https://ca.test', eabSecret: 'key' } }],
] as const) {
  test(`a secret that the cluster uses for ${purpose} cannot be removed`, async (t) => {
    const the = await controlFixture();
    await the.createFile('secret', 'key');
    const cluster = Cluster.fromPartial({ ...the.store.cluster(), spec: settings });
    await the.writer.write([updateAction('cluster', cluster)]);
    await t.throwsAsync(the.remove('secret', 'key'), { message: new RegExp(`for ${purpose}: `) });
  });
}
