// What happens to data under default settings, one scenario each. The oracle checks the records after every commit.
import test from 'ava';
import type { Facts } from '../../../manager/problems/finding.ts';
import { dataUnavailable } from '../../../manager/problems/lost-data.ts';
import { isNeededCopy } from '../../../manager/safety/needed-copies.ts';
import { NodeAvailability, type Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { withReplicas } from '../../../shared/model/service/replicas.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { bindVolumeName } from '../../../shared/model/volume/derived-volumes.ts';
import { leftDataCause } from '../../../shared/model/volume/left-data.ts';
import { partialFake } from '../../support/partial-fake.ts';
import { UnnamedVolumes } from './data/unnamed-volumes.ts';
import { SlotData } from './oracle/slot-data.ts';
import { PER_NODE, Site } from './scripts/site.ts';
import { restarted, type SpecOptions, serviceSpec } from './specs.ts';
import { FILE_SERVER } from './world/disk.ts';

const COMPOSE = { 'shoal.lifecycle': 'compose' };
const PATH = '/srv/uploads';
const mounting = (type: string, source: string, target: string): SpecOptions['task'] => ({
  container: { mounts: [{ type, source, target }] },
});

async function scale(site: Site, replicas: number): Promise<void> {
  await site.update('web', (spec) => withReplicas(spec, replicas));
  await site.world.run(5_000);
}

async function lose(site: Site, id: string): Promise<void> {
  site.world.host(id).die();
  await site.world.run(30_000);
}

async function repair(site: Site, id: string): Promise<void> {
  site.world.host(id).repair();
  await site.world.run(15_000);
}

async function choose(site: Site, action: string, volume: string, node: string, fromNode = '') {
  await site.call((control) => control.changeVolumeLocation({ action, volume, node, fromNode }));
  await site.world.run(10_000);
}

test('added replicas and other services run beside the one copy of a named volume', async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ labels: COMPOSE });
  await scale(site, 3);
  await site.start(
    serviceSpec('worker', 'web:1', { labels: COMPOSE, replicas: 2, data: ['uploads'] }),
  );
  const nodes = () => [...site.nodes, ...site.nodesOf('worker')];
  t.deepEqual(nodes(), Array(5).fill(first));
  await site.drainNode(first);
  const [second = ''] = site.copies;
  t.not(second, first);
  t.deepEqual([nodes(), site.holdersOf('uploads')], [Array(5).fill(second), [second]]);
  await lose(site, second);
  t.deepEqual(nodes(), []);
  await repair(site, second);
  t.deepEqual([nodes(), site.problem], [Array(5).fill(second), {}]);
});

test("a replica from Docker's client waits for its separate copy, until the operator gives that up", async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ labels: {}, replicas: 3 });
  t.deepEqual(site.copies, ['n0', 'n1', 'n2']);
  await lose(site, first);
  t.is(site.nodes.length, 2);
  await repair(site, first);
  t.is(site.nodes[0], first);
  await lose(site, first);
  await choose(site, 'empty', 'uploads', '');
  t.deepEqual(
    [site.nodes.length, site.copies, site.problem],
    [3, [...new Set(site.nodes)].sort(), {}],
  );
});

test('the replicas of a renamed service wait for their separate copies', async (t) => {
  const site = await Site.open();
  await site.startWeb({ labels: {}, replicas: 2 });
  const [first, second = ''] = site.nodes;
  await site.remove('service', site.service('web')?.id ?? '');
  await lose(site, second);
  await site.create('service', serviceSpec('app', 'web:1', { replicas: 2, data: ['uploads'] }));
  await site.world.run(10_000);
  t.deepEqual(site.nodesOf('app'), [first]);
  await repair(site, second);
  t.deepEqual(site.nodesOf('app'), [first, second]);
});

test('a prune keeps the separate copy of a replica that a rename has removed', async (t) => {
  const site = await Site.open();
  await site.startWeb({ labels: {}, replicas: 2 });
  const [, second = ''] = site.nodes;
  await site.remove('service', site.service('web')?.id ?? '');
  await site.world.run(5_000);
  t.false(isNeededCopy(site.world.store, 'uploads', second));
  await site.start(serviceSpec('app', 'web:1', { data: ['uploads'] }));
  t.true(isNeededCopy(site.world.store, 'uploads', second));
});

