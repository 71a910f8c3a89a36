// Tests uploads of missing layers and the base images of scoped builds on a private containerd.
import { Readable } from 'node:stream';
import anyTest, { type TestFn } from 'ava';
import { pack } from 'tar-stream';
import type { ContainerdImages } from '../../../agent/image/images.ts';
import { ownedRepository } from '../../../agent/image/owner.ts';
import { soon } from '../../support/container-host.ts';
import { TestContainerd } from '../../support/containerd.ts';
import { FakeRegistry, layer, sha256 } from '../../support/fake-registry.ts';

type Layer = Awaited<ReturnType<typeof layer>>;

const test = anyTest as TestFn;
const [SHOP, BLOG] = ['a'.repeat(12), 'b'.repeat(12)];
const HOST_LOGIN = { username: 'host', password: 'secret', identityToken: '' };
let daemon: TestContainerd;
let registry: FakeRegistry;
let images: ContainerdImages;

test.before(async () => {
  daemon = await TestContainerd.start();
  images = daemon.images({ credentials: async () => HOST_LOGIN });
});
test.beforeEach(async () => {
  registry = await new FakeRegistry().start();
});
test.afterEach.always(() => registry.stop());
test.after.always('nothing is left', async (t) => {
  if (daemon !== undefined) t.deepEqual(await daemon.stop(), []);
});

const diffIds = (layers: readonly Layer[]) => layers.map(({ tar }) => sha256(tar));

/** Uploads an image with these layers, in an archive that contains only `files`. */
function upload(owner: string | undefined, layers: readonly Layer[], files: readonly Buffer[]) {
  const rootfs = { type: 'layers', diff_ids: diffIds(layers) };
  const tar = pack();
  tar.entry(
    { name: 'config.json' },
    JSON.stringify({ architecture: 'amd64', os: 'linux', rootfs }),
  );
  for (const [index, file] of files.entries()) tar.entry({ name: `${index}` }, file);
  tar.finalize();
  const body = Readable.from(tar as AsyncIterable<Buffer>);
  return images.upload(body, ownedRepository(owner, 'web'), owner, soon());
}

const pullBase = (owner: string, tag: string, auth?: typeof HOST_LOGIN) =>
  images.pullBase(`${registry.host}/base:${tag}`, owner, { auth, platform: '', signal: soon() });

test.serial('an upload can omit a stored layer, however that layer was compressed', async (t) => {
  const [base, first, second] = [
    await layer('a', '0'),
    await layer('b', '1'),
    await layer('b', '2'),
  ];
  registry.image('1', [base]);
  await images.pull(`${registry.host}/base:1`, { onProgress: () => undefined, signal: soon() });
  t.deepEqual(await images.missingLayers(diffIds([base, first]), undefined), diffIds([first]));

  const { id, name } = await upload(undefined, [base, first], [first.tar]);
  t.is(name, `web:${id.slice(7, 19)}`);
  const { manifest } = await images.content(name);
  t.deepEqual(
    manifest.layers.map(({ digest }) => digest),
    [sha256(base.gzip), sha256(first.tar)],
  );
  const before = await images.named(name);
  await upload(undefined, [base, first], [first.gzip]);
  t.deepEqual(await images.named(name), before);

  await t.throwsAsync(upload(undefined, [base, second], []), { message: /neither in the archive/ });
  const repeated = await upload(undefined, [base, second, first, second], [second.gzip]);
  t.deepEqual((await images.get(repeated.name)).diffIds, diffIds([base, second, first, second]));
});

test.serial('an owner must upload a layer that only another owner has', async (t) => {
  const [secret, other] = [await layer('key', 'of the blog'), await layer('key', 'a guess')];
  const blog = await upload(BLOG, [secret], [secret.tar]);
  t.regex(blog.name, /^scope\.invalid\/b{12}\/web:[0-9a-f]{12}$/);
  t.deepEqual(await images.missingLayers(diffIds([secret]), BLOG), []);
  t.deepEqual(await images.missingLayers(diffIds([secret]), SHOP), diffIds([secret]));
  for (const files of [[], [other.tar], [other.gzip]]) {
    await t.throwsAsync(upload(SHOP, [secret], files), { message: /neither in the archive/ });
  }
  t.deepEqual((await images.get(blog.id)).tags, [blog.name]);

  await upload(SHOP, [secret], [secret.gzip]);
  t.deepEqual(await images.missingLayers(diffIds([secret]), SHOP), []);
});

test.serial(
  'the registry of a base image must serve every layer that the owner lacks',
  async (t) => {
    const [secret, other] = [await layer('key', 'of the blog 2'), await layer('key', 'a guess 2')];
    await upload(BLOG, [secret], [secret.gzip]);
    registry.image('blob', [secret]);
    registry.blobs.delete(sha256(secret.gzip));
    await t.throwsAsync(pullBase(SHOP, 'blob'), { code: 'not-found' });
    registry.image('snapshot', [{ tar: secret.tar, gzip: other.gzip }]);
    await t.throwsAsync(pullBase(SHOP, 'snapshot'), { message: /unpacks to/ });
    t.deepEqual(await images.missingLayers(diffIds([secret]), SHOP), diffIds([secret]));
  },
);

test.serial("a base image needs the client's login, and moves no tag of the host", async (t) => {
  const base = await layer('private', 'base');
  const { digest } = registry.image('2', [base]);
  const sent = new Set<string | undefined>();
  registry.fault = ({ headers }, response) => {
    sent.add(headers.authorization);
    if (headers.authorization !== undefined) return false;
    response.writeHead(401, { 'www-authenticate': 'Basic realm="test"' }).end();
    return true;
  };
  await t.throwsAsync(pullBase(SHOP, '2'));
  t.deepEqual([...sent], [undefined]);

  const login = { ...HOST_LOGIN, username: 'shop' };
  const pulled = await pullBase(SHOP, '2', login);
  t.is(pulled.digest, digest);
  t.deepEqual(pulled.image.diffIds, diffIds([base]));
  t.is(await images.named(`${registry.host}/base:2`), undefined);
  t.is((await pullBase(SHOP, '2', login)).image.id, pulled.image.id);
  t.is(registry.count(`/blobs/${sha256(base.gzip)}`), 1);
  await t.throwsAsync(pullBase(SHOP, '2'), undefined, 'a stored image still needs the login');
});
