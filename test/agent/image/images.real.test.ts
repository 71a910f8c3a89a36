// Load, import, save, tag and remove on a private containerd.

import { execFileSync } from 'node:child_process';
import { globSync, mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import anyTest, { type TestFn } from 'ava';
import { extract, pack } from 'tar-stream';
import type { ContainerdImages } from '../../../agent/image/images.ts';
import { ContentStore } from '../../../agent/image/io/content.ts';
import { ImageStore } from '../../../agent/image/io/image-store.ts';
import { releaseAbandonedLeases } from '../../../agent/image/io/leases.ts';
import { type Manifest, OCI_LAYER } from '../../../agent/image/manifest.ts';
import type { ImagePeers } from '../../../agent/image/peers/types.ts';
import { imageLayout } from '../../../cli/backup/io/image-layout.ts';
import { isShoalError } from '../../../shared/errors.ts';
import { LeasesService } from '../../../shared/gen/containerd/leases.ts';
import { containerConfig } from '../../support/container-config.ts';
import { soon } from '../../support/container-host.ts';
import { busyboxRootfs, TestContainerd } from '../../support/containerd.ts';
import { fakeSpace } from '../../support/disk.ts';
import { FakeRegistry, layer, sha256 } from '../../support/fake-registry.ts';
import { partialFake } from '../../support/partial-fake.ts';
import { testProgram } from '../../support/programs.ts';

const test = anyTest as TestFn;
let daemon: TestContainerd;
let images: ContainerdImages;
test.before(async () => {
  daemon = await TestContainerd.start();
  images = daemon.images();
});
test.after.always('nothing is left', async (t) => {
  if (daemon !== undefined) t.deepEqual(await daemon.stop(), []);
});

const IDLE = { force: false, inUse: () => undefined };
const refused = async (run: Promise<unknown>) => {
  const error = await run.then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  return isShoalError(error) ? `${error.code}: ${error.message}` : String(error);
};

async function* chunks(bytes: Buffer, size = 10_000): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}

async function gather(stream: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const all: Uint8Array[] = [];
  for await (const chunk of stream) all.push(chunk);
  return Buffer.concat(all);
}

type Entry = [name: string, body: Buffer | string | { link: string }];
async function tarOf(entries: readonly Entry[]): Promise<Buffer> {
  const tar = pack();
  for (const [name, body] of entries) {
    if (typeof body === 'object' && 'link' in body) {
      tar.entry({ name, type: 'symlink', linkname: body.link });
    } else tar.entry({ name }, body);
  }
  tar.finalize();
  return gather(tar as AsyncIterable<Uint8Array>);
}

async function filesOf(tar: Buffer): Promise<Map<string, Buffer>> {
  const files = new Map<string, Buffer>();
  const entries = extract();
  entries.end(tar);
  for await (const entry of entries) {
    files.set(entry.header.name, await gather(entry as AsyncIterable<Uint8Array>));
  }
  return files;
}

async function collectGarbage(): Promise<void> {
  const client = daemon.client();
  await client.call(LeasesService.create, { id: 'force-gc', labels: {} });
  await client.call(LeasesService.delete, { id: 'force-gc', sync: true });
}

/**
 * Returns an archive in the old `docker save` format. The second image's first layer is a link to that of the first
 * image.
 */
async function dockerArchive(): Promise<Buffer> {
  const [base, one, two] = [
    await layer('base', 'base'),
    await layer('own', 'one'),
    await layer('own', 'two'),
  ];
  const config = (...layers: { tar: Buffer }[]) =>
    JSON.stringify({
      architecture: 'amd64',
      os: 'linux',
      config: { Cmd: ['/own'] },
      rootfs: { type: 'layers', diff_ids: layers.map(({ tar }) => sha256(tar)) },
    });
  return tarOf([
    ['a/VERSION', '1.0'],
    ['a/layer.tar', base.tar],
    ['b/layer.tar', one.tar],
    ['c/layer.tar', { link: '../a/layer.tar' }],
    ['d/layer.tar', two.gzip],
    ['one.json', config(base, one)],
    ['two.json', config(base, two)],
    [
      'manifest.json',
      JSON.stringify([
        {
          Config: 'one.json',
          RepoTags: ['load:1', 'load:same'],
          Layers: ['a/layer.tar', 'b/layer.tar'],
        },
        { Config: 'two.json', RepoTags: null, Layers: ['c/layer.tar', 'd/layer.tar'] },
      ]),
    ],
    ['repositories', '{}'],
  ]);
}