test('a problem offers the move that joins the data of a task whose policy moves nothing', async (t) => {
  const site = await Site.open();
  const spec = (...data: string[]) =>
    serviceSpec('web', 'web:1', { labels: { 'shoal.place-volume': 'require' }, data });
  const [first = ''] = await site.start(spec('uploads', PATH));
  await site.update('web', () => spec('uploads'));
  await site.world.run(10_000);
  const second = first === 'n0' ? 'n1' : 'n0';
  await choose(site, 'move', 'uploads', second);
  await site.update('web', () => spec('uploads', PATH));
  await site.world.run(10_000);
  t.like(
    [...site.world.store.all('alert')].find(({ kind }) => kind === 'data-unavailable'),
    {
      message: `host path ${PATH} is on ${first}, but volume uploads is on ${second}`,
      details: { remedy: `run "shoal volume move uploads --to ${first}"` },
    },
  );
  await choose(site, 'move', 'uploads', first);
  t.deepEqual([site.nodes, site.holdersOf('uploads')], [[first], [first]]);
});

test('replicas with their own volumes move together when they get a shared one', async (t) => {
  const site = await Site.open();
  const spec = (...data: string[]) =>
    serviceSpec('web', 'web:1', { replicas: 3, labels: COMPOSE, data });
  await site.start(spec('own-{{.Task.Slot}}'));
  site.world.ledger.untracked.add('shared');
  await site.update('web', () => spec('own-{{.Task.Slot}}', 'shared'));
  await site.world.run(60_000);
  t.deepEqual([site.nodesOf('web').length, new Set(site.nodesOf('web')).size], [3, 1]);
});

test('replicas that return from zero with other numbers wait for their separate copies', async (t) => {
  const site = await Site.open();
  await site.startWeb({ labels: {}, replicas: 3 });
  const [first, second = '', third = ''] = site.nodes;
  // A scale-down removes the slot that has no running task.
  await lose(site, second);
  await scale(site, 2);
  await repair(site, second);
  t.deepEqual(site.nodes, [first, third]);
  await scale(site, 0);
  await lose(site, third);
  await scale(site, 2);
  t.deepEqual(site.nodes, [first]);
  await repair(site, third);
  t.deepEqual(site.nodes, [first, third]);
});

test('a drain moves a separate copy to a node without one', async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ labels: {}, replicas: 2 });
  await site.drainNode(first);
  t.false(site.nodes.includes(first));
  t.deepEqual([site.holdersOf('uploads'), site.problem], [site.nodes.toSorted(), {}]);
});

test('a replica stays on a drained node if every other node has a separate copy', async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ labels: {}, replicas: 3 });
  await site.drainNode(first);
  const [own, second = ''] = site.nodes;
  t.is(own, first);
  await choose(site, 'use', 'uploads', second, first);
  t.deepEqual([site.nodes[0], site.problem], [second, {}]);
});

test('a replica leaves a drained node once each of its separate copies is given up', async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ labels: {}, replicas: 3, data: ['uploads', 'other'] });
  await site.drainNode(first);
  await choose(site, 'empty', 'uploads', '', first);
  t.is(site.nodes.length, 2);
  await choose(site, 'empty', 'other', '', first);
  t.deepEqual([site.nodes.length, site.nodes.includes(first), site.problem], [3, false, {}]);
});

test("a replica that joins another one's copy leaves its other volume behind", async (t) => {
  const site = await Site.open();
  await site.startWeb({ labels: {}, replicas: 2, data: ['uploads', 'other'] });
  const [first = '', second = ''] = site.nodes;
  await choose(site, 'use', 'uploads', second, first);
  t.deepEqual(site.nodes, [second, second]);
  t.like(site.problem, { cause: leftDataCause('other', first) });
  await choose(site, 'use', 'other', second);
  t.deepEqual([site.nodes, site.problem], [[second, second], {}]);
});

