import test from 'ava';
import { eventsOf } from '../../../manager/integrations/events/cloud-event.ts';
import { History } from '../../../manager/store/history.ts';
import { Store } from '../../../manager/store/store.ts';
import { createAction } from '../../../manager/store/tables.ts';
import type { Change, ChangeBatch } from '../../../manager/store/types.ts';
import { serviceFixture, taskFixture } from '../../support/objects.ts';
import fc from '../../support/properties.ts';
import { applyDirect } from '../../support/store.ts';

const { signal } = new AbortController();
const newTasks = (length: number) =>
  Array.from({ length }, () => createAction('task', taskFixture()));
const newService = (name: string) => createAction('service', serviceFixture({ spec: { name } }));

async function readThrough(batches: AsyncIterable<ChangeBatch>, index: number) {
  const read: ChangeBatch[] = [];
  for await (const batch of batches) {
    read.push(batch);
    if (batch.index >= index) break;
  }
  return read;
}

test('an open watcher survives the creation of more tasks than the history keeps', async (t) => {
  const store = new Store();
  const watcher = store.watch({ signal });
  for (let i = 0; i < 12; i++) applyDirect(store, newTasks(500));
  t.is((await readThrough(watcher, store.index)).length, 12);
  applyDirect(store, newTasks(1));
  t.throws(() => store.watch({ from: 0, signal }), { code: 'failed-precondition' });
});

test('events survive any number of task changes, and keep their ids', async (t) => {
  const store = new Store({ historyChanges: 10 });
  const ids = (batches: readonly ChangeBatch[]) =>
    batches.flatMap((batch) => eventsOf(batch, '', []).map(({ id }) => id));
  const committed: ChangeBatch[] = [];
  store.onCommit((batch) => committed.push(batch));
  applyDirect(store, [...newTasks(3), newService('a'), ...newTasks(1), newService('b')]);
  for (let i = 0; i < 20; i++) applyDirect(store, newTasks(5));
  applyDirect(store, [newService('c')]);
  const read = await readThrough(store.watch({ from: 0, signal, needsTasks: false }), store.index);
  t.deepEqual(ids(read), ['1-3', '1-5', '22-0']);
  t.deepEqual(ids(read), ids(committed));
});

test('a snapshot with many new tasks fails only the watchers that need tasks', async (t) => {
  const leader = new Store();
  applyDirect(leader, [newService('a'), ...newTasks(20)]);
  const follower = new Store({ historyChanges: 10 });
  const ofTasks = follower.watch({ signal });
  const ofEvents = follower.watch({ signal, needsTasks: false });
  follower.restore(leader.index, leader.snapshot());
  await t.throwsAsync(readThrough(ofTasks, 1), { code: 'resource-exhausted' });
  const [batch] = await readThrough(ofEvents, 1);
  t.deepEqual(
    batch?.changes.map(({ table }) => table),
    ['service'],
  );
});

test('a reader gets every change that it needs, and fails only beyond the limits', (t) => {
  const limits = { changes: 6, unreadChanges: 80 };
  const tables = fc.array(fc.constantFrom('task', 'task', 'task', 'node'), { minLength: 1 });
  const steps = fc.array(fc.oneof({ weight: 12, arbitrary: tables }, fc.nat(8)), {
    maxLength: 80,
    size: 'max',
  });
  const outcomes = { read: 0, gone: 0 };
  fc.assert(
    fc.property(steps, fc.boolean(), (all, needsTasks) => {
      const history = new History(limits);
      const reader = history.open(0, needsTasks) ?? t.fail();
      const isNeeded = ({ table }: Change) => needsTasks || table !== 'task';
      const unread: Change[] = [];
      let wasBeyondLimits = false;
      for (const [i, step] of all.entries()) {
        if (typeof step !== 'number') {
          const changes = step.map((table) => ({ table }) as Change);
          history.push({ index: i + 1, changes });
          unread.push(...changes.filter(isNeeded));
          const others = unread.filter(({ table }) => table !== 'task').length;
          wasBeyondLimits ||= unread.length > 80 || others > 10;
          continue;
        }
        for (let n = 0; n < step; n++) {
          const batch = history.read(reader);
          if (batch === 'gone') {
            outcomes.gone += 1;
            return wasBeyondLimits;
          }
          if (batch === undefined && unread.length > 0) return false;
          for (const change of batch?.changes.filter(isNeeded) ?? []) {
            outcomes.read += 1;
            if (change !== unread.shift()) return false;
          }
        }
      }
      return true;
    }),
    { seed: 20_261_227, numRuns: 300 },
  );
  t.true(outcomes.read > 500 && outcomes.gone > 20);
});
