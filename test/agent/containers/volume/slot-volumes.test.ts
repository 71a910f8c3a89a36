import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { keepableVolumes } from '../../../../agent/cluster/task/kept-volumes.ts';
import type { Container, ContainerState } from '../../../../agent/containers/runtime/types.ts';
import { LocalVolumes } from '../../../../agent/containers/volume/io/local-volumes.ts';
import { SlotVolumes } from '../../../../agent/containers/volume/io/slot-volumes.ts';
import { VolumeCopies } from '../../../../agent/containers/volume/io/volume-copies.ts';
import type { Volume } from '../../../../agent/containers/volume/types.ts';
import type { Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { systemClock, systemRandom } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';
import { nameInSlot } from '../../../../shared/model/volume/derived-volumes.ts';
import { keptMountOf } from '../../../../shared/model/volume/kept-mounts.ts';
import { isUnmergedName } from '../../../../shared/model/volume/volume-name.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { serviceFixture, taskOf } from '../../../support/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';

const WEB = serviceFixture({ spec: { name: 'web', task: { container: { image: 'web:1' } } } });
const TASK = taskOf(WEB, { slot: 2 });
const NAME = nameInSlot(keptMountOf(TASK, '/data', true).source, 2);

const configOf = (name: string, target = '/data', source = '') =>
  containerConfig('true', {
    mounts: [{ type: 'volume', name, source, target, readOnly: false, driver: 'local' }],
  });

function setUp(t: ExecutionContext) {
  const directory = fs.mkdtempSync(join(tmpdir(), 'shoal-slots-'));
  t.teardown(() => fs.rmSync(directory, { recursive: true }));
  const shared = { clock: systemClock, random: systemRandom, log: silentLog };
  const volumes = new LocalVolumes(directory, {
    ...shared,
    mounter: partialFake({ isMounted: async () => false }),
  });
  const containers = new Map<string, Container>();
  const list = async () => [...containers.values()];
  const isUnwritten = async ({ mountpoint }: Volume) => fs.readdirSync(mountpoint).length === 0;
  const copies = new VolumeCopies({
    ...{ ...shared, directory, volumes, isUnwritten, containers: list },
    ...{ tool: partialFake({}), space: () => partialFake({}) },
  });
  const faults = { failsToConfigure: false };
  const slots = new SlotVolumes({
    ...{ ...shared, volumes, copies, isUnwritten, report: async () => undefined },
    runtime: {
      list,
      get: async (id) => containers.get(id),
      async configure(id, change) {
        if (faults.failsToConfigure) throw new Error('containerd is down');
        const { config, state } = containers.get(id) as Container;
        containers.set(id, { config: { ...config, ...change }, state });
      },
    },
  });
  /** Adds a container of the slot, with a new anonymous volume unless `name` is given. */
  const start = async (file?: string, name = '') => {
    const volume = await volumes.ensure(name);
    if (file) fs.writeFileSync(join(volume.mountpoint, file), '');
    const config = configOf(volume.name, '/data', volume.mountpoint);
    const set = (status: ContainerState['status']) =>
      containers.set(config.id, {
        config: containers.get(config.id)?.config ?? config,
        state: partialFake<ContainerState>({ status }),
      });
    set('running');
    const keep = (task = TASK) => slots.keep(config.id, (one) => keepableVolumes(task, one.config));
    return { volume, set, keep, mount: () => containers.get(config.id)?.config.mounts[0] };
  };
  /** Returns the files of each volume, with names that do not depend on chance or on the time. */
  const files = async () =>
    Object.fromEntries(
      (await volumes.listRecorded()).map(({ anonymous, setAsideFrom, name, mountpoint }) => [
        anonymous
          ? 'anonymous'
          : setAsideFrom
            ? 'set aside'
            : isUnmergedName(name, WEB.id)
              ? 'unmerged'
              : name,
        fs.readdirSync(mountpoint),
      ]),
    );
  return { directory, volumes, faults, start, files };
}

test('a volume gets the name of its slot once it is written, and then outlives its container', async (t) => {
  const { volumes, start, files } = setUp(t);
  const { volume, keep, mount } = await start();
  await keep();
  t.deepEqual(await files(), { anonymous: [] });
  fs.writeFileSync(join(volume.mountpoint, 'photo'), '');
  await keep();
  const kept = await volumes.get(NAME);
  t.like(kept, { origin: { taskId: TASK.id, target: '/data', isOfImage: true } });
  t.like(mount(), { name: NAME, source: kept.mountpoint });
  await volumes.removeAnonymous([volume.name, NAME]);
  t.deepEqual(await files(), { [NAME]: ['photo'] });
});

test('an interruption after either step is repaired by the next attempt', async (t) => {
  const { directory, faults, start, files } = setUp(t);
  const { volume, keep, mount } = await start('photo');
  faults.failsToConfigure = true;
  await keep();
  fs.renameSync(join(directory, NAME), join(directory, volume.name));
  t.deepEqual(await files(), { anonymous: ['photo'] });
  await keep();
  t.like(mount(), { name: volume.name });
  faults.failsToConfigure = false;
  await keep();
  t.like(mount(), { name: NAME });
  t.deepEqual(await files(), { [NAME]: ['photo'] });
});

test('two tasks of a slot never get one volume, and neither loses its files', async (t) => {
  const { start, files } = setUp(t);
  const [old, next] = [await start('first'), await start('second')];
  await old.keep();
  await next.keep();
  t.deepEqual(await files(), { [NAME]: ['first'], anonymous: ['second'] });
  old.set('exited');
  next.set('exited');
  await next.keep();
  t.deepEqual(await files(), { [NAME]: ['first'], unmerged: ['second'] });
});

test("the files of an exited task are not outdated if its running successor takes the slot's name", async (t) => {
  const { start, files } = setUp(t);
  const [old, next] = [await start('first'), await start('second')];
  old.set('exited');
  await old.keep();
  await next.keep();
  t.deepEqual(await files(), { [NAME]: ['second'], unmerged: ['first'] });
});

test('a prepared task gets the last writes of its predecessor', async (t) => {
  const { volumes, start, files } = setUp(t);
  const [old, next] = [await start('last'), await start(undefined, NAME)];
  await volumes.mark(next.volume, { copyId: 'c1' });
  next.set('created');
  old.set('exited');
  await old.keep();
  t.deepEqual(await files(), { [NAME]: ['last'] });
  t.like(await volumes.get(NAME), { copyId: 'c1' });
});

test("a task that is still getting its image's files does not hide those last writes", async (t) => {
  const { start, files } = setUp(t);
  const [old, next] = [await start('last'), await start('of the image', NAME)];
  next.set('created');
  old.set('exited');
  await old.keep();
  t.deepEqual((await files())[NAME], ['last']);
});

test('only a replicated service keeps its volumes, and none at a directory for scratch files', (t) => {
  const cases: [string, Partial<Task>, boolean][] = [
    ['/uploads', {}, true],
    ['/tmp', {}, false],
    ['/app/node_modules', {}, false],
    ['/var/log/app', {}, false],
    ['/uploads', { slot: 0 }, false],
    ['/uploads', { jobIteration: 1 }, false],
    ['/uploads', { serviceLabels: { 'shoal.place-volume': 'ignore' } }, false],
  ];
  for (const [target, fields, isKept] of cases) {
    const found = keepableVolumes({ ...TASK, ...fields }, configOf('a'.repeat(64), target));
    t.is(found.length > 0, isKept, JSON.stringify([target, fields]));
  }
});