test('replicas that share a written bind all continue with the copy that is chosen', async (t) => {
  const site = await Site.open(3, true);
  const bind = bindVolumeName('shop', './uploads');
  const first = await site.startWeb({ labels: COMPOSE, data: [bind, 'media'] });
  await site.world.run(10_000);
  await scale(site, 2);
  t.deepEqual(site.nodes, [first, first]);
  const second = first === 'n0' ? 'n1' : 'n0';
  site.world.host(second).disk.put(bind, 1);
  await site.world.run(10_000);
  await choose(site, 'use', bind, second);
  t.deepEqual([site.nodes, site.holdersOf('media')], [[second, second], [second]]);
});

test('added replicas join a written bind that was chosen while its task restarted', async (t) => {
  const site = await Site.open(3, true);
  const bind = bindVolumeName('shop', './uploads');
  const first = await site.startWeb({ labels: COMPOSE, data: [bind] });
  await site.world.run(5_000);
  await site.update('web', restarted);
  await site.world.run(300);
  await choose(site, 'use', bind, first);
  await scale(site, 3);
  t.deepEqual(site.nodes, [first, first, first]);
});

test('a single replica follows the first write of another service to a bind, with its own volume', async (t) => {
  const site = await Site.open(3, true);
  const bind = bindVolumeName('shop', './uploads');
  site.world.ledger.write = () => undefined;
  await site.startWeb({ labels: COMPOSE, replicas: 3, data: [bind] });
  const spec = serviceSpec('worker', 'web:1', { labels: COMPOSE, data: [bind, 'own'] });
  const [first = ''] = await site.start(spec);
  await site.world.run(5_000);
  const second = first === 'n0' ? 'n1' : 'n0';
  Object.assign(site.world.host(first).disk.volumes.get('own') ?? {}, { lastWrite: 1 });
  Object.assign(site.world.host(second).disk.volumes.get(bind) ?? {}, { lastWrite: 2 });
  await site.world.run(30_000);
  const holders = [...site.holdersOf(bind), ...site.holdersOf('own')];
  t.is(new Set([...site.nodes, ...site.nodesOf('worker'), ...holders]).size, 1);
  t.deepEqual([site.nodes.length, site.nodesOf('worker').length, holders.length], [3, 1, 2]);
});

test('the left copy of a shared bind cannot be moved, and stays reported', async (t) => {
  const site = await Site.open(3, true);
  const bind = bindVolumeName('shop', './uploads');
  await site.startWeb({ labels: COMPOSE, replicas: 2, data: [bind] });
  await scale(site, 1);
  await scale(site, 2);
  const [used = ''] = site.nodes;
  const left = site.holdersOf(bind).find((id) => id !== used) ?? '';
  await t.throwsAsync(choose(site, 'move', bind, used, left), {
    message: /current copy .* is not on/,
  });
  t.like(site.problem, { cause: leftDataCause(bind, left) });
});

test('with the policy prefer, replicas leave a written bind only if its node is lost', async (t) => {
  const site = await Site.open(3, true);
  const labels = { ...COMPOSE, 'shoal.place-volume': 'prefer' };
  const bind = bindVolumeName('shop', './uploads');
  const first = await site.startWeb({ labels, data: [bind] });
  await site.world.run(10_000);
  await scale(site, 2);
  // The scheduler avoids a node on which the tasks of a service keep failing.
  for (let round = 0; round < 4; round++) {
    site.world.host(first).tasks.kill();
    await site.world.run(8_000);
  }
  t.deepEqual([site.nodes, site.holdersOf(bind)], [[first, first], [first]]);
  await lose(site, first);
  t.is(site.nodes.length, 2);
  t.like(site.problem, { cause: leftDataCause(bind, first) });
});

test('the choice of a left copy reports the volumes that return with it', async (t) => {
  const site = await Site.open();
  const labels = { 'shoal.place-volume': 'prefer' };
  const first = await site.startWeb({ labels, data: ['uploads', 'other'] });
  await lose(site, first);
  await repair(site, first);
  const changed = await site.changeLocation('use', 'uploads', first);
  t.deepEqual(
    changed.map(({ location }) => `${location?.volume} ${location?.nodeId}`),
    [`uploads ${first}`, `other ${first}`],
  );
});

