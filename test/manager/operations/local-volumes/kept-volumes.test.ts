import test, { type ExecutionContext } from 'ava';
import { isUpToDate } from '../../../../manager/model/services/spec-change.ts';
import { runRecorder } from '../../../../manager/operations/local-volumes/recorder.ts';
import { dataLeftBehind } from '../../../../manager/problems/data.ts';
import { tieOf } from '../../../../manager/safety/home.ts';
import { isNeededCopy } from '../../../../manager/safety/needed-copies.ts';
import { canStartFirst } from '../../../../manager/safety/slot-writers.ts';
import { DirtyCheck } from '../../../../manager/scheduling/orchestrator/dirty.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import {
  CopyState,
  type Node,
  type Service,
  type Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { nameInSlot } from '../../../../shared/model/volume/derived-volumes.ts';
import { keptMountOf } from '../../../../shared/model/volume/kept-mounts.ts';
import { unmergedName } from '../../../../shared/model/volume/volume-name.ts';
import { nodeFixture, serviceFixture, taskOf } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

const WEB = serviceFixture({
  spec: {
    name: 'web',
    mode: { $case: 'replicated', value: { replicas: 2 } },
    task: { container: { image: 'web:1' } },
  },
});

const replica = (slot: number, nodeId: string, state: TaskState = TaskState.RUNNING) =>
  taskOf(WEB, {
    slot,
    nodeId,
    desiredState: state > TaskState.RUNNING ? TaskState.SHUTDOWN : TaskState.RUNNING,
    status: { state },
  });

async function setUp(t: ExecutionContext, tasks: Task[]) {
  const node = ['n1', 'n2'].map((id) => nodeFixture({ id }));
  const fixture = await storeFixture({ node, service: [WEB], task: tasks });
  const { store, writer, clock } = fixture;
  const stop = new AbortController();
  const ended = runRecorder({ ...fixture, log: silentLog }, stop.signal);
  t.teardown(async () => {
    stop.abort();
    await ended;
  });
  const report = async (task: Task, { nodeId = task.nodeId, target = '/data', name = '' } = {}) => {
    const own = nameInSlot(keptMountOf(task, target, true).source, task.slot);
    const origin = { taskId: task.id, target, isOfImage: true };
    const written = { volumes: [{ name: name || own, copyId: '', origin }] };
    const { description, ...rest } = store.get('node', nodeId) as Node;
    await writer.write([
      updateAction('node', { ...rest, description: description && { ...description, written } }),
    ]);
    await clock.advance(1_000);
  };
  const copies = () =>
    [...store.sorted('location', ({ identity }) => !identity)]
      .map(({ nodeId, state, bindings }) => [nodeId, state, bindings.map(({ slot }) => slot)])
      .sort();
  const service = () => store.get('service', WEB.id) as Service;
  const stored = ({ id }: Task) => store.get('task', id) as Task;
  const leaves = (task: Task) => tieOf(store, service(), stored(task))?.kind === 'leave';
  return { store, report, copies, service, stored, leaves };
}

test('a written volume binds its slot, and replaces no task', async (t) => {
  const [first, second] = [replica(1, 'n1'), replica(2, 'n2')];
  const { store, report, copies, service, stored, leaves } = await setUp(t, [first, second]);
  t.true(canStartFirst(store, WEB.spec, first));
  await report(first);
  t.deepEqual(copies(), [['n1', CopyState.CURRENT, [1]]]);
  t.deepEqual(service().spec, WEB.spec);
  t.false(canStartFirst(store, WEB.spec, stored(first)));
  const later = { ...service(), specVersion: WEB.specVersion + 1 };
  for (const task of [first, second]) {
    t.false(leaves(task));
    t.true(isUpToDate(stored(task), later));
    t.false(new DirtyCheck(later).isDirty(stored(task), undefined));
  }
});

test('a task that has started without the last writes of its slot is replaced', async (t) => {
  for (const nodeId of ['n1', 'n2']) {
    const [old, next] = [replica(1, 'n1', TaskState.SHUTDOWN), replica(1, nodeId)];
    const waiting = replica(2, '', TaskState.PENDING);
    const { report, copies, stored, leaves } = await setUp(t, [old, next, waiting]);
    await report(old);
    t.deepEqual(copies(), [['n1', CopyState.CURRENT, [1]]]);
    t.true(leaves(next));
    t.is(stored(waiting).spec?.container?.mounts.length, 1);
  }
});

test('a late report leaves its copy behind if the slot has written elsewhere since', async (t) => {
  const [old, next] = [replica(1, 'n1', TaskState.SHUTDOWN), replica(1, 'n2')];
  const { report, copies, leaves } = await setUp(t, [old, next]);
  await report(next);
  await report(old);
  t.deepEqual(copies(), [
    ['n1', CopyState.UNCHECKED, []],
    ['n2', CopyState.CURRENT, [1]],
  ]);
  t.false(leaves(next));
});

test("a node cannot add a mount for another node's task, or choose its volume", async (t) => {
  const task = replica(1, 'n1');
  const { report, copies, service } = await setUp(t, [task]);
  const reports = [{ nodeId: 'n2' }, { name: 'db' }, { target: '/' }, { target: '/{{.Node.ID}}' }];
  for (const fields of reports) await report(task, fields);
  t.deepEqual([copies(), service().keptMounts], [[], undefined]);
});

test('an unmerged volume is reported and kept from a prune until it is removed', async (t) => {
  const [old, next] = [replica(1, 'n1', TaskState.SHUTDOWN), replica(1, 'n1')];
  const { store, report, service } = await setUp(t, [old, next]);
  await report(next);
  const name = unmergedName(nameInSlot(keptMountOf(old, '/data', true).source, 1), 0, 1);
  await report(old, { name });
  t.regex(dataLeftBehind(store, service()).remedy ?? '', new RegExp(`"shoal volume rm ${name} `));
  t.deepEqual(dataLeftBehind(store, { ...service(), id: 'another' }), {});
  t.true(isNeededCopy(store, name, 'n1'));
  await report(next);
  t.deepEqual(dataLeftBehind(store, service()), {});
});
