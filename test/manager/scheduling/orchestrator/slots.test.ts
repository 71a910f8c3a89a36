import { deepStrictEqual, ok } from 'node:assert';
import test from 'ava';
import type { Round } from '../../../../manager/model/loop/loop.ts';
import { Orchestrator } from '../../../../manager/scheduling/orchestrator/runner.ts';
import { Store } from '../../../../manager/store/store.ts';
import {
  createAction,
  removeAction,
  taskStatusAction,
  updateAction,
} from '../../../../manager/store/tables.ts';
import type { Change } from '../../../../manager/store/types.ts';
import {
  type Node,
  NodeAvailability,
  NodeState,
  type Service,
  ServiceSpec,
  type Task,
  TaskState,
  TaskStatus,
  UpdateStatus,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { silentLog } from '../../../../shared/log.ts';
import { isTerminal, isWanted } from '../../../../shared/model/service/task-state.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import {
  clusterFixture,
  nodeFixture,
  serviceFixture,
  taskOf,
  taskSpecFixture,
} from '../../../support/objects.ts';
import fc from '../../../support/properties.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { applyDirect } from '../../../support/store.ts';

const GLOBAL = { $case: 'global', value: {} } as const;
const replicated = (replicas: number) => ({ $case: 'replicated', value: { replicas } }) as const;

/** A store with a manual clock. Tests run the rounds of its orchestrators themselves. */
class Cluster {
  readonly store = new Store();
  nowMs = new ManualClock().now();

  write(actions: readonly StoreAction[]): void {
    applyDirect(this.store, actions, { atMs: this.nowMs });
  }

  startOrchestrator(seed: number): Orchestrator {
    const clock = { now: () => this.nowMs, monotonicMs: () => this.nowMs, after: unused };
    const log = { ...silentLog, error: unused };
    const deps = { store: this.store, writer: { write: unused }, clock, log };
    const orchestrator = new Orchestrator({ ...deps, random: new SeededRandom(seed) });
    orchestrator.start();
    this.store.onCommit((batch) => orchestrator.onCommit(batch));
    return orchestrator;
  }

  /** Runs rounds until the orchestrator has nothing left to do. */
  settle(orchestrator: Orchestrator): void {
    for (;;) {
      const { units, wakeInMs } = orchestrator.decide();
      if (units.length === 0 && wakeInMs !== 0) return;
      this.write(units.flat());
    }
  }

  status(state: TaskState, healthy = true): TaskStatus {
    return TaskStatus.fromPartial({ state, healthy, atMs: this.nowMs });
  }
}

function unused(...details: unknown[]): never {
  throw new Error(`unexpected call: ${JSON.stringify(details)}`);
}

/** Plays the operator, the scheduler and the agents with random changes. */
class RandomCluster extends Cluster {
  readonly #random: SeededRandom;
  #ids = 0;