/** An OCI layout with an image of one layer, as skopeo and podman write it. */
async function ociLayout(
  name: string,
  config: string,
  { body, type }: { body: Buffer; type: string },
): Promise<Buffer> {
  const blob = (mediaType: string, data: Buffer | string) => ({
    mediaType,
    digest: sha256(data),
    size: Buffer.byteLength(data),
  });
  const manifest = JSON.stringify({
    schemaVersion: 2,
    config: blob('application/vnd.oci.image.config.v1+json', config),
    layers: [blob(type, body)],
  });
  const top = {
    ...blob('application/vnd.oci.image.manifest.v1+json', manifest),
    annotations: { 'org.opencontainers.image.ref.name': name },
  };
  const path = (data: Buffer | string) => `blobs/sha256/${sha256(data).slice(7)}`;
  return tarOf([
    ...[config, manifest, body].map((data): Entry => [path(data), data]),
    ['index.json', JSON.stringify({ schemaVersion: 2, manifests: [top] })],
    ['oci-layout', '{"imageLayoutVersion":"1.0.0"}'],
  ]);
}

test.serial('a docker-archive is loaded, plain and compressed', async (t) => {
  const archive = await dockerArchive();
  const [first, second, nameless, ...rest] = await images.load(chunks(archive), soon());
  t.deepEqual([first, second, rest], ['load:1', 'load:same', []]);
  t.regex(nameless ?? '', /^sha256:/);
  const one = await images.get('load:1');
  t.deepEqual(one.tags, ['load:1', 'load:same']);
  t.deepEqual(one.config.cmd, ['/own']);
  const two = await images.get(nameless ?? '');
  t.deepEqual(two.tags, []);
  t.is(two.diffIds[0], one.diffIds[0]);
  t.not(two.chainId, one.chainId);
  t.deepEqual(await images.load(chunks(gzipSync(archive), 999), soon()), [
    'load:1',
    'load:same',
    nameless ?? '',
  ]);
});

