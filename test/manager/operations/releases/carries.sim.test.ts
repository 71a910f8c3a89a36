// Tests `--keep-data`.

import anyTest from 'ava';
import { identityOf } from '../../../../manager/model/volumes/locations/identity.ts';
import { isNeededCopy } from '../../../../manager/safety/needed-copies.ts';
import { CarryPhase, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { ChangeOneOffTaskRequest } from '../../../../shared/gen/shoal/v1/one_off.ts';
import { CheckDeploymentRequest } from '../../../../shared/gen/shoal/v1/releases.ts';
import { PLACE_VOLUME_LABEL } from '../../../../shared/labels/names.ts';
import { CARRY_PATHS } from '../../../../shared/volumes/copy-protocol.ts';
import { STACK } from '../../../sim/operations/client.ts';
import { type StackFixture, spec } from '../../../sim/operations/scripts/stack.ts';
import {
  carryTests,
  type Files,
  KEEP,
  refusalsOf,
  SLOT,
  sourcesOf,
  untilPhase,
  untilReady,
  writer,
} from './carry-fixture.ts';

const test = carryTests(anyTest);

test('the copies of several replicas get records, so that a single replica can use one later', async (t) => {
  const { world, files } = t.context;
  const mode = { $case: 'replicated', value: { replicas: 2 } } as const;
  await world.deploy([writer('db', 'old', { mode })]);
  await world.deploy([writer('db', 'new', { mode })], { ...KEEP, allowDowntime: true });
  const records = world.store.byKey('location', 'volume', 'new');
  const expected = world
    .history()[0]
    ?.carries.map(({ id, nodeId, to }) => [nodeId, id, [{ service: 'shop_db', slot: to?.slot }]]);
  t.is(records.length, 2);
  t.deepEqual(
    records.map(({ nodeId, copyId, bindings }) => [nodeId, copyId, bindings]).sort(),
    expected?.sort(),
  );
  t.is(files.writes.size, 4);
});

for (const [from, to] of [
  ['old', 'new'],
  ['/srv/old', 'new'],
  ['old', '/srv/new'],
] as const) {
  test(`the data goes from ${from} to ${to} and back, and a repeated deployment replaces no task`, async (t) => {
    const { world } = t.context;
    await world.deploy([writer('db', from)]);
    t.like(await world.deploy([writer('db', to)], KEEP), { state: 'deployed' });
    const [task] = world.ready('db');
    await world.deploy([writer('db', to)], { allowDestructive: false });
    t.deepEqual([world.ready('db')[0]?.id, sourcesOf(world)], [task?.id, [to]]);

    await world.client.rollBack({ to: 1, ...KEEP });
    const { state, warnings } = await world.untilEnded();
    t.deepEqual([state, sourcesOf(world)], ['deployed', [from]]);
    t.regex(warnings.join(), /is kept as .*old-outdated-TIME/);
  });
}

test('each slot keeps its own data, although the update replaces one task at a time', async (t) => {
  const { world } = t.context;
  await world.deploy([writer('db', `old-${SLOT}`, { replicas: 3 })]);
  const next = [writer('db', `new-${SLOT}`, { replicas: 3 })];
  await t.throwsAsync(world.submit(next, KEEP), { message: /add --allow-downtime/ });
  const { state, carries } = await world.deploy(next, { ...KEEP, allowDowntime: true });
  t.deepEqual([state, carries.length, world.ready('db').length], ['deployed', 3, 3]);
});

test('services that share a volume get one copy, also if one waits for the other', async (t) => {
  const { world } = t.context;
  const labels = { 'shoal.place-group': 'app' };
  const both = (source: string) => ['db', 'web'].map((key) => writer(key, source, { labels }));
  const needs = [{ service: 'shop_web', on: 'shop_db', until: 'healthy' }];
  await world.deploy(both('old'), { needs });
  const { state, carries } = await world.deploy(both('new'), { needs, ...KEEP });
  t.deepEqual([state, carries.length, sourcesOf(world, 'web')], ['deployed', 1, ['new']]);
});

test('a renamed service gets the data, and an undo carries its writes back', async (t) => {
  const { world } = t.context;
  await world.deploy([writer('db', 'old'), spec('web', 'web')]);
  const needs = [{ service: 'shop_web', on: 'shop_store', until: 'healthy' }];
  await world.deploy([writer('store', 'new'), spec('web', 'bad:1')], {
    needs,
    atomic: true,
    ...KEEP,
  });
  t.deepEqual(world.summary().slice(1), ['2 deploy failed', '3 undo deployed']);
  t.deepEqual(sourcesOf(world), ['old']);
  t.like(await world.deploy([writer('store', 'new')], KEEP), { state: 'deployed' });
});

test('a renamed service with copies on several nodes gets a remedy that works', async (t) => {
  const { world } = t.context;
  const replicas = (key: string, source: string) =>
    writer(key, source, { replicas: 2, labels: { [PLACE_VOLUME_LABEL]: 'prefer' } });
  const flags = { ...KEEP, allowDowntime: true };
  await world.deploy([replicas('db', 'old')]);
  await t.throwsAsync(world.deploy([replicas('store', 'new')], flags), {
    message: /Change the mount first, and rename the service in a later deployment/,
  });
  t.like(await world.deploy([replicas('db', 'new')], flags), { state: 'deployed' });
  t.like(await world.deploy([replicas('store', 'new')], flags), { state: 'deployed' });
  t.deepEqual(sourcesOf(world, 'store'), ['new', 'new']);
});

test('an undo carries back the data of an earlier release that did not finish', async (t) => {
  const { world } = t.context;
  await world.deploy([writer('db', 'old')]);
  await world.deploy([writer('db', 'new', {}, 'bad:1')], KEEP);
  await world.deploy([writer('db', 'new', { labels: { again: '' } }, 'bad:1')], { atomic: true });
  t.deepEqual([world.summary().at(-1), sourcesOf(world)], ['4 undo deployed', ['old']]);
});

test('after a failed pre_start step, no task returns to the old volume', async (t) => {
  const { world } = t.context;
  const { behaviorOf } = world.cluster;
  const end = { state: TaskState.FAILED, afterMs: 100 };
  world.cluster.behaviorOf = (task) => ({ ...behaviorOf(task), ...(task.preStart && { end }) });
  await world.deploy([writer('db', 'old')]);
  const preStart = { steps: [{ command: ['migrate'] }] };
  t.like(await world.deploy([writer('db', 'new', { preStart })], KEEP), { state: 'failed' });
  await world.cluster.run(60_000);
  t.deepEqual(sourcesOf(world), []);
  await world.deploy([writer('db', 'new')], { allowDestructive: false });
  t.deepEqual(sourcesOf(world), ['new']);
});

for (const phase of [CarryPhase.PENDING, CarryPhase.STOPPING, CarryPhase.DONE]) {
  for (const delayMs of [0, 700]) {
    const when = `${delayMs} ms after the phase ${phase}`;
    const begin = async (world: StackFixture) => {
      await world.deploy([writer('db', 'old')]);
      await world.submit([writer('db', 'new')], KEEP);
      await untilPhase(world, phase);
      await world.cluster.run(delayMs);
    };

    test(`a new leader continues ${when}`, async (t) => {
      const { world } = t.context;
      await begin(world);
      world.cluster.changeLeader();
      t.deepEqual([(await world.untilEnded()).state, sourcesOf(world)], ['deployed', ['new']]);
    });

    test(`a release that is cancelled ${when} can be repeated`, async (t) => {
      const { world } = t.context;
      await begin(world);
      if (world.client.isReleasing) await world.api().cancel({ stack: STACK });
      await world.cluster.run(2_000);
      await untilReady(world);
      await world.deploy([writer('db', 'new')], KEEP);
      t.deepEqual(sourcesOf(world), ['new']);
    });
  }
}

for (const route of [CARRY_PATHS.copy, CARRY_PATHS.finish]) {
  test(`after a full disk in ${route}, the service continues with the old volume`, async (t) => {
    const { world, files } = t.context;
    await world.deploy([writer('db', 'old')]);
    const [before] = world.ready('db');
    files.errors.set(route, 'not enough free disk space');
    const { state, message } = await world.deploy([writer('db', 'new')], KEEP);
    t.is(state, 'failed');
    t.regex(message, /cannot copy volume old to volume new on .*: not enough free disk space/);
    await untilReady(world);
    t.deepEqual(sourcesOf(world), ['old']);
    t.is(world.ready('db')[0]?.id === before?.id, route === CARRY_PATHS.copy);
  });
}

test('a target with other data is renamed only with both flags', async (t) => {
  const { world, files } = t.context;
  await world.deploy([writer('db', 'old')]);
  files.writes.set(`${world.ready('db')[0]?.nodeId} other`, -1);
  t.regex(await refusalsOf(world, writer('db', 'other')), /already has other data.*both flags/);
  t.like(await world.deploy([writer('db', 'other')], KEEP), { state: 'failed' });
  const { warnings } = await world.deploy([writer('db', 'other')], {
    ...KEEP,
    allowDestructive: true,
  });
  t.regex(warnings.join(), /kept as other-outdated-TIME/);
  t.deepEqual(sourcesOf(world), ['other']);
});

test('one refusal names the downtime and the other data in the target', async (t) => {
  const { world, files } = t.context;
  await world.deploy([writer('db', 'old', { replicas: 2 })]);
  files.writes.set(`${world.ready('db')[0]?.nodeId} other`, -1);
  t.regex(
    await refusalsOf(world, writer('db', 'other', { replicas: 2 })),
    /--allow-downtime\n.*already has other data/,
  );
});

test('a target whose current copy is on another node needs both flags, also if that node is down', async (t) => {
  const { world, files } = t.context;
  const hasBoth = { ...KEEP, allowDestructive: true };
  const on = (nodeId: string) => ({ task: { placement: { constraints: [`node.id==${nodeId}`] } } });
  const [first = '', second = ''] = world.cluster.hosts
    .filter(({ isManager }) => !isManager)
    .map(({ id }) => id);
  await world.deploy([writer('db', 'other', on(first))]);
  await world.deploy([writer('db', 'old', on(second))], { allowDestructive: true });
  await world.cluster.run(2_000);
  // The deployment has given up the writes in the first volume.
  files.lost.length = 0;
  const back = [writer('db', 'other', on(second))];
  await t.throwsAsync(world.submit(back, KEEP), { message: /already has other data/ });
  await world.cluster.cutOff(first);
  await t.throwsAsync(world.submit(back, KEEP), { message: /has not been checked.*both flags/ });
  t.like(await world.deploy(back, hasBoth), { state: 'deployed' });
});

test('a node that is down refuses the release before anything stops', async (t) => {
  const { world } = t.context;
  await world.deploy([writer('db', 'old')]);
  const nodeId = world.ready('db')[0]?.nodeId ?? '';
  await world.cluster.cutOff(nodeId);
  await t.throwsAsync(world.submit([writer('db', 'new')], KEEP), {
    message: /has it, and is down/,
  });
});

test('a release names the node that went down during its copy', async (t) => {
  const { world } = t.context;
  await world.deploy([writer('db', 'old')]);
  const nodeId = world.ready('db')[0]?.nodeId ?? '';
  await world.submit([writer('db', 'new')], KEEP);
  await world.cluster.cutOff(nodeId);
  const request = { stack: STACK, number: 0, withSpecs: false, withSource: false };
  const [release] = (await world.api().list(request)).releases;
  t.regex(release?.waiting[0]?.notice ?? '', /has the data, and is down/);
});

test('a carry whose node goes down during the stop does not blame the task', async (t) => {
  const { world } = t.context;
  await world.deploy([writer('db', 'old')]);
  const nodeId = world.ready('db')[0]?.nodeId ?? '';
  await world.submit([writer('db', 'new')], { ...KEEP, timeoutMs: 60_000 });
  await untilPhase(world, CarryPhase.STOPPING);
  await world.cluster.cutOff(nodeId);
  await world.cluster.until(
    'the failure',
    () => world.history()[0]?.state === 'failed',
    600_000,
    1_000,
  );
  t.regex(world.history()[0]?.message ?? '', /is down/);
});

const STOP_FIRST = { update: { parallelism: 1, order: 'stop-first', monitorNs: 100e6 } };
const RENAMES = [
  ['old', 'new'],
  ['/srv/old', 'new'],
  ['old', '/srv/new'],
  ['/srv/old', '/srv/new'],
] as const;
const problemOf = (world: StackFixture) =>
  [...world.store.all('alert')].find(({ kind }) => kind === 'data-unavailable');

for (const [from, to] of RENAMES) {
  test(`a service rollback after the carry from ${from} to ${to} keeps the current data`, async (t) => {
    const { world } = t.context;
    await world.deploy([writer('db', from)]);
    await world.deploy([writer('db', to, {}, 'db:2')], KEEP);
    await world.edit('db', (live) => live, { rollback: 'previous' });
    await world.cluster.run(5_000);
    t.deepEqual([world.images().db, sourcesOf(world)], ['db:1', [to]]);
  });

  test(`a direct update back from ${to} to ${from} waits until the operator has chosen`, async (t) => {
    const { world, files } = t.context;
    await world.deploy([writer('db', from)]);
    await world.deploy([writer('db', to, STOP_FIRST)], KEEP);
    const nodeId = world.ready('db')[0]?.nodeId ?? '';
    const update = (source: string) =>
      world.edit('db', (live) => ({ ...live, task: writer('db', source).task }));
    await update(from);
    await world.cluster.run(10_000);
    t.deepEqual(sourcesOf(world), []);
    t.regex(problemOf(world)?.details?.remedy ?? '', new RegExp(`shoal volume use ${from} `));
    t.is(isNeededCopy(world.store, to, nodeId), true);

    await update(to);
    await world.cluster.run(10_000);
    t.deepEqual([sourcesOf(world), problemOf(world)], [[to], undefined]);

    await update(from);
    await world.cluster.run(10_000);
    files.returnTo(nodeId, from);
    await world.client.changeLocation('use', from, nodeId);
    await untilReady(world);
    t.deepEqual(sourcesOf(world), [from]);
  });
}

test('an automatic rollback returns to the earlier image with the current data', async (t) => {
  const { world } = t.context;
  const update = { parallelism: 1, monitorNs: 1e9, failureAction: 'rollback' };
  await world.deploy([writer('db', 'old', { update })]);
  t.like(await world.deploy([writer('db', 'new', { update }, 'bad:1')], KEEP), { state: 'failed' });
  await untilReady(world);
  t.deepEqual([world.images().db, sourcesOf(world)], ['db:1', ['new']]);
});

test('only a release whose plan was checked returns to the original', async (t) => {
  const { world, files } = t.context;
  await world.deploy([writer('db', 'old')]);
  await world.deploy([writer('db', 'new')], KEEP);
  const nodeId = world.ready('db')[0]?.nodeId ?? '';
  await world.deploy([writer('db', 'old', STOP_FIRST)], { timeoutMs: 5_000 });
  t.deepEqual(sourcesOf(world), []);
  await world.deploy([writer('db', 'new')], { allowDestructive: false });
  const stop = world.store.onCommit(() => {
    if (world.client.tasks('shop_db').every(({ status }) => status?.state !== TaskState.RUNNING))
      files.returnTo(nodeId, 'old');
  });
  await world.deploy([writer('db', 'old', STOP_FIRST)], { allowDestructive: true });
  stop();
  t.deepEqual(sourcesOf(world), ['old']);
});

test('a new mount of a retired copy is refused before any change, unless it is allowed', async (t) => {
  const { world, files } = t.context;
  await world.deploy([writer('db', 'old')]);
  await world.deploy([writer('db', 'new')], KEEP);
  const nodeId = world.ready('db')[0]?.nodeId ?? '';
  await world.deploy([spec('db', 'db')], { allowDestructive: false });
  await world.cluster.run(10_000);
  const back = writer('db', 'old');
  const message = /old lacks later writes.*--allow-destructive/;
  t.regex(await refusalsOf(world, back), message);
  await t.throwsAsync(world.submit([back], { allowDestructive: false }), { message });
  files.returnTo(nodeId, 'old');
  const { state, warnings } = await world.deploy([back], { allowDestructive: true });
  t.deepEqual([state, sourcesOf(world)], ['deployed', ['old']]);
  t.regex(warnings.join(), /old lacks later writes/);
});

/** Renames the volume `from` to `new`, and removes the service. Returns the node, and a function that deletes a source there. */
async function renameAndRemove(
  { world, files }: { world: StackFixture; files: Files },
  from = 'old',
) {
  await world.deploy([writer('db', from), spec('web', 'web')]);
  await world.deploy([writer('db', 'new'), spec('web', 'web')], KEEP);
  const host = world.cluster.host(world.ready('db')[0]?.nodeId ?? '');
  await world.client.remove('service', world.service('db')?.id ?? '');
  await world.cluster.run(5_000);
  const remove = (source: string) => {
    host.disk.volumes.delete(source);
    if (source.startsWith('/')) host.disk.missingPaths.add(source);
    files.returnTo(host.id, source);
  };
  return { host, remove };
}

for (const from of ['old', '/srv/old']) {
  test(`the name ${from} is free once its retired copy is deleted, and not before`, async (t) => {
    const { world, files } = t.context;
    const { host, remove } = await renameAndRemove(t.context, from);
    const back = writer('db', from);
    const refusals = () => world.submit([back], { allowDestructive: false });
    const message = /lacks later writes/;
    remove('new');
    await t.throwsAsync(refusals(), { message }, 'the outdated data exists');
    remove(from);
    host.die();
    await world.cluster.run(60_000);
    await t.throwsAsync(refusals(), { message }, 'its node is down');
    host.repair();
    await world.cluster.run(60_000);
    // A node that never had the data does not matter.
    world.cluster.hosts.find((one) => one !== host)?.die();
    await world.cluster.run(60_000);
    t.notRegex(await refusalsOf(world, back), message);
    const retired = () => identityOf(world.store, 'new')?.retired.length ?? 0;
    t.is(retired(), 1, 'a check changes nothing');
    await refusals();
    host.disk.missingPaths.clear();
    const { state } = await world.untilEnded();
    t.deepEqual([state, sourcesOf(world), retired()], ['deployed', [from], 0]);
    files.lost.length = 0;
  });
}

test('a service of another client waits until no node has the retired copy', async (t) => {
  const { world } = t.context;
  const { host, remove } = await renameAndRemove(t.context);
  const other = world.cluster.hosts.find((one) => one !== host);
  other?.disk.put('old', 0);
  remove('old');
  await world.client.create('service', writer('db', 'old'));
  await world.cluster.run(10_000);
  t.deepEqual(sourcesOf(world), []);
  other?.disk.volumes.delete('old');
  await world.cluster.run(30_000);
  t.deepEqual(sourcesOf(world), ['old']);
});

test('a writer that waits at a deleted original does not start empty while its data exists', async (t) => {
  const { world, files } = t.context;
  await world.deploy([writer('db', 'old')]);
  await world.deploy([writer('db', 'new', STOP_FIRST)], KEEP);
  const { id, disk } = world.cluster.host(world.ready('db')[0]?.nodeId ?? '');
  disk.volumes.delete('old');
  await world.edit('db', (live) => ({ ...live, task: writer('db', 'old').task }));
  await world.cluster.run(10_000);
  t.deepEqual([sourcesOf(world), isNeededCopy(world.store, 'new', id)], [[], true]);
  disk.volumes.delete('new');
  files.returnTo(id, 'old');
  await world.cluster.run(30_000);
  t.deepEqual(sourcesOf(world), ['old']);
});

test('a prune keeps the content that was set aside until the last service of its stack is removed', async (t) => {
  const { world, files } = t.context;
  await world.deploy([writer('db', 'old'), spec('web', 'web')]);
  const nodeId = world.ready('db')[0]?.nodeId ?? '';
  await world.client.replaceVolumes({ id: 'replacement1', volumes: [{ volume: 'old' }] });
  const replacement = () => world.store.cluster()?.volumeReplacements[0];
  await world.cluster.until('the end', () => replacement()?.phase === 'done');
  await untilReady(world);
  const isKept = () => isNeededCopy(world.store, replacement()?.volumes[0]?.setAside ?? '', nodeId);
  await world.deploy([writer('db', 'new'), spec('web', 'web')], KEEP);
  for (const key of ['db', 'web']) {
    t.true(isKept(), key);
    await world.client.remove('service', world.service(key)?.id ?? '');
  }
  t.false(isKept());
  await world.cluster.run(2_000);
  // The deployment has given up the writes in the first volume.
  files.lost.length = 0;
});

test('a slot that mounts its own copy and the original does not wait for the copy of another', async (t) => {
  const { world, files } = t.context;
  const mode = { $case: 'replicated', value: { replicas: 2 } } as const;
  await world.deploy([writer('db', 'old', { mode })]);
  const next = writer('db', `new-${SLOT}`, { mode });
  const [mount] = next.task?.container?.mounts ?? [];
  if (mount) next.task?.container?.mounts.push({ ...mount, source: 'old', target: '/earlier' });
  const { state } = await world.deploy([next], { ...KEEP, allowDowntime: true });
  t.deepEqual([state, world.ready('db').length], ['deployed', 2]);
  // The model of the files expects one mount for each slot.
  await world.cluster.run(2_000);
  // The deployment has given up the writes in the first volume.
  files.lost.length = 0;
});

test('a retired copy is not carried over to a third volume', async (t) => {
  const { world } = t.context;
  await world.deploy([writer('db', 'old')]);
  await world.deploy([writer('db', 'new', STOP_FIRST)], KEEP);
  await world.edit('db', (live) => ({ ...live, task: writer('db', 'old').task }));
  await t.throwsAsync(world.submit([writer('db', 'other')], KEEP), {
    message: /old lacks later writes.*Deploy shop_db with new first/,
  });
  await world.deploy([writer('db', 'new')], { allowDestructive: false });
  await world.deploy([writer('db', 'other')], KEEP);
  t.deepEqual(sourcesOf(world), ['other']);
});

test('an undo carries the data back although no task has reported its start yet', async (t) => {
  const { world } = t.context;
  await world.deploy([writer('db', 'old'), spec('web', 'web')]);
  const { behaviorOf } = world.cluster;
  world.cluster.behaviorOf = (task) => ({
    ...behaviorOf(task),
    ...(task.spec?.container?.image === 'db:2' && { pullMs: 60_000 }),
  });
  await world.deploy([writer('db', 'new', {}, 'db:2'), spec('web', 'bad:1')], {
    atomic: true,
    ...KEEP,
  });
  t.like(world.history()[0], {
    kind: 'undo',
    state: 'deployed',
    carries: [{ to: { source: 'old' } }],
  });
});

test('data that was renamed twice keeps both originals retired', async (t) => {
  const { world } = t.context;
  await world.deploy([writer('db', 'old')]);
  await world.deploy([writer('db', 'other')], KEEP);
  await world.deploy([writer('db', 'new')], KEEP);
  const { locations } = await world.client.call((control) =>
    control.listVolumeLocations({ volume: 'new', nodeId: '' }),
  );
  t.deepEqual(locations[0]?.formerVolumes, ['old', 'other']);
  t.deepEqual(
    [identityOf(world.store, 'new')?.stack, identityOf(world.store, 'other')],
    [STACK, undefined],
  );
  await world.client.create('service', writer('late', 'old'));
  await world.cluster.run(5_000);
  t.deepEqual(sourcesOf(world, 'late'), []);
});

const GROUP = { labels: { 'shoal.place-group': 'app' } };
const AFTER_WEB = [{ service: 'shop_worker', on: 'shop_web', until: 'healthy' }];
const sharing = (source: string, image = 'web') => [
  writer('web', source, GROUP, image),
  writer('worker', source, GROUP),
];
const WAYS_OUT: Record<string, [string, (world: StackFixture) => Promise<unknown>]> = {
  'the corrected file': [
    'new',
    (world) => world.submit(sharing('new'), { allowDestructive: false }),
  ],
  'the corrected file with --keep-data': ['new', (world) => world.submit(sharing('new'), KEEP)],
  'a rollback with --keep-data': ['old', (world) => world.client.rollBack({ to: 1, ...KEEP })],
};

for (const [name, [source, leave]] of Object.entries(WAYS_OUT)) {
  test(`a failed release leaves no user of a volume on the original, and ${name} ends that`, async (t) => {
    const { world } = t.context;
    await world.deploy(sharing('old'));
    t.like(await world.deploy(sharing('new', 'bad:1'), { needs: AFTER_WEB, ...KEEP }), {
      state: 'failed',
    });
    await world.cluster.run(5_000);
    t.deepEqual([sourcesOf(world, 'worker'), problemOf(world)?.subjectName], [[], 'shop_worker']);
    const changes = sharing('new').map((next) => ({
      action: 'update',
      name: next.name,
      spec: next,
    }));
    const request = CheckDeploymentRequest.fromPartial({
      stack: STACK,
      deployment: { changes },
      allowDestructive: false,
    });
    t.is((await world.api().check(request)).facts?.storage.old, 'unwritten');
    await leave(world);
    t.like(await world.untilEnded(), { state: 'deployed' });
    await untilReady(world, 'worker');
    t.deepEqual([sourcesOf(world, 'web'), sourcesOf(world, 'worker')], [[source], [source]]);
  });
}

test('an undo carries the data back to a user that the failed release has not changed', async (t) => {
  const { world } = t.context;
  await world.deploy(sharing('old'));
  await world.deploy(sharing('new', 'bad:1'), { needs: AFTER_WEB, atomic: true, ...KEEP });
  await untilReady(world, 'worker');
  t.deepEqual([sourcesOf(world, 'web'), sourcesOf(world, 'worker')], [['old'], ['old']]);
});

test('a carry blocks only the replacement of its own volumes', async (t) => {
  const { world } = t.context;
  await world.deploy([writer('db', 'old')]);
  const node = world.ready('db')[0]?.nodeId ?? '';
  await world.submit([writer('db', 'new')], KEEP);
  const empty = (volume: string) =>
    world.client.replaceVolumes({ id: `replace${volume}0`, volumes: [{ volume, node }] });
  await t.throwsAsync(empty('old'), {
    message: /stack shop with --keep-data is copying volume old/,
  });
  await t.notThrowsAsync(empty('other'));
});

test('the carry of a member waits until its group can spare it', async (t) => {
  const { world } = t.context;
  const labels = { 'shoal.availability-group': 'db' };
  const members = (source: string) => [
    writer('db', source, { labels }),
    spec('peer', 'db', { labels }),
  ];
  await world.deploy(members('old'));
  const [before] = world.ready('db');
  await world.submit(members('new'), KEEP);
  const { behaviorOf } = world.cluster;
  world.cluster.behaviorOf = (task) => ({ ...behaviorOf(task), readyMs: 20_000 });
  for (const { tasks } of world.cluster.hosts)
    tasks.kill(({ serviceName }) => serviceName === 'shop_peer');
  await world.cluster.run(10_000);
  world.cluster.behaviorOf = behaviorOf;
  t.is(world.ready('db')[0]?.id, before?.id);
  t.regex(world.history()[0]?.carries[0]?.obstacle ?? '', /--allow-downtime/);
  t.deepEqual([(await world.untilEnded()).state, sourcesOf(world)], ['deployed', ['new']]);
});

test('a carry fails if another command has changed the mount in the meantime', async (t) => {
  const { world, files } = t.context;
  await world.deploy([writer('db', 'old')]);
  await world.submit([writer('db', 'new')], KEEP);
  await world.client.update('shop_db', () => writer('db', 'other'));
  const { state, message } = await world.untilEnded();
  await untilReady(world);
  t.deepEqual([state, sourcesOf(world)], ['failed', ['other']]);
  t.regex(message, /another command has changed the mounts of shop_db/);
  // The operator has chosen other data.
  await world.cluster.run(2_000);
  // The deployment has given up the writes in the first volume.
  files.lost.length = 0;
});

test('a carry does not replace a target that another command has mounted in the meantime', async (t) => {
  const { world, files } = t.context;
  await world.deploy([writer('db', 'old')]);
  await world.submit([writer('db', 'new')], KEEP);
  // The simulated node fails the release with this error if it receives the final pass.
  files.errors.set(CARRY_PATHS.finish, 'the target was replaced');
  await world.client.update('shop_db', () => writer('db', 'new'));
  t.regex((await world.untilEnded()).message, /another command has changed the mounts of shop_db/);
  await untilReady(world);
  await world.cluster.run(2_000);
  // The other command has given up the writes in the first volume.
  files.lost.length = 0;
});

test('a renamed service cannot return to a retired volume without a flag', async (t) => {
  const { world } = t.context;
  await world.deploy([writer('db', 'old')]);
  await world.submit([writer('db', 'new')], KEEP);
  await world.untilEnded();
  await t.throwsAsync(world.submit([writer('pg', 'old')], { allowDestructive: false }), {
    message: /old lacks later writes, because its data was copied to new/,
  });
});

test('a one-off task that has waited for a carry ends with advice', async (t) => {
  const { world } = t.context;
  await world.deploy([writer('db', 'old')]);
  await world.submit([writer('db', 'new')], KEEP);
  await untilPhase(world, CarryPhase.STOPPING);
  const [taskId, spec] = ['a'.repeat(25), { service: 'shop_db', command: ['psql'] }];
  const request = ChangeOneOffTaskRequest.fromPartial({ action: 'create', taskId, spec });
  await world.client.call((control) => control.changeOneOffTask(request));
  const task = () => world.store.get('task', taskId);
  await world.cluster.until('its end', () => task()?.desiredState !== TaskState.READY, 20_000, 1);
  await world.cluster.run(2_000);
  t.is(task()?.desiredState, TaskState.SHUTDOWN);
  t.regex(JSON.stringify(task()), /run the command again/);
});

test('a carry never stops a one-off task', async (t) => {
  const { world } = t.context;
  const { behaviorOf } = world.cluster;
  world.cluster.behaviorOf = (task) => ({ ...behaviorOf(task), end: undefined });
  await world.deploy([writer('db', 'old')]);
  const taskId = 'a'.repeat(25);
  const change = (action: string) => {
    const spec = { service: 'shop_db', command: ['psql'] };
    const request = ChangeOneOffTaskRequest.fromPartial({ action, taskId, spec });
    return world.client.call((control) => control.changeOneOffTask(request));
  };
  await change('create');
  await world.cluster.run(1_000);
  await t.throwsAsync(world.submit([writer('db', 'new')], KEEP), {
    message: /"shoal run" has a task/,
  });
  await change('remove');
  await world.cluster.run(2_000);
  t.like(await world.deploy([writer('db', 'new')], KEEP), { state: 'deployed' });
});