test('a volume that a lost node has never created is not left behind', async (t) => {
  const site = await Site.open();
  const labels = { 'shoal.place-volume': 'prefer' };
  const [first = ''] = await site.start(serviceSpec('web', 'web:1', { labels }));
  for (const id of ['n0', 'n1', 'n2']) if (id !== first) await site.drain(id);
  site.world.host(first).die();
  await site.update('web', () => serviceSpec('web', 'web:1', { labels, data: ['uploads'] }));
  await site.world.run(500);
  t.deepEqual(site.copies, [first]);
  await site.activate(first === 'n0' ? 'n1' : 'n0');
  await site.world.run(30_000);
  await repair(site, first);
  t.deepEqual([site.nodes.length, site.problem], [1, {}]);
});

test('two copies with the same name never move to one node', async (t) => {
  const site = await Site.open();
  await site.startWeb({ labels: {}, replicas: 2, data: ['uploads', 'other'] });
  const before = site.nodes;
  const third = ['n0', 'n1', 'n2'].find((id) => !before.includes(id)) ?? '';
  await site.update('web', (spec) => ({ ...spec, labels: COMPOSE }));
  await choose(site, 'use', 'uploads', third);
  t.deepEqual(site.world.store.byKey('location', 'state', 'moving'), []);
  t.deepEqual(site.holdersOf('other'), before.toSorted());
  await choose(site, 'use', 'other', third);
  await site.world.run(10_000);
  t.deepEqual(site.nodes, [third, third]);
});

test('a drain gives up a separate copy that is empty', async (t) => {
  const site = await Site.open();
  site.world.ledger.write = () => undefined;
  const first = await site.startWeb({ labels: {}, replicas: 3 });
  await site.drainNode(first);
  t.deepEqual([site.nodes.length, site.nodes.includes(first), site.problem], [3, false, {}]);
});

test('a service that has several copies keeps them, and its added replicas join the first', async (t) => {
  const site = await Site.open();
  await site.startWeb({ labels: PER_NODE, replicas: 2 });
  const [first = '', second = ''] = site.nodes;
  const ids = () => site.ready('web').map(({ id }) => id);
  const before = ids();
  await site.update('web', (spec) => ({ ...spec, labels: COMPOSE }));
  await site.world.run(5_000);
  t.deepEqual(ids(), before);
  await site.update('web', restarted);
  await scale(site, 3);
  await site.world.run(10_000);
  t.deepEqual(site.nodes, [first, second, first]);
  await site.use(second);
  t.deepEqual([site.nodes, site.copies], [[second, second, second], [second]]);
});

test('a host path keeps its tasks through an update, a rename, a drain and an outage', async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ labels: COMPOSE, data: [PATH], replicas: 2 });
  await site.start(
    serviceSpec('load', 'web:1', {
      replicas: 4,
      task: { placement: { constraints: [`node.id==${first}`] } },
    }),
  );
  await site.update('web', restarted);
  await site.world.run(10_000);
  t.deepEqual(site.nodes, [first, first]);
  await site.remove('service', 'web');
  await site.world.run(700_000);
  t.is(await site.startWeb({ labels: COMPOSE, data: [`${PATH}/`] }), first);
  await site.drainNode(first);
  t.deepEqual(site.nodes, []);
  t.regex(
    site.tasks('web').at(-1)?.status?.err ?? '',
    /host path \/srv\/uploads is on n\d: drained/,
  );
  await site.activate(first);
  await lose(site, first);
  t.deepEqual(site.nodes, []);
  const other = first === 'n2' ? 'n1' : 'n2';
  await choose(site, 'use', PATH, other);
  t.deepEqual(site.nodes, [other]);
});

for (const [title, data, labels, keepVolumes] of [
  ['a host path', PATH, {}, false],
  ['a volume that must stay', 'uploads', { 'shoal.place-volume': 'require' }, false],
  ['a volume that the drain keeps', 'uploads', {}, true],
] as const)
  test(`a drain stops a task with the order start-first and ${title}`, async (t) => {
    const site = await Site.open();
    const first = await site.startWeb({ labels, data: [data], order: 'start-first' });
    await site.drain(first, 600_000, { keepVolumes });
    await site.world.run(15_000);
    t.deepEqual(site.nodes, []);
    await site.activate(first);
    await site.world.run(10_000);
    t.deepEqual(site.nodes, [first]);
  });

