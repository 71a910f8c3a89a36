import assert from 'node:assert/strict';
import test from 'ava';
import { AssignmentIndex } from '../../../../manager/nodes/dispatcher/assignments.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction, removeAction } from '../../../../manager/store/tables.ts';
import { AssignmentItem, type Assignments } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { NodeState, type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { newId } from '../../../../shared/ids.ts';
import { keyOf } from '../../../../shared/topics/keys.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import {
  networkFixture,
  nodeFixture,
  serviceFixture,
  taskFixture,
} from '../../../support/objects.ts';
import fc from '../../../support/properties.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { applyDirect } from '../../../support/store.ts';
import { Agent, Manager } from './fan-out-cluster.ts';
import { comparable, type Mirror, silent, whole } from './full-assignments.ts';
import { actionsOf, NODES, put, roundArbitrary, type Step } from './random-commits.ts';

/** Returns the items as an agent decodes them. Frames omit the names of ingress endpoints. */
function asReceived(items: Mirror, ingressId = 'ingress'): Map<string, unknown> {
  const hasNoNames = items.has(keyOf.network(ingressId));
  const received = new Map<string, unknown>();
  for (const [key, item] of items) {
    const decoded = AssignmentItem.decode(AssignmentItem.encode(item).finish());
    if (
      hasNoNames &&
      decoded.item?.$case === 'endpoint' &&
      decoded.item.value.networkId === ingressId
    ) {
      Object.assign(decoded.item.value, { name: '', hostNames: [] });
    }
    received.set(key, comparable(decoded));
  }
  return received;
}

const managerNumber = fc.nat(2);
const agentNumber = fc.nat(NODES.length - 1);
const eventArbitrary = fc.oneof(
  { weight: 8, arbitrary: fc.record({ commit: roundArbitrary, reaches: fc.subarray([0, 1, 2]) }) },
  {
    weight: 5,
    arbitrary: fc.record({ read: agentNumber, messages: fc.constantFrom(1, 2, 50, 50) }),
  },
  {
    weight: 3,
    arbitrary: fc.record({ connect: agentNumber, to: managerNumber }),
  },
  { weight: 2, arbitrary: fc.record({ heartbeat: agentNumber }) },
  { weight: 2, arbitrary: fc.record({ waitMs: fc.constantFrom(1, 20) }) },
  { weight: 1, arbitrary: fc.record({ restore: managerNumber }) },
  { weight: 1, arbitrary: fc.record({ restart: managerNumber }) },
);
type Event = typeof eventArbitrary extends fc.Arbitrary<infer T> ? T : never;
type Limits = Readonly<{
  chunkMaxBytes: number;
  dirtyMaxKeys: number;
  minLogEntries: number;
  eagerMaxNodes: number;
}>;

/** Three managers whose replicas lag independently, and one agent for each node. */
class Cluster {
  readonly #clock = new ManualClock();
  readonly #leader = new Store();
  readonly #log: (readonly StoreAction[])[] = [];
  /** The full computation for each node, by store index. */
  readonly #expected = [new Map<string, Mirror>()];
  readonly #limits: Limits;
  readonly #managers: Manager[];
  readonly #agents = NODES.map((id) => new Agent(id));

