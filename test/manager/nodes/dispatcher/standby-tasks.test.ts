import test from 'ava';
import { standbyTasks } from '../../../../manager/nodes/dispatcher/standby-tasks.ts';
import type { ReadView } from '../../../../manager/store/types.ts';
import { Task, TaskState, Volume, VolumeClaim } from '../../../../shared/gen/shoal/v1/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';

test('a node stands by only for the wanted tasks of volumes of which it has a copy', (t) => {
  const task = (id: string, volumeId: string, desiredState = TaskState.RUNNING as TaskState) =>
    Task.fromPartial({ id, desiredState, volumes: { attachments: [{ volumeId }] } });
  const objects = {
    volume: [Volume.fromPartial({ id: 'v', replication: { copies: ['a', 'b'], retired: ['c'] } })],
    claim: [VolumeClaim.fromPartial({ volumeId: 'v', nodeId: 'a' })],
  };
  const view = partialFake<ReadView>({
    byKey: ((table: keyof typeof objects) => objects[table]) as ReadView['byKey'],
    tasksOfNode: () => [task('db', 'v'), task('old', 'v', TaskState.SHUTDOWN), task('other', 'w')],
  });
  const ids = (nodeId: string) => standbyTasks(view, nodeId).map(({ id }) => id);
  t.deepEqual(['a', 'b', 'c'].map(ids), [[], ['db'], []]);
});