test('the remedies for a host path with a space can be pasted into a shell', async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ labels: COMPOSE, data: ['/srv/my files'] });
  await t.throwsAsync(site.changeLocation('move', '/srv/my files', first === 'n2' ? 'n1' : 'n2'), {
    message: /"shoal volume use '\/srv\/my files' n\d"/,
  });
  await lose(site, first);
  t.regex(
    site.tasks('web').at(-1)?.status?.err ?? '',
    /use '\/srv\/my files' NODE", .* use '\/srv\/my files' --empty"/,
  );
});

test('a drain stops all replicas that only read the host path of their group', async (t) => {
  const site = await Site.open();
  const labels = { ...COMPOSE, 'shoal.place-group': 'app' };
  const first = await site.startWeb({ labels, data: [PATH] });
  await site.start(serviceSpec('reader', 'web:1', { labels, replicas: 3 }));
  await site.drainNode(first);
  t.deepEqual([site.nodes, site.nodesOf('reader')], [[], []]);
  const facts = partialFake<Facts>({ view: site.world.store, nowMs: 0 });
  const waiting = dataUnavailable(facts, site.service('reader') as Service, site.tasks('reader'));
  t.regex('remedy' in waiting ? waiting.remedy : '', /--empty" to start without them$/);
  await site.activate(first);
  await site.world.run(10_000);
  t.deepEqual(site.nodesOf('reader'), [first, first, first]);
});

test('a host path that is found on a file server after the first start is not left behind', async (t) => {
  const site = await Site.open();
  const path = `${FILE_SERVER}/link`;
  for (const host of site.world.members)
    host.describe({ fileServers: { paths: ['/mnt/share'], localPaths: [] } });
  await site.world.run(2_000);
  const first = await site.startWeb({ labels: {}, data: [path] });
  site.world.host(first).describe({ fileServers: { paths: [path], localPaths: [] } });
  await site.world.run(2_000);
  await lose(site, first);
  const uses = site.ready('web').flatMap(({ localVolumes }) => localVolumes?.uses ?? []);
  t.is(site.nodes.length, 1);
  t.deepEqual([uses.filter(({ leftOn }) => leftOn !== ''), site.problem], [[], {}]);
});

test('a host path that a removed replica has never written is not left behind', async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ labels: {}, data: [PATH] });
  site.world.ledger.write = () => undefined;
  await scale(site, 2);
  t.is(new Set(site.nodes).size, 2);
  await site.update('web', (spec) => withReplicas({ ...spec, labels: COMPOSE }, 1));
  await site.world.run(10_000);
  const copies = site.world.store.byKey('location', 'name', PATH);
  t.deepEqual([copies.map(({ nodeId }) => nodeId), site.problem], [[first], {}]);
});

test('a prune keeps the volume of a removed slot after a rename of its service', async (t) => {
  const site = await Site.open();
  const data = ['own-{{.Task.Slot}}'];
  const [, second = ''] = await site.start(serviceSpec('web', 'web:1', { replicas: 2, data }));
  await scale(site, 1);
  await site.remove('service', 'web');
  await site.start(serviceSpec('app', 'web:1', { data }));
  t.true(isNeededCopy(site.world.store, 'own-2', second));
});

test('a replica gets the anonymous volume that its previous task first writes while it stops', async (t) => {
  const site = await Site.open(3, true);
  const unnamed = new UnnamedVolumes(new SlotData(site.world));
  site.world.ledger.write = (host, task) =>
    unnamed.use(host, task, task.slot === 2 || !isWanted(task.desiredState));
  const [first = ''] = await site.start(serviceSpec('web', 'web:1', { replicas: 2 }));
  await site.world.run(5_000);
  const holders = () =>
    site.world.members.flatMap(({ id, disk }) =>
      [...disk.volumes].some(([name, copy]) => /-1$/.test(name) && copy.lastWrite && !copy.movedTo)
        ? id
        : [],
    );
  await site.drainNode(first);
  await site.world.run(10_000);
  t.not(site.nodes[0], first);
  t.deepEqual([holders(), site.problem], [[site.nodes[0]], {}]);
});