  constructor(limits: Limits) {
    this.#limits = limits;
    this.#managers = [0, 1, 2].map(() => new Manager(new Store(), this.#clock, limits));
    for (const [i, agent] of this.#agents.entries()) agent.connect(this.#manager(i));
  }

  async play(event: Event): Promise<void> {
    if ('commit' in event) {
      this.#commit(event.commit);
      for (const i of event.reaches) this.#catchUp(this.#manager(i));
    } else if ('read' in event) {
      const agent = this.#agent(event.read);
      for (let i = 0; i < event.messages; i++) agent.read((update) => this.#check(agent, update));
    } else if ('connect' in event) {
      this.#agent(event.connect).connect(this.#catchUp(this.#manager(event.to)));
    } else if ('heartbeat' in event) this.#agent(event.heartbeat).session?.flush();
    else if ('waitMs' in event) await this.#clock.advance(event.waitMs);
    else if ('restore' in event) {
      this.#manager(event.restore).store.restore(this.#leader.index, this.#leader.snapshot());
    } else this.#restart(event.restart);
  }

  /** Delivers everything that is due, and checks that only the changes that can wait needed a heartbeat. */
  async settle(): Promise<void> {
    for (const manager of this.#managers) this.#catchUp(manager);
    await this.#clock.advance(100);
    for (const agent of this.#agents) {
      agent.readAll((update) => this.#check(agent, update));
      assert.equal(agent.session?.outbox.pending, false);
      const isBackend = ([, { item }]: [string, AssignmentItem]) =>
        item?.$case === 'endpoint' && item.value.ready;
      const backends = (items: Mirror) => new Set([...items].filter(isBackend).map(([key]) => key));
      assert.deepEqual(
        backends(agent.items),
        backends(this.#expectedAt(this.#leader.index, agent)),
      );
      if (this.#limits.eagerMaxNodes === 0) agent.session?.flush();
      agent.readAll((update) => this.#check(agent, update));
      this.#assertAt(this.#leader.index, agent);
    }
  }

  #commit(round: readonly Step[]): void {
    const actions = actionsOf(this.#leader, round);
    applyDirect(this.#leader, actions);
    this.#log.push(actions);
    const index = new AssignmentIndex(this.#leader, silent);
    this.#expected.push(new Map(NODES.map((id) => [id, whole(index, id)])));
  }

  #catchUp(manager: Manager): Manager {
    for (const actions of this.#log.slice(manager.store.index)) applyDirect(manager.store, actions);
    return manager;
  }

  #restart(number: number): void {
    const stopped = this.#manager(number);
    stopped.stop();
    const manager = new Manager(this.#catchUp(stopped).store, this.#clock, this.#limits);
    this.#managers[number] = manager;
    for (const agent of this.#agents) if (agent.manager === stopped) agent.connect(manager);
  }

  #check(agent: Agent, update: Assignments): void {
    this.#assertAt(update.revision, agent);
  }

  #assertAt(revision: number, agent: Agent): void {
    const actual = asReceived(agent.items);
    assert.deepEqual(actual, asReceived(this.#expectedAt(revision, agent)));
  }

  #expectedAt(revision: number, { nodeId }: Agent): Mirror {
    return this.#expected[revision]?.get(nodeId) ?? new Map();
  }

  #manager(number: number): Manager {
    return this.#managers[number] ?? assert.fail('no such manager');
  }

  #agent(number: number): Agent {
    return this.#agents[number] ?? assert.fail('no such agent');
  }
}

test('every update equals the full computation, despite slow sessions, lagging managers and resumes', async (t) => {
  const limitsArbitrary = fc.record({
    chunkMaxBytes: fc.constantFrom(1, 200, 100_000),
    dirtyMaxKeys: fc.constantFrom(2, 1_000),
    minLogEntries: fc.constantFrom(0, 1_000),
    eagerMaxNodes: fc.constantFrom(0, 50),
  });
  const base: Step[] = [
    ...NODES.map(
      (id) => ({ kind: 'node', id, state: NodeState.READY, address: '10.0.0.1' }) as const,
    ),
    { kind: 'network', id: 'a', vni: 4096 },
  ];
  const ingress: Step = { kind: 'network', id: 'ingress', vni: 4097 };
  const events = fc.array(eventArbitrary, { minLength: 20, maxLength: 90, size: 'max' });
  await fc.assert(
    fc.asyncProperty(limitsArbitrary, fc.boolean(), events, async (limits, hasIngress, played) => {
      const cluster = new Cluster(limits);
      await cluster.play({ commit: hasIngress ? [...base, ingress] : base, reaches: [0, 1, 2] });
      for (const event of played) await cluster.play(event);
      await cluster.settle();
    }),
  );
  t.pass();
});

/** Returns a cluster with an ingress network and two managers. Every node has a session with the first manager. */
async function published(nodeCount: number) {
  const random = new SeededRandom(1);
  const clock = new ManualClock();
  const [first, second] = [new Manager(new Store(), clock), new Manager(new Store(), clock)];
  const commit = async (actions: readonly StoreAction[]) => {
    for (const { store } of [first, second]) applyDirect(store, actions);
    await clock.advance(500);
  };
  const networkId = newId(random);
  const newNode = () => {
    const description = { hostname: 'host', dataPathAddress: '192.0.2.1', overlayMtu: 1450 };
    return nodeFixture({ id: newId(random), description });
  };
  const nodes = Array.from({ length: nodeCount }, newNode);
  const virtualIps = [{ networkId, address: '10.0.0.2/16' }];
  const service = serviceFixture({ id: newId(random), endpoint: { virtualIps } });
  await commit([
    createAction(
      'network',
      networkFixture({ id: networkId, spec: { name: 'ingress', ingress: true } }),
    ),
    createAction('service', service),
    ...nodes.map((node) => createAction('node', node)),
  ]);
  const agents = nodes.map(({ id }) => new Agent(id).connect(first));
  for (const agent of agents) agent.readAll();
  let taskCount = 0;
  /** Returns a new task on the first node. */
  const newTask = (state: TaskState) => {
    taskCount += 1;
    return taskFixture({
      id: newId(random),
      serviceId: service.id,
      nodeId: nodes[0]?.id ?? '',
      status: { state, healthy: state === TaskState.RUNNING },
      networks: [{ networkId, addresses: [`10.0.${1 + (taskCount >> 8)}.${taskCount & 255}/16`] }],
    });
  };
  const remote = agents.at(-1) ?? assert.fail('no agent');
  const assertCurrent = (agent: Agent) => {
    const full = whole(
      new AssignmentIndex(agent.manager?.store ?? first.store, silent),
      agent.nodeId,
    );
    assert.deepEqual(asReceived(agent.items, networkId), asReceived(full, networkId));
  };
  const dueCount = () => agents.filter(({ session }) => session?.isDue).length;
  return {
    clock,
    first,
    second,
    commit,
    agents,
    remote,
    newNode,
    newTask,
    assertCurrent,
    dueCount,
  };
}

const createTasks = (tasks: readonly Task[]) => tasks.map((task) => createAction('task', task));
const times = <T>(length: number, create: () => T) => Array.from({ length }, create);

test('a published task costs another host about 30 bytes from its creation until it is ready', async (t) => {
  const { first, commit, remote, newTask, assertCurrent } = await published(3);
  const tasks = times(3_000, () => newTask(TaskState.ASSIGNED));
  await commit(createTasks(tasks));
  let bytes = remote.readAll();
  t.true((remote.message?.topics?.frames.length ?? 0) > 1, 'a large delta has several frames');
  const { status } = newTask(TaskState.RUNNING);
  await commit(tasks.map((task) => put(first.store, 'task', { ...task, status })));
  bytes += remote.readAll();
  t.true(bytes < 30 * tasks.length, `${bytes} bytes`);
  assertCurrent(remote);
  const restarted = new Agent(remote.nodeId).connect(first);
  restarted.readAll();
  assertCurrent(restarted);
});

test('the former VIPs of a network are not sent to nodes', async (t) => {
  const { first, commit, remote, newTask } = await published(3);
  await commit(createTasks([newTask(TaskState.RUNNING)]));
  remote.readAll();
  const [network = assert.fail('no network')] = first.store.all('network');
  const formerVips = { entries: [{ serviceName: 'api', address: '10.0.0.3/16' }] };
  await commit([put(first.store, 'network', { ...network, formerVips })]);
  remote.session?.flush();
  t.is(remote.readAll(), 0);
  const full = whole(new AssignmentIndex(first.store, silent), remote.nodeId);
  t.like(full.get(keyOf.network(network.id))?.item, {
    value: { id: network.id, formerVips: undefined },
  });
});

test('a delta is encoded once, however many sessions receive it', async (t) => {
  const { first, commit, agents, newTask } = await published(300);
  const task = newTask(TaskState.RUNNING);
  await commit(createTasks([task]));
  const get = first.store.get.bind(first.store);
  let reads = 0;
  first.store.get = (table, id) => {
    if (id === task.id) reads += 1;
    return get(table, id);
  };
  t.true(agents.slice(1).every((agent) => agent.readAll() > 0));
  t.is(reads, 1);
});

test('in a large cluster, a new host waits for a heartbeat or the next update', async (t) => {
  const { commit, agents, remote, newNode, newTask, assertCurrent, dueCount } = await published(60);
  const node = newNode();
  await commit([createAction('node', node)]);
  t.is(dueCount(), 0);
  t.false(remote.session?.outbox.pending, 'a drain does not wait for the host');
  remote.session?.flush();
  remote.readAll();
  assertCurrent(remote);
  await commit(createTasks([{ ...newTask(TaskState.RUNNING), nodeId: node.id }]));
  t.is(dueCount(), 60);
  for (const agent of agents) agent.readAll();
  for (const agent of agents) assertCurrent(agent);
  await commit([removeAction('node', node.id)]);
  t.is(dueCount(), 60, 'a removal does not wait');
});

test('in a large cluster, a published task is announced to other hosts when it is ready', async (t) => {
  const { first, commit, newTask, dueCount } = await published(60);
  const task = newTask(TaskState.ASSIGNED);
  await commit(createTasks([task]));
  t.is(dueCount(), 1);
  await commit([put(first.store, 'task', { ...task, status: newTask(TaskState.RUNNING).status })]);
  t.is(dueCount(), 60);
});

test('in a large cluster, a host does not wait if its endpoints were sent before it', async (t) => {
  const { first, commit, agents, remote, newNode, newTask, assertCurrent, dueCount } =
    await published(60);
  const node = newNode();
  await commit([createAction('node', { ...node, description: undefined })]);
  await commit(createTasks([{ ...newTask(TaskState.RUNNING), nodeId: node.id }]));
  for (const agent of agents) agent.readAll();
  await commit([put(first.store, 'node', node)]);
  t.is(dueCount(), 60);
  remote.readAll();
  assertCurrent(remote);
});

test('a new host does not wait for more than 10 s', async (t) => {
  const { clock, commit, newNode, dueCount } = await published(60);
  await clock.advance(10_000);
  await commit([createAction('node', newNode())]);
  await clock.advance(9_000);
  t.is(dueCount(), 0);
  await clock.advance(500);
  t.is(dueCount(), 60);
});

test('in a small cluster, a new host is sent immediately', async (t) => {
  const { first, newNode, dueCount } = await published(3);
  applyDirect(first.store, [createAction('node', newNode())]);
  t.is(dueCount(), 3);
});

test('a session that resumes on another manager receives only what it missed', async (t) => {
  const { second, commit, remote, newTask, assertCurrent } = await published(60);
  await commit(createTasks(times(500, () => newTask(TaskState.RUNNING))));
  t.true(remote.readAll() > 10_000);
  await commit(createTasks([newTask(TaskState.RUNNING)]));
  const bytes = remote.connect(second).readAll((update) => t.true(update.complete));
  t.true(bytes < 200, `${bytes} bytes`);
  assertCurrent(remote);
});

test('a session does not resume on a manager whose history has diverged', async (t) => {
  const { clock, first, second, remote, newTask, assertCurrent } = await published(3);
  applyDirect(first.store, createTasks([newTask(TaskState.RUNNING)]), { atMs: 1_000 });
  applyDirect(second.store, createTasks([newTask(TaskState.RUNNING)]), { atMs: 2_000 });
  await clock.advance(100);
  t.true(remote.readAll() > 0);
  remote.connect(second).readAll();
  assertCurrent(remote);
});

test('a session does not resume from a commit that the manager skipped with a snapshot', async (t) => {
  const { clock, first, second, remote, newTask, assertCurrent } = await published(3);
  const task = newTask(TaskState.RUNNING);
  applyDirect(first.store, createTasks([task]));
  await clock.advance(100);
  t.true(remote.readAll() > 0);
  applyDirect(first.store, [removeAction('task', task.id)]);
  second.store.restore(first.store.index, first.store.snapshot());
  remote.connect(second).readAll();
  assertCurrent(remote);
});

test('a cached snapshot is not reused after one of the hosts that it abbreviates is gone', async (t) => {
  const { first, commit, remote, newTask, assertCurrent } = await published(3);
  const task = newTask(TaskState.RUNNING);
  await commit(createTasks([task, ...times(300, () => newTask(TaskState.RUNNING))]));
  new Agent(remote.nodeId).connect(first).readAll();
  await commit([
    put(
      first.store,
      'node',
      nodeFixture({ id: task.nodeId, description: { dataPathAddress: '' } }),
    ),
  ]);
  const restarted = new Agent(remote.nodeId).connect(first);
  t.true(restarted.readAll() > 0);
  assertCurrent(restarted);
});

test('a session that falls out of the log receives a snapshot', async (t) => {
  const { commit, remote, newTask, assertCurrent } = await published(3);
  const tasks = times(1_200, () => newTask(TaskState.RUNNING));
  await commit(createTasks(tasks));
  await commit(tasks.slice(1).map(({ id }) => removeAction('task', id)));
  t.true(remote.readAll() < 500);
  assertCurrent(remote);
});

test('an update asks for the applied revision only while a drain may wait for it', async (t) => {
  const { first, commit, remote, newTask } = await published(3);
  const isRequested = async (appliedRevision: number) => {
    await commit(createTasks([newTask(TaskState.RUNNING)]));
    remote.appliedRevision = appliedRevision;
    remote.readAll();
    return remote.message?.topics?.reportApplied;
  };
  t.false(await isRequested(0));
  first.drains.revision = 2;
  t.true(await isRequested(1));
  t.false(await isRequested(2));
});
