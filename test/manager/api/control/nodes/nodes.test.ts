import test from 'ava';
import type { ConsensusStatus } from '../../../../../manager/raft/client/consensus.ts';
import { updateAction } from '../../../../../manager/store/tables.ts';
import {
  NodeAvailability,
  NodeRole,
  NodeState,
  type StoreObject,
  TaskState,
} from '../../../../../shared/gen/shoal/v1/objects.ts';
import { controlFixture } from '../../../../support/control.ts';
import { nodeFixture, taskFixture } from '../../../../support/objects.ts';

const manager = (raftId: string, id: string) =>
  nodeFixture({
    id,
    spec: { role: NodeRole.MANAGER },
    managerStatus: { raftId, address: `${id}:2377`, raftAddress: `${id}:7946` },
    certificateRole: NodeRole.MANAGER,
  });
const members = (...ids: [raftId: string, nodeId: string, active: boolean][]) =>
  ids.map(([raftId, nodeId, active]) => ({
    member: { raftId, nodeId, address: '', raftAddress: '' },
    learner: false,
    active,
    matchIndex: 0,
  })) satisfies ConsensusStatus['members'];
const asNode = ({ kind }: StoreObject) => (kind?.$case === 'node' ? kind.value : undefined);

test('a node update sets availability and labels, and rejects invalid values and old versions', async (t) => {
  const node = nodeFixture();
  const { updateObject, store } = await controlFixture({ node: [node] });
  const version = () => store.get('node', node.id)?.meta?.version ?? 0;
  const spec = { availability: NodeAvailability.DRAIN, labels: { zone: 'b' } };
  await updateObject('node', node.id, version(), { spec });
  t.like(store.get('node', node.id)?.spec, spec);
  await t.throwsAsync(updateObject('node', node.id, version() - 1, { spec }), {
    message: 'update out of sequence',
  });
  await t.throwsAsync(updateObject('node', node.id, version(), { spec: { availability: 7 } }), {
    message: 'availability 7 is unknown: expected active (0), pause (1) or drain (2)',
  });
  await t.throwsAsync(updateObject('node', node.id, version(), { spec: { labels: { '': 'x' } } }), {
    message: 'labels: a label key cannot be empty',
  });
});

test('a duplicate hostname is ambiguous unless only one of its nodes is up', async (t) => {
  const named = (id: string, state: NodeState) => {
    const node = nodeFixture({ id, status: { state, address: '' } });
    return { ...node, description: node.description && { ...node.description, hostname: 'h2' } };
  };
  const nodes = [named('a', NodeState.READY), named('b', NodeState.READY)];
  const { control } = await controlFixture({ node: nodes });
  const get = (id: string) => control.get({ kind: 'node', id, stale: false });
  await t.throwsAsync(get('h2'), {
    message: 'node h2 is ambiguous (2 matches found): use the node ID',
  });
  t.is((await get('b')).object?.kind?.value.id, 'b');
  const alone = await controlFixture({
    node: [named('a', NodeState.READY), named('b', NodeState.DOWN)],
  });
  t.is(
    (await alone.control.get({ kind: 'node', id: 'h2', stale: false })).object?.kind?.value.id,
    'a',
  );
});

test('the last manager cannot be demoted, even by two concurrent demotions', async (t) => {
  const nodes = [manager('1', 'm1'), manager('2', 'm2')];
  const { updateObject, store, consensus } = await controlFixture({ node: nodes });
  consensus.setStatus({ members: members(['1', 'm1', true], ['2', 'm2', true]) });
  const demote = (id: string) =>
    updateObject('node', id, store.get('node', id)?.meta?.version ?? 0, {
      spec: { role: NodeRole.WORKER },
    });
  const outcomes = await Promise.allSettled([demote('m1'), demote('m2')]);
  t.is(outcomes.filter(({ status }) => status === 'fulfilled').length, 1);
  const [last] = [...store.all('node')].filter(({ spec }) => spec?.role === NodeRole.MANAGER);
  await t.throwsAsync(demote(last?.id ?? ''), {
    message: 'attempting to demote the last manager of the swarm',
  });
});

