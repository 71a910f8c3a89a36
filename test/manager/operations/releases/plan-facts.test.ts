// Tests the managers' own check of a release's plan, and the facts that they give to clients.
import assert from 'node:assert/strict';
import test from 'ava';
import { factsFor } from '../../../../manager/operations/releases/plan-facts.ts';
import { type Caller, SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import type { ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { CheckDeploymentRequest } from '../../../../shared/gen/shoal/v1/releases.ts';
import {
  PLACE_GROUP_LABEL,
  PLACE_VOLUME_LABEL,
  ROTATED_LABEL,
  STACK_LABEL,
  VERSION_OF_LABEL,
} from '../../../../shared/labels/names.ts';
import { bindVolumeName } from '../../../../shared/model/volume/derived-volumes.ts';
import { RETIRED_FEATURES } from '../../../../shared/version-gates/retired.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { STACK } from '../../../sim/operations/client.ts';
import { StackFixture, spec } from '../../../sim/operations/scripts/stack.ts';
import { hosts, storeOf } from '../../safety/support.ts';

const CHECKED = { allowDestructive: false };
const ALLOWED = { allowDestructive: true };
const LOSES_DATA = { code: 'failed-precondition', message: /shop_db loses its data at \/data/ };
const stopFirst = { parallelism: 1, order: 'stop-first', monitorNs: 1e8 };

function db(source: string, image = 'db', replicas = 1): ServiceSpec {
  const volume = { labels: { [STACK_LABEL]: STACK } };
  return spec('db', image, {
    ...{ replicas, update: stopFirst, rollback: stopFirst },
    labels: { [PLACE_VOLUME_LABEL]: 'follow' },
    task: { container: { mounts: [{ type: 'volume', source, target: '/data', volume }] } },
  });
}
const web = (...env: string[]) => spec('web', 'web', { task: { container: { env } } });
const sourceOf = (world: StackFixture) =>
  world.service('db')?.spec?.task?.container?.mounts[0]?.source;
const user = (name: string): Caller => ({ ...SOCKET_CALLER, name });

async function factsOf(
  world: StackFixture,
  next: ServiceSpec,
  caller = SOCKET_CALLER,
  isEdit = false,
) {
  const changes = [{ action: 'update', name: next.name, spec: next }];
  const request = { stack: STACK, deployment: { changes, isEdit }, ...CHECKED };
  return (await world.api(caller).check(CheckDeploymentRequest.fromPartial(request))).facts;
}

test('a deployment or a rollback that replaces written data needs allowDestructive', async (t) => {
  const world = await StackFixture.start();
  await world.deploy([db('old')], CHECKED);
  await t.throwsAsync(world.submit([db('new')], CHECKED), LOSES_DATA);
  t.deepEqual([world.summary(), sourceOf(world)], [['1 deploy deployed'], 'old']);
  t.like(await factsOf(world, db('new')), { storage: { old: 'written', new: 'missing' } });
  t.like(await world.deploy([db('new')], ALLOWED), { number: 2, state: 'deployed' });

  await t.throwsAsync(world.client.rollBack(CHECKED), LOSES_DATA);
  await t.throwsAsync(world.client.rollBack({ ...CHECKED, allowEmptyVolumes: true }), LOSES_DATA);
  const preview = await world.client.rollBack({ ...CHECKED, dryRun: true });
  t.deepEqual(preview.facts?.storage, { old: 'written', new: 'written' });
  await world.client.rollBack(ALLOWED);
  t.like(await world.untilEnded(), { number: 3, state: 'deployed' });
});

/** Returns a service that writes to the volume `files`, on one node or as a member of a placement group. */
function writer(key: string, place: Readonly<{ nodeId: string }> | 'grouped', replicas = 1) {
  const volume = { labels: { [STACK_LABEL]: STACK } };
  const isGrouped = place === 'grouped';
  return spec(key, key, {
    ...{ replicas, update: stopFirst, rollback: stopFirst },
    labels: { [PLACE_VOLUME_LABEL]: 'follow', ...(isGrouped && { [PLACE_GROUP_LABEL]: 'db' }) },
    task: {
      container: { mounts: [{ type: 'volume', source: 'files', target: '/data', volume }] },
      placement: { constraints: isGrouped ? [] : [`node.id==${place.nodeId}`] },
    },
  });
}
const GROUP = [writer('db', 'grouped'), writer('web', 'grouped')];

/** Returns a stack whose oracle accepts separate copies of `files`, and its two nodes. */
async function withTwoNodes() {
  const world = await StackFixture.start();
  world.cluster.ledger.untracked.add('files');
  const [first, second] = [...world.store.all('node')].map(({ id }) => ({ nodeId: id }));
  assert(first && second);
  return { world, first, second };
}

for (const replicas of [1, 2]) {
  test(`a group that gives up a copy needs allowDestructive, replicas: ${replicas}`, async (t) => {
    const { world, first, second } = await withTwoNodes();
    await world.deploy([writer('db', first), writer('web', second, replicas)], CHECKED);
    await t.throwsAsync(world.submit(GROUP, CHECKED), {
      code: 'failed-precondition',
      message: /shop_web can lose its data at \/data, .* volume files\. .* shop_db has another on/,
    });
    t.deepEqual(world.summary(), ['1 deploy deployed']);
    const changes = GROUP.map((one) => ({ action: 'update', name: one.name, spec: one }));
    const request = { stack: STACK, deployment: { changes }, ...CHECKED };
    const { facts } = await world.api().check(CheckDeploymentRequest.fromPartial(request));
    t.like(facts, {
      storage: { files: 'written' },
      volumeCopies: [
        { service: 'shop_db', volume: 'files', ...first },
        { service: 'shop_web', volume: 'files', ...second },
      ],
    });
    t.like(await world.deploy(GROUP, ALLOWED), { state: 'deployed' });
  });
}

test('constraints that exclude the node of a host path need allowDestructive', async (t) => {
  const { world, first, second } = await withTwoNodes();
  world.cluster.ledger.untracked.add('/srv/files');
  const on = ({ nodeId }: typeof first) => [
    spec('db', 'db', {
      ...{ update: stopFirst, rollback: stopFirst },
      task: {
        container: { mounts: [{ type: 'bind', source: '/srv/files', target: '/data' }] },
        placement: { constraints: [`node.id==${nodeId}`] },
      },
    }),
  ];
  await world.deploy(on(first), CHECKED);
  await t.throwsAsync(world.submit(on(second), CHECKED), {
    message: /host path \/srv\/files stays on .*--allow-destructive/s,
  });
  t.like(await world.deploy(on(second), ALLOWED), { state: 'deployed' });
  t.like(world.ready('db'), [second]);
});

test('services that already share one copy can form a placement group', async (t) => {
  const { world, first } = await withTwoNodes();
  await world.deploy([writer('db', first), writer('web', first)], CHECKED);
  t.like(await world.deploy(GROUP, CHECKED), { number: 2, state: 'deployed' });
});

test('the facts name the volumes that a service had before it was removed', async (t) => {
  const world = await StackFixture.start();
  await world.deploy([db('old'), web()]);
  await world.deploy([web()]);
  t.is(world.service('db'), undefined);
  const changes = [{ action: 'create', name: 'shop_db', spec: db('new') }];
  const request = CheckDeploymentRequest.fromPartial({
    stack: STACK,
    deployment: { changes },
    ...CHECKED,
  });
  const { facts } = await world.api(SOCKET_CALLER).check(request);
  t.deepEqual(facts?.formerVolumes, [{ service: 'shop_db', volume: 'old' }]);
  t.deepEqual((await factsOf(world, web('A=1')))?.formerVolumes, []);
});

test('allowEmptyVolumes is enough for a rollback to a volume that no longer exists', async (t) => {
  const world = await StackFixture.start();
  await world.deploy([db('old', 'db', 0)]);
  await world.deploy([db('new')], CHECKED);
  await world.client.rollBack({ ...CHECKED, allowEmptyVolumes: true });
  t.like(await world.untilEnded(), { kind: 'rollback', state: 'deployed' });
  t.is(sourceOf(world), 'old');
});

test('requests without allowDestructive, automatic rollbacks and pruning are never refused', async (t) => {
  const world = await StackFixture.start();
  await world.deploy([db('old'), web()]);
  t.like(await world.deploy([db('new'), web()]), { state: 'deployed' });
  t.like(await world.rollBack(), { state: 'deployed' });
  const failing = [db('third'), spec('web', 'bad')];
  t.like(await world.deploy(failing, { ...ALLOWED, atomic: true }), {
    kind: 'undo',
    state: 'deployed',
  });
  t.is(sourceOf(world), 'old');
  t.like(await world.deploy([web()], CHECKED), { state: 'deployed' });
});

test('a bind with only its shipped files can be replaced, unless its node does not respond', async (t) => {
  const world = await StackFixture.start();
  const bind = bindVolumeName(STACK, './site');
  await world.deploy([db(bind)]);
  t.is((await factsOf(world, db('new')))?.storage[bind], 'unwritten');
  const host = world.cluster.host(world.ready('db')[0]?.nodeId ?? '');
  host.partition();
  await t.throwsAsync(world.submit([db('new')], CHECKED), LOSES_DATA);
  host.repair();
  await world.cluster.run(1000);
  t.like(await world.deploy([db('new')], CHECKED), { state: 'deployed' });
});

test('a secret that a rotation has replaced does not return', async (t) => {
  const world = await StackFixture.start();
  const [old, current] = ['shop_key.0000000001', 'shop_key.0000000002'];
  const create = (name: string, labels = {}) =>
    world.client.create('secret', {
      name,
      data: Buffer.from(name),
      labels: { [VERSION_OF_LABEL]: 'shop_key', ...labels },
    });
  const using = (secretName: string) =>
    spec('web', 'web', {
      task: { container: { secrets: [{ secretName, file: { name: 'key', uid: '0', gid: '0' } }] } },
    });
  await create(current, { [ROTATED_LABEL]: '0000000001' });
  await world.deploy([using(current)], CHECKED);
  t.deepEqual((await factsOf(world, using(old)))?.rotatedSecrets, [old]);
  await create(old);
  await t.throwsAsync(world.submit([using(old)], CHECKED), {
    message: /secret shop_key .* replaced/,
  });
  t.like(await world.deploy([using(old)], ALLOWED), { state: 'deployed' });
});

test('the facts have the changes that the files of a user can lack', async (t) => {
  const world = await StackFixture.start();
  const [ann, bob] = [user('ann'), user('bob')];
  const earlier = async (caller: Caller, isEdit = false) =>
    (await factsOf(world, web('A=9'), caller, isEdit))?.earlierSpecs.map(
      ({ spec: one, release, user: name }) => `${one?.task?.container?.env} ${release} ${name}`,
    );
  await world.deploy([web('A=1')], { caller: ann, envFiles: { names: ['.env.prod'] } });
  t.deepEqual(await earlier(ann), []);
  await world.deploy([web('A=2')], { caller: ann, isEdit: true });
  t.deepEqual([await earlier(ann), await earlier(ann, true)], [['A=1 2 ann'], []]);
  t.deepEqual((await factsOf(world, web()))?.envFiles, { names: ['.env.prod'] });

  await world.deploy([web('A=3')], { caller: bob });
  t.deepEqual([await earlier(ann), await earlier(bob)], [['A=1 3 bob'], []]);
  t.is((await factsOf(world, web()))?.envFiles, undefined, 'a request without them records none');

  await world.edit('web', () => web('A=3', 'B=1'));
  t.deepEqual(await earlier(ann), ['A=3 0 ', 'A=1,B=1 3 bob']);
  await world.deploy([spec('other', 'other')], { caller: bob, isEdit: true, keeps: true });
  t.deepEqual(
    await earlier(bob),
    ['A=3 0 '],
    'an edit of another service does not hide the change',
  );
});

test('a caller learns nothing about the sources of a change that it cannot make', async (t) => {
  const world = await StackFixture.start();
  await world.deploy([db('old')]);
  const facts = await factsOf(world, db('other'), { ...SOCKET_CALLER, role: 'viewer' });
  t.deepEqual(facts?.storage, { old: 'written' });
});

test('the facts promise to keep written volumes only if every node does', (t) => {
  const keepsWith = (features: readonly string[]) => {
    const described = (names: readonly string[]) => ({ description: { features: [...names] } });
    const node = hosts({
      h1: described(FEATURES),
      h2: described(FEATURES),
      h3: described(features),
    });
    return factsFor(storeOf({ node }), SOCKET_CALLER, [], new Map(), [], false).keepsWrittenVolumes;
  };
  t.deepEqual([keepsWith(FEATURES), keepsWith(RETIRED_FEATURES)], [true, false]);
});
