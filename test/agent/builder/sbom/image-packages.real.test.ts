// Checks that the package list of a real image reflects its merged layers and includes nothing from the host.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import anyTest, { type TestFn } from 'ava';
import { pack } from 'tar-stream';
import { ImagePackages } from '../../../../agent/builder/sbom/io/image-packages.ts';
import { FileTool } from '../../../../agent/host/file-tool/io/file-tool.ts';
import type { ContainerdImages } from '../../../../agent/image/images.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { soon } from '../../../support/container-host.ts';
import { busyboxRootfs, TestContainerd } from '../../../support/containerd.ts';
import { sha256 } from '../../../support/fake-registry.ts';

const test = anyTest as TestFn;
let daemon: TestContainerd;
let images: ContainerdImages;
let packages: ImagePackages;
test.before(async () => {
  daemon = await TestContainerd.start();
  images = daemon.images();
  packages = new ImagePackages({
    client: daemon.client(),
    tool: new FileTool(join(daemon.folder, 'bin/shoal-files')),
    folder: join(daemon.folder, 'packages'),
    clock: systemClock,
  });
});
test.after.always('nothing is left', async (t) => {
  if (daemon !== undefined) t.deepEqual(await daemon.stop(), []);
});

type Entries = Readonly<Record<string, string | { link: string }>>;

async function tarOf(entries: Entries): Promise<Buffer> {
  const tar = pack();
  for (const [name, body] of Object.entries(entries)) {
    if (typeof body === 'string') tar.entry({ name }, body);
    else tar.entry({ name, type: 'symlink', linkname: body.link });
  }
  tar.finalize();
  return gather(tar as AsyncIterable<Uint8Array>);
}

async function gather(stream: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const all: Uint8Array[] = [];
  for await (const chunk of stream) all.push(chunk);
  return Buffer.concat(all);
}

async function* one(bytes: Buffer): AsyncGenerator<Uint8Array> {
  yield bytes;
}

/** Loads an image of these layers, the lowest first. */
async function load(name: string, layers: readonly Buffer[]): Promise<void> {
  const tar = pack();
  const config = JSON.stringify({
    architecture: 'amd64',
    os: 'linux',
    config: {},
    rootfs: { type: 'layers', diff_ids: layers.map(sha256) },
  });
  const files = layers.map((_, at) => `${at}.tar`);
  tar.entry({ name: 'config.json' }, config);
  for (const [at, layer] of layers.entries()) tar.entry({ name: `${at}.tar` }, layer);
  const manifest = [{ Config: 'config.json', RepoTags: [name], Layers: files }];
  tar.entry({ name: 'manifest.json' }, JSON.stringify(manifest));
  tar.finalize();
  await images.load(one(await gather(tar as AsyncIterable<Uint8Array>)), soon());
}

const status = (name: string) =>
  `Package: ${name}\nStatus: install ok installed\nArchitecture: amd64\nVersion: 1:1.35.0-4\n\n`;

test("the inventory lists the packages in an image's merged layers without following symlinks", async (t) => {
  const outside = join(daemon.folder, 'composer.lock');
  writeFileSync(outside, '{"packages":[{"name":"of/host","version":"1"}]}');
  await load('box:1', [
    await gather(busyboxRootfs()),
    await tarOf({
      'etc/os-release': { link: '../usr/lib/os-release' },
      'usr/lib/os-release': 'ID=debian\nVERSION_ID="12"\n',
      'var/lib/dpkg/status': status('old'),
      'app/go.sum': 'x.org/deleted v1.0.0 h1:a=\n',
      'srv/go.sum': 'x.org/hidden v1.0.0 h1:a=\n',
      'opt/composer.lock': { link: outside },
      'opt/yarn.lock': 'a\0b',
    }),
    await tarOf({
      'var/lib/dpkg/status': status('busybox-static') + status('libc6'),
      'app/.wh.go.sum': '',
      'srv/.wh..wh..opq': '',
    }),
  ]);
  const image = await images.get('box:1');
  const document = await packages.document(image, 'box:1', soon());
  t.deepEqual(
    document.packages.map(
      (each) => 'externalRefs' in each && each.externalRefs[0]?.referenceLocator,
    ),
    [
      false,
      'pkg:deb/debian/busybox-static@1:1.35.0-4?arch=amd64&distro=debian-12',
      'pkg:deb/debian/libc6@1:1.35.0-4?arch=amd64&distro=debian-12',
    ],
  );
  t.like(document, {
    spdxVersion: 'SPDX-2.3',
    name: 'box:1',
    comment: 'Not read:\n/opt/yarn.lock: the file is not UTF-8 text: save it as UTF-8',
    packages: { 0: { versionInfo: image.id }, 1: { sourceInfo: 'found in /var/lib/dpkg/status' } },
  });
  t.is(document.relationships.length, 3);
});

test('files() finds the files that no upper layer has deleted, outside of packages', async (t) => {
  await load('env:1', [
    await tarOf({ 'a/b/.env': 'x', 'gone/.env': 'x', 'a/node_modules/.env': 'x' }),
    await tarOf({ '.env': 'xy', 'gone/.wh..env': '', 'a/other': 'x' }),
  ]);
  t.deepEqual(await packages.files(await images.get('env:1'), ['.env', 'id_rsa'], soon()), {
    Files: [
      { Path: '/.env', SizeBytes: 2 },
      { Path: '/a/b/.env', SizeBytes: 1 },
    ],
    Complete: true,
  });
});

test('the inventory handles a single-layer image and concurrent scans', async (t) => {
  await load('one:1', [await tarOf({ 'var/lib/dpkg/status': status('busybox') })]);
  const image = await images.get('one:1');
  const documents = await Promise.all(
    [1, 2, 3].map(() => packages.document(image, 'one:1', soon())),
  );
  t.deepEqual(
    documents.map((document) => document.packages[1]?.name),
    ['busybox', 'busybox', 'busybox'],
  );
});