test.serial('malformed image archives are rejected', async (t) => {
  const load = async (entries: Entry[]) =>
    refused(images.load(chunks(await tarOf(entries)), soon()));
  t.regex(await load([['x', 'y']]), /^invalid-argument: the archive has neither a manifest.json/);
  t.regex(await load([['manifest.json', '{}']]), /^invalid-argument: manifest.json is not a list/);
  const item = { Config: 'c.json', RepoTags: [], Layers: ['gone.tar'] };
  const missing: Entry[] = [
    ['c.json', '{}'],
    ['manifest.json', JSON.stringify([item])],
  ];
  t.regex(await load(missing), /^invalid-argument: the archive's manifest references gone.tar/);
  const wrong: Entry[] = [
    ['c.json', JSON.stringify({ rootfs: { diff_ids: [sha256('other')] } })],
    ['l.tar', (await layer('x', 'y')).tar],
    ['manifest.json', JSON.stringify([{ Config: 'c.json', RepoTags: ['w:1'], Layers: ['l.tar'] }])],
  ];
  t.regex(await load(wrong), /^invalid-argument: layer .* unpacks to/);
  t.regex(await refused(images.get('w:1')), /^not-found/);
  t.regex(
    await refused(images.load(chunks(Buffer.from('this is no tar at all'.repeat(100))), soon())),
    /^invalid-argument: cannot read the archive/,
  );
  const cut = await dockerArchive();
  t.regex(
    await refused(images.load(chunks(cut.subarray(0, 3000)), soon())),
    /^invalid-argument: cannot read the archive/,
  );
});

test.serial('archives and layers compressed with xz and bzip2 are read', async (t) => {
  const archive = await dockerArchive();
  const pressed = (tool: string, bytes: Buffer) => execFileSync(tool, ['-c'], { input: bytes });
  const { tar, gzip } = await layer('squeezed', 'hello');
  const config = JSON.stringify({
    architecture: 'amd64',
    os: 'linux',
    rootfs: { type: 'layers', diff_ids: [sha256(tar)] },
  });
  for (const tool of ['xz', 'bzip2']) {
    const [first] = await images.load(chunks(pressed(tool, archive), 7_000), soon());
    t.is(first, 'load:1');
    const made = { reference: `${tool}:1`, message: '', config: {}, signal: soon() };
    t.deepEqual((await images.import(chunks(pressed(tool, tar)), made)).diffIds, [sha256(tar)]);
    t.regex(
      await refused(images.load(chunks(pressed(tool, archive).subarray(0, -300)), soon())),
      /^invalid-argument: cannot read the archive: (xz: Unexpected end of input|bzip2: Compressed file ends)/,
    );
    if (tool === 'bzip2') continue;
    // Test compressed layers in both archive formats, and a layer whose compression does not match its media type.
    const list = [{ Config: 'c.json', RepoTags: [`docker-${tool}:1`], Layers: ['l.tar'] }];
    const docker: Entry[] = [
      ['c.json', config],
      ['l.tar', pressed(tool, tar)],
      ['manifest.json', JSON.stringify(list)],
    ];
    t.deepEqual(await images.load(chunks(await tarOf(docker)), soon()), [`docker-${tool}:1`]);
    for (const body of [pressed(tool, tar), gzip]) {
      const layout = await ociLayout(`oci-${tool}:1`, config, { body, type: OCI_LAYER });
      t.deepEqual(await images.load(chunks(layout), soon()), [`oci-${tool}:1`]);
      t.deepEqual((await images.get(`oci-${tool}:1`)).diffIds, [sha256(tar)]);
    }
  }
});

test.serial('an archive from Docker before 1.10 is loaded', async (t) => {
  const [base, top] = [await layer('a', 'base'), await layer('b', 'top')];
  const step = (fields: object) =>
    JSON.stringify({ architecture: 'amd64', os: 'linux', ...fields });
  const run = { Cmd: ['/bin/sh', '-c', 'touch /b'] };
  const archive: Entry[] = [
    ['1/json', step({ id: '1' })],
    ['1/layer.tar', base.tar],
    ['2/json', step({ id: '2', parent: '1', container_config: run, config: { Cmd: ['/b'] } })],
    ['2/layer.tar', top.gzip],
    ['repositories', JSON.stringify({ legacy: { old: '2', older: '1' } })],
  ];
  t.deepEqual(await images.load(chunks(await tarOf(archive)), soon()), [
    'legacy:old',
    'legacy:older',
  ]);
  const image = await images.get('legacy:old');
  t.deepEqual(image.diffIds, [sha256(base.tar), sha256(top.tar)]);
  t.deepEqual(image.config.cmd, ['/b']);
  t.is(image.history[1]?.createdBy, '/bin/sh -c touch /b');
});

test.serial('the error for a layer that cannot be unpacked omits host paths', async (t) => {
  const bad = await tarOf([
    ['file', 'x'],
    ['file/below', 'y'],
  ]);
  const made = { reference: 'bad:1', message: '', config: {}, signal: soon() };
  const error = await refused(images.import(chunks(bad), made));
  t.regex(error, /^invalid-argument: cannot unpack layer \w{12}: .*file/);
  t.false(/tmpmounts|containerd-mount/.test(error), error);
});

test.serial('a saved image loads on another host in either archive format', async (t) => {
  const saved = await gather(images.save(['load:1'], soon()));
  const files = await filesOf(saved);
  const [item] = JSON.parse(`${files.get('manifest.json')}`);
  t.deepEqual(item.RepoTags, ['load:1']);
  for (const path of [item.Config, ...item.Layers]) {
    t.is(`blobs/sha256/${sha256(files.get(path) ?? '').slice(7)}`, path);
  }
  const image = await images.get('load:1');
  const other = await TestContainerd.start();
  t.teardown(() => other.stop());
  const there = other.images();
  t.deepEqual(await there.load(chunks(saved), soon()), ['load:1']);
  t.is((await there.get('load:1')).id, image.id);
  files.delete('manifest.json');
  files.delete('repositories');
  const layout = await tarOf([...files]);
  await there.remove('load:1', IDLE);
  t.deepEqual(await there.load(chunks(layout), soon()), ['load:1']);
  t.is((await there.get('load:1')).chainId, image.chainId);
  const byId = await filesOf(await gather(images.save([image.id.slice(7, 19)], soon())));
  t.is(JSON.parse(`${byId.get('manifest.json')}`)[0].RepoTags, null);
  t.regex(
    await refused(gather(images.save(['nope:1'], soon()))),
    /^not-found: No such image: nope:1/,
  );
});

test.serial('several images are saved in one archive and loaded with all their tags', async (t) => {
  const { id } = await images.get('load:1');
  const make = (reference: string, text: string) =>
    layer('x', text).then(({ tar }) =>
      images.import(chunks(tar), { reference, message: '', config: {}, signal: soon() }),
    );
  const [one, two] = [await make('many:1', 'one'), await make('many:2', 'two')];
  await images.tag('many:1', 'reg.example/more:x');
  const saved = await gather(images.save(['many', 'reg.example/more:x', id], soon()));
  const other = await TestContainerd.start();
  t.teardown(() => other.stop());
  const there = other.images();
  const names = ['many:1', 'reg.example/more:x', 'many:2', id];
  t.deepEqual([...(await there.load(chunks(saved), soon()))].sort(), names.sort());
  t.deepEqual((await there.get(one.id)).tags, ['many:1', 'reg.example/more:x']);
  t.deepEqual((await there.get(two.id)).tags, ['many:2']);
  t.deepEqual((await there.get(id)).tags, []);
});

test.serial('a root file system imports as the same image, compressed or not', async (t) => {
  const options = {
    reference: 'imp:1',
    message: 'by hand',
    config: { Cmd: ['/x'] },
    signal: soon(),
  };
  const { tar, gzip } = await layer('x', 'hello');
  const plain = await images.import(chunks(tar), options);
  t.deepEqual(plain.tags, ['imp:1']);
  t.deepEqual(plain.config.cmd, ['/x']);
  t.is(plain.history[0]?.comment, 'by hand');
  t.deepEqual(plain.diffIds, [sha256(tar)]);
  const packed = await images.import(chunks(gzip), { ...options, reference: 'imp:2' });
  t.is(packed.chainId, plain.chainId);
  const nameless = await images.import(chunks(tar), { ...options, reference: undefined });
  t.deepEqual(nameless.tags, []);
  t.is((await images.get(nameless.id)).id, nameless.id);
  for (const junk of [Buffer.from('garbage'.repeat(500)), Buffer.from([0x1f, 0x8b, 1, 2, 3])]) {
    t.regex(
      await refused(images.import(chunks(junk), options)),
      /^invalid-argument: cannot (read the archive: unknown|unpack layer \w{12}: archive\/tar: invalid)/,
    );
  }
  t.regex(
    await refused(images.import(chunks(tar), { ...options, reference: 'UPPER' })),
    /^invalid-argument: invalid reference format/,
  );
});

test.serial('moving a tag to another image leaves the old image untagged', async (t) => {
  const make = async (text: string) =>
    images.import(chunks((await layer('x', text)).tar), {
      reference: 'moved:1',
      message: '',
      config: {},
      signal: soon(),
    });
  const old = await make('old');
  const young = await make('young');
  t.is((await images.get('moved:1')).id, young.id);
  t.deepEqual((await images.get(old.id)).tags, []);
  await images.tag(old.id, 'moved:0');
  t.deepEqual((await images.get(old.id)).tags, ['moved:0']);
  t.is((await images.list()).filter(({ id }) => id === old.id).length, 1);
  // Removing the last tag deletes the image, even though the image was dangling earlier.
  const removed = await images.remove('moved:0', IDLE);
  t.deepEqual(removed, [{ untagged: 'moved:0' }, { deleted: old.id }, { deleted: old.chainId }]);
  t.regex(await refused(images.get(old.id)), /^not-found/);
  t.regex(await refused(images.tag('nope:1', 'x:1')), /^not-found: No such image: nope:1/);
});

test.serial(
  'removing one name keeps the image, and layers stay while another image uses them',
  async (t) => {
    const one = await images.get('load:1');
    t.deepEqual(await images.remove('load:same', IDLE), [{ untagged: 'load:same' }]);
    const removed = await images.remove('load:1', IDLE);
    t.deepEqual(removed, [{ untagged: 'load:1' }, { deleted: one.id }, { deleted: one.chainId }]);
    t.regex(await refused(images.remove('load:1', IDLE)), /^not-found: No such image: load:1/);
  },
);

test.serial(
  'removing an image in use fails, and force leaves it untagged until it is unused',
  async (t) => {
    const image = await images.import(busyboxRootfs(), {
      reference: 'used:1',
      message: '',
      config: {},
      signal: soon(),
    });
    const runtime = await daemon.runtime();
    const config = containerConfig('cat /etc/passwd | head -n 1', {
      imageId: image.id,
      chainId: image.chainId,
    });
    await runtime.create(config, image, [], soon());
    const inUse = (id: string) =>
      id === image.id ? { id: config.id, isRunning: true } : undefined;
    t.is(
      await refused(images.remove('used:1', { force: false, inUse })),
      `failed-precondition: conflict: unable to remove repository reference "used:1" (must force) - container ${config.id.slice(0, 12)} is using its referenced image ${image.id.slice(7, 19)}`,
    );
    t.deepEqual(await images.remove('used:1', { force: true, inUse }), [{ untagged: 'used:1' }]);
    t.deepEqual((await images.get(image.id)).tags, []);
    t.regex(
      await refused(images.remove(image.id, { force: true, inUse })),
      /^failed-precondition: conflict: unable to delete \w{12} \(cannot be forced\)/,
    );
    await runtime.start(config.id, soon());
    t.is((await runtime.wait(config.id, soon())).exitCode, 0);
    await runtime.remove(config.id, { force: true });
    await runtime.close();
    const removed = await images.remove(image.id.slice(7, 19), IDLE);
    t.deepEqual(removed, [{ deleted: image.id }, { deleted: image.chainId }]);
  },
);

test.serial('images survive garbage collection and a restart without their leases', async (t) => {
  const registry = await new FakeRegistry().start();
  t.teardown(() => registry.stop());
  registry.image('1', [await layer('a', 'kept'), await layer('b', 'too')]);
  const name = `${registry.host}/kept:1`;
  const pulled = await images.ensure(name, undefined, soon());
  await collectGarbage();
  await daemon.killDaemon();
  await daemon.startDaemon();
  const fresh = daemon.images();
  t.deepEqual(await fresh.get(name), pulled);
  await registry.stop();
  t.is((await fresh.ensure(name, undefined, soon())).chainId, pulled.chainId);
});

test.serial('abandoned leases are released, but not those in use or of other owners', async (t) => {
  const client = daemon.client();
  const abandoned = 'shoal-pull-0a1b2c3d-0000-4000-8000-0123456789ab';
  for (const id of [abandoned, 'other-owner'])
    await client.call(LeasesService.create, { id, labels: {} });
  await new ContentStore(client).withLease('load', async (inUse) => {
    await releaseAbandonedLeases(client);
    const { leases } = await client.call(LeasesService.list, { filters: [] });
    t.deepEqual(leases.map(({ id }) => id).sort(), ['other-owner', inUse]);
  });
  await client.call(LeasesService.delete, { id: 'other-owner', sync: false });
});

test.serial('a load holds the content that it reuses from another load', async (t) => {
  const client = daemon.client();
  const content = new ContentStore(client);
  const store = new ImageStore(client, content, {
    space: fakeSpace(),
    snapshotter: 'overlayfs',
    platform: { os: 'linux', architecture: 'amd64' },
  });
  const { tar } = await layer('shared', 'by two');
  const digest = sha256(tar);
  const sizeBytes = tar.length;
  const blob = { mediaType: OCI_LAYER, digest, size: sizeBytes };
  const unpacked: Manifest = { config: blob, layers: [blob] };
  const bytes = async () => ({ from: 0, data: chunks(tar) });
  const uploads = { unknown: {}, known: { digest, sizeBytes } };
  for (const [ref, promised] of Object.entries(uploads)) {
    await content.withLease('second', async (second) => {
      await content.withLease('first', async (first) => {
        await content.write({ ref: 'first', lease: first }, bytes);
        await store.unpack(unpacked, [digest], first, soon());
        await content.write({ ref, lease: second, ...promised }, bytes);
        await store.unpack(unpacked, [digest], second, soon());
      });
      await collectGarbage();
      t.is(await content.sizeOf(digest), sizeBytes, ref);
      t.true(await store.hasSnapshot(digest), ref);
    });
    await collectGarbage();
    t.is(await content.sizeOf(digest), undefined, ref);
    t.false(await store.hasSnapshot(digest), ref);
  }
});

test.serial('an image that another client stored is unpacked on demand', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-ctr-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true }));
  writeFileSync(join(folder, 'image.tar'), await dockerArchive());
  const { address } = daemon.paths;
  const ctr = ['--address', address, '--namespace', daemon.name];
  execFileSync(testProgram('ctr'), [
    ...ctr,
    'images',
    'import',
    '--no-unpack',
    join(folder, 'image.tar'),
  ]);
  const fresh = daemon.images();
  const image = await fresh.ensure('load:1', undefined, soon());
  const runtime = await daemon.runtime();
  const config = containerConfig('', { cmd: ['/own'], imageId: image.id, chainId: image.chainId });
  await runtime.create(config, image, [], soon());
  t.regex(await refused(runtime.start(config.id, soon())), /permission denied/);
  await runtime.remove(config.id, { force: true });
});

