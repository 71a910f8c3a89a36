import test from 'ava';
import {
  addressesToTry,
  findNode,
  formerEntry,
  quorumProblem,
  slotsToReplace,
  stayingBinds,
  stayingVolumes,
  waitingReplacements,
  writtenPaths,
} from '../../../cli/provision/removal.ts';
import type { DatedTask } from '../../../cli/service/replacements.ts';
import type { ContainerJson } from '../../../shared/docker/api/container.ts';
import type { MountJson } from '../../../shared/docker/api/service-spec.ts';
import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import type { VolumeLocationJson } from '../../../shared/docker/api/volume-location.ts';
import type { VolumeRowJson } from '../../../shared/docker/api/volume-overview.ts';
import { SSH_ADDRESS_LABEL } from '../../../shared/labels/names.ts';
import { errorJson } from '../../support/status-json.ts';

function node(number: number, Reachability?: string, Hostname = `h${number}`): NodeJson {
  const Labels = { [SSH_ADDRESS_LABEL]: `ssh://root@server${number}` };
  return {
    ID: `id${number}`,
    Version: { Index: 1 },
    CreatedAt: '',
    UpdatedAt: '',
    Spec: { Role: Reachability ? 'manager' : 'worker', Availability: 'active', Labels },
    Description: { Hostname },
    Status: { State: 'ready', Addr: `10.0.0.${number}` },
    ...(Reachability && { ManagerStatus: { Reachability } }),
  };
}

test('findNode() accepts an ID, a host name, an address and an SSH address', (t) => {
  const nodes = [node(1), node(2), node(3, undefined, 'h1')];
  for (const name of ['id2', 'h2', '10.0.0.2', 'root@10.0.0.2', 'server2', 'ssh://root@server2'])
    t.is(findNode(nodes, name).ID, 'id2', name);
  t.throws(() => findNode(nodes, 'h1'), { message: /several nodes/ });
  t.throws(() => findNode(nodes, 'id'), { message: /not found/ });
});

test('formerEntry() selects only a down node that a ready one has succeeded', (t) => {
  const former = (...states: NodeJson['Status']['State'][]) => {
    const nodes = states.map((State, index) => ({
      ...node(index, undefined, 'h'),
      CreatedAt: `2026-01-0${index + 1}T00:00:00Z`,
      Status: { State, Addr: '' },
    }));
    return formerEntry(nodes, 'h')?.ID;
  };
  t.is(former('down', 'ready'), 'id0');
  t.is(former('ready', 'down'), undefined);
  t.is(former('ready', 'ready'), undefined);
  t.is(former('down', 'down'), undefined);
  t.is(former('down', 'down', 'ready'), undefined);
});

const [UP, DOWN] = ['reachable', 'unreachable'];
for (const [states, expected] of [
  [[undefined, UP], undefined],
  [[UP, undefined], /last manager/],
  [[UP, UP], undefined],
  [[UP, UP, DOWN], /only 1 of the 2/],
  [[DOWN, UP, UP], undefined],
  [[UP, UP, UP, DOWN], undefined],
  [[UP, UP, UP, DOWN, DOWN], /only 2 of the 4/],
] as const) {
  test(`quorumProblem() evaluates the removal of the first of ${JSON.stringify(states)}`, (t) => {
    const nodes = states.map((state, index) => node(index, state));
    const problem = quorumProblem(nodes, node(0, states[0]));
    if (expected === undefined) t.is(problem, undefined);
    else t.regex(problem ?? '', expected);
  });
}

test("addressesToTry() returns the given and the recorded address, and a manager's context", (t) => {
  const joined: NodeJson = { ...node(1), Spec: { Role: 'worker', Availability: 'active' } };
  for (const [one, reference, expected] of [
    [node(1), 'h1', ['ssh://root@server1']],
    [node(1), 'ssh://root@server1', ['ssh://root@server1']],
    [node(1, UP), 'ann@server1', ['ssh://ann@server1', 'ssh://root@server1', 'tcp://m']],
    [joined, 'h1', []],
    [joined, 'root@10.0.0.1', ['ssh://root@10.0.0.1']],
  ] as const)
    t.deepEqual(addressesToTry(one, reference, ['tcp://m']), [...expected]);
});

const on = (Role: string, ID = 'id1') => ({ Nodes: [{ ID, Hostname: '', Role }] });
const VOLUMES: readonly (readonly [
  title: string,
  row: Partial<VolumeRowJson>,
  record: Partial<VolumeLocationJson> | undefined,
  stays: boolean,
])[] = [
  ['a volume that follows its task', {}, {}, false],
  ['a volume with the policy prefer', {}, { Policy: 'prefer' }, false],
  ['a volume with the policy require', {}, { Policy: 'require' }, true],
  ['a volume with the policy ignore', {}, { Policy: 'ignore' }, true],
  ['the volume of a removed stack', {}, { Services: [] }, true],
  ['a volume without a record', {}, undefined, true],
  ['a current copy after the drain', { Copy: 'current' }, undefined, true],
  ['data from before a failover', { Copy: 'left behind' }, { NodeID: 'id2' }, true],
  ['the source of a move', { Copy: 'outdated' }, undefined, false],
  ['an anonymous volume', { Name: 'a'.repeat(64) }, undefined, true],
  ['a volume of another node', on('local', 'id2'), undefined, false],
  ['a CSI volume', on('attached'), undefined, false],
  ['a copy of a replicated volume', on('copy'), undefined, true],
];
for (const [title, change, record, stays] of VOLUMES) {
  test(`stayingVolumes() ${stays ? 'lists' : 'omits'} ${title}`, (t) => {
    const row = { Name: 'data', Labels: {}, ...on('local'), ...change } as VolumeRowJson;
    const usual = { Volume: 'data', NodeID: 'id1', Services: ['db'], Policy: 'follow' };
    const records = record ? [{ ...usual, ...record } as VolumeLocationJson] : [];
    t.is(
      stayingVolumes(node(1), { Volumes: [row], Warnings: [] }, records, []).length,
      stays ? 1 : 0,
    );
  });
}

