// Checks that prune removes unused objects and nothing else, over a real socket with the real control plane.

import anyTest, { type TestFn } from 'ava';
import { containerConfig } from '../../../support/container-config.ts';
import { EngineHost } from '../../../support/engine-host.ts';
import { httpJson } from '../../../support/engine-http.ts';
import { imageFixture } from '../../../support/fake-host.ts';

const test = anyTest as TestFn<{ host: EngineHost }>;

test.beforeEach(async (t) => {
  t.context.host = await EngineHost.start();
});
test.afterEach.always((t) => t.context.host.close());

async function ask<T = Record<string, unknown>>(
  host: EngineHost,
  method: string,
  path: string,
  body?: object,
) {
  const { status, json, body: text } = await httpJson(host.socketPath, method, path, body);
  if (status >= 300) throw new Error(`${status} ${text}`);
  return json as T;
}

const filtered = (path: string, filters: Record<string, readonly string[]>) =>
  `${path}?filters=${encodeURIComponent(JSON.stringify(filters))}`;

test('container prune removes only exited containers that match its filters', async (t) => {
  const { host } = t.context;
  const add = (labels: Record<string, string>, status: 'running' | 'exited' | 'created') => {
    const config = containerConfig('true', { labels });
    host.runtime.add(config, { status });
    return config.id;
  };
  add({}, 'running');
  add({}, 'created');
  const kept = add({ keep: 'yes' }, 'exited');
  const ended = add({}, 'exited');
  t.deepEqual(await ask(host, 'POST', filtered('/containers/prune', { 'label!': ['keep'] })), {
    ContainersDeleted: [ended],
    SpaceReclaimed: 1_000,
  });
  const young = filtered('/containers/prune', { until: ['1h'] });
  t.is((await ask(host, 'POST', young)).ContainersDeleted, null);
  t.deepEqual((await ask(host, 'POST', '/containers/prune')).ContainersDeleted, [kept]);
  t.is(host.runtime.containers.size, 2);
});

test('image prune removes dangling or all unused images, and counts shared layers once', async (t) => {
  const { host } = t.context;
  const layers = (...names: string[]) => ({
    diffIds: names,
    layerBytes: names.map(() => 100),
    sizeBytes: names.length * 100,
  });
  const used = imageFixture({ id: 'sha256:used', tags: [], ...layers('base', 'a') });
  const unnamed = imageFixture({ id: 'sha256:unnamed', tags: [], ...layers('base', 'b') });
  const named = imageFixture({ id: 'sha256:named', tags: ['x:1'], ...layers('base', 'b', 'c') });
  host.images.images.clear();
  for (const image of [used, unnamed, named]) host.images.images.set(image.id, image);
  host.runtime.add(containerConfig('true', { imageId: used.id }));
  const usage = await ask(host, 'GET', '/system/df');
  t.is(usage.LayersSize, 400);
  t.deepEqual(
    (usage.Images as { SharedSize: number }[]).map(({ SharedSize }) => SharedSize),
    [100, 200, 200],
  );
  t.deepEqual(await ask(host, 'POST', '/images/prune'), {
    ImagesDeleted: [{ Deleted: unnamed.id }],
    SpaceReclaimed: 0, // The named image shares its layers.
  });
  const all = await ask(host, 'POST', filtered('/images/prune', { dangling: ['false'] }));
  t.deepEqual(all, {
    ImagesDeleted: [{ Untagged: 'x:1' }, { Deleted: named.id }],
    SpaceReclaimed: 200,
  });
  t.deepEqual([...host.images.images.keys()], [used.id]);
});

test('the Testcontainers reaper removes exactly the objects with its session labels', async (t) => {
  const { host } = t.context;
  const labelsOf = (session: string) => ({
    'org.testcontainers': 'true',
    'org.testcontainers.sessionId': session,
  });
  for (const name of ['one', 'two']) {
    const Labels = labelsOf(name);
    await ask(host, 'POST', '/networks/create', { Name: name, Driver: 'overlay', Labels });
    await ask(host, 'POST', '/volumes/create', { Name: name, Labels });
    host.runtime.add({ ...withVolume(name), labels: Labels }, { status: 'running' });
  }
  // Make the calls that testcontainers/ryuk makes after its last client disconnects.
  const label = Object.entries(labelsOf('one')).map(([name, value]) => `${name}=${value}`);
  const found = await ask<{ Id: string }[]>(
    host,
    'GET',
    `${filtered('/containers/json', { label })}&all=1`,
  );
  for (const { Id } of found) {
    await ask(host, 'DELETE', `/containers/${Id}?force=1&v=1`);
  }
  const networks = await ask(host, 'POST', filtered('/networks/prune', { label }));
  t.deepEqual(networks.NetworksDeleted, ['one']);
  const volumes = filtered('/volumes/prune', { label, all: ['true'] });
  t.deepEqual((await ask(host, 'POST', volumes)).VolumesDeleted, ['one']);
  const images = filtered('/images/prune', { label, dangling: ['false'] });
  t.deepEqual((await ask(host, 'POST', images)).ImagesDeleted, []);
  const left = [...host.runtime.containers.values()].map(({ config }) => config.labels);
  t.deepEqual(left, [labelsOf('two')]);
});

