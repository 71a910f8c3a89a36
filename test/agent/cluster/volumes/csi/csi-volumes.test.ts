import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { CsiVolumes } from '../../../../../agent/cluster/volumes/csi/csi-volumes.ts';
import type {
  CsiVolumeDeps,
  MountRecord,
  MountState,
  Watchdog,
} from '../../../../../agent/cluster/volumes/csi/types.ts';
import { AssignedVolume } from '../../../../../shared/gen/shoal/v1/dispatcher.ts';
import { ClaimState } from '../../../../../shared/gen/shoal/v1/storage.ts';
import type { Log } from '../../../../../shared/log.ts';

const PATHS = { staging: '/staged', target: '/published' };
const RECORD = {
  ...PATHS,
  driver: 'd',
  driverVolumeId: 'x',
  generation: 2,
  published: true,
  device: '8:1',
};
const MOUNT = ['save', 'mount', 'save'];
const UNMOUNT = ['unmount', 'forget'];

/** Returns a backend whose timers never fire, so that only assignments and releases advance it. */
function host(record?: MountRecord) {
  const steps: string[] = [];
  const running = new Set<string>();
  const disk = {
    state: 'mounted' as MountState,
    device: '8:1',
    nextDevice: '8:1',
    isReadOnly: false,
  };
  const step = async (name: string) => void steps.push(name);
  const ignore = () => undefined;
  const deps: CsiVolumeDeps = {
    mounter: {
      usage: async () => undefined,
      pathsOf: () => PATHS,
      deviceOf: async () => (disk.state === 'unpublished' ? undefined : disk.device),
      stateOf: async () => disk.state,
      isWriteDisabled: async () => disk.isReadOnly,
      mount: async () => {
        Object.assign(disk, { state: 'mounted', device: disk.nextDevice });
        await step('mount');
      },
      unpublish: () => step('unpublish'),
      expand: () => step('expand'),
      unmount: () => step('unmount'),
      unmountWithoutDriver: () => step('umount'),
    },
    watchdog: {
      state: () => 'none',
      uptimeMs: () => 0,
      disarm: ignore,
      removeUser: ignore,
    } as unknown as Watchdog,
    save: (_id, saved) => step(saved === undefined ? 'forget' : 'save'),
    containersUsing: async () => [...running],
    kill: async (id) => void (running.delete(id) && steps.push('kill')),
    report: ({ result }) => step(`report ${result?.$case}`),
    renewLeases: async () => ({ leases: [] }),
    onChange: ignore,
    clock: {
      now: () => 0,
      monotonicMs: () => 0,
      after: (delayMs, fn) => {
        if (delayMs === 0) queueMicrotask(fn);
        return { cancel: ignore };
      },
    },
    log: { warn: ignore, debug: ignore } as unknown as Log,
  };
  const volumes = new CsiVolumes(deps, new Map(record && [['v', record]]));
  const assign = async (state?: ClaimState, generation = 2, leaseMs = 0) => {
    const item = AssignedVolume.fromPartial({
      volume: { id: 'v' },
      claim: { state: state ?? ClaimState.PUBLISHED, generation, leaseMs },
    });
    volumes.assign(state === undefined ? [] : [item]);
    await setImmediate();
    return steps.splice(0);
  };
  return { volumes, running, steps, disk, assign };
}

test('a volume is unpublished only after its holders and containers are gone', async (t) => {
  const { volumes, running, assign } = host();
  t.deepEqual(await assign(ClaimState.PENDING_PUBLISH), []);
  t.deepEqual(await assign(ClaimState.PUBLISHED), MOUNT);
  volumes.hold('v', 'c');
  t.deepEqual(await assign(ClaimState.PENDING_NODE_UNPUBLISH), []);
  t.false('path' in volumes.mountpoint('v'));
  running.add('c');
  await volumes.release('c');
  t.deepEqual(await assign(ClaimState.PENDING_NODE_UNPUBLISH), []);
  running.clear();
  t.deepEqual(await assign(ClaimState.PENDING_NODE_UNPUBLISH), [...UNMOUNT, 'report unpublished']);
});

test('an adopted mount is kept, unless the node was fenced', async (t) => {
  for (const [state, generation, expected] of [
    [ClaimState.PUBLISHED, 2, []],
    [ClaimState.PENDING_PUBLISH, 2, []],
    [ClaimState.PENDING_NODE_UNPUBLISH, 2, []],
    [ClaimState.PENDING_CONTROLLER_UNPUBLISH, 1, ['kill', ...UNMOUNT]],
    [ClaimState.PUBLISHED, 1, ['kill', ...UNMOUNT, ...MOUNT]],
    [undefined, 2, ['kill', ...UNMOUNT]],
    [ClaimState.PENDING_CONTROLLER_UNPUBLISH, 2, ['kill', ...UNMOUNT]],
    [ClaimState.PUBLISHED, 3, ['kill', ...UNMOUNT, ...MOUNT]],
  ] as const) {
    const { running, assign } = host(RECORD);
    running.add('c');
    t.deepEqual(await assign(state, generation), [...expected]);
  }
});

test('a leaving node kills the remaining containers before it unmounts their volume', async (t) => {
  const { volumes, running, steps, assign } = host(RECORD);
  running.add('c');
  await assign(ClaimState.PUBLISHED);
  await volumes.releaseAll();
  t.deepEqual(steps, ['kill', 'umount', 'forget']);
});

test('a volume that needs a lease is not mounted without one', async (t) => {
  const { volumes, assign } = host();
  t.deepEqual(await assign(ClaimState.PUBLISHED, 2, 10_000), ['save', 'report problem']);
  t.deepEqual(volumes.mountpoint('v'), {
    waiting: 'the managers did not grant a lease for the volume',
  });
});

test('a lost mount is restored, and only containers that cannot use it are killed', async (t) => {
  for (const [change, expected] of [
    [{ state: 'unpublished' }, ['unpublish', 'mount']],
    [{ state: 'unpublished', nextDevice: '0:9' }, ['unpublish', 'mount', 'kill', 'save']],
    [{ state: 'dead' }, ['kill', ...UNMOUNT, ...MOUNT]],
    [{ state: 'unresponsive' }, []],
  ] as const) {
    const { volumes, running, steps, disk, assign } = host(RECORD);
    running.add('c');
    await assign(ClaimState.PUBLISHED);
    Object.assign(disk, change);
    await volumes.verify('v', 'next');
    t.false('path' in volumes.mountpoint('v'));
    await setImmediate();
    t.deepEqual(steps, ['report problem', ...expected]);
    t.is('path' in volumes.mountpoint('v'), change.state !== 'unresponsive');
  }
});

test('a mount whose device is not recorded yet is adopted without killing its containers', async (t) => {
  const { device: _, ...earlier } = RECORD;
  const { running, assign } = host(earlier);
  running.add('c');
  t.deepEqual(await assign(ClaimState.PUBLISHED), ['save']);
});

test('a file system that has become read-only is reported, and its containers keep running', async (t) => {
  const { volumes, running, disk, assign } = host(RECORD);
  running.add('c');
  t.deepEqual(await assign(ClaimState.PUBLISHED), []);
  disk.isReadOnly = true;
  t.deepEqual(await assign(ClaimState.PUBLISHED), ['report problem']);
  t.true('path' in volumes.mountpoint('v'));
});
