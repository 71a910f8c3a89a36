import test from 'ava';
import { ownItems } from '../../../../manager/nodes/dispatcher/own-items.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import { Secret, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { taskFixture } from '../../../support/objects.ts';
import { applyDirect } from '../../../support/store.ts';

const store = new Store();
const TASKS = [
  ['own', 'n1', TaskState.RUNNING],
  ['unsaved', 'n1', TaskState.RUNNING],
  ['stopped', 'n1', TaskState.SHUTDOWN],
  ['foreign', 'n2', TaskState.RUNNING],
] as const;
applyDirect(
  store,
  TASKS.flatMap(([id, nodeId, desiredState]) => {
    const spec = { container: { image: 'web:1', secrets: [{ secretId: `${id}-key` }] } };
    const status = { state: TaskState.RUNNING };
    return [
      createAction('secret', Secret.fromPartial({ id: `${id}-key`, spec: { name: id } })),
      createAction('task', taskFixture({ id, nodeId, desiredState, status, spec })),
    ];
  }),
);

function read(revision: number, appliedIndex = 9) {
  const replica = { view: store, status: { appliedIndex, commitIndex: 9 }, nowMs: 0 };
  const taskIds = ['own', 'stopped', 'foreign', 'unknown'];
  return ownItems(replica, 'n1', { taskIds, revision }).map(({ kind }) =>
    kind?.$case === 'summary' ? kind.value.stoppedTaskIds : kind?.value.key,
  );
}

test("ownItems() returns only the secrets of the node's saved tasks that are still wanted", (t) => {
  t.deepEqual(read(store.index), [['stopped', 'foreign', 'unknown'], 'secret/own-key']);
});

test('a replica that is behind the node does not report a task that it lacks as stopped', (t) => {
  t.deepEqual(read(store.index + 1), [['stopped', 'foreign'], 'secret/own-key']);
});

test('ownItems() fails until the committed log is applied', (t) => {
  t.throws(() => read(store.index, 8), { code: 'unavailable' });
});
