import test from 'ava';
import type { ClusterView } from '../../../../manager/scheduling/scheduler/cluster-view.ts';
import { groupKey } from '../../../../manager/scheduling/scheduler/plan.ts';
import {
  type Occupancy,
  preempt,
  victimsOfOverbooking,
} from '../../../../manager/scheduling/scheduler/preempt.ts';
import { claimOf, MutableUsage } from '../../../../manager/scheduling/scheduler/usage.ts';
import {
  type Node,
  type Service,
  type Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { nodeFixture, serviceFixture, taskOf, taskSpecFixture } from '../../../support/objects.ts';
import fc from '../../../support/properties.ts';

const GIB = 1024 ** 3;
const sized = (gib: number) =>
  serviceFixture({
    spec: { task: taskSpecFixture({ resources: { reservations: { memoryBytes: gib * GIB } } }) },
  });

/** Builds nodes with the given memory and task sizes. Each task belongs to a different service. */
function cluster(nodes: readonly Readonly<{ gib: number; tasks: readonly number[] }>[]) {
  const found: Node[] = [];
  const usage = new Map<string, MutableUsage>();
  const tasks = new Map<string, Task[]>();
  for (const [index, { gib, tasks: sizes }] of nodes.entries()) {
    const id = `n${index}`;
    const resources = { nanoCpus: 4e9, memoryBytes: gib * GIB };
    found.push(nodeFixture({ id, description: { hostname: id, resources } }));
    const status = { state: TaskState.RUNNING, healthy: true };
    const own = sizes.map((size) => taskOf(sized(size), { nodeId: id, status }));
    const used = new MutableUsage();
    for (const task of own) used.add(claimOf(task));
    usage.set(id, used);
    tasks.set(id, own);
  }
  const view: ClusterView = {
    nodes: () => found,
    node: (id) => found.find((node) => node.id === id),
    usage: (id) => usage.get(id) ?? new MutableUsage(),
    failures: () => 0,
  };
  return { view, tasks };
}

/** Returns the minimum number of sizes that add up to at least `needed`, or Infinity if all of them are not enough. */
function fewestFor(needed: number, sizes: readonly number[]): number {
  let [count, sum] = [0, 0];
  for (const size of [...sizes].sort((a, b) => b - a)) {
    if (sum >= needed) break;
    sum += size;
    count += 1;
  }
  return sum >= needed ? count : Number.POSITIVE_INFINITY;
}

const sizes = fc.array(fc.integer({ min: 1, max: 6 }), { maxLength: 6 });

test('preempt() stops as few tasks as possible, and none if that would not be enough', (t) => {
  fc.assert(
    fc.property(
      fc.array(sizes, { minLength: 1, maxLength: 3 }),
      fc.integer({ min: 1, max: 12 }),
      (all, needed) => {
        const room = 12;
        const nodes = all.map((tasks) => ({
          gib: Math.max(
            room,
            tasks.reduce((a, b) => a + b, 0),
          ),
          tasks,
        }));
        const { view, tasks } = cluster(nodes);
        const urgent = sized(needed);
        const occupancy: Occupancy = {
          on: (id) => tasks.get(id) ?? [],
          priorityOf: (id) => (id === urgent.id ? 1 : 0),
          leastPriority: 0,
          spareOf: () => 1,
          budgetKeyOf: (id) => id,
        };
        const task = taskOf(urgent);
        const group = { key: groupKey(task), serviceId: urgent.id, tasks: [task] };
        const { victims } = preempt(view, occupancy, [group], 1000);
        const expected = Math.min(
          ...nodes.map(({ gib, tasks: on }) =>
            fewestFor(needed - (gib - on.reduce((a, b) => a + b, 0)), on),
          ),
        );
        t.is(victims.length, expected <= 3 ? expected : 0);
        t.true(new Set(victims.map(({ victim }) => victim.nodeId)).size <= 1);
      },
    ),
  );
});

test("victimsOfOverbooking() stops only the excess tasks, within each service's limit", (t) => {
  const { view, tasks } = cluster([{ gib: 5, tasks: [1, 2, 4] }]);
  const occupancy = (spare: number): Occupancy => ({
    on: (id) => tasks.get(id) ?? [],
    priorityOf: () => 0,
    leastPriority: 0,
    spareOf: () => spare,
    budgetKeyOf: (id) => id,
  });
  const [node] = [...view.nodes()] as [Node];
  const stopped = (spare: number) =>
    victimsOfOverbooking(view, occupancy(spare), node).map(
      ({ spec }) => (spec?.resources?.reservations?.memoryBytes ?? 0) / GIB,
    );
  t.deepEqual(stopped(1), [2]);
  t.deepEqual(stopped(0), []);
});

/** Builds one node that runs a task of each service. All have a lower priority than `urgent`. */
function oneNode(resources: object, services: readonly Service[], urgent?: Service) {
  const node = nodeFixture({ id: 'n0', description: { hostname: 'n0', resources } });
  const status = { state: TaskState.RUNNING, healthy: true };
  const tasks = services.map((service) => taskOf(service, { nodeId: 'n0', status }));
  const used = new MutableUsage();
  for (const task of tasks) used.add(claimOf(task));
  const view: ClusterView = {
    nodes: () => [node],
    node: () => node,
    usage: () => used,
    failures: () => 0,
  };
  const occupancy = (spareOf: Occupancy['spareOf']): Occupancy => ({
    on: () => tasks,
    priorityOf: (id) => (id === urgent?.id ? 1 : 0),
    leastPriority: 0,
    spareOf,
    budgetKeyOf: (id) => id,
  });
  return { node, view, occupancy };
}

const gpus = (value: number) => [{ kind: 'gpu', value: { $case: 'discrete' as const, value } }];
const reserving = (reservations: object) =>
  serviceFixture({ spec: { task: taskSpecFixture({ resources: { reservations } }) } });

test('victimsOfOverbooking() ignores tasks that do not reserve the resource that the node lost', (t) => {
  const [gpu, memory] = [reserving({ generic: gpus(1) }), reserving({ memoryBytes: 4 * GIB })];
  const resources = { nanoCpus: 4e9, memoryBytes: 8 * GIB };
  const { node, view, occupancy } = oneNode(resources, [gpu, memory]);
  const spare = occupancy((id) => Number(id === memory.id));
  t.deepEqual(victimsOfOverbooking(view, spare, node), []);
});

test('preempt() stops tasks that hold the needed resource, not tasks that are large in another', (t) => {
  const [small, large] = [{ generic: gpus(1), memoryBytes: GIB }, { memoryBytes: 3 * GIB }];
  const urgent = reserving({ generic: gpus(2) });
  const services = [small, small, large, large, large].map(reserving);
  const resources = { nanoCpus: 4e9, memoryBytes: 16 * GIB, generic: gpus(2) };
  const { view, occupancy } = oneNode(resources, services, urgent);
  const task = taskOf(urgent);
  const group = { key: groupKey(task), serviceId: urgent.id, tasks: [task] };
  const { victims } = preempt(
    view,
    occupancy(() => 1),
    [group],
    1000,
  );
  const ids = victims.map(({ victim }) => victim.serviceId);
  t.deepEqual(new Set(ids), new Set(services.slice(0, 2).map(({ id }) => id)));
});

test('preempt() scans no tasks for a group that cannot preempt any', (t) => {
  const resources = { nanoCpus: 4e9, memoryBytes: 4 * GIB };
  const { view, occupancy } = oneNode(resources, [sized(4)]);
  const task = taskOf(sized(4));
  const group = { key: groupKey(task), serviceId: task.serviceId, tasks: [task] };
  let looks = 0;
  const counting = {
    ...occupancy(() => 1),
    on: () => {
      looks += 1;
      return [];
    },
  };
  t.deepEqual(preempt(view, counting, [group], 1000), { victims: [], expected: [] });
  t.is(looks, 0);
});

test("victimsOfOverbooking() stops nothing when a node starts to report its containers' limit", (t) => {
  const { node, view, occupancy } = oneNode({ nanoCpus: 4e9, memoryBytes: 8 * GIB }, [
    reserving({ nanoCpus: 2e9, memoryBytes: 4 * GIB }),
  ]);
  const limits = { nanoCpus: 1e9, memoryBytes: GIB };
  const limited = nodeFixture({ ...node, description: { ...node.description, limits } });
  t.deepEqual(
    victimsOfOverbooking(
      view,
      occupancy(() => 1),
      limited,
    ),
    [],
  );
});