const withVolume = (name: string) =>
  containerConfig('true', {
    mounts: [
      { type: 'volume', name, source: '/v', target: '/v', readOnly: false, driver: 'local' },
    ],
  });

test('volume prune removes anonymous or all unused volumes', async (t) => {
  const { host } = t.context;
  for (const Name of ['held', 'free']) await ask(host, 'POST', '/volumes/create', { Name });
  const { Name: unnamed } = await ask(host, 'POST', '/volumes/create', {});
  host.runtime.add(withVolume('held'), { status: 'exited' });
  t.deepEqual((await ask(host, 'POST', '/volumes/prune')).VolumesDeleted, [unnamed]);
  const all = filtered('/volumes/prune', { all: ['true'] });
  t.deepEqual((await ask(host, 'POST', all)).VolumesDeleted, ['free']);
  const { Volumes } = await ask(host, 'GET', '/volumes');
  t.deepEqual(
    (Volumes as { Name: string }[]).map(({ Name }) => Name),
    ['held'],
  );
});

test('volume prune keeps a volume that a container starts using during the prune', async (t) => {
  const { host } = t.context;
  const { Name } = await ask(host, 'POST', '/volumes/create', {});
  const list = host.runtime.list.bind(host.runtime);
  host.runtime.list = async () => {
    const before = await list();
    if (before.length === 0) host.runtime.add(withVolume(String(Name)), { status: 'exited' });
    return before;
  };
  t.deepEqual((await ask(host, 'POST', '/volumes/prune')).VolumesDeleted, []);
});

test('volume prune also removes named volumes before API 1.42', async (t) => {
  const { host } = t.context;
  await ask(host, 'POST', '/volumes/create', { Name: 'free' });
  t.deepEqual((await ask(host, 'POST', '/v1.41/volumes/prune')).VolumesDeleted, ['free']);
});

test('network prune removes networks without services and keeps the ingress network', async (t) => {
  const { host } = t.context;
  for (const Name of ['held', 'free']) {
    await ask(host, 'POST', '/networks/create', { Name, Driver: 'overlay' });
  }
  await ask(host, 'POST', '/services/create', {
    Name: 'user',
    TaskTemplate: { ContainerSpec: { Image: 'web:1' }, Networks: [{ Target: 'held' }] },
  });
  t.deepEqual(await ask(host, 'POST', '/networks/prune'), { NetworksDeleted: ['free'] });
  const overlays = await httpJson(
    host.socketPath,
    'GET',
    filtered('/networks', { driver: ['overlay'] }),
  );
  const names = (overlays.json as { Name: string }[]).map(({ Name }) => Name);
  t.deepEqual(names.sort(), ['held', 'ingress']);
});

test('pruning an empty build cache reclaims nothing, and a second until filter is rejected', async (t) => {
  const { host } = t.context;
  t.deepEqual(await ask(host, 'POST', '/build/prune'), { CachesDeleted: [], SpaceReclaimed: 0 });
  const path = filtered('/containers/prune', { until: ['1h', '2h'] });
  t.is((await httpJson(host.socketPath, 'POST', path)).status, 400);
});

test('volume prune keeps the volume of a service without tasks', async (t) => {
  const { host } = t.context;
  for (const Name of ['rows', 'free']) await ask(host, 'POST', '/volumes/create', { Name });
  const Mounts = [{ Type: 'volume', Source: 'rows', Target: '/rows' }];
  await ask(host, 'POST', '/services/create', {
    Name: 'db',
    Mode: { Replicated: { Replicas: 0 } },
    TaskTemplate: { ContainerSpec: { Image: 'db', Mounts } },
  });
  t.deepEqual((await ask(host, 'POST', '/v1.41/volumes/prune')).VolumesDeleted, ['free']);
});

test('volume prune keeps all named volumes while no manager responds', async (t) => {
  const { host } = t.context;
  await ask(host, 'POST', '/volumes/create', { Name: 'rows' });
  const { Name } = await ask(host, 'POST', '/volumes/create', {});
  host.volumeUsersError = new Error('no manager is known');
  t.deepEqual((await ask(host, 'POST', '/v1.41/volumes/prune')).VolumesDeleted, [Name]);
});
