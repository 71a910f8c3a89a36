// Tests how a service's image is resolved, so that all nodes run the same one.

import test, { type ExecutionContext } from 'ava';
import type { FoundImage } from '../../../../../agent/image/found-image.ts';
import { ShoalError } from '../../../../../shared/errors.ts';
import { EngineHost } from '../../../../support/engine-host.ts';
import { http, httpJson } from '../../../../support/engine-http.ts';
import { imageFixture } from '../../../../support/fake-host.ts';

const digestOf = (digit: string) => `sha256:${digit.repeat(64)}`;
const HERE = imageFixture().targetDigest;

const onNode = (digest: string): FoundImage => ({
  digest,
  mediaType: 'application/vnd.oci.image.manifest.v1+json',
  sizeBytes: 500,
  architecture: 'arm64',
  os: 'linux',
  createdAt: '',
  isPulled: false,
  volumes: [],
});

test('an image name is resolved by this host, then by its registry, then by other nodes', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  host.elsewhere.set('missing/app:1', onNode(digestOf('7')));
  const resolve = (name: string) => httpJson(host.socketPath, 'GET', `/distribution/${name}/json`);
  const { json } = await resolve('web:1');
  t.like(json, {
    Descriptor: { digest: HERE },
    Platforms: [{ architecture: 'amd64', os: 'linux' }],
  });
  t.like((await resolve('missing/app:1')).json, {
    Descriptor: { digest: digestOf('7') },
    Platforms: [{ architecture: 'arm64' }],
  });
  t.is((await resolve('missing/app:2')).status, 500);
});

test("a service is pinned to the local image's digest and keeps it on a host without the image", async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const imageOf = async (name: string) => {
    const { json } = await httpJson(host.socketPath, 'GET', `/services/${name}`);
    const { Spec, Version } = json as {
      Spec: { TaskTemplate: { ContainerSpec: { Image: string } } };
      Version: { Index: number };
    };
    return { image: Spec.TaskTemplate.ContainerSpec.Image, version: Version.Index };
  };
  const declare = async (path: string, image: string) => {
    const body = { Name: 'one', TaskTemplate: { ContainerSpec: { Image: image } } };
    const { status, body: text } = await httpJson(host.socketPath, 'POST', path, body);
    t.true(status < 300, text);
    return imageOf('one');
  };
  const first = await declare('/services/create', 'web:1');
  t.is(first.image, `web:1@${HERE}`);
  // Simulate an update through another manager, whose host does not have the image.
  host.images.images.clear();
  const second = await declare(`/services/one/update?version=${first.version}`, 'web:1');
  t.is(second.image, `web:1@${HERE}`);
  const third = await declare(`/services/one/update?version=${second.version}`, 'web');
  t.is(third.image, 'web');
});

test("a service uses another node's image unless a registry has an image of that name", async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const imageOf = async (name: string, image: string) => {
    const body = { Name: name, TaskTemplate: { ContainerSpec: { Image: image } } };
    const { status, body: text } = await httpJson(
      host.socketPath,
      'POST',
      '/services/create',
      body,
    );
    t.is(status, 201, text);
    const { json } = await httpJson(host.socketPath, 'GET', `/services/${name}`);
    return (json as { Spec: { TaskTemplate: { ContainerSpec: { Image: string } } } }).Spec
      .TaskTemplate.ContainerSpec.Image;
  };
  for (const name of ['missing/app:1', 'there:1']) host.elsewhere.set(name, onNode(digestOf('7')));
  t.is(await imageOf('own', 'missing/app:1'), `missing/app:1@${digestOf('7')}`);
  t.is(await imageOf('nowhere', 'missing/app:2'), 'missing/app:2');
  const registrys = { ...onNode(digestOf('5')), platforms: [] };
  host.images.resolve = async () => registrys;
  t.is(await imageOf('public', 'there:1'), `there:1@${digestOf('5')}`);
});

