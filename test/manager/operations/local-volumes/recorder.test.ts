import test from 'ava';
import { runRecorder } from '../../../../manager/operations/local-volumes/recorder.ts';
import { removeAction } from '../../../../manager/store/tables.ts';
import {
  CopyStart,
  type Task,
  TaskState,
  VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { nodeFixture, serviceFixture, taskOf } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

test('running tasks are bound to the copies of their nodes, and a removed slot frees its copy', async (t) => {
  const mounts = [{ type: 'volume', source: 'data', target: '/data' }];
  const service = serviceFixture({ spec: { task: { container: { image: 'db', mounts } } } });
  const tasks = [1, 2].map((slot) =>
    taskOf(service, {
      slot,
      nodeId: `n${slot}`,
      desiredState: TaskState.RUNNING,
      status: { state: TaskState.RUNNING },
    }),
  );
  const node = tasks.map(({ nodeId }) => nodeFixture({ id: nodeId }));
  const fixture = await storeFixture({ node, service: [service], task: tasks });
  const { store, writer } = fixture;
  const stop = new AbortController();
  const ended = runRecorder({ ...fixture, log: silentLog }, stop.signal);
  const records = () =>
    [...store.sorted('location', ({ identity }) => !identity)].map(({ nodeId, bindings }) => [
      nodeId,
      bindings.map(({ slot }) => slot),
    ]);
  await fixture.clock.advance(1_000);
  t.deepEqual(records(), [
    ['n1', [1]],
    ['n2', [2]],
  ]);

  const surplus = store.get('task', tasks[1]?.id ?? '') as Task;
  await writer.write([removeAction('task', surplus.id)]);
  await fixture.clock.advance(1_000);
  t.deepEqual(records(), [
    ['n1', [1]],
    ['n2', [0]],
  ]);
  stop.abort();
  await ended;
});

/** Returns the services of each record, after a service with `own` on n1 has also mounted `found`. */
async function ownersAfterMounting(nodesWithCopy: readonly string[]): Promise<object> {
  const mounts = ['own', 'found'].map((source) => ({
    type: 'volume',
    source,
    target: `/${source}`,
  }));
  const service = serviceFixture({
    spec: { name: 'db', task: { container: { image: 'db', mounts } } },
  });
  const record = (volume: string, nodeId: string, services: string[]) =>
    VolumeLocation.fromPartial({
      id: `${volume}/${nodeId}`,
      meta: {},
      volume,
      nodeId,
      bindings: services.map((service) => ({ service, slot: 1 })),
      start: CopyStart.KEEP,
    });
  const stopped = {
    nodeId: 'n1',
    desiredState: TaskState.SHUTDOWN,
    status: { state: TaskState.COMPLETE },
    localVolumes: { uses: [{ name: 'own' }] },
  };
  const fixture = await storeFixture({
    node: ['n0', 'n1'].map((id) => nodeFixture({ id })),
    service: [service],
    location: [record('own', 'n1', ['db']), ...nodesWithCopy.map((id) => record('found', id, []))],
    task: [
      taskOf(service, stopped),
      taskOf(service, { status: { state: TaskState.PENDING, err: 'no suitable node' } }),
    ],
  });
  const stop = new AbortController();
  const ended = runRecorder({ ...fixture, log: silentLog }, stop.signal);
  await fixture.clock.advance(1_000);
  stop.abort();
  await ended;
  return Object.fromEntries(
    [...fixture.store.sorted('location', ({ identity }) => !identity)].map(({ id, bindings }) => [
      id,
      bindings.map(({ service }) => service),
    ]),
  );
}

test('a pending task takes over an unused volume on another node, so that a move can join its volumes', async (t) => {
  t.deepEqual(await ownersAfterMounting(['n0']), { 'own/n1': ['db'], 'found/n0': ['db'] });
});

test('a task needs no copy of another node if its own node has an unused one', async (t) => {
  t.deepEqual(await ownersAfterMounting(['n0', 'n1']), {
    'own/n1': ['db'],
    'found/n0': [],
    'found/n1': ['db'],
  });
});