test.serial('a blob write waits for a concurrent write of the same blob', async (t) => {
  const content = new ContentStore(daemon.client());
  const bytes = Buffer.from(`stored twice ${daemon.name}`);
  const [begun, goOn] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  await content.withLease('twice', async (lease) => {
    const blob = { ref: 'twice', lease, digest: sha256(bytes), sizeBytes: bytes.length };
    const first = content.write(blob, async () => {
      begun.resolve();
      await goOn.promise;
      return { from: 0, data: chunks(bytes) };
    });
    await begun.promise;
    const second = content.write(blob, async () => ({ from: 0, data: chunks(bytes) }));
    const isRefused = second.then(
      () => false,
      () => true,
    );
    t.is(await Promise.race([isRefused, delay(300, 'waits')]), 'waits');
    goOn.resolve();
    t.deepEqual(
      await Promise.all([first, second]),
      Array(2).fill({ digest: blob.digest, sizeBytes: bytes.length }),
    );
  });
});

/** Returns the paths of all unpacked files with this name. */
function unpackedFiles(name: string): string[] {
  return globSync(
    `${daemon.paths.root}/io.containerd.snapshotter.v1.overlayfs/snapshots/*/fs/${name}`,
  );
}

const DAMAGES: Readonly<Record<string, (file: string, blobs: readonly string[]) => void>> = {
  'empty files': (file) => truncateSync(file),
  'missing files': (file) => rmSync(file),
  'missing layer directories': (file) => rmSync(dirname(dirname(file)), { recursive: true }),
  'missing blobs': (file, blobs) => {
    for (const path of [file, ...blobs]) rmSync(path);
  },
};