test('stayingVolumes() reports that the volumes of the node are unknown', (t) => {
  const Warnings = ['node h1: cannot read its volumes', 'node h10: cannot read its volumes'];
  const NodeWarnings = [1, 10].map((n) => ({ NodeID: node(n).ID, Warning: `no list from h${n}` }));
  t.deepEqual(stayingVolumes(node(1), { Volumes: [], Warnings, NodeWarnings }, [], []), [
    'no list from h1',
  ]);
});

function task(NodeID: string, State: string, DesiredState = 'running', Err = ''): DatedTask {
  const Status = { Timestamp: '', State, ...errorJson(Err) };
  return { ID: '', CreatedAt: '', ServiceID: 's', Slot: 1, NodeID, Spec: {}, DesiredState, Status };
}

test('writtenPaths() follows the leader, and reads the tasks if the leader has no answer', (t) => {
  const paths = ['/srv', '/var/run/docker.sock', '/opt/app.sock', '/run/app', '/dev/fuse', '/sys'];
  const Mounts: MountJson[] = [
    ...paths.map((Source) => ({ Type: 'bind', Source })),
    { Type: 'bind', Source: '/etc/app', ReadOnly: true },
    { Type: 'volume', Source: 'shop_bind-data' },
  ];
  const one = { ...task('id1', 'running'), Spec: { ContainerSpec: { Image: 'app', Mounts } } };
  t.deepEqual(writtenPaths(undefined, [one, one]), ['/srv']);
  const loss = { Doubts: [], Data: [{ Kind: 'path', Name: '/data' } as const] };
  t.deepEqual(stayingBinds(writtenPaths(loss, [one]), []), [
    '/data is a writable bind mount of a task',
  ]);
});

test('stayingBinds() lists the writable paths of standalone containers', (t) => {
  const Mounts = [
    { Type: 'bind', Source: '/srv/db', RW: true },
    { Type: 'bind', Source: '/etc/db', RW: false },
    { Type: 'volume', Source: '/var/lib/shoal/volumes/db', RW: true },
  ];
  const fields = { Id: '', Image: '', Command: '', State: '', Status: '', Created: 0 };
  const own: ContainerJson = { ...fields, Names: ['/db'], Mounts };
  const ofTask = { ...own, Names: ['/web.1'], Labels: { 'com.docker.swarm.task.id': 'a' } };
  t.deepEqual(stayingBinds([], [own, ofTask]), [
    '/srv/db is a writable bind mount of container db',
  ]);
});

const STOPPED = task('id1', 'shutdown', 'shutdown');
const { Slot: _, ...GLOBAL } = task('id1', 'running');
for (const [title, history, count] of [
  ['a running task', [task('id1', 'running')], 1],
  ['a task that has not started', [task('id1', 'preparing')], 1],
  ['a task that an earlier drain stopped', [STOPPED, task('', 'pending')], 1],
  ['a task with a rejected replacement', [STOPPED, task('id2', 'rejected', 'shutdown')], 1],
  ['a task that was replaced before', [STOPPED, task('id2', 'failed', 'shutdown')], 0],
  ['a task of another node', [task('id2', 'running')], 0],
  ['a task of a global service', [GLOBAL], 0],
] as const) {
  test(`slotsToReplace() ${count ? 'includes' : 'omits'} ${title}`, (t) => {
    const tasks = history.map((one, at) => ({ ...one, CreatedAt: new Date(at).toISOString() }));
    t.is(slotsToReplace('id1', tasks.reverse()).size, count);
  });
}

test("waitingReplacements() reports only the replacements of the node's tasks", (t) => {
  const slots = slotsToReplace('id1', [task('id1', 'running')]);
  const waiting = (one: DatedTask) => waitingReplacements(slots, [one], new Map([['s', 'db']]));
  t.deepEqual(waiting(task('', 'pending', 'running', 'no suitable node')), [
    'task db.1 is pending: no suitable node',
  ]);
  t.deepEqual(waiting(task('', 'new', 'ready')), ['task db.1 is new']);
  t.deepEqual(waiting(task('id2', 'starting')), []);
  t.deepEqual(waiting(task('id2', 'rejected', 'shutdown')), []);
  t.deepEqual(waiting({ ...task('', 'pending'), Slot: 2 }), []);
});