test('with the policy prefer, the host path of a replica on another node stays recorded', async (t) => {
  const site = await Site.open(2);
  const labels = { ...COMPOSE, 'shoal.place-volume': 'prefer', 'shoal.place-copies': 'one' };
  const first = await site.startWeb({ labels, data: [PATH] });
  await site.updateNode(first, { availability: NodeAvailability.PAUSE });
  await scale(site, 2);
  const recorded = site.world.store.byKey('location', 'volume', PATH).map(({ nodeId }) => nodeId);
  t.deepEqual(
    [site.nodes.toSorted(), recorded.sort()],
    [
      ['n0', 'n1'],
      ['n0', 'n1'],
    ],
  );
});

test('a task with a path on a file server does not fail over to a node without one', async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ labels: {}, data: [`${FILE_SERVER}/uploads`] });
  const others = site.world.members.filter(({ id }) => id !== first);
  for (const host of others) host.describe({ fileServers: undefined });
  await site.world.run(2_000);
  await lose(site, first);
  t.deepEqual(site.nodes, []);
  others[1]?.describe({ fileServers: { paths: [FILE_SERVER], localPaths: [] } });
  await site.world.run(5_000);
  t.deepEqual(site.nodes, [others[1]?.id]);
});

test('a scale-down keeps the first replica and its copy, although that has just crashed', async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({
    labels: {},
    replicas: 3,
    task: { restart: { condition: 'any', delayNs: 5e9 } },
  });
  site.world.host(first).tasks.kill();
  await site.world.run(500);
  await scale(site, 1);
  await site.world.run(10_000);
  t.deepEqual(site.nodes, [first]);
});

test("the choice of another service's copy also brings a replica with a separate copy there", async (t) => {
  const site = await Site.open();
  await site.startWeb({ replicas: 2 });
  const free = ['n0', 'n1', 'n2'].find((id) => !site.nodes.includes(id)) ?? '';
  const task = { placement: { constraints: [`node.id==${free}`] } };
  await site.start(serviceSpec('worker', 'web:1', { data: ['uploads'], task }));
  site.world.ledger.untracked.add('uploads');
  await site.use(free);
  t.true(site.nodes.includes(free));
});

test('a volume joins the host path of its service, and does not leave it', async (t) => {
  const site = await Site.open();
  const on = (id: string) => ({ placement: { constraints: [`node.id==${id}`] } });
  await site.start(serviceSpec('old', 'web:1', { data: ['uploads'], task: on('n2') }));
  await site.remove('service', 'old');
  const first = await site.startWeb({ labels: {}, data: [PATH] });
  t.not(first, 'n2');
  const { task } = serviceSpec('web', 'web:1', { data: [PATH, 'uploads'] });
  await site.update('web', (spec) => ({ ...spec, task }));
  await site.world.run(20_000);
  t.deepEqual([site.nodes, site.copies], [[first], [first]]);
  await t.throwsAsync(site.changeLocation('move', 'uploads', 'n2'), {
    message: /Shoal does not move/,
  });
});

test('a task keeps its present copy when its service stops ignoring its volume', async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ labels: {} });
  await site.update('web', (spec) => ({ ...spec, labels: { 'shoal.place-volume': 'ignore' } }));
  await site.drainNode(first);
  await site.activate(first);
  const before = site.ready('web').map(({ id }) => id);
  await site.update('web', (spec) => ({ ...spec, labels: {} }));
  await site.world.run(10_000);
  t.deepEqual(
    site.ready('web').map(({ id }) => id),
    before,
  );
  t.notDeepEqual(site.nodes, [first]);
});

for (const [type, source, target] of [
  ['volume', 'cache', '/var/cache/nginx'],
  ['volume', 'modules', '/app/node_modules'],
  ['bind', '/var/log/shop', '/var/log/nginx'],
  ['bind', '/var/run/docker.sock', '/var/run/docker.sock'],
] as const) {
  test(`${source} at ${target} keeps no replicas together, and no task waiting`, async (t) => {
    for (const replicas of [1, 2]) {
      const site = await Site.open();
      const first = await site.startWeb({
        labels: COMPOSE,
        replicas,
        task: mounting(type, source, target),
      });
      t.is(new Set(site.nodes).size, replicas);
      await lose(site, first);
      await repair(site, first);
      t.deepEqual(
        [site.nodes.length, site.nodes.includes(first), site.problem],
        [replicas, false, {}],
      );
    }
  });
}