test('a demotion that would lose the quorum of live managers is rejected', async (t) => {
  const nodes = [manager('1', 'm1'), manager('2', 'm2'), manager('3', 'm3')];
  const { updateObject, store, consensus } = await controlFixture({ node: nodes });
  const demote = (id: string) =>
    updateObject('node', id, store.get('node', id)?.meta?.version ?? 0, {
      spec: { role: NodeRole.WORKER },
    });
  consensus.setStatus({
    members: members(['1', 'm1', true], ['2', 'm2', true], ['3', 'm3', false]),
  });
  await t.throwsAsync(demote('m2'), { message: /^can't remove member from the raft/ });
  await t.notThrowsAsync(demote('m3'), 'the dead one may go');
});

test('a manager or a node that is up cannot be removed', async (t) => {
  const up = nodeFixture();
  const { remove, store } = await controlFixture({ node: [up, manager('1', 'm1')] });
  await t.throwsAsync(remove('node', 'm1', true), {
    message:
      'node m1 is a cluster manager and is a member of the raft cluster. It must be demoted to worker before removal',
  });
  await t.throwsAsync(remove('node', up.id), {
    message: `node ${up.id} is not down and can't be removed`,
  });
  await remove('node', up.id, true);
  t.is(store.get('node', up.id), undefined);
});

test('removing a node orphans its active tasks and leaves its finished tasks unchanged', async (t) => {
  const node = nodeFixture({ status: { state: NodeState.DOWN } });
  const at = (state: TaskState) => taskFixture({ nodeId: node.id, status: { state } });
  const [running, failed] = [at(TaskState.RUNNING), at(TaskState.FAILED)];
  const { remove, store } = await controlFixture({ node: [node], task: [running, failed] });
  await remove('node', node.id);
  t.is(store.get('task', running.id)?.status?.state, TaskState.ORPHANED);
  t.is(store.get('task', failed.id)?.status?.state, TaskState.FAILED);
});

test('removing a node handles all its tasks, even if they exceed one transaction', async (t) => {
  const node = nodeFixture({ status: { state: NodeState.DOWN } });
  const { remove, store, writer } = await controlFixture({ node: [node] });
  const tasks = Array.from({ length: 1500 }, () => taskFixture({ nodeId: node.id }));
  for (const task of tasks) {
    await writer.write([
      { action: { $case: 'create', value: { kind: { $case: 'task', value: task } } } },
    ]);
  }
  await remove('node', node.id);
  const states = new Set([...store.tasksOfNode(node.id)].map(({ status }) => status?.state));
  t.deepEqual([...states], [TaskState.ORPHANED]);
});

test('nodes are returned with their leader and reachability status', async (t) => {
  const nodes = ['1', '2', '3'].map((raftId) => manager(raftId, `m${raftId}`));
  const { list, consensus } = await controlFixture({ node: [...nodes, nodeFixture()] });
  const three = members(['1', 'm1', true], ['2', 'm2', true], ['3', 'm3', false]);
  consensus.setStatus({ leaderRaftId: '1', members: three });
  const shown = async () =>
    (await list('node', { ids: ['m'] })).objects.map((object) => {
      const { leader, reachable } = asNode(object)?.managerStatus ?? {};
      return [leader, reachable];
    });
  t.deepEqual(await shown(), [
    [true, true],
    [false, true],
    [false, false],
  ]);
  // A follower has Raft contact only with the leader. For other managers, it uses the status of their nodes.
  const heard = members(['1', 'm1', true], ['2', 'm2', true], ['3', 'm3', false]);
  consensus.setStatus({ isLeader: false, members: heard });
  t.deepEqual((await shown())[2], [false, true]);
  const learners = heard.map((one) => ({ ...one, learner: one.member.raftId !== '1' }));
  consensus.setStatus({ members: learners });
  t.deepEqual((await shown()).slice(1), [
    [false, false],
    [false, false],
  ]);
});

test('a node update is out of sequence only after a change to its spec', async (t) => {
  const node = nodeFixture();
  const { updateObject, store, writer } = await controlFixture({ node: [node] });
  const stored = () => store.get('node', node.id) ?? node;
  const version = () => stored().meta?.version ?? 0;
  const describe = (hostname: string) => {
    const { description } = nodeFixture({ description: { hostname } });
    return writer.write([updateAction('node', { ...stored(), description })]);
  };
  const label = (read: number, zone: string) =>
    updateObject('node', node.id, read, { spec: { labels: { zone } } });

  const first = version();
  await describe('one');
  await describe('two');
  await label(first, 'a');
  await t.throwsAsync(label(first, 'b'), { message: 'update out of sequence' });
  await t.throwsAsync(label(version() + 1, 'b'), { message: 'update out of sequence' });
  t.like(stored(), { spec: { labels: { zone: 'a' } }, description: { hostname: 'two' } });

  // The operator's update is made while the node's own write is in flight.
  await Promise.all([describe('three'), label(version(), 'c')]);
  t.like(stored(), { spec: { labels: { zone: 'c' } }, description: { hostname: 'three' } });
});