test('only a forced update moves a service to a new build of its tag', async (t) => {
  const { host, registry, deploy } = await withRegistry(t);
  const build = (digit: string, year: number, fields = {}) => {
    const { images } = host.images;
    for (const [id, old] of images) images.set(id, { ...old, tags: [] });
    const [id, createdAt] = [digestOf(digit), `${year}-01-01T00:00:00Z`];
    const own = { id, targetDigest: id, tags: ['app:1'], isLocallyCreated: true, createdAt };
    images.set(id, imageFixture({ ...own, ...fields }));
    return `app:1@${id}`;
  };
  let ForceUpdate = 0;
  const force = (image: string) => deploy({ image, task: { ForceUpdate: ++ForceUpdate } });
  const first = build('4', 2021);
  await deploy({ image: 'app:1' });
  const second = build('5', 2022);
  t.like(await deploy({ image: first, replicas: 2, labels: { a: 'b' } }), { image: first });
  t.like(await force(first), { image: second, warnings: '' });
  const older = build('6', 2020, { isLocallyCreated: false });
  t.like(await force(second), { image: older, warnings: '' }, 'the tag was moved on this host');

  build('7', 2019);
  const stale = await force(older);
  t.is(stale.image, older, 'this host has only a copy of the running build');
  t.regex(stale.warnings, /is older than the build that the service runs/);

  host.elsewhere.set('app:1', { ...onNode(digestOf('8')), createdAt: '2024-01-01T00:00:00Z' });
  const third = build('9', 2023);
  t.regex((await force(older)).warnings, /has a newer build on another node/);
  build('b', 2023, { tags: [] });
  t.like(await force(third), { image: `app:1@${digestOf('8')}`, warnings: '' });

  for (const image of [`app@${digestOf('4')}`, `${TAG}@${digestOf('1')}`]) {
    build('c', 2025, { tags: [TAG, 'app:latest'] });
    await deploy({ image, task: { ForceUpdate } });
    t.like(await force(image), { image }, 'a bare digest and a pulled image stay');
  }
  t.is(registry.requests, 0);
});

const TAG = 'registry.test/app:latest';

/**
 * Starts a host that pulled `TAG` earlier, and a registry whose digest for that tag the test controls. If the digest is
 * unset, the registry responds with 429.
 */
async function withRegistry(t: ExecutionContext) {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const pulled = imageFixture({
    id: digestOf('a'),
    tags: [TAG],
    repoDigests: ['x'],
    targetDigest: digestOf('1'),
  });
  host.images.images.set(pulled.id, pulled);
  const registry: { digest: string | undefined; requests: number } = {
    digest: digestOf('2'),
    requests: 0,
  };
  host.images.resolve = async () => {
    registry.requests += 1;
    if (registry.digest === undefined)
      throw new ShoalError('resource-exhausted', 'toomanyrequests');
    return { ...onNode(registry.digest), platforms: [] };
  };
  let version: number | undefined;
  /** Creates the service, or updates it after the first call. */
  const deploy = async ({
    image = TAG,
    replicas = 1,
    task = {},
    labels = {},
    userAgent = 'test',
  } = {}) => {
    const path =
      version === undefined ? '/services/create' : `/services/app/update?version=${version}`;
    const headers = { 'Content-Type': 'application/json', 'User-Agent': userAgent };
    const body = JSON.stringify({
      Name: 'app',
      Labels: labels,
      Mode: { Replicated: { Replicas: replicas } },
      TaskTemplate: { ContainerSpec: { Image: image }, ...task },
    });
    const response = await http(host.socketPath, 'POST', path, { body, headers });
    t.true(response.status < 300, response.body);
    const shown = JSON.parse(
      (await http(host.socketPath, 'GET', '/services/app', { headers })).body,
    );
    version = shown.Version.Index;
    const stored = host.store.get('service', shown.ID)?.spec?.task;
    return {
      stored,
      image: stored?.container?.image,
      shown: shown.Spec.TaskTemplate.ContainerSpec.Image,
      warnings: (JSON.parse(response.body).Warnings ?? []).join('\n'),
    };
  };
  return { host, registry, deploy };
}

