import test from 'ava';
import { standbyTasks } from '../../../../manager/nodes/dispatcher/standby-tasks.ts';
import type { ReadView } from '../../../../manager/store/types.ts';
import {
  MovePhase,
  Task,
  TaskState,
  Volume,
  VolumeClaim,
  VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { database, readyOn, storeOf } from '../../safety/support.ts';

test('a node stands by only for the wanted tasks of volumes of which it has a copy', (t) => {
  const task = (id: string, volumeId: string, desiredState = TaskState.RUNNING as TaskState) =>
    Task.fromPartial({ id, desiredState, volumes: { attachments: [{ volumeId }] } });
  const objects = {
    volume: [Volume.fromPartial({ id: 'v', replication: { copies: ['a', 'b'], retired: ['c'] } })],
    claim: [VolumeClaim.fromPartial({ volumeId: 'v', nodeId: 'a' })],
    location: [],
  };
  const view = partialFake<ReadView>({
    byKey: ((table: keyof typeof objects) => objects[table]) as ReadView['byKey'],
    tasksOfNode: () => [task('db', 'v'), task('old', 'v', TaskState.SHUTDOWN), task('other', 'w')],
  });
  const ids = (nodeId: string) => standbyTasks(view, nodeId).map(({ id }) => id);
  t.deepEqual(['a', 'b', 'c'].map(ids), [[], ['db'], []]);
});

test('only the destination of a volume move stands by for the task of that volume', (t) => {
  const service = database();
  const move = { id: 'm', phase: MovePhase.COPYING, toNodeId: 'h2' };
  const location = VolumeLocation.fromPartial({
    id: 'data-1',
    volume: 'data-1',
    nodeId: 'h1',
    bindings: [{ service: 'db', slot: 1 }],
    move,
  });
  const store = storeOf({ service: [service], task: readyOn(service), location: [location] });
  const ids = (nodeId: string) => standbyTasks(store, nodeId).map(({ id }) => id);
  t.deepEqual(['h1', 'h2', 'h3'].map(ids), [[], ['db.1'], []]);
});
