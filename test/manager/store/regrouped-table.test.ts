import test from 'ava';
import { migrationEntry } from '../../../manager/store/migration.ts';
import { Store } from '../../../manager/store/store.ts';
import {
  createAction,
  expectAction,
  removeAction,
  updateAction,
} from '../../../manager/store/tables.ts';
import type { Change } from '../../../manager/store/types.ts';
import { StoreWriter } from '../../../manager/store/writer.ts';
import type { Network, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { StoreSnapshotChunk } from '../../../shared/gen/shoal/v1/store.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { networkFixture, serviceFixture, taskFixture } from '../../support/objects.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { applyDirect, InMemoryConsensus } from '../../support/store.ts';
import { partOf, TEST_MIGRATIONS, withLabels } from '../../support/test-migration.ts';

const NETWORK = networkFixture({ id: 'n', spec: { name: 'n', labels: { parts: 'a,b' } } });
const taskOf = (id: string, slot: number) => taskFixture({ id, serviceId: 's', slot, sequence: 1 });

/** Returns a leader whose migrations are pending. */
function leader(migrations = TEST_MIGRATIONS) {
  const old = new Store({ migrations: [] });
  applyDirect(old, [createAction('service', serviceFixture({ id: 's', spec: { name: 'n' } }))]);
  applyDirect(old, [createAction('network', NETWORK), createAction('task', taskOf('t1', 1))]);
  const store = new Store({ migrations });
  store.restore(old.index, old.snapshot());
  const consensus = new InMemoryConsensus(store, { commitIndex: store.index });
  const [clock, random] = [new ManualClock(), new SeededRandom(1)];
  const writer = new StoreWriter({ consensus, store, clock, random });
  const changes: Change[] = [];
  store.onCommit((batch) => changes.push(...batch.changes));
  const seen = () => changes.splice(0).map(({ action, object }) => `${action} ${object.id}`);
  const read = (id: string) => store.get('network', id) as Network;
  return { old, store, writer, seen, read };
}

const bytesOf = (store: Store) => Buffer.concat([...store.snapshot()]);
const idsOf = (store: Store) => Array.from(store.sorted('network'), ({ id }) => id);
const storedOf = (store: Store) =>
  StoreSnapshotChunk.decode(bytesOf(store)).objects.flatMap(({ kind }) =>
    kind?.$case === 'network' ? `${kind.value.id}=${kind.value.spec?.labels.parts ?? ''}` : [],
  );

test('readers see the expanded objects, while snapshots equal those of the previous release', (t) => {
  const { old, store } = leader();
  t.deepEqual(idsOf(store), ['n', 'n:a', 'n:b', 'n:task-t1']);
  t.deepEqual(bytesOf(store), bytesOf(old));
});

test('watchers see the objects that change with a task, a service or a stored object', (t) => {
  const { old, store, seen } = leader();
  applyDirect(store, [createAction('task', taskOf('t2', 2))]);
  t.deepEqual(seen(), ['create t2', 'create n:task-t2']);
  const stored = old.get('network', 'n') as Network;
  applyDirect(store, [updateAction('network', withLabels(stored, { parts: 'b' }))]);
  t.deepEqual(seen(), ['update n', 'remove n:a', 'update n:b']);
  applyDirect(store, [removeAction('service', 's')]);
  t.deepEqual(seen(), ['remove s', 'remove n:task-t1', 'remove n:task-t2']);
});

test('a change of a task reads only its slot, and expands nothing unless a use changes', (t) => {
  const calls: string[] = [];
  const counting = TEST_MIGRATIONS.map(({ store: { regrouping, ...store }, format }) => ({
    format,
    store: {
      ...store,
      ...(regrouping && {
        regrouping: {
          ...regrouping,
          usesOf(...args) {
            calls.push(`slot ${args[1]}`);
            return regrouping.usesOf(...args);
          },
          expand(...args) {
            calls.push('expand');
            return regrouping.expand(...args);
          },
        } satisfies typeof regrouping,
      }),
    },
  }));
  const { store } = leader(counting);
  calls.length = 0;
  applyDirect(store, [createAction('task', taskOf('t2', 2))]);
  applyDirect(store, [updateAction('task', store.get('task', 't2') as Task)]);
  t.deepEqual(calls, ['slot 2', 'expand', 'slot 2']);
});

test('a write is stored in the old shape', async (t) => {
  const { store, writer, read } = leader();
  await writer.write([
    removeAction('network', 'n:a', read('n:a').meta?.version),
    createAction('network', partOf(NETWORK, 'c')),
  ]);
  t.deepEqual(storedOf(store), ['n=b,c']);
  t.deepEqual(idsOf(store), ['n', 'n:b', 'n:c', 'n:task-t1']);
});

test('concurrent and outdated writes conflict, also if they change nothing', async (t) => {
  for (const second of ['update', 'remove', 'expect'] as const) {
    const { store, writer, read } = leader();
    const part = read('n:a');
    const action = {
      update: updateAction('network', part),
      remove: removeAction('network', part.id, part.meta?.version),
      expect: expectAction('network', part),
    }[second];
    const first = writer.write([updateAction('network', part)]);
    await t.throwsAsync(writer.write([action]), { code: 'out-of-sequence' }, second);
    await first;
    await t.throwsAsync(writer.write([action]), { code: 'out-of-sequence' }, second);
    t.deepEqual(storedOf(store), ['n=a,b']);
  }
});

test('a write that the old shape cannot express wakes no watcher', async (t) => {
  const { store, writer, seen, read } = leader();
  const task = updateAction('task', store.get('task', 't1') as Task);
  const lost = createAction('network', partOf(NETWORK, 'task-other'));
  await writer.write([lost, updateAction('network', read('n')), task]);
  t.deepEqual(seen(), []);
  await writer.write([lost, createAction('task', taskOf('t2', 2))]);
  t.deepEqual(seen(), ['create t2', 'create n:task-t2']);
});

test('the commit stores what readers saw, also after an earlier format was committed alone', (t) => {
  const { store, seen, read } = leader();
  const part = read('n:a');
  store.apply(store.index + 1, migrationEntry(2));
  t.deepEqual([store.format, storedOf(store)], [2, ['n=a,b']]);
  const restored = new Store({ migrations: TEST_MIGRATIONS });
  restored.restore(store.index, store.snapshot());
  for (const one of [store, restored]) one.apply(one.index + 1, migrationEntry(3));
  t.deepEqual([seen(), storedOf(store)], [[], ['n=', 'n:a=', 'n:b=', 'n:task-t1=']]);
  t.is(read('n:a'), part);
  t.deepEqual(bytesOf(restored), bytesOf(store));
});