test('a create and an update check the registry for a tag that was pulled earlier', async (t) => {
  const { registry, deploy } = await withRegistry(t);
  t.like(await deploy(), { image: `${TAG}@${digestOf('2')}`, warnings: '' });
  registry.digest = digestOf('3');
  t.like(await deploy(), { image: `${TAG}@${digestOf('3')}`, warnings: '' });
});

test('an update that only scales keeps the image and does not contact the registry', async (t) => {
  const { registry, deploy } = await withRegistry(t);
  const { stored } = await deploy();
  registry.digest = digestOf('3');
  t.deepEqual((await deploy({ replicas: 2 })).stored, stored);
  t.is(registry.requests, 1);
  const forced = await deploy({ replicas: 3, task: { ForceUpdate: 1 } });
  t.is(forced.image, `${TAG}@${digestOf('3')}`);
});

test('a failed check gives a warning and changes no task', async (t) => {
  const { host, registry, deploy } = await withRegistry(t);
  const task = { Placement: { Platforms: [{ Architecture: 'amd64', OS: 'linux' }] } };
  const { stored } = await deploy({ image: `${TAG}@${digestOf('2')}`, task });
  registry.digest = undefined;
  t.true((await httpJson(host.socketPath, 'GET', `/distribution/${TAG}/json`)).status >= 400);
  const second = await deploy();
  t.deepEqual(second.stored, stored);
  t.regex(second.warnings, /could not be accessed on its registry: toomanyrequests.*outdated/);
});

test('without a registry a new service uses a pulled copy, or else the bare tag, with a warning', async (t) => {
  const { registry, deploy } = await withRegistry(t);
  registry.digest = undefined;
  const copy = await deploy();
  t.is(copy.image, `${TAG}@${digestOf('1')}`);
  t.regex(copy.warnings, /may be outdated/);
  const image = 'registry.test/other:1';
  t.regex((await deploy({ image })).warnings, /Each node will pull the tag independently/);
  registry.digest = digestOf('3');
  t.like(await deploy({ image, labels: { tier: 'web' } }), { image, warnings: '' });
});

test('images that were built here and image ids are not looked up in a registry', async (t) => {
  const { registry, deploy } = await withRegistry(t);
  t.like(await deploy({ image: 'web:1' }), { image: `web:1@${HERE}`, warnings: '' });
  for (const image of [digestOf('a'), 'aaaaaaaaaaaa'])
    t.like(await deploy({ image }), { warnings: '' });
  t.is(registry.requests, 0);
});

test('a client that compares images reads back the tag that it sent', async (t) => {
  const { host, registry, deploy } = await withRegistry(t);
  const userAgent = 'Go-http-client/1.1';
  const expected = { image: `${TAG}@${digestOf('2')}`, shown: TAG, warnings: '' };
  t.like(await deploy({ userAgent }), expected);
  registry.digest = digestOf('3');
  t.like(await deploy({ userAgent, labels: { tier: 'web' } }), expected);
  const image = `${TAG}@${digestOf('3')}`;
  t.like(await deploy({ userAgent, task: { ForceUpdate: 1 } }), { image, shown: TAG });
  t.like(await deploy({ userAgent, image }), { image, shown: image });
  const headers = { 'User-Agent': userAgent };
  t.is((await http(host.socketPath, 'GET', '/distribution/web:1/json', { headers })).status, 404);
  t.like(await deploy({ userAgent, image: 'web:1' }), { image: `web:1@${HERE}`, shown: 'web:1' });
});

test("an image's volumes are read where a service would get the image", async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const volumesOf = (name: string) =>
    httpJson(host.socketPath, 'GET', `/distribution/${name}/volumes`);
  host.elsewhere.set('missing/app:1', { ...onNode(digestOf('7')), volumes: ['/data'] });
  t.deepEqual((await volumesOf('web:1')).json, { Volumes: [] });
  t.deepEqual((await volumesOf('missing/app:1')).json, { Volumes: ['/data'] });
  t.is((await volumesOf('missing/app:2')).status, 500);
});
