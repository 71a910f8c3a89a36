import test from 'ava';
import { planImage } from '../../../../manager/nodes/dispatcher/image-copies.ts';
import { copySources } from '../../../../manager/nodes/dispatcher/image-sources.ts';
import { ServiceImageFeed } from '../../../../manager/nodes/dispatcher/service-images.ts';
import { imageKeys } from '../../../../manager/store/image-keys.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction, removeAction, updateAction } from '../../../../manager/store/tables.ts';
import { ManagerMessage, type ServiceImage } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import {
  Node,
  NodeAvailability,
  NodeState,
  ReleaseSpec,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { randomInt } from '../../../../shared/random.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { nodeFixture, serviceFixture } from '../../../support/objects.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { applyDirect } from '../../../support/store.ts';

const digestOf = (number: number) => `sha256:${String(number).padStart(64, '0')}`;
const DIGEST = digestOf(1);

/** The trait that a node has pulled the image `DIGEST`. */
const PULLED = 'pulled';

function node(id: string, ...traits: string[]): Node {
  const has = (trait: string) => traits.includes(trait);
  const unpublished = traits.filter((each) => each.includes(':'));
  const { description, spec } = nodeFixture({ id });
  return Node.fromPartial({
    id,
    spec: {
      ...spec,
      labels: has('web') ? { web: '1' } : {},
      ...(has('drained') && { availability: NodeAvailability.DRAIN }),
    },
    status: { address: id, state: has('down') ? NodeState.DOWN : NodeState.READY },
    managerStatus: has('manager') ? { raftId: '1' } : undefined,
    description: {
      ...description,
      ...(has('arm') && { platform: { architecture: 'aarch64' } }),
      imagePort: 7947,
      features: has('0.7.0') ? [] : [...FEATURES],
      diskWarning: has('nearly full') ? 'nearly full' : undefined,
      diskPressure: has('full') ? 'full' : undefined,
      images: has('old')
        ? undefined
        : {
            unpublished,
            disposable: has('deployed') ? unpublished : [],
            stored: has(PULLED) ? [DIGEST] : [],
            failedCopies: has('failed') ? [DIGEST] : [],
          },
    },
  });
}

function service(id: string, image: number, previous = image, placement: object = {}) {
  const specOf = (number: number) => ({
    name: id,
    task: { container: { image: `web:1@${digestOf(number)}` }, placement },
  });
  return serviceFixture({ id, spec: specOf(image), previousSpec: specOf(previous) });
}

function storeWith(...nodes: Node[]): Store {
  const store = new Store();
  const actions = nodes.map((each) => createAction('node', each));
  applyDirect(store, [...actions, createAction('service', service('s', 2, 1))]);
  return store;
}

/** Returns a function that applies a session's pending messages as an agent does. */
function follower(feed: ServiceImageFeed) {
  const next = feed.reader();
  const images = new Map<string, ServiceImage>();
  return () => {
    let received = 0;
    for (let bytes = next(), isFirst = true; bytes !== undefined; bytes = next()) {
      const { message } = ManagerMessage.decode(bytes);
      if (message?.$case !== 'images') throw new Error('unexpected message');
      const { complete, changed, removed, more } = message.value;
      if (complete && isFirst) images.clear();
      isFirst = !more;
      for (const image of changed) images.set(image.key, image);
      for (const key of removed) images.delete(key);
      received += changed.length + removed.length;
    }
    return { images, received };
  };
}

test('an image that is in no registry is copied until two live nodes have it', (t) => {
  const builder = node('a', DIGEST);
  const rows: [string, Node[], string[]][] = [
    ['in a registry', [node('a'), node('b')], []],
    ['one copy', [builder, node('b'), node('c')], ['b']],
    ['two copies', [builder, node('b'), node('c', DIGEST)], []],
    ['a copy is down', [builder, node('b', DIGEST, 'down'), node('c')], ['c']],
    ['all copies are down', [node('a', DIGEST, 'down'), node('b'), node('c')], ['b', 'c']],
    ['a manager', [builder, node('b'), node('c', 'manager')], ['c']],
    ['a drained manager', [builder, node('b', 'manager', 'drained'), node('c')], ['c']],
    ['another architecture', [builder, node('b', 'manager', 'arm'), node('c')], ['c']],
    ['a failed copy', [builder, node('b', 'manager', 'failed'), node('c')], ['c']],
    [
      'a failed copy without a source',
      [node('a', DIGEST, 'down'), node('b', 'failed'), node('c'), node('d')],
      ['b', 'c'],
    ],
    ['no suitable node', [builder, node('b', 'old'), node('c', 'full'), node('d', 'down')], []],
  ];
  for (const [title, nodes, copyTo] of rows) {
    t.deepEqual(planImage(storeWith(...nodes), DIGEST)?.image.copyTo, copyTo, title);
  }
});

const ON_WEB = { constraints: ['node.labels.web==1'] };
const ON_AMD = { platforms: [{ os: 'linux', architecture: 'amd64' }] };
const puller = node('b', PULLED, 'web');
// biome-ignore format: one row per line
const PULLED_ROWS: readonly (readonly [title: string, nodes: Node[], copyTo: string[], placements?: object[]])[] = [
  ['no node has pulled it', [node('a'), node('b')], []],
  ['one node has it', [node('a'), puller, node('c'), node('d')], ['c']],
  ['the last node has it', [node('a'), puller], ['a']],
  ['two nodes have it', [node('a', PULLED), puller, node('c')], []],
  ['the second node is down', [node('a', PULLED, 'down'), puller, node('c')], ['c']],
  ['the only node is down', [node('a', PULLED, 'down'), node('b'), node('c')], []],
  ['the second node is drained', [node('a', PULLED, 'drained'), puller, node('c')], []],
  ['the next node is drained', [node('a'), puller, node('c', 'drained')], ['a']],
  ['the only other node is drained', [puller, node('c', 'drained')], ['c']],
  ['the other disks are too full', [node('a', 'full'), puller, node('c', 'nearly full')], []],
  ['a node has failed to copy it', [node('a'), puller, node('c', 'failed')], ['a']],
  ['all nodes have failed to copy it', [node('a', 'failed'), puller, node('c', 'failed')], ['c']],
  ['a worker meets the constraints', [node('a', 'web'), puller, node('c', 'manager')], ['a'], [ON_WEB]],
  ['no other node meets the constraints', [node('a', 'manager'), puller, node('c')], ['a'], [ON_WEB]],
  ['the constraints exclude all other workers', [node('a'), puller, node('c')], [], [ON_WEB]],
  ['one of two services allows a worker', [puller, node('c')], ['c'], [ON_WEB, {}]],
  ['one copy serves two services', [node('a', 'web'), puller, node('c')], ['a'], [ON_WEB, { constraints: ['node.labels.web==1', 'node.id!=d'] }]],
  ['the next node has another architecture', [node('a'), puller, node('c', 'arm')], ['a']],
  ['all other nodes have another architecture', [puller, node('c', 'arm')], ['c']],
  ['the image lacks the platform of the other node', [puller, node('c', 'arm', 'manager')], [], [ON_AMD]],
  ['the second node has a platform that the service cannot use', [node('a'), puller, node('c', PULLED, 'arm', 'web')], ['a'], [ON_AMD]],
  ['a worker runs 0.7.0', [node('a'), puller, node('c', '0.7.0')], ['a']],
  ['a manager runs 0.7.0', [node('a', 'manager', '0.7.0'), puller, node('c')], []],
];

function storeRunning(nodes: readonly Node[], placements: readonly object[] = [{}]): Store {
  const store = new Store();
  applyDirect(store, [
    ...nodes.map((each) => createAction('node', each)),
    ...placements.map((each, at) => createAction('service', service(`s${at}`, 1, 2, each))),
  ]);
  return store;
}

for (const [title, nodes, copyTo, placements] of PULLED_ROWS) {
  test(`the copy of an image from a registry: ${title}`, (t) => {
    const { image } = planImage(storeRunning(nodes, placements), DIGEST) ?? {};
    t.deepEqual([image?.copyTo, image?.isUnpublished], [copyTo, false]);
  });
}

test('nodes report only the pulled images that services run, and only if there is a second node', (t) => {
  const wantsReport = (key: string, ...nodes: Node[]) =>
    planImage(storeRunning(nodes), key)?.image.wantsReport ?? false;
  t.true(wantsReport(DIGEST, node('a'), node('b')));
  t.false(wantsReport(DIGEST, node('a')), 'a single node');
  t.false(wantsReport(digestOf(2), node('a'), node('b')), 'the previous spec');
  t.false(wantsReport(DIGEST, node('a', DIGEST), node('b')), 'in no registry');
  t.false(wantsReport(DIGEST, node('a', 'manager', '0.7.0'), node('b')), 'an older manager');
});

test('a pulled image is scarce until two live nodes report it', (t) => {
  const isScarce = (other: Node) =>
    planImage(storeRunning([puller, other]), DIGEST)?.image.isScarce;
  t.deepEqual([node('a'), node('a', PULLED, 'down'), node('a', PULLED)].map(isScarce), [
    true,
    true,
    false,
  ]);
});

test('the image of the last working version is copied, but not an image without a digest', (t) => {
  const copyToOf = (specs: Parameters<typeof serviceFixture>[0]) => {
    const store = storeRunning([puller, node('c')], []);
    applyDirect(store, [createAction('service', serviceFixture(specs))]);
    return planImage(store, DIGEST)?.image.copyTo;
  };
  const specOf = (image: string) => ({ task: { container: { image } } });
  const workingVersion = { spec: specOf(`web@${DIGEST}`) };
  t.deepEqual(copyToOf({ spec: specOf('web:2'), workingVersion }), ['c']);
  t.deepEqual(copyToOf({ spec: specOf(DIGEST) }), [], 'an image ID');
});

test('a pulled image is fetched from the nodes of the same architecture that report it', (t) => {
  const store = storeRunning([node('a', PULLED, 'arm'), puller, node('c')], [ON_AMD]);
  const sourcesFor = (id: string) => copySources(store, id, DIGEST, new SeededRandom(1));
  t.deepEqual(sourcesFor('c').holders, ['b:7947']);
  t.throws(() => sourcesFor('a'), { code: 'permission-denied' });
});

test('only the node that must copy an image receives its sources', (t) => {
  const store = storeWith(node('a', DIGEST), node('b'), node('c'));
  const sourcesFor = (id: string) => copySources(store, id, DIGEST, new SeededRandom(1));
  t.like(sourcesFor('b'), { digest: DIGEST, holders: ['a:7947'] });
  t.throws(() => sourcesFor('c'), { code: 'permission-denied' });
});

test('the list follows whether a node reports an image as disposable', (t) => {
  const store = storeWith(node('a', DIGEST), node('b', DIGEST));
  const feed = new ServiceImageFeed(store);
  const read = follower(feed);
  t.false(read().images.get(DIGEST)?.isDisposable);
  store.onCommit((batch) => feed.committed(batch));
  const reported = { ...node('a', DIGEST, 'deployed'), meta: store.get('node', 'a')?.meta };
  applyDirect(store, [updateAction('node', reported)]);
  t.true(read().images.get(DIGEST)?.isDisposable);
});

test('an image that only a release names is listed and copied until it leaves the history', (t) => {
  const digest = digestOf(3);
  const store = storeWith(node('a', digest), node('b'));
  const feed = new ServiceImageFeed(store);
  store.onCommit((batch) => feed.committed(batch));
  const read = follower(feed);
  t.false(read().images.has(digest));
  const record = ReleaseSpec.fromPartial({ id: 'r', stack: 'shop', service: service('s', 3).spec });
  applyDirect(store, [createAction('releaseSpec', record)]);
  for (const each of [read, follower(new ServiceImageFeed(store))])
    t.like(each().images.get(digest), {
      copyTo: ['b'],
      reference: `docker.io/library/web@${digest}`,
    });
  t.like(copySources(store, 'b', digest, new SeededRandom(1)), { holders: ['a:7947'] });
  applyDirect(store, [removeAction('releaseSpec', 'r')]);
  t.false(read().images.has(digest));
});

test('the keys of a service cover both specs, image mounts and references without a digest', (t) => {
  const mounts = [
    { type: 'image', source: `files@${digestOf(2)}` },
    { type: 'volume', source: 'data' },
  ];
  const spec = { task: { container: { image: 'web:1', mounts } } };
  const both = serviceFixture({ spec, previousSpec: service('s', 1).spec });
  t.deepEqual(imageKeys(both), ['web:1', digestOf(2), DIGEST]);
});

test('sessions that read at any time reach the list that a new manager derives', (t) => {
  const random = new SeededRandom(7);
  const pick = (count: number) => randomInt(random, 0, count);
  const store = storeWith();
  const feed = new ServiceImageFeed(store);
  store.onCommit((batch) => feed.committed(batch));
  const followers = [follower(feed), follower(feed)];
  const listOf = (read: ReturnType<typeof follower>) => Object.fromEntries(read().images);
  const TRAITS = [
    'down',
    'full',
    'manager',
    'drained',
    'arm',
    'old',
    'deployed',
    'web',
    'failed',
    'nearly full',
    '0.7.0',
    PULLED,
    ...[0, 1, 2].map(digestOf),
  ];
  for (let step = 0; step < 5_000; step++) {
    const table = pick(2) === 0 ? 'node' : 'service';
    const id = `${table}${pick(4)}`;
    const stored = store.get(table, id);
    const object =
      table === 'node'
        ? node(id, ...TRAITS.filter((trait) => pick(trait.includes(':') ? 12 : 4) === 0))
        : service(id, pick(5), pick(5), [{}, ON_WEB, ON_AMD][pick(3)]);
    const write = stored
      ? updateAction(table, { ...object, meta: stored.meta })
      : createAction(table, object);
    applyDirect(store, [stored && pick(5) === 0 ? removeAction(table, id) : write]);
    const read = followers[pick(3)];
    if (read) t.deepEqual(listOf(read), listOf(follower(new ServiceImageFeed(store))));
  }
});

test('a session receives only the changes, unless it is further behind than the log', (t) => {
  const store = storeWith();
  const feed = new ServiceImageFeed(store);
  store.onCommit((batch) => feed.committed(batch));
  const read = follower(feed);
  t.is(read().received, 2);
  applyDirect(store, [removeAction('service', 's')]);
  for (let i = 10; i < 2_510; i++)
    applyDirect(store, [createAction('service', service(`s${i}`, i))]);
  t.is(read().images.size, 2_500);
  applyDirect(store, [createAction('service', service('same', 10))]);
  t.is(read().received, 0);
  applyDirect(store, [removeAction('service', 's11')]);
  t.is(read().received, 1);
});
