import { mkdtempSync, rmSync, utimesSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { HealthStore } from '../../../../agent/containers/common/health-store.ts';
import { VolumeClaims } from '../../../../agent/containers/common/volume-claims.ts';
import { LocalEventBus } from '../../../../agent/containers/events/events.ts';
import type {
  Container,
  ContainerResources,
  Runtime,
} from '../../../../agent/containers/runtime/types.ts';
import { StandaloneContainers } from '../../../../agent/containers/standalone/containers.ts';
import { PendingOperationFiles } from '../../../../agent/containers/standalone/io/pending-operations.ts';
import { Lifecycle } from '../../../../agent/containers/standalone/lifecycle.ts';
import { LocalVolumes } from '../../../../agent/containers/volume/io/local-volumes.ts';
import { kernelMounter } from '../../../../agent/containers/volume/io/mounter.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { systemClock, systemRandom } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';
import { FakeImages, imageFixture } from '../../../support/fake-host.ts';
import { OPTIONS_HOST } from '../../../support/options-host.ts';

/**
 * Creates a host whose containers are only in-memory records. Its volumes and pending-operation markers are real files.
 */
function host(t: { teardown(fn: () => void): void }) {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-standalone-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  const containers = new Map<string, Container>();
  const state = { pid: 0, exitCode: 0, oomKilled: false, error: '', startedAtMs: 0 } as const;
  const runtime = {
    list: async () => [...containers.values()],
    get: async (id: string) => containers.get(id),
    create: async (config: Container['config']) => {
      containers.set(config.id, {
        config,
        state: { ...state, finishedAtMs: 0, status: 'created' },
      });
    },
    configure: async (id: string, change: object) => {
      const { config, state } = containers.get(id) as Container;
      await new Promise(setImmediate);
      containers.set(id, { config: { ...config, ...change }, state });
    },
    update: async (id: string, resources: ContainerResources) =>
      runtime.configure(id, { resources }),
    async *events(signal: AbortSignal) {
      while (!signal.aborted) {
        await new Promise(setImmediate);
        yield { kind: 'resync' } as const;
      }
    },
    start: async (id: string) => {
      const { config, state } = containers.get(id) as Container;
      const startedAtMs = systemClock.now();
      containers.set(id, { config, state: { ...state, status: 'running', pid: 1, startedAtMs } });
      return { pid: 1, startedAtMs };
    },
    remove: async (id: string) => void containers.delete(id),
  } as Partial<Runtime> as Runtime;
  const events = new LocalEventBus(systemClock);
  const mounter = kernelMounter(join(folder, 'mounts'));
  const volumes = new LocalVolumes(join(folder, 'volumes'), {
    mounter,
    clock: systemClock,
    random: systemRandom,
  });
  const notes = join(folder, 'half-done');
  const pendingOperations = new PendingOperationFiles(notes);
  const volumeClaims = new VolumeClaims();
  const unlinked: string[] = [];
  const image = imageFixture();
  const common = { runtime, events, clock: systemClock };
  const lifecycle = new Lifecycle({
    ...common,
    connections: { connect: async () => undefined, disconnect: async () => undefined },
    health: new HealthStore(),
    remove: async () => undefined,
    log: silentLog,
  });
  const standalone = new StandaloneContainers({
    ...common,
    lifecycle,
    images: new FakeImages({ ...image, config: { ...image.config, volumes: ['/data'] } }),
    gate: { admit: async () => undefined },
    checkLogPlugin: () => undefined,
    volumes,
    volumeClaims,
    networks: {
      rename: async () => undefined,
      unlink: async (id, alias) => void unlinked.push(`${id} ${alias}`),
    },
    pendingOperations,
    host: async () => OPTIONS_HOST,
    random: systemRandom,
    log: silentLog,
  });
  const volumeCount = async () => (await volumes.list()).length;
  return {
    standalone,
    lifecycle,
    runtime,
    volumes,
    volumeClaims,
    unlinked,
    pendingOperations,
    notes,
    containers,
    events,
    volumeCount,
  };
}

const WEB = { Image: 'web:1' };

test('a container has a unique name, which is generated if none is given', async (t) => {
  const { standalone, containers } = host(t);
  const { id } = await standalone.create('web', WEB);
  await t.throwsAsync(standalone.create('/web', WEB), {
    message: `Conflict. The container name "/web" is already in use by container "${id}". You have to remove (or rename) that container to be able to reuse that name.`,
  });
  await t.throwsAsync(standalone.create('a b', WEB), {
    message: /^Invalid container name \(a b\)/,
  });
  const other = await standalone.create('', WEB);
  t.regex(containers.get(other.id)?.config.name ?? '', /^[a-z]+_[a-z]+$/);
});

test('a container with an invalid log tag is rejected and leaves no volume', async (t) => {
  const { standalone, volumeCount } = host(t);
  const HostConfig = { LogConfig: { Type: 'syslog', Config: { tag: '{{nope}}' } } };
  await t.throwsAsync(standalone.create('web', { ...WEB, HostConfig }), {
    message: /^failed to initialize logging driver: .*function "nope" not defined/,
  });
  t.is(await volumeCount(), 0);
});

test('only one of two concurrent creates with the same name succeeds', async (t) => {
  const { standalone } = host(t);
  const asked = [1, 2, 3].map(() => standalone.create('web', WEB));
  const results = await Promise.allSettled(asked);
  t.is(results.filter(({ status }) => status === 'fulfilled').length, 1);
});

test('anonymous volumes are removed with their container on request or if its creation fails', async (t) => {
  const { standalone, runtime, volumeCount, pendingOperations } = host(t);
  const { id } = await standalone.create('web', WEB);
  t.is(await volumeCount(), 1);
  await standalone.remove(id, { force: false, volumes: true });
  t.is(await volumeCount(), 0);
  runtime.create = () => Promise.reject(new Error('no space left'));
  await t.throwsAsync(standalone.create('web', WEB), { message: 'no space left' });
  t.is(await volumeCount(), 0);
  t.deepEqual(pendingOperations.leftovers(), []);
});

test('containers that a crash left partially created or removed are cleaned up at the next start', async (t) => {
  const { standalone, volumes, pendingOperations, containers, volumeCount } = host(t);
  const { id } = await standalone.create('web', WEB);
  const own = await volumes.list();
  pendingOperations.begin({ id, volumes: own.map(({ name }) => name) });
  await standalone.open();
  t.deepEqual(
    [containers.size, await volumeCount(), pendingOperations.leftovers().length],
    [0, 0, 0],
  );
});

test('cleanup keeps a container that was started after its removal failed', async (t) => {
  const { standalone, lifecycle, runtime, pendingOperations, notes, containers, volumeCount } =
    host(t);
  const { id } = await standalone.create('web', WEB);
  const { remove } = runtime;
  runtime.remove = () => Promise.reject(new Error('containerd is away'));
  await t.throwsAsync(standalone.remove(id, { force: false, volumes: true }));
  runtime.remove = remove;
  t.is(pendingOperations.leftovers().length, 1);
  // Backdate the marker, as if the removal had failed long ago.
  utimesSync(join(notes, id), 1, 1);
  await lifecycle.start(id);
  await standalone.open();
  t.deepEqual(
    [containers.size, await volumeCount(), pendingOperations.leftovers().length],
    [1, 1, 0],
  );
});

test('a container that is starting is not removed without force', async (t) => {
  const { standalone, lifecycle, containers, pendingOperations } = host(t);
  const { id } = await standalone.create('web', WEB);
  const started = lifecycle.start(id);
  await t.throwsAsync(standalone.remove(id, { force: false, volumes: true }), {
    message: /container is running: stop the container before removing or force remove/,
  });
  await started;
  t.is(containers.get(id)?.state.status, 'running');
  t.deepEqual(pendingOperations.leftovers(), []);
});

test('a container whose creation failed in a containerd outage is hidden and later removed', async (t) => {
  const { standalone, runtime, volumes, volumeClaims, pendingOperations, containers, volumeCount } =
    host(t);
  const { create } = runtime;
  let seen: unknown[] = [];
  runtime.create = async (config, ...rest) => {
    await create(config, ...rest);
    const [volume] = await volumes.list();
    seen = [standalone.isIncomplete(config.id), volumeClaims.usersOf(volume?.name ?? '')];
    throw new ShoalError('unavailable', 'containerd is away');
  };
  await t.throwsAsync(standalone.create('web', WEB), { message: 'containerd is away' });
  const [id = ''] = containers.keys();
  t.deepEqual(seen, [true, [id]]);
  t.true(standalone.isIncomplete(id));
  const stop = new AbortController();
  const following = standalone.follow(stop.signal);
  while (standalone.isIncomplete(id)) await new Promise(setImmediate);
  stop.abort();
  await following;
  t.deepEqual(
    [containers.size, await volumeCount(), pendingOperations.leftovers().length],
    [0, 0, 0],
  );
  runtime.create = create;
  const other = await standalone.create('web', WEB);
  t.false(standalone.isIncomplete(other.id));
  const [volume] = await volumes.list();
  t.deepEqual(volumeClaims.usersOf(volume?.name ?? ''), [], 'it is listed now');
});

test('neither of two concurrent updates is lost', async (t) => {
  const { standalone, containers } = host(t);
  const { id } = await standalone.create('web', WEB);
  await Promise.all([
    standalone.update(id, { Memory: 64 << 20 }),
    standalone.update(id, { PidsLimit: 20 }),
    standalone.update(id, { RestartPolicy: { Name: 'always' } }),
  ]);
  const config = containers.get(id)?.config;
  t.like(config?.resources, { memoryBytes: 64 << 20, pids: 20 });
  t.like(config?.standalone?.hostConfig, {
    Memory: 64 << 20,
    PidsLimit: 20,
    RestartPolicy: { Name: 'always' },
  });
});

test('removing a link by its name keeps both containers', async (t) => {
  const { standalone, containers, unlinked } = host(t);
  await standalone.create('db', WEB);
  const HostConfig = { Links: ['db:store', 'db'] };
  const { id } = await standalone.create('web', { ...WEB, HostConfig });
  await standalone.unlink('/web/store');
  t.deepEqual(unlinked, [`${id} store`]);
  t.deepEqual(containers.get(id)?.config.standalone?.hostConfig.Links, ['db']);
  t.is(containers.size, 2);
  await t.throwsAsync(standalone.unlink('web/store'), { message: 'No such container: web/store' });
  await t.throwsAsync(standalone.unlink('other/db'), { message: 'No such container: other/db' });
  await t.throwsAsync(standalone.unlink('web'), { message: /cannot remove the default link name/ });
});
