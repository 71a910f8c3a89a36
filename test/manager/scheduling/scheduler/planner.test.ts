import { deepStrictEqual } from 'node:assert';
import test from 'ava';
import { groupOf } from '../../../../manager/scheduling/scheduler/group.ts';
import { isPending, Mirror } from '../../../../manager/scheduling/scheduler/mirror.ts';
import { StoreOccupancy } from '../../../../manager/scheduling/scheduler/occupancy.ts';
import { Overlay } from '../../../../manager/scheduling/scheduler/overlay.ts';
import {
  type Decision,
  type Group,
  groupKey,
  Planner,
} from '../../../../manager/scheduling/scheduler/plan.ts';
import {
  type Expected,
  type Preemption,
  preempt,
} from '../../../../manager/scheduling/scheduler/preempt.ts';
import { Reservations } from '../../../../manager/scheduling/scheduler/reservations.ts';
import { expectedSizeOf, NO_SIZES } from '../../../../manager/scheduling/scheduler/sizes.ts';
import { isOnNode } from '../../../../manager/scheduling/scheduler/usage.ts';
import { taskDesiredStateAction } from '../../../../manager/store/desired-state.ts';
import { Store } from '../../../../manager/store/store.ts';
import {
  createAction,
  removeAction,
  taskStatusAction,
  updateAction,
} from '../../../../manager/store/tables.ts';
import {
  type Node,
  NodeAvailability,
  NodeState,
  type Service,
  type Task,
  TaskState,
  TaskStatus,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { slotName } from '../../../../shared/model/service/task-name.ts';
import { isWanted } from '../../../../shared/model/service/task-state.ts';
import { nodeFixture, serviceFixture, taskOf, taskSpecFixture } from '../../../support/objects.ts';
import fc from '../../../support/properties.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { sizeAction } from '../../../support/sizes.ts';
import { applyDirect } from '../../../support/store.ts';
import { referencePlan } from './reference-plan.ts';

const GIB = 1024 ** 3;
const status = (state: TaskState) => TaskStatus.fromPartial({ state, healthy: true });

/** A store, with a mirror and a planner that follow it as the scheduler's do. */
class FollowedStore {
  readonly store = new Store();
  readonly mirror: Mirror = new Mirror({ onNodeChange: (id) => this.planner.nodeChanged(id) });
  readonly planner = new Planner(this.mirror, (id) => this.store.tasksOfService(id));

  constructor() {
    this.store.onCommit(({ changes }) => {
      for (const change of changes) this.mirror.apply(change, 0);
    });
  }

  write(actions: readonly StoreAction[]): void {
    applyDirect(this.store, actions);
  }

  pendingGroups(): Group[] {
    const pending = [...this.store.all('task')].filter(isPending);
    return [...Map.groupBy(pending, (task) => `${groupKey(task)}/${task.nodeId}`).values()]
      .map((tasks) => groupOf(this.store, this.mirror, tasks as [Task, ...Task[]]))
      .sort((a, b) => this.mirror.priorityOf(b.serviceId) - this.mirror.priorityOf(a.serviceId));
  }

  round(groups: readonly Group[], expected: readonly Expected[] = []): Decision[] {
    const round = new Reservations(this.planner, expected, [], (id) => this.mirror.priorityOf(id));
    const decisions = groups.flatMap((group) => round.place(group));
    this.planner.endRound();
    return decisions;
  }

  commit(decisions: readonly Decision[]): void {
    const running = status(TaskState.RUNNING);
    this.write(
      decisions.flatMap((one) =>
        one.kind === 'assign'
          ? [updateAction('task', { ...one.task, nodeId: one.nodeId, status: running })]
          : [],
      ),
    );
  }
}

/** Generates random nodes, services and changes to them. */
class RandomCluster extends FollowedStore {
  readonly #random: SeededRandom;
  #ids = 0;

  constructor(seed: number) {
    super();
    this.#random = new SeededRandom(seed);
    const nodes = Array.from({ length: this.pick([1, 4, 12, 30]) }, () => this.#node(this.#id()));
    const services = Array.from({ length: 6 }, (_, i) => this.#service(`s${i}`));
    this.write([
      ...nodes.map((node) => createAction('node', node)),
      ...services.map((service) => createAction('service', service)),
    ]);
  }

  pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.#random.next() * choices.length)] as T;
  }

  maybe<T>(chance: number, value: T): T | undefined {
    return this.#random.next() < chance ? value : undefined;
  }

  change(): void {
    const { store } = this;
    const node: Node | undefined = this.pick([...store.all('node')]);
    const service = this.pick([...store.all('service')]);
    const task: Task | undefined = this.pick([...store.all('task')].filter(isOnNode));
    const create = (count: number, state: TaskState, fields: Partial<Task> = {}) =>
      Array.from({ length: count }, () => {
        const ports = service.spec?.endpoint?.ports ?? [];
        const one = taskOf(service, {
          id: this.#id(),
          slot: this.#ids,
          ports,
          status: status(state),
          ...fields,
        });
        return createAction('task', one);
      });
    const nodeId = node?.id ?? 'removed';
    const changes: (() => StoreAction[])[] = [
      () => create(this.pick([1, 2, 7]), TaskState.PENDING),
      () => create(this.pick([1, 2, 7]), TaskState.PENDING),
      () => create(1, TaskState.PENDING, this.pick([{ nodeId }, { volumeNodeId: nodeId }])),
      () => create(5, TaskState.FAILED, { nodeId }),
      () => [sizeAction(service.id, this.pick([0.125, 0.5, 1, 2.5]) * GIB)],
      () => [sizeAction(service.id, this.pick([0.25, 0.75, 5]) * GIB)],
      () => [removeAction('autoscaling', service.id)],
      () => [
        updateAction('service', {
          ...this.#service(service.id),
          meta: service.meta,
          specVersion: service.specVersion + 1,
        }),
      ],
      () => (task ? [taskDesiredStateAction(task.id, TaskState.SHUTDOWN)] : []),
      () => (task ? [taskStatusAction(task.id, status(TaskState.COMPLETE))] : []),
      () => (task ? [removeAction('task', task.id)] : []),
      () => (node ? [updateAction('node', { ...this.#node(node.id), meta: node.meta })] : []),
      () => [
        (node && this.maybe(0.3, removeAction('node', node.id))) ??
          createAction('node', this.#node(this.#id())),
      ],
    ];
    this.write(this.pick(changes)());
  }

  #id(): string {
    return `${this.pick([...'abcdef'])}${this.#ids++}`;
  }

  #node(id: string): Node {
    const gpu = (name: string) =>
      ({ kind: 'gpu', value: { $case: 'named', value: name } }) as const;
    return nodeFixture({
      id,
      spec: {
        availability: this.maybe(0.1, NodeAvailability.DRAIN) ?? NodeAvailability.ACTIVE,
        labels: { zone: this.pick([...'abc']), ...this.maybe(0.8, { rack: this.pick([...'12']) }) },
      },
      status: { state: this.maybe(0.1, NodeState.DOWN) ?? NodeState.READY },
      description: {
        hostname: id,
        platform: { os: 'linux', architecture: this.pick(['x86_64', 'x86_64', 'aarch64']) },
        memory: this.maybe(0.7, {
          setAsideBytes: this.pick([0, GIB / 2]),
          isLow: this.maybe(0.1, true) ?? false,
        }),
        diskPressure: this.maybe(0.05, `${id} is full`),
        resources: {
          nanoCpus: this.pick([2e9, 4e9]),
          memoryBytes: this.pick([2, 4]) * GIB,
          generic: this.maybe(0.4, [gpu('x'), gpu('y')]) ?? [],
        },
      },
    });
  }

  #service(name: string): Service {
    const affinity = () => `s${this.pick([...'016'])}${this.pick(['', ' by node.labels.zone'])}`;
    const labels = {
      ...this.maybe(0.2, { 'shoal.place-near': this.pick([affinity(), name]) }),
      ...this.maybe(0.2, { 'shoal.place-apart': this.pick([affinity(), name]) }),
      ...this.maybe(0.2, { 'shoal.place-order': 'pack' }),
      ...this.maybe(0.5, { 'shoal.place-priority': this.pick(['1', '2']) }),
      ...this.maybe(0.2, { 'shoal.place-volume': 'require' }),
    };
    const gpu = { kind: 'gpu', value: { $case: 'discrete', value: 1 } } as const;
    const [zone, rack] = ['node.labels.zone', 'node.labels.rack'];
    const task = taskSpecFixture({
      resources: {
        limits: this.maybe(0.3, { memoryBytes: this.pick([GIB / 4, GIB]) }),
        reservations: {
          nanoCpus: this.pick([0, 0, 5e8, 2e9]),
          memoryBytes: this.pick([0, 0, GIB, 3 * GIB]),
          generic: this.maybe(0.1, [gpu]) ?? [],
        },
      },
      placement: {
        constraints: this.pick([[], [], [`${zone}!=a`], [`${zone}==b`, `${rack}==1`]]),
        spreadOver: this.pick([[], [zone], [zone, rack], ['node.id']]),
        maxReplicasPerNode: this.pick([0, 0, 1, 2]),
        platforms: this.maybe(0.1, [{ os: 'linux', architecture: 'amd64' }]) ?? [],
      },
    });
    const port = { protocol: 'tcp', publishMode: 'host', publishedPort: this.pick([80, 81]) };
    const endpoint = { ports: this.maybe(0.2, [port]) ?? [] };
    return serviceFixture({
      id: name,
      spec: { name, labels, task, endpoint, update: { parallelism: 0 } },
    });
  }
}

const summary = (decisions: readonly Decision[]) =>
  decisions.map((one) =>
    one.kind === 'assign'
      ? [one.task.id, one.nodeId, one.task.assignedResources]
      : [one.task.id, one.err, one.message],
  );

function loaded(store: Store): Mirror {
  const mirror = new Mirror();
  mirror.load(store, 0);
  return mirror;
}

/** Checks each node's expected use against the sum over its tasks. A stopping task counts with its reservation. */
function checkAccount(store: Store, mirror: Mirror): void {
  const { sizes } = loaded(store);
  for (const { id } of store.all('node')) {
    const bytes = [...store.tasksOfNode(id)]
      .filter(isOnNode)
      .map((task) => expectedSizeOf(task, isWanted(task.desiredState) ? sizes : NO_SIZES));
    deepStrictEqual(
      mirror.usage(id).expectedMemoryBytes,
      bytes.reduce((sum, each) => sum + each, 0),
    );
  }
}

/** Checks that a task preempts others only if the reference algorithm finds no node once the stopping tasks are gone. */
function checkPreemption(store: Store, groups: readonly Group[], preemption: Preemption): void {
  const later = new Overlay(loaded(store));
  for (const task of store.all('task')) {
    if (isOnNode(task) && !isWanted(task.desiredState)) later.remove(task);
  }
  for (const { task, nodeId } of preemption.expected) {
    const group = groups.find(({ tasks }) => tasks.includes(task)) as Group;
    const [decision] = referencePlan(later, [{ ...group, tasks: [task] }]);
    if (decision?.kind === 'assign') deepStrictEqual(nodeId, decision.nodeId);
    for (const { victim, reason } of preemption.victims) {
      if (reason.code !== 'preempted' || reason.by !== slotName(task)) continue;
      deepStrictEqual(decision?.kind, 'wait');
      later.remove(victim);
    }
    later.add(nodeId, decision?.task ?? task);
  }
}

test('a planner that follows a changing cluster decides like the reference algorithm', (t) => {
  const seen = { assign: 0, wait: 0, victims: 0, expected: 0 };
  fc.assert(
    fc.property(fc.noShrink(fc.integer()), (seed) => {
      const cluster = new RandomCluster(seed);
      const { store, mirror } = cluster;
      let expected: readonly Expected[] = [];
      for (let round = 0; round < 15; round++) {
        for (let i = cluster.pick([0, 1, 3, 8]); i > 0; i--) cluster.change();
        const running = [...store.all('task')].filter((task) => isWanted(task.desiredState));
        const groups = cluster.pendingGroups().map((group) => {
          const old = running.find((task) => task.serviceId === group.serviceId && isOnNode(task));
          const relievedNodeIds = (old && cluster.maybe(0.2, [old.nodeId])) ?? [];
          const [isElastic = false, needsRoom = false] = [0.3, 0.1].map((chance) =>
            cluster.maybe(chance, true),
          );
          const holders = [...store.all('node')].filter(() => cluster.maybe(0.3, true));
          const imageNodeIds = cluster.maybe(0.3, new Set(holders.map(({ id }) => id)));
          return { ...group, relievedNodeIds, isElastic, needsRoom, imageNodeIds };
        });
        const fresh = loaded(store);
        checkAccount(store, mirror);
        const decisions = cluster.round(groups, expected);
        const reference = referencePlan(fresh, groups, expected, (id) => fresh.priorityOf(id));
        deepStrictEqual(summary(decisions), summary(reference));
        for (const { kind } of decisions) seen[kind] += 1;
        // The write of a round can fail.
        if (cluster.maybe(0.8, true)) cluster.commit(decisions);

        const waiting = cluster.pendingGroups();
        const preemption = preempt(mirror, new StoreOccupancy(store, mirror), waiting, 1e6);
        const { victims } = preemption;
        expected = preemption.expected;
        checkPreemption(store, waiting, preemption);
        cluster.write(
          victims.map(({ victim }) => taskDesiredStateAction(victim.id, TaskState.SHUTDOWN)),
        );
        seen.victims += victims.length;
        seen.expected += expected.length;
      }
    }),
    { includeErrorInReport: true },
  );
  for (const [name, count] of Object.entries(seen)) t.true(count > 0, name);
});

test('a mirror that loads its tasks while they change ends up like one that loads them at once', (t) => {
  const usageOf = (mirror: Mirror) =>
    [...mirror.nodes()].map(({ id }) => {
      const usage = mirror.usage(id);
      const {
        generic,
        names,
        hostPorts,
        tasksOfService,
        declaringTasks,
        sizes: _,
        ...totals
      } = usage;
      const counts = [generic, names, hostPorts, tasksOfService, declaringTasks].map((each) =>
        each
          .keys()
          .sort()
          .map((key) => [key, each.get(key)]),
      );
      return [id, { ...totals }, usage.expectedMemoryBytes, counts];
    });
  fc.assert(
    fc.property(fc.noShrink(fc.integer()), (seed) => {
      const cluster = new RandomCluster(seed);
      const step = () => {
        cluster.change();
        cluster.commit(cluster.round(cluster.pendingGroups()));
      };
      for (let i = 0; i < 10; i++) step();
      const mirror = new Mirror();
      mirror.loadWithoutTasks(cluster.store);
      const tasks = [...cluster.store.all('task')];
      cluster.store.onCommit(({ changes }) => {
        for (const change of changes) mirror.apply(change, 0);
      });
      while (tasks.length > 0) {
        step();
        mirror.loadTasks(tasks.splice(0, 3), 0);
      }
      deepStrictEqual(usageOf(mirror), usageOf(loaded(cluster.store)));
    }),
    { includeErrorInReport: true },
  );
  t.pass();
});

/** Returns a cluster of 1,000 nodes in 5 zones, and a function that counts the evaluations of its next round. */
function largeCluster() {
  const cluster = new FollowedStore();
  const nodes = Array.from({ length: 1000 }, (_, i) =>
    nodeFixture({ spec: { labels: { zone: `z${i % 5}` } } }),
  );
  cluster.write(nodes.map((node) => createAction('node', node)));
  const add = (replicas: number, spec: Parameters<typeof taskSpecFixture>[0]) => {
    const service = serviceFixture({ spec: { task: taskSpecFixture(spec) } });
    const task = () => taskOf(service, { status: status(TaskState.PENDING) });
    cluster.write(Array.from({ length: replicas }, () => createAction('task', task())));
  };
  const round = () => {
    const before = cluster.planner.evaluations;
    const decisions = cluster.round(cluster.pendingGroups());
    cluster.commit(decisions);
    return { decisions, evaluations: cluster.planner.evaluations - before };
  };
  return { cluster, add, round };
}

test('placing a group evaluates a number of nodes that depends on its tasks, not on the cluster', (t) => {
  const { add, round } = largeCluster();
  const placement = { constraints: ['node.labels.zone!=z0'], spreadOver: ['node.labels.zone'] };
  add(10, { placement });
  t.true(round().evaluations >= 1000);
  add(10, { placement });
  const { decisions, evaluations } = round();
  t.is(decisions.filter(({ kind }) => kind === 'assign').length, 10);
  t.true(evaluations <= 40, `${evaluations} evaluations`);
});

test('retrying an unschedulable group evaluates only the nodes that have changed', (t) => {
  const { cluster, add, round } = largeCluster();
  add(1, { resources: { reservations: { memoryBytes: 100 * GIB } } });
  round();
  t.is(round().evaluations, 0);
  cluster.write([createAction('node', nodeFixture())]);
  t.like(round(), {
    evaluations: 1,
    decisions: [{ err: 'no suitable node (insufficient resources on 1001 nodes)' }],
  });
});

test('the least recently used indexes are dropped', (t) => {
  const { add, round } = largeCluster();
  const evaluationsFor = (excluded: number) => {
    add(1, { placement: { constraints: [`node.labels.zone!=x${excluded}`] } });
    return round().evaluations;
  };
  for (let i = 0; i < 40; i++) evaluationsFor(i);
  t.true(evaluationsFor(30) < 100);
  t.true(evaluationsFor(0) >= 1000);
});
