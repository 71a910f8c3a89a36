import test from 'ava';
import { AssignmentSet } from '../../../../agent/cluster/task/assignment-set.ts';
import {
  type AssignmentChange,
  type AssignmentItem,
  Assignments,
} from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { networkFixture, secretFixture, taskFixture } from '../../../support/objects.ts';
import fc from '../../../support/properties.ts';

const task = (id: string): AssignmentItem => ({
  item: { $case: 'task', value: taskFixture({ id }) },
});
const message = (complete: boolean, changes: AssignmentChange[], revision = 1): Assignments =>
  Assignments.fromPartial({ complete, revision, changes });

test('apply() returns the new, changed and removed tasks of an incremental message', (t) => {
  const set = new AssignmentSet();
  set.apply(
    message(true, [
      { key: 'task/a', item: task('a') },
      { key: 'task/b', item: task('b') },
    ]),
  );
  const diff = set.apply(
    message(false, [{ key: 'task/a' }, { key: 'task/c', item: task('c') }], 2),
  );
  t.deepEqual(
    diff.tasks.map(({ id }) => id),
    ['c'],
  );
  t.deepEqual(diff.removedTasks, ['a']);
  t.deepEqual(
    set
      .tasks()
      .map(({ id }) => id)
      .sort(),
    ['b', 'c'],
  );
  t.is(set.revision, 2);
});

test('apply() removes items that a complete message omits', (t) => {
  const set = new AssignmentSet();
  set.apply(
    message(true, [
      { key: 'task/a', item: task('a') },
      { key: 'task/b', item: task('b') },
    ]),
  );
  t.deepEqual(set.apply(message(true, [{ key: 'task/b', item: task('b') }])).removedTasks, ['a']);
});

test('forDisk() omits secrets and registry credentials', (t) => {
  const set = new AssignmentSet();
  const value = taskFixture({
    id: 'a',
    spec: { container: { image: 'x', registryAuth: 'Y3JlZHM=' } },
    nextImage: { image: 'y', registryAuth: 'Y3JlZHM=' },
  });
  set.apply(
    message(true, [
      { key: 'task/a', item: { item: { $case: 'task', value } } },
      { key: 'secret/s', item: { item: { $case: 'secret', value: secretFixture({ id: 's' }) } } },
      {
        key: 'network/n',
        item: { item: { $case: 'network', value: networkFixture({ id: 'n' }) } },
      },
    ]),
  );
  const saved = Assignments.decode(Assignments.encode(set.forDisk()).finish());
  t.deepEqual(saved.changes.map(({ key }) => key).sort(), ['network/n', 'task/a']);
  const restored = new AssignmentSet();
  restored.apply(saved);
  t.is(restored.tasks()[0]?.spec?.container?.registryAuth, '');
  t.is(restored.tasks()[0]?.nextImage, undefined);
  t.truthy(restored.view('node', 4789).networks.get('n'));
});

test("a task's draining flag follows its latest assignment and is never saved", (t) => {
  const set = new AssignmentSet();
  set.apply(message(true, [{ key: 'task/a', item: { ...task('a'), draining: true } }]));
  t.is(set.drainWaitsFor('a'), '');
  t.is(set.drainWaitsFor('b'), undefined);
  const long = { ...task('a'), draining: true, drainWaitsFor: 'h2' };
  set.apply(message(false, [{ key: 'task/a', item: long }]));
  t.is(set.drainWaitsFor('a'), 'h2');
  const restored = new AssignmentSet();
  restored.apply(set.forDisk());
  t.is(restored.drainWaitsFor('a'), undefined);
  set.apply(message(false, [{ key: 'task/a', item: task('a') }]));
  t.is(set.drainWaitsFor('a'), undefined);
});

test('sampling assignments are tracked per service, change no network and are not saved', (t) => {
  const set = new AssignmentSet();
  const sampling: AssignmentItem = {
    item: { $case: 'sampling', value: { serviceId: 's', resources: true, requests: false } },
  };
  set.apply(message(true, [{ key: 'task/a', item: task('a') }]));
  const diff = set.apply(message(false, [{ key: 'sampling/s', item: sampling }]));
  t.deepEqual(diff, { tasks: [], removedTasks: [], revoked: [], networkChanged: false });
  t.deepEqual([...set.samplings()], [['s', { serviceId: 's', resources: true, requests: false }]]);
  const restored = new AssignmentSet();
  restored.apply(set.forDisk());
  t.is(restored.samplings().size, 0);
  set.apply(message(false, [{ key: 'sampling/s' }]));
  t.is(set.samplings().size, 0);
});

test('any way of splitting changes into messages gives the same set', (t) => {
  const change = fc.record({ id: fc.constantFrom('a', 'b', 'c', 'd'), present: fc.boolean() });
  t.notThrows(() =>
    fc.assert(
      fc.property(fc.array(fc.array(change, { maxLength: 5 }), { maxLength: 8 }), (batches) => {
        const stepwise = new AssignmentSet();
        const wanted = new Set<string>();
        for (const batch of batches) {
          stepwise.apply(
            message(
              false,
              batch.map(({ id, present }) => ({
                key: `task/${id}`,
                ...(present ? { item: task(id) } : {}),
              })),
            ),
          );
          for (const { id, present } of batch) {
            if (present) wanted.add(id);
            else wanted.delete(id);
          }
        }
        return (
          stepwise
            .tasks()
            .map(({ id }) => id)
            .sort()
            .join() === [...wanted].sort().join()
        );
      }),
    ),
  );
});
