import test from 'ava';
import type { Container } from '../../../../agent/containers/runtime/types.ts';
import { MountedVolumes } from '../../../../agent/containers/volume/mounted-volumes.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { settle } from '../../../support/manual-clock.ts';
import { stateOf } from '../../cluster/task/fakes.ts';

function setUp(mounted: string[] = []) {
  const log: string[] = [];
  const present = new Set(mounted);
  const containers: Container[] = [];
  let failure: Error | undefined;
  const folders = {
    mounted: async () => [...present],
    mount: async (name: string) => {
      if (failure !== undefined) throw failure;
      if (!present.has(name)) log.push(`mount ${name}`);
      present.add(name);
    },
    unmount: async (name: string) => {
      if (name === 'stuck') throw new Error('target is busy');
      log.push(`unmount ${name}`);
      present.delete(name);
    },
  };
  const volumes = new MountedVolumes({
    clock: systemClock,
    folders,
    containers: async () => containers,
    log: silentLog,
  });
  const add = (status: Container['state']['status'], ...names: string[]) => {
    const mounts = names.map((name) => ({
      type: 'volume' as const,
      name,
      source: `/v/${name}`,
      target: `/${name}`,
      readOnly: false,
      driver: 'local',
    }));
    const container = { config: containerConfig('', { mounts }), state: stateOf(status) };
    containers.push(container);
    return container;
  };
  const end = (container: Container) => {
    containers[containers.indexOf(container)] = { ...container, state: stateOf('exited') };
  };
  const fail = (error: Error | undefined) => {
    failure = error;
  };
  return { volumes, log, add, end, fail };
}

test('a volume is mounted for the first container and unmounted after the last', async (t) => {
  const { volumes, log, add, end } = setUp();
  const [a, b] = [add('created', 'data'), add('created', 'data')];
  for (const { config } of [a, b]) await (await volumes.acquire(config))();
  t.deepEqual(log, ['mount data']);
  end(a);
  await volumes.unmountUnused();
  t.deepEqual(log, ['mount data']);
  end(b);
  await volumes.unmountUnused();
  t.deepEqual(log, ['mount data', 'unmount data']);
});

test('a volume stays mounted while an exited container is restarted', async (t) => {
  const { volumes, log, add } = setUp();
  const container = add('exited', 'data');
  const release = await volumes.acquire(container.config);
  await volumes.unmountUnused();
  t.deepEqual(log, ['mount data']);
  await release();
  t.deepEqual(log, ['mount data', 'unmount data']);
});

test('mounts left by a crash are kept only for running containers', async (t) => {
  const { volumes, log, add } = setUp(['used', 'left']);
  add('running', 'used');
  add('exited', 'left');
  await volumes.follow(ReadableStream.from([]));
  t.deepEqual(log, ['unmount left']);
});

test('a volume that cannot be unmounted does not keep others mounted', async (t) => {
  const { volumes, log } = setUp(['stuck', 'data']);
  await volumes.unmountUnused();
  t.deepEqual(log, ['unmount data']);
});

test('a device that cannot be mounted fails its container and leaves no mount in use', async (t) => {
  const { volumes, log, add, end, fail } = setUp();
  const container = add('created', 'data');
  fail(new Error('no such device'));
  await t.throwsAsync(volumes.acquire(container.config), { message: 'no such device' });
  fail(undefined);
  const release = await volumes.acquire(container.config);
  end(container);
  await release();
  await settle();
  t.deepEqual(log, ['mount data', 'unmount data']);
});