for (const [index, [title, damage]] of Object.entries(DAMAGES).entries()) {
  for (const way of ['load', 'pull']) {
    test.serial(`${way} repairs an image with ${title}`, async (t) => {
      const name = `repair-${way}-${index}`;
      const files = [`${name}-lower`, `${name}-upper`];
      const layers = await Promise.all(files.map((file) => layer(file, file.repeat(1_000))));
      const registry = await new FakeRegistry().start();
      t.teardown(() => registry.stop());
      registry.image(name, layers);
      const reference = `${registry.host}/app:${name}`;
      const pull = () => images.pull(reference, { onProgress: () => undefined, signal: soon() });
      await pull();
      const archive = await gather(images.save([reference], soon()));
      const blobs = `${daemon.paths.root}/io.containerd.content.v1.content/blobs/sha256`;
      for (const [at, file] of files.entries()) {
        const blob = join(blobs, sha256(layers[at]?.gzip ?? '').slice('sha256:'.length));
        damage(unpackedFiles(file)[0] ?? '', [blob]);
      }

      await (way === 'pull' ? pull() : images.load(chunks(archive), soon()));

      for (const file of files) {
        t.deepEqual(
          unpackedFiles(file).map((path) => readFileSync(path, 'utf8')),
          [file.repeat(1_000)],
        );
      }
      await t.notThrowsAsync(gather(images.save([reference], soon())));
    });
  }
}

