// The rules for volumes that a deployment derives from binds and from images, one scenario each.
import test from 'ava';
import { serviceRoutesOf } from '../../../manager/model/routes/routes.ts';
import { dataLeftBehind } from '../../../manager/problems/data.ts';
import { MovePhase, type Service, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { IMAGE_VOLUME_LABEL, LIFECYCLE_LABEL } from '../../../shared/labels/names.ts';
import {
  anonymousVolumeSource,
  bindVolumeName,
} from '../../../shared/model/volume/derived-volumes.ts';
import { startWorkers } from './scripts/moves.ts';
import { Steps } from './scripts/story.ts';
import { serviceSpec } from './specs.ts';

const BIND = bindVolumeName('app', './conf');
const IMAGE_SOURCE = anonymousVolumeSource('app', 'web', '/data');
const IMAGE = IMAGE_SOURCE.replace('{{.Task.Slot}}', '1');
const COMPOSE = { [LIFECYCLE_LABEL]: 'compose' };

/** Starts the service `web`. Its writes are not tracked, because the scenarios give up some of them. */
async function start(volumes: readonly string[], labels: object = COMPOSE) {
  const world = await startWorkers();
  const steps = new Steps(world);
  const mounts = volumes.map((name) => ({
    type: 'volume',
    target: `/${name}`,
    source: name === IMAGE ? IMAGE_SOURCE : name,
    ...(name === IMAGE && { volume: { labels: { [IMAGE_VOLUME_LABEL]: 'true' } } }),
  }));
  for (const name of volumes) world.ledger.untracked.add(name);
  const task = { container: { mounts } };
  const home = await steps.startOne(serviceSpec('web', 'web:1', { labels: { ...labels }, task }));
  await world.run(1_000);
  const host = world.host(home);
  const service = () => steps.service('web') as Service;
  const record = (name = BIND) => world.store.get('location', name);
  const report = async (isDirectory: boolean, copyId = record()?.copyId ?? '') => {
    host.disk.unwritten.add(BIND);
    host.describe({ unwritten: { volumes: [{ name: BIND, copyId, isDirectory }] } });
    await world.run(500);
  };
  /** Returns whether the service runs on another node after its node has failed. */
  const failsOver = async () => {
    host.die();
    await world.run(10_000);
    return steps.nodesOf('web').some((id) => id !== home);
  };
  const repair = async () => {
    host.repair();
    await world.run(10_000);
  };
  /** Returns whether the alert is active, and whether the running task shows its message. */
  const notices = () => [
    dataLeftBehind(world.store, service()).cause !== undefined,
    steps.ready('web').some((one) => one.localVolumes?.uses.some(({ leftOn }) => leftOn !== '')),
  ];
  return { world, steps, home, host, service, record, report, failsOver, repair, notices };
}

test('an unwritten file fails over without an alert, and its old copy becomes outdated', async (t) => {
  const { world, host, record, report, failsOver, repair, notices } = await start([BIND]);
  await report(false);
  t.true(await failsOver());
  t.deepEqual(notices(), [false, false]);
  await repair();
  t.deepEqual([notices(), world.store.byKey('location', 'current', BIND)], [[false, false], []]);
  t.is(host.disk.volumes.get(BIND)?.movedTo, record()?.nodeName);
});

test('an unwritten directory fails over without an alert', async (t) => {
  const { report, failsOver, repair, notices } = await start([BIND]);
  await report(true);
  t.true(await failsOver());
  t.deepEqual(notices(), [false, false]);
  await repair();
  t.deepEqual(notices(), [false, false]);
});

test('a write after the last report is listed as left when the node returns', async (t) => {
  for (const isDirectory of [false, true]) {
    const { host, report, failsOver, repair, notices } = await start([BIND]);
    await report(isDirectory);
    t.true(await failsOver());
    host.disk.unwritten.clear();
    Object.assign(host.disk.volumes.get(BIND) ?? {}, { lastWrite: 1 });
    await repair();
    t.deepEqual([notices(), host.disk.volumes.get(BIND)?.movedTo], [[true, true], '']);
  }
});

test('a task waits unless the last report covers its copy and all of its data', async (t) => {
  t.false(await (await start([BIND])).failsOver(), 'no report');
  const cases = [
    [[BIND], COMPOSE, 'an earlier copy'],
    [[BIND, 'rows'], COMPOSE, undefined],
    [[BIND], { 'shoal.place-volume': 'require', ...COMPOSE }, undefined],
  ] as const;
  for (const [volumes, labels, copyId] of cases) {
    const { report, failsOver } = await start(volumes, labels);
    await report(false, copyId);
    t.false(await failsOver(), JSON.stringify([volumes, labels, copyId]));
  }
});

test("a task waits for its image's volume, unless the user has chosen to fail over", async (t) => {
  const beside = await start([BIND, IMAGE]);
  await beside.report(false);
  t.false(await beside.failsOver());
  t.false(await (await start([IMAGE])).failsOver());
  const chosen = await start([IMAGE], { ...COMPOSE, 'shoal.place-volume': 'prefer' });
  t.true(await chosen.failsOver());
  t.deepEqual(chosen.notices(), [true, true]);
});

test('a task fails over from an unwritten volume that is being moved', async (t) => {
  const { world, steps, home, report, failsOver } = await start([BIND]);
  await report(true);
  world.firstPassMs = 60_000;
  await steps.drain(home);
  await steps.untilMove(MovePhase.COPYING);
  t.true(await failsOver());
});

test('a task fails over without an alert if its node is lost before the first start, except for a database', async (t) => {
  const targets = { 'web:1': '/data', 'postgres:17': '/var/lib/postgresql/data' };
  for (const [image, target] of Object.entries(targets)) {
    const world = await startWorkers();
    const steps = new Steps(world);
    world.behaviorOf = () => ({ pullMs: 500, readyMs: 50, stopMs: 50 });
    const mounts = [{ type: 'volume', source: IMAGE_SOURCE, target }];
    await steps.create('service', serviceSpec('web', image, { task: { container: { mounts } } }));
    await world.until('a node', () => steps.tasks('web').some(({ nodeId }) => nodeId !== ''));
    world.host(steps.tasks('web')[0]?.nodeId ?? '').die();
    await world.run(10_000);
    t.is(steps.nodesOf('web').length, image === 'web:1' ? 1 : 0, image);
    t.false([...world.store.all('alert')].some(({ kind }) => kind === 'data-left-behind'));
  }
});

test('a reboot moves an unwritten volume, also if its task writes while it stops', async (t) => {
  const { world, steps, home, host, record, report } = await start([BIND]);
  world.ledger.untracked.clear();
  await report(true);
  await steps.reboot(home);
  await steps.untilMove(MovePhase.STOPPING);
  host.describe({ unwritten: undefined });
  await steps.untilPhase(home, 'rebooting');
  t.deepEqual(steps.nodesOf('web'), [record()?.nodeId]);
  t.not(record()?.nodeId, home);
  await steps.untilPlanEnds();
  t.is(steps.plan?.state, 'completed');
});

test('a reboot restarts a task in place if its unwritten volume cannot move', async (t) => {
  const { world, steps, home, record, report } = await start([BIND]);
  for (const { disk } of world.hosts) disk.freeBytes = 10;
  await report(false);
  await steps.reboot(home);
  await steps.untilPlanEnds();
  await world.run(1_000);
  t.deepEqual([steps.plan?.state, steps.nodesOf('web')], ['completed', [home]]);
  t.is(record()?.move, undefined);
});

test('the proxies hold requests from the copy of a volume until the moved task serves', async (t) => {
  const { world, steps, home, service } = await start([IMAGE], {
    'shoal.http.host': 'web.test',
    'shoal.http.port': '80',
  });
  const holds = () => serviceRoutesOf(world.store, service())?.hold;
  const isServing = () =>
    steps.ready('web').some(({ desiredState }) => desiredState === TaskState.RUNNING);
  t.false(holds());
  await steps.drain(home);
  const gaps = new Set<boolean | undefined>();
  const hasMoved = () => {
    if (!isServing()) gaps.add(holds());
    return isServing() && !steps.nodesOf('web').includes(home);
  };
  await world.until('the move', hasMoved, 60_000, 10);
  t.deepEqual([[...gaps], holds()], [[true], false]);
});

test("an image's volume outlives its service, and is collected only if it is empty", async (t) => {
  for (const lastWrite of [0, 1]) {
    const { world, steps, host, service, record } = await start([IMAGE, 'rows']);
    const copy = host.disk.volumes.get(IMAGE);
    if (copy !== undefined) copy.lastWrite = lastWrite;
    await steps.remove('service', service().id);
    await world.run(610_000);
    const isKept = lastWrite > 0;
    t.deepEqual([host.disk.volumes.has(IMAGE), record(IMAGE) !== undefined], [isKept, isKept]);
    t.true(host.disk.volumes.has('rows'));
  }
});