  constructor(seed: number) {
    super();
    this.#random = new SeededRandom(seed);
    const modes = [
      replicated(5),
      replicated(2),
      GLOBAL,
      { $case: 'globalJob', value: {} } as const,
    ];
    this.write([
      createAction('cluster', clusterFixture({ spec: { taskHistoryLimit: this.pick([0, 2, 5]) } })),
      ...Array.from({ length: 5 }, () => createAction('node', this.#node())),
      ...modes.map((mode, i) => createAction('service', this.#service(`s${i}`, mode))),
    ]);
  }

  pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.#random.next() * choices.length)] as T;
  }

  change(): void {
    const { store } = this;
    const node = this.pick([...store.all('node')]);
    const service = this.pick([...store.all('service')]);
    const live = [...store.all('task')].filter(({ status }) => !isTerminal(status?.state ?? 0));
    const task: Task | undefined = this.pick(
      live.filter(({ status }) => status?.state !== TaskState.NEW),
    );
    const exit = this.pick([TaskState.FAILED, TaskState.COMPLETE]);
    const withSpec = (spec: Partial<ServiceSpec>, fields: Partial<Service> = {}) => [
      updateAction('service', {
        ...service,
        spec: ServiceSpec.fromPartial({ ...service.spec, ...spec }),
        ...fields,
      }),
    ];
    const common: (() => StoreAction[])[] = [
      () => live.flatMap((one) => this.#advance(one)),
      () => live.flatMap((one) => this.#advance(one)),
      () => (task ? [taskStatusAction(task.id, this.status(exit))] : []),
      () => [updateAction('node', { ...this.#node(), id: node.id, meta: node.meta })],
    ];
    const rare: (() => StoreAction[])[] = [
      () => [createAction('node', this.#node())],
      () => (store.count('node') > 2 ? [removeAction('node', node.id)] : []),
      () => (task ? [removeAction('task', task.id)] : []),
      () => (task ? [createAction('task', { ...task, id: `copy${this.#ids++}` })] : []),
      () =>
        task && isWanted(task.desiredState)
          ? [
              updateAction('task', {
                ...task,
                desiredState: TaskState.SHUTDOWN,
                stopReason: 'preempted',
              }),
            ]
          : [],
      () =>
        service.spec?.mode?.$case === 'replicated'
          ? withSpec({ mode: replicated(this.pick([0, 3, 6])) })
          : [],
      () => {
        const state = this.pick(['', 'updating', 'paused']);
        const updateStatus = UpdateStatus.fromPartial({ state, startedAtMs: this.nowMs });
        return withSpec(
          { task: this.#taskSpec() },
          { specVersion: service.specVersion + 1, updateStatus },
        );
      },
      () => {
        const moves = { taskIds: [task?.id ?? ''], untilMs: this.nowMs + 5000, reasons: {} };
        return withSpec({}, { moves });
      },
    ];
    this.write(this.pick(this.pick([common, common, common, common, rare]))());
  }

  #advance(task: Task): StoreAction[] {
    if (this.#random.next() < 0.3) return [];
    if (task.status?.state === TaskState.NEW) {
      // The node may be unsuitable, because it changes just before the assignment is committed.
      const node = this.store.get('node', task.nodeId) ?? this.pick([...this.store.all('node')]);
      this.write([updateAction('node', node)]);
      const nodeId = task.nodeId || node.id;
      return [updateAction('task', { ...task, nodeId, status: this.status(TaskState.ASSIGNED) })];
    }
    const state = isWanted(task.desiredState) ? task.desiredState : TaskState.SHUTDOWN;
    return [taskStatusAction(task.id, this.status(state, this.#random.next() < 0.8))];
  }

  #node(): Node {
    const { ACTIVE, PAUSE, DRAIN } = NodeAvailability;
    return nodeFixture({
      id: `n${this.#ids++}`,
      spec: {
        availability: this.pick([ACTIVE, ACTIVE, ACTIVE, ACTIVE, PAUSE, DRAIN]),
        drainUntilMs: this.pick([0, this.nowMs + 10_000]),
        labels: { zone: this.pick([...'aab']) },
      },
      status: { state: this.pick([NodeState.READY, NodeState.READY, NodeState.DOWN]) },
    });
  }

  #service(id: string, mode: NonNullable<ServiceSpec['mode']>): Service {
    const labels = this.pick([{}, {}, { 'shoal.partition': 'stop-after 20s' }]);
    const update = {
      parallelism: this.pick([0, 1]),
      order: this.pick(['start-first', 'stop-first']),
    };
    return serviceFixture({ id, spec: { name: id, mode, labels, update, task: this.#taskSpec() } });
  }

  #taskSpec() {
    return taskSpecFixture({
      container: { image: this.pick(['web:1', 'web:2']) },
      restart: {
        condition: this.pick(['any', 'any', 'on-failure', 'none']),
        maxAttempts: this.pick([0, 2]),
      },
      placement: { constraints: this.pick([[], ['node.labels.zone==a']]) },
    });
  }
}

/** Returns the writes of a round in a form that does not depend on their order or on the ids of new tasks. */
function writesOf({ units }: Round, store: Store): string[] {
  const withoutNewIds = (key: string, value: unknown) =>
    key === 'id' && typeof value === 'string' && value.length === 25 && !store.get('task', value)
      ? ''
      : value;
  return units.map((unit) => JSON.stringify(unit, withoutNewIds)).sort();
}

test('reconciling only the changed slots writes the same as reconciling whole services', (t) => {
  let writes = 0;
  fc.assert(
    fc.property(fc.noShrink(fc.integer()), (seed) => {
      const cluster = new RandomCluster(seed);
      const { store } = cluster;
      const [bySlot, whole] = [cluster.startOrchestrator(1), cluster.startOrchestrator(2)];
      // A change to a service makes the orchestrator reconcile all of its slots.
      const touch = (orchestrator: Orchestrator, changes: Change[]) =>
        orchestrator.onCommit({ index: store.index, changes });
      for (let step = 0; step < 60; step++) {
        const services = [...store.all('service')];
        touch(
          whole,
          services.map((object) => ({
            table: 'service',
            action: 'update',
            object,
            previous: object,
          })),
        );
        const [round, reference] = [bySlot.decide(), whole.decide()];
        deepStrictEqual(writesOf(round, store), writesOf(reference, store), `step ${step}`);
        writes += round.units.length;
        if (round.units.length === 0 && reference.wakeInMs !== undefined) {
          ok((round.wakeInMs ?? Infinity) <= reference.wakeInMs, `step ${step} wakes up too late`);
        }
        if (cluster.pick([...'sssssssf']) === 'f') bySlot.failed();
        else cluster.write(round.units.flat());
        cluster.nowMs += cluster.pick([1, 1, 100, 1000, 30_000]);
        for (let i = cluster.pick([0, 1, 2]); i > 0; i--) cluster.change();
      }
    }),
    { includeErrorInReport: true },
  );
  t.true(writes > 100);
});

/** Returns a cluster with a global and a replicated service, each of which runs a task on each of 200 nodes. */
function runningCluster() {
  const cluster = new Cluster();
  const nodes = Array.from({ length: 200 }, () => nodeFixture());
  cluster.write([
    ...nodes.map((node) => createAction('node', node)),
    ...[GLOBAL, replicated(200)].map((mode) =>
      createAction('service', serviceFixture({ spec: { mode } })),
    ),
  ]);
  const orchestrator = cluster.startOrchestrator(1);
  cluster.settle(orchestrator);
  const status = cluster.status(TaskState.RUNNING);
  cluster.write(
    [...cluster.store.all('task')].map((task) =>
      updateAction('task', {
        ...task,
        status,
        nodeId: task.nodeId || (nodes[task.slot - 1]?.id ?? ''),
      }),
    ),
  );
  cluster.settle(orchestrator);
  /** Returns the number of nodes that the orchestrator reads in order to react to a write. */
  const nodesReadFor = (action: StoreAction) => {
    const { store } = cluster;
    const read = new Set<string>();
    const [get, all] = [store.get.bind(store), store.all.bind(store)];
    store.get = (table, id) => {
      if (table === 'node') read.add(id);
      return get(table, id);
    };
    store.all = (table) => {
      if (table === 'node') for (const { id } of all(table)) read.add(id);
      return all(table);
    };
    cluster.write([action]);
    cluster.settle(orchestrator);
    return read.size;
  };
  return { cluster, orchestrator, nodesReadFor };
}

test('a new node gets its task of a global service without a look at the other nodes', (t) => {
  const { cluster, nodesReadFor } = runningCluster();
  const node = nodeFixture();
  t.is(nodesReadFor(createAction('node', node)), 1);
  t.is([...cluster.store.tasksOfNode(node.id)].length, 1);
});

test('a failed task is replaced without a look at the other slots', (t) => {
  const { cluster, nodesReadFor } = runningCluster();
  const task = [...cluster.store.all('task')].find(({ slot }) => slot === 7) as Task;
  t.is(nodesReadFor(taskStatusAction(task.id, cluster.status(TaskState.FAILED))), 1);
  t.is([...cluster.store.all('task')].filter(({ slot }) => slot === 7).length, 2);
});

test('a task that is assigned to a node that has just gone down is replaced', (t) => {
  const cluster = new Cluster();
  const node = nodeFixture();
  cluster.write([createAction('node', node), createAction('service', serviceFixture())]);
  const orchestrator = cluster.startOrchestrator(1);
  cluster.settle(orchestrator);
  const [task] = [...cluster.store.all('task')] as [Task];
  const { meta } = cluster.store.get('node', node.id) as Node;
  const down = nodeFixture({ id: node.id, meta, status: { state: NodeState.DOWN } });
  cluster.write([updateAction('node', down)]);
  cluster.settle(orchestrator);
  const status = cluster.status(TaskState.ASSIGNED);
  cluster.write([updateAction('task', { ...task, nodeId: node.id, status })]);
  cluster.settle(orchestrator);
  t.is(cluster.store.get('task', task.id)?.desiredState, TaskState.SHUTDOWN);
  t.is(cluster.store.count('task'), 2);
});

test('an outdated task with data that has not started does not wait for the current one', (t) => {
  const cluster = new Cluster();
  const mounts = [{ type: 'volume', source: 'data', target: '/data' }];
  const specOf = (image: string) => taskSpecFixture({ container: { image, mounts } });
  const service = serviceFixture({ specVersion: 3, spec: { task: specOf('db:1') } });
  const status = cluster.status(TaskState.PENDING, false);
  cluster.write([
    createAction('service', service),
    createAction('task', taskOf(service, { status, specVersion: 2, spec: specOf('db:2') })),
    createAction('task', taskOf(service, { status, sequence: 2 })),
  ]);
  cluster.settle(cluster.startOrchestrator(1));
  const wanted = [...cluster.store.all('task')].filter((task) => isWanted(task.desiredState));
  t.deepEqual(
    wanted.map(({ spec }) => spec?.container?.image),
    ['db:1'],
  );
});