test.serial("a task's pull checks the layers below a change only once", async (t) => {
  const registry = await new FakeRegistry().start();
  t.teardown(() => registry.stop());
  const base = await layer('checked-once', 'base'.repeat(1_000));
  const push = async (tag: string) => {
    registry.image(tag, [base, await layer(`checked-once-${tag}`, tag)]);
    return `${registry.host}/app:${tag}`;
  };
  const ensure = async (tag: string) => images.ensure(await push(tag), undefined, soon());
  await ensure('1');
  const [file = ''] = unpackedFiles('checked-once');

  truncateSync(file);
  await ensure('2');
  t.is(readFileSync(file).length, 4_000);

  truncateSync(file);
  await ensure('3');
  t.is(readFileSync(file).length, 0);

  await images.pull(await push('4'), { onProgress: () => undefined, signal: soon() });
  t.is(readFileSync(file).length, 4_000);
});

test.serial('an index from a backup keeps its digest and all its platforms', async (t) => {
  const content = new Map<string, Buffer>();
  const add = (type: string, value: Buffer | object) => {
    const data = Buffer.isBuffer(value) ? value : Buffer.from(JSON.stringify(value));
    const digest = sha256(data);
    content.set(digest, data);
    return { mediaType: `application/vnd.oci.image.${type}`, digest, size: data.length };
  };
  const manifests = [];
  for (const architecture of ['amd64', 'arm64']) {
    const { tar } = await layer('platform', architecture);
    const platform = { os: 'linux', architecture };
    const config = add('config.v1+json', { ...platform, rootfs: { diff_ids: [sha256(tar)] } });
    const layers = [add('layer.v1.tar', tar)];
    manifests.push({ ...add('manifest.v1+json', { config, layers }), platform });
  }
  const index = add('index.v1+json', { manifests });
  const blobs = [...content].map(([id, { length }]) => ({ digest: id, size: length, id, key: '' }));
  const stored = { ...index, kind: 'image', name: '', tags: [], signatures: [], blobs } as const;
  const read = ({ digest }: { digest: string }) => chunks(content.get(digest) ?? Buffer.alloc(0));
  await images.load(imageLayout([stored], read), new AbortController().signal);
  await collectGarbage();
  for (const { digest, size } of blobs)
    t.is(await images.shared.sizeOf(index.digest, digest), size);

  // The leader finds an image by its hold, even if the spec has only an id.
  const { id } = await images.get(index.digest);
  images.holds.setNeeded(new Map([[id, { isUnpublished: false, isCopiedHere: false }]]));
  await images.holds.reconcile();
  t.like(await images.named(`service@${id}`), { digest: index.digest, isPulled: false });
  await images.holds.releaseAll();
  await images.remove(id, IDLE);
});

