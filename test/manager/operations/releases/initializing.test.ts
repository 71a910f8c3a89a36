import test from 'ava';
import { incompleteDataWarnings } from '../../../../manager/operations/releases/initializing.ts';
import { type Service, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { serviceFixture, taskOf, taskSpecFixture } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

const specOf = (image: string) =>
  taskSpecFixture({
    container: { image, mounts: [{ type: 'volume', source: 'data', target: '/data' }] },
  });
const db = serviceFixture({ spec: { name: 'shop_db', task: specOf('db:1') } });
const changed = (image: string): Service => ({
  ...db,
  specVersion: db.specVersion + 1,
  spec: db.spec && { ...db.spec, task: specOf(image) },
});
const WARNING =
  'shop_db: a task is stopped before it was healthy, so its volume at /data may be incomplete';

for (const [change, state, after, expected] of [
  ['an update of a starting task', TaskState.STARTING, changed('db:2'), [WARNING]],
  ['the removal of a starting task', TaskState.STARTING, undefined, [WARNING]],
  ['an update that keeps a starting task', TaskState.STARTING, changed('db:1'), []],
  ['an update of a healthy task', TaskState.RUNNING, changed('db:2'), []],
] as const) {
  test(`${change} gives ${expected.length} warnings about incomplete data`, async (t) => {
    const task = [taskOf(db, { status: { state } })];
    const { store } = await storeFixture({ service: [db], task });
    t.deepEqual(incompleteDataWarnings(store, db, after), [...expected]);
  });
}

test('only a removal interrupts an import, and warns about it', async (t) => {
  const task = [taskOf(db, { status: { state: TaskState.RUNNING, importing: true } })];
  const { store } = await storeFixture({ service: [db], task });
  t.deepEqual(incompleteDataWarnings(store, db, changed('db:2')), []);
  t.deepEqual(incompleteDataWarnings(store, db, undefined), [
    WARNING.replace('was healthy', 'listened on its port'),
  ]);
});
