import test from 'ava';
import { listOperations } from '../../../../manager/operations/progress/list-operations.ts';
import { type Caller, SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import {
  MovePhase,
  NodeAvailability,
  NodeState,
  Release,
  TaskState,
  VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { clusterFixture, nodeFixture, serviceFixture, taskOf } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

const TEAM: Caller = {
  ...SOCKET_CALLER,
  role: 'viewer',
  scope: [{ prefixes: ['blog'], labels: [] }],
};

async function operations(objects: Parameters<typeof storeFixture>[0], caller = SOCKET_CALLER) {
  const { store } = await storeFixture(objects);
  return listOperations(store, caller).map(
    (one) => `${one.kind} ${one.subjectName}: ${one.progress}`,
  );
}

const node = (id: string, availability: NodeAvailability = NodeAvailability.DRAIN) =>
  nodeFixture({
    id,
    spec: { availability },
    description: { hostname: id },
    status: { state: NodeState.READY },
  });

const service = (name: string, updateStatus?: object) =>
  serviceFixture({
    id: name,
    spec: {
      name,
      labels: { 'com.docker.stack.namespace': name.split('_')[0] ?? '' },
      mode: { $case: 'replicated', value: { replicas: 1 } },
    },
    updateStatus,
  });

test('a drain lasts until the tasks have stopped, also for a caller who cannot read them', async (t) => {
  const db = { ...service('shop_db'), moveProblem: 'no other node fits' };
  const withTask = (state: TaskState) => ({
    node: [node('h1')],
    service: [db],
    task: [taskOf(db, { nodeId: 'h1', slot: 1, status: { state } })],
  });
  t.deepEqual(await operations(withTask(TaskState.RUNNING)), [
    'drain h1: 1 task left, shop_db cannot move yet: no other node fits',
  ]);
  t.deepEqual(await operations(withTask(TaskState.RUNNING), TEAM), [
    'drain h1: waiting for tasks or volumes outside your scope',
  ]);
  t.deepEqual(await operations(withTask(TaskState.SHUTDOWN)), []);
});

test('a drain lasts while a volume moves, although the node has no task', async (t) => {
  const move = { phase: MovePhase.STOPPING, toNodeId: 'h2' };
  const objects = {
    node: [node('h1'), node('h2', NodeAvailability.ACTIVE)],
    location: [VolumeLocation.fromPartial({ id: 'l', volume: 'shop_data', nodeId: 'h1', move })],
  };
  t.deepEqual(await operations(objects), [
    'drain h1: 1 volume left',
    'volume-move shop_data: stopping the tasks, and copying the changes to h2',
  ]);
  t.false((await operations(objects, TEAM)).join().includes('shop'));
});

test('a release includes the updates of its stack, and failed or finished work is not listed', async (t) => {
  const release = (stack: string, state: string) =>
    Release.fromPartial({ id: `${stack}/2`, stack, number: 2, kind: 'deploy', state });
  const objects = {
    release: [release('shop', 'deploying'), release('blog', 'failed')],
    service: [
      service('shop_web', { state: 'updating' }),
      service('blog_web', { state: 'paused', heldBy: 'canary', message: 'the canary is running' }),
      service('blog_api', { state: 'paused', message: 'a task has failed' }),
      service('blog_db', { state: 'completed' }),
    ],
  };
  const canary = 'update blog_web: 0/1 tasks running, the canary is running';
  t.deepEqual(await operations(objects), ['release shop: release 2 is deploying', canary]);
  t.deepEqual(await operations(objects, TEAM), [canary]);
});

test('recoveries, plans and backups are listed until they end', async (t) => {
  const objects = (isOver: boolean) => ({
    cluster: [
      clusterFixture({
        recovery: { backup: 'last.backup', isFinished: isOver },
        maintenance: {
          plan: { id: 'p', spec: { kind: 'reboot' }, state: isOver ? 'completed' : 'running' },
        },
        backupStatus: isOver ? {} : { run: { awaitedNode: 'h2' } },
      }),
    ],
    node: ['done', 'rebooting'].map((phase, index) =>
      nodeFixture({
        description: { hostname: `h${index + 1}` },
        maintenance: { planId: 'p', phase },
      }),
    ),
  });
  t.deepEqual(await operations(objects(false)), [
    'recovery : restoring from last.backup',
    'reboot : 1 node done, h2: rebooting',
    'backup : waiting for the reboot or upgrade of h2',
  ]);
  t.deepEqual(await operations(objects(true)), []);
});