test.serial('a held image outlasts its tags and a restart, until it is released', async (t) => {
  const { signal } = new AbortController();
  const create = async (content: string) => {
    const options = { reference: 'held:1', message: '', config: {}, signal };
    return images.import(chunks(await tarOf([['file', content]])), options);
  };
  const first = await create('first');
  const needed = { isUnpublished: false, isCopiedHere: false };
  images.holds.setNeeded(new Map([[first.targetDigest, needed]]));
  const second = await create('second');
  const byForce = { ...IDLE, force: true };
  t.regex(await refused(images.remove(first.id, byForce)), /cannot be forced.*spec of a service/);
  t.deepEqual(await images.holds.unpublished(), [first.targetDigest]);

  await images.tag(first.id, 'held:again');
  t.deepEqual(await images.remove('held:again', IDLE), [{ untagged: 'held:again' }]);
  await collectGarbage();
  const restarted = daemon.images();
  t.regex(await refused(restarted.remove(first.id, byForce)), /cannot be forced/);
  const peers = partialFake<ImagePeers>({});
  const found = await restarted.ensure(`held:1@${first.targetDigest}`, undefined, signal, peers);
  t.like(found, { id: first.id, tags: [], repoDigests: [], isHeld: true });

  await restarted.holds.releaseAll();
  t.is((await restarted.get(first.id)).isHeld, undefined);
  for (const { id } of [first, second]) await restarted.remove(id, IDLE);
  t.regex(await refused(restarted.get(first.id)), /^not-found/);
  images.holds.setNeeded(new Map());
});
