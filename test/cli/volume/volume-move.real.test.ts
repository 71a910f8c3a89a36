// Moves a volume between two hosts of a cluster, using the real manager, relay and file tool.

import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { type Move, moveVolume } from '../../../cli/volume/io/move-volume.ts';
import type { NodeJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import { containerConfig } from '../../support/container-config.ts';
import { EngineHost } from '../../support/engine-host.ts';

const never = new AbortController().signal;
const quiet = () => undefined;

/** Hides the records of volumes. Managers of the previous release do not record every volume, and the client then copies it. */
class EngineWithoutRecords extends Engine {
  override get<T>(...args: Parameters<Engine['get']>): Promise<T> {
    const isList = args[0].startsWith('/cluster/volume-locations');
    return isList ? Promise.resolve([] as T) : super.get<T>(...args);
  }
}

async function setUp(t: ExecutionContext, Client = Engine) {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const engine = new Client(`unix://${host.socketPath}`);
  await engine.post('/volumes/create', { Name: 'data', Labels: { of: 'a=b' } });
  await writeFile(join(host.folder, 'volumes/data/_data/rows'), 'one\n'.repeat(500_000));
  const move = (
    wanted: Partial<Move> = {},
    progress: (bytes: number) => void = quiet,
    on = never,
  ) =>
    moveVolume(
      engine,
      { volume: 'data', to: 'h2', from: undefined, removeSource: false, ...wanted },
      progress,
      on,
    );
  const far = (...path: string[]) => join(host.folder, 'far-volumes', ...path);
  const nodes = await engine.get<NodeJson[]>('/nodes');
  /** Waits for the service's task to run, and returns the name of its host. */
  const place = async (name: string) => {
    for (;;) {
      const tasks = await engine.get<TaskJson[]>('/tasks', { service: [name] });
      const running = tasks.find(({ Status }) => Status.State === 'running');
      const node = nodes.find(({ ID }) => ID === running?.NodeID);
      if (node !== undefined) return node.Description.Hostname;
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  };
  const serve = (name: string, constraints: string[] = [], volume = 'data') =>
    engine.post('/services/create', {
      Name: name,
      TaskTemplate: {
        ContainerSpec: {
          Image: 'db:1',
          Mounts: [{ Type: 'volume', Source: volume, Target: '/data' }],
        },
        Placement: { Constraints: constraints },
      },
      Mode: { Replicated: { Replicas: 1 } },
    });
  return { host, engine, move, far, place, serve };
}

test('an unused volume is copied with its labels, and the source is removed on request', async (t) => {
  const { engine, move, far } = await setUp(t);
  const seen: number[] = [];
  const moved = await move({ removeSource: true }, (bytes) => seen.push(bytes));
  t.deepEqual(moved, { from: 'h1', to: 'h2', volumes: ['data'], services: [], idle: [] });
  t.is((await readFile(far('data/_data/rows'))).length, 2_000_000);
  t.like(JSON.parse(await readFile(far('data/volume.json'), 'utf8')), { labels: { of: 'a=b' } });
  t.true((seen.at(-1) ?? 0) >= 2_000_000);
  await t.throwsAsync(engine.get('/volumes/data'), { message: /no such volume/ });
  await t.throwsAsync(move(), { message: 'volume data is already on h2' });
});

test('an impossible volume move is rejected with the reason before anything changes', async (t) => {
  const { host, engine, move, far } = await setUp(t);
  const refused = (wanted: Partial<Move>, message: RegExp | string) =>
    t.throwsAsync(move(wanted), { message });
  await refused({ to: 'h9' }, 'node h9 not found (available nodes: h1, h2)');
  await refused({ from: 'h2' }, /same node/);
  await refused({ volume: 'other' }, 'volume other not found on any other node');
  await refused({ volume: 'other', from: 'h1' }, 'volume other not found on node h1');
  await engine.post('/volumes/create', {
    Name: 'shared',
    DriverOpts: { type: 'tmpfs', device: 'tmpfs' },
  });
  await refused({ volume: 'shared' }, /on a device/);
  const mount = { type: 'volume', name: 'data', source: '', target: '/data' } as const;
  const mounts = [{ ...mount, driver: 'local', readOnly: false }];
  host.runtime.add(containerConfig('sleep', { name: 'mine', mounts }), { status: 'running' });
  await refused({}, 'volume data is in use by standalone containers on h1: stop them first: mine');
  t.deepEqual(await readdir(far()), []);
});

test('a volume move leaves a service unchanged if its constraints exclude the target node', async (t) => {
  const { move, serve, place, far } = await setUp(t);
  await serve('db', ['node.role==manager']);
  t.is(await place('db'), 'h1');
  await t.throwsAsync(move(), { message: /^node h2 cannot run tasks of service db: constraint/ });
  t.is(await place('db'), 'h1');
  t.deepEqual(await readdir(far()).catch(() => []), []);
});

test('Ctrl-C during the copy leaves the service in place and no data on the target node', async (t) => {
  const { host, move, serve, place, far } = await setUp(t, EngineWithoutRecords);
  // The node with fewer tasks gets the next one.
  await serve('other', ['node.hostname==h2'], 'logs');
  t.is(await place('other'), 'h2');
  await serve('db');
  t.is(await place('db'), 'h1');
  const stop = new AbortController();
  const progress = () => stop.abort(new Error('stopped'));
  await t.throwsAsync(move({}, progress, stop.signal), { message: 'stopped' });
  t.is(await place('db'), 'h1');
  t.deepEqual(await readdir(far()), []);
  const { services } = await move({ removeSource: true });
  t.deepEqual(services, ['db']);
  t.is(await place('db'), 'h2');
  t.deepEqual(await readdir(far('data/_data')), ['rows']);
  t.deepEqual(await readdir(join(host.folder, 'volumes')), []);
});
