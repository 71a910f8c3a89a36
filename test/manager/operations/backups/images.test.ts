// Tests the backup of images with fake nodes and a real directory.
import { createHash, randomBytes } from 'node:crypto';
import { mkdtemp, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { imagesOfBackup } from '../../../../cli/backup/images.ts';
import { imageLayout } from '../../../../cli/backup/io/image-layout.ts';
import { imageBackups } from '../../../../manager/operations/backups/images/io/image-backups.ts';
import { needsOf } from '../../../../manager/operations/backups/images/needs.ts';
import type { NodeImages } from '../../../../manager/operations/backups/images/types.ts';
import { DirectoryStore } from '../../../../manager/operations/backups/io/directory-store.ts';
import { readSeries } from '../../../../manager/operations/backups/series.ts';
import { runBackupVerification } from '../../../../manager/operations/backups/verification.ts';
import {
  blobName,
  imageListFor,
  imageListName,
  NO_BLOBS,
} from '../../../../shared/backups/image-names.ts';
import { openBlob } from '../../../../shared/backups/io/sealed-images.ts';
import { verifyImages } from '../../../../shared/backups/io/verify-images.ts';
import { backupName, parseBackupName } from '../../../../shared/backups/names.ts';
import {
  BackupSchedule,
  type Node,
  NodeState,
  ReleaseSpec,
  type Service,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { useCheapBackupKeys } from '../../../support/cheap-backup-keys.ts';
import { nodeFixture, serviceFixture } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';
import { HOUR_MS, scheduledCluster } from './support.ts';

useCheapBackupKeys();

const never = new AbortController().signal;
const clusterId = 'k3x9';
const content = new Map<string, Buffer>();

function add(data: Buffer | object) {
  const bytes = Buffer.isBuffer(data) ? data : Buffer.from(JSON.stringify(data));
  const digest = `sha256:${createHash('sha256').update(bytes).digest('hex')}`;
  content.set(digest, bytes);
  return { digest, size: bytes.length };
}

const BASE = add(randomBytes(3_000));

/** Returns an image with the base layer and three blobs of its own. */
function image(name: string, layerBytes = 100) {
  const [config, layer] = [add({ name }), add(Buffer.alloc(layerBytes, name))];
  const manifest = add({ config, layers: [BASE, layer] });
  const parts = [manifest, config, BASE, layer].map(({ digest }) => digest);
  return { ...manifest, layer, parts, reference: `app:1@${manifest.digest}` };
}

const [V1, V2, V3] = [image('v1'), image('v2'), image('v3', 5 << 20)];

function service(current: string, previous?: string): Service {
  const using = (name: string) =>
    serviceFixture({ spec: { task: { container: { image: name } } } });
  return { ...using(current), previousSpec: previous ? using(previous).spec : undefined };
}

/** `unpublished` is undefined for a node that has not reported its images. */
function node(
  id: string,
  unpublished: string[] | undefined,
  state: NodeState = NodeState.READY,
): Node {
  const images = unpublished && { unpublished };
  const description = { hostname: id, imagePort: 7947, images };
  return nodeFixture({ id, description, managerStatus: {}, status: { state } });
}

async function target(t: ExecutionContext) {
  const path = await mkdtemp(join(tmpdir(), 'shoal-images-'));
  t.teardown(() => rm(path, { recursive: true }));
  const files = new DirectoryStore(path);
  const source = { list: () => readdir(path), read: (name: string) => files.read(name, never) };
  const cluster = {
    /** The digests that each node has. Other nodes have everything. */
    has: new Map<string, string[]>(),
    corrupt: new Set<string>(),
    sent: [] as string[],
  };
  const nodes: NodeImages = {
    find: async (_node, name) =>
      name.startsWith('nginx') ? { ...V2, isPulled: true } : { ...V1, isPulled: false },
    async blob({ id }, _image, digest) {
      if (cluster.has.get(id)?.includes(digest) === false) return undefined;
      cluster.sent.push(digest);
      const isCorrupt = cluster.corrupt.has(`${id} ${digest}`);
      return Readable.from([isCorrupt ? Buffer.from('wrong') : content.get(digest)]);
    },
    signatures: async ({ id }) => [{ payload: '', signature: id }],
    shipped: async () => undefined,
  };
  const deps = { store: (await storeFixture({})).store, nodes, log: silentLog };
  const backUpImages = imageBackups(deps);
  /** Runs the backup of an hour. `keep` has the earlier hours whose backups retention keeps. */
  const backUp = async (
    hour: number,
    objects: Readonly<{ service: Service[]; node: Node[]; releaseSpec?: ReleaseSpec[] }>,
    { keep = [] as number[], passphrase = 'staple', canList = true } = {},
  ) => {
    deps.store = (await storeFixture(objects)).store;
    const atMs = hour * HOUR_MS;
    const listed = await readSeries(files, clusterId, never);
    const series = canList ? listed : { files: [], error: new Error('access denied') };
    await writeFile(join(path, backupName(clusterId, atMs)), '');
    const schedule = BackupSchedule.fromPartial({ keepCount: canList ? 1 : 0 });
    const needs = needsOf(deps.store, objects.service, objects.releaseSpec ?? []);
    const run = { clusterId, schedule, files, passphrase, atMs, needs, series };
    const { status, prune } = await backUpImages(run, never);
    for (const old of listed.files.flatMap(({ name }) => parseBackupName(name) ?? []))
      if (!keep.includes(old.atMs / HOUR_MS)) await rm(join(path, old.name));
    await prune();
    return status;
  };
  const named = async (suffix: string) =>
    (await readdir(path)).filter((name) => name.endsWith(suffix)).sort();
  const imagesAt = (hour: number, passphrase = 'staple') =>
    imagesOfBackup(source, { clusterId, atMs: hour * HOUR_MS }, passphrase);
  const verify = async (hour: number, passphrase = 'staple') => {
    const list = imageListFor(await source.list(), { clusterId, atMs: hour * HOUR_MS });
    if (list === undefined) throw new Error('no image list');
    await verifyImages(list, source.read, passphrase);
  };
  return { ...cluster, path, source, backUp, named, imagesAt, verify };
}

const up = (id: string, unpublished: string[] = []) => node(id, unpublished);
const down = (id: string, unpublished: string[]) => node(id, unpublished, NodeState.DOWN);
const ALL = [node('a', [V1.digest, V2.digest, V3.digest])];
const only = (name: string, nodes = ALL) => ({ service: [service(name)], node: nodes });

test('each blob is stored once, and is removed with the last backup that needs it', async (t) => {
  const the = await target(t);
  const nginx = service(`nginx@sha256:${'1'.repeat(64)}`);
  const first = await the.backUp(1, {
    service: [service(V2.reference, V1.reference), nginx],
    node: ALL,
  });
  t.deepEqual(first, { stored: 2, failed: 0, errors: [] });
  const { entries, warnings } = await the.imagesAt(1);
  t.like(entries, [
    { digest: V2.digest, tags: ['app:1'], signatures: [{ signature: 'a' }] },
    { digest: V1.digest, tags: [] },
  ]);
  t.deepEqual(warnings, []);
  t.is((await the.named('.blob')).length, 7);
  for (const name of await the.source.list()) {
    const visible = name + (await readFile(join(the.path, name), 'latin1'));
    for (const secret of ['app:1', ...V1.parts.map((digest) => digest.slice(7, 23))])
      t.false(visible.includes(secret));
    t.true(name.endsWith('.backup') || parseBackupName(name) === undefined);
  }

  const crashed = `${blobName(clusterId, '0'.repeat(32))}.12-ab-1.tmp`;
  const foreign = [blobName('other', '0'.repeat(32)), `shoal-blob-${clusterId}-notes.txt`];
  for (const name of [crashed, ...foreign]) await writeFile(join(the.path, name), 'x');
  await the.backUp(2, only(V3.reference), { keep: [1] });
  t.is(the.sent.filter((digest) => digest === BASE.digest).length, 1);
  t.is((await the.named('.blob')).length, 11);
  t.deepEqual(await the.named('.tmp'), []);

  // The earlier lists cannot be decrypted after a rotation, but their blobs stay.
  await the.backUp(3, only(V3.reference), { keep: [2], passphrase: 'rotated' });
  t.is((await the.named('.blob')).length, 9);
  await the.verify(2);
  await the.verify(3, 'rotated');

  t.is(await the.backUp(4, { service: [], node: ALL }, { passphrase: 'rotated' }), undefined);
  t.like(await the.imagesAt(5), { entries: [], warnings: [] });
  t.deepEqual(await the.named('.blob'), foreign.slice(0, 1));
  t.deepEqual(await the.named('.txt'), foreign.slice(1));
});

test('an image that only a retained release names is stored, without the tag of a service', async (t) => {
  const the = await target(t);
  const old = ReleaseSpec.fromPartial({
    id: 'r',
    stack: 'shop',
    service: service(V1.reference).spec,
  });
  await the.backUp(1, { ...only(V2.reference), releaseSpec: [old] });
  t.like((await the.imagesAt(1)).entries, [
    { digest: V2.digest, tags: ['app:1'] },
    { digest: V1.digest, tags: [] },
  ]);
});

test('an image whose node is down fails the backup, unless it is already stored', async (t) => {
  const the = await target(t);
  await the.backUp(1, only(V1.reference));
  the.has.set('b', []);
  const nodes = [down('a', [V1.digest, V2.digest]), up('b')];
  const services = [service(V2.reference, V1.reference)];
  t.deepEqual(await the.backUp(2, { service: services, node: nodes }), {
    stored: 1,
    failed: 1,
    errors: [`image ${V2.reference}: the nodes that have the image are down: a`],
  });
  t.is((await the.named('.images')).length, 2, 'nothing is removed after a failure');
  await t.throwsAsync(the.verify(2), { message: /was not stored/ });
  const removed = await the.backUp(3, { service: services, node: [up('b')] });
  t.like(removed, { stored: 1, failed: 1 }, 'removing the node does not hide the failure');
  const { entries, warnings } = await the.imagesAt(4);
  t.like(entries, [{ digest: V1.digest }]);
  t.regex(warnings.join('\n'), /earlier list .* is used instead.*\n.*is not in the backup/);
});

test('the platforms of an index come from all nodes, and corrupt content is never stored', async (t) => {
  const the = await target(t);
  const unbuilt = { digest: `sha256:${'2'.repeat(64)}`, size: 10 };
  const manifests = [V1, V2, unbuilt].map(({ digest, size }) => ({ digest, size }));
  const { digest } = add({ manifests });
  the.has.set('a', [digest, ...V1.parts]).set('b', [digest, ...V2.parts]);
  the.corrupt.add(`a ${BASE.digest}`);
  await the.backUp(1, only(`app@${digest}`, [up('a', [digest]), up('b', [digest])]));
  const { entries } = await the.imagesAt(1);
  t.like(entries, [{ digest, mediaType: 'application/vnd.oci.image.index.v1+json', tags: [] }]);
  const restored = new Set<string>();
  for (const blob of entries.flatMap(({ blobs }) => blobs)) {
    const data = await buffer(openBlob(blob, await the.source.read(blobName(clusterId, blob.id))));
    t.deepEqual(data, content.get(blob.digest));
    restored.add(blob.digest);
  }
  t.deepEqual([...restored].sort(), [...new Set([digest, ...V1.parts, ...V2.parts])].sort());
});

test('damage is reported, stops the removal of blobs, and is repaired by the next backup', async (t) => {
  const the = await target(t);
  await the.backUp(1, only(V1.reference));
  const { entries } = await the.imagesAt(1);
  const base = blobName(clusterId, entries[0]?.blobs[0]?.id ?? '');
  await truncate(join(the.path, base), 1_000);
  await t.throwsAsync(the.verify(1), { message: new RegExp(`${base} .*truncated`) });
  async function* read(blob: Parameters<typeof openBlob>[0]): AsyncGenerator<Uint8Array> {
    yield* openBlob(blob, await the.source.read(blobName(clusterId, blob.id)));
  }
  const images = entries.filter((entry) => entry.kind === 'image');
  await t.throwsAsync(buffer(imageLayout(images, read)), { message: /truncated/ });

  await rm(join(the.path, base));
  const list = join(the.path, (await the.named('.images'))[0] ?? '');
  const intact = await readFile(list);
  const id = entries[0]?.blobs[1]?.id ?? '';
  await writeFile(list, intact.toString('latin1').replace(id, '0'.repeat(32)), 'latin1');
  await t.throwsAsync(the.backUp(2, only(V2.reference), { keep: [1] }), {
    message: /layers cannot be removed: cannot read .*does not match its name/,
  });
  await writeFile(list, intact);
  await t.notThrowsAsync(the.verify(1));
});

test('a restore uses the earlier image list if the newest one is damaged', async (t) => {
  const the = await target(t);
  await the.backUp(1, only(V1.reference));
  await the.backUp(2, only(V1.reference), { keep: [1] });
  const [earlier = '', newest = ''] = await the.named('.images');
  await truncate(join(the.path, newest), 500);
  const { entries, warnings } = await the.imagesAt(2);
  t.like(entries, [{ digest: V1.digest }]);
  t.regex(warnings.join(), /cannot be read .*truncated.* is used instead/);
  await truncate(join(the.path, earlier), 0);
  await t.throwsAsync(the.imagesAt(2), { message: new RegExp(`^${newest}: .*truncated`) });
});

test('without a listing, blobs are stored once a day', async (t) => {
  const the = await target(t);
  const counts: number[] = [];
  for (const hour of [1, 2, 25]) {
    await the.backUp(hour, only(V1.reference), { canList: false });
    counts.push(the.sent.filter((digest) => digest === BASE.digest).length);
  }
  t.deepEqual(counts, [1, 1, 2]);
  t.is((await the.named('.blob')).length, 8);
});

test('nodes are asked about images that they do not report', async (t) => {
  const the = await target(t);
  const services = [service('nginx:1'), service('tool'), service(V1.reference)];
  await the.backUp(1, { service: services, node: [node('new', undefined)] });
  const { entries, warnings } = await the.imagesAt(1);
  t.like(entries, [{ name: 'tool', tags: ['tool:latest'] }, { name: V1.reference }]);
  t.is(entries.length, 2);
  t.regex(warnings.join(), /^a service uses image tool without a digest/);
});

test('a cluster with only registry images stores no image files', async (t) => {
  const the = await target(t);
  t.is(await the.backUp(1, only(V1.reference, [up('a')])), undefined);
  t.deepEqual(await the.source.list(), [backupName(clusterId, HOUR_MS)]);
});

test.serial(
  'the leader verifies the images of the newest backup, and no earlier empty list',
  async (t) => {
    const the = await scheduledCluster({ schedule: '0 0 1 1 *', verifySchedule: '@hourly' });
    const id = the.store.cluster()?.id ?? '';
    const stop = new AbortController();
    const deps = {
      ...the,
      log: silentLog,
      openStore: () => the.target,
      verify: async () => undefined,
      verifyImages: () => Promise.reject(new Error('damaged')),
    };
    const ended = runBackupVerification(deps, stop.signal);
    t.teardown(() => {
      stop.abort();
      return ended;
    });
    const errorsWith = async (...names: string[]) => {
      for (const name of names) the.files.set(name, Buffer.alloc(1));
      const checkedAtMs = () => the.store.cluster()?.backupStatus?.verification?.checkedAtMs;
      const before = checkedAtMs();
      await the.pass(HOUR_MS);
      await the.until(() => checkedAtMs() !== before);
      return the.store.cluster()?.backupStatus?.verification?.errors;
    };
    const at = (hour: number) => (Math.ceil(the.clock.now() / HOUR_MS) + hour) * HOUR_MS;
    const list = imageListName(id, at(0), '0'.repeat(16));
    t.deepEqual(await errorsWith(backupName(id, at(0)), list), [`${list}: damaged`]);
    t.deepEqual(await errorsWith(imageListName(id, at(0), NO_BLOBS), backupName(id, at(1))), []);
  },
);

test.serial('the status reports failed images without naming them in the event', async (t) => {
  const the = await scheduledCluster();
  const status = { stored: 0, failed: 1, errors: ['image secret-app: down'] };
  t.teardown(the.lead({ backUpImages: async () => ({ status, prune: async () => undefined }) }));
  await the.pass(HOUR_MS);
  await the.until(() => Boolean(the.store.cluster()?.backupStatus?.error));
  const { error = '', images } = the.store.cluster()?.backupStatus ?? {};
  t.regex(error, /was created, but the backup of images had failures \(1\)/);
  t.notRegex(error, /secret-app/);
  t.deepEqual(images, status);
});
