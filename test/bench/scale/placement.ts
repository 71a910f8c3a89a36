// Usage: placement.ts [NODES [SERVICES [REPLICAS [plain|filters]]]]
// Measures the scheduler's CPU time for the placement alone, for its loop with the writes, and for one more task.
import { setTimeout as sleep } from 'node:timers/promises';
import { groupKey, Planner } from '../../../manager/scheduling/scheduler/plan.ts';
import { runScheduler } from '../../../manager/scheduling/scheduler/runner.ts';
import { NO_USAGE } from '../../../manager/scheduling/scheduler/usage.ts';
import { Store } from '../../../manager/store/store.ts';
import { createAction } from '../../../manager/store/tables.ts';
import { StoreWriter, writeInBatches } from '../../../manager/store/writer.ts';
import { type Service, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../shared/ids.ts';
import { systemClock as clock, systemRandom as random } from '../../../shared/io/system.ts';
import { silentLog as log } from '../../../shared/log.ts';
import { nodeFixture, serviceFixture, taskOf, taskSpecFixture } from '../../support/objects.ts';
import { InMemoryConsensus } from '../../support/store.ts';
import { median, threadCpuMs } from './measure.ts';
import { startProfile } from './profiled.ts';

const [nodeCount = 5000, serviceCount = 1000, replicas = 100] = process.argv.slice(2).map(Number);
const SPECS = {
  plain: taskSpecFixture(),
  'filters and zones': taskSpecFixture({
    resources: { reservations: { nanoCpus: 1e6, memoryBytes: 1024 ** 2 } },
    placement: { constraints: ['node.labels.zone!=z9'], spreadOver: ['node.labels.zone'] },
  }),
};

const nodes = Array.from({ length: nodeCount }, (_, i) =>
  nodeFixture({ id: newId(random), spec: { labels: { zone: `z${i % 10}` } } }),
);
const pending = (service: Service, slot: number) =>
  taskOf(service, { id: newId(random), slot, status: { state: TaskState.PENDING } });

for (const [title, task] of Object.entries(SPECS)) {
  if (!title.startsWith(process.argv[5] ?? '')) continue;
  const services = Array.from({ length: serviceCount }, () =>
    serviceFixture({ id: newId(random), spec: { name: newId(random), task } }),
  );
  const groups = services.map((service) => {
    const tasks = Array.from({ length: replicas }, (_, i) => pending(service, i + 1));
    return { key: groupKey(pending(service, 0)), serviceId: service.id, tasks };
  });
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const cluster = {
    nodes: () => nodes,
    node: (id: string) => byId.get(id),
    usage: () => NO_USAGE,
    failures: () => 0,
  };
  const endProfile = await startProfile(`plan, ${title}`);
  let startMs = threadCpuMs();
  // No task is assigned yet, so the planner has no stored tasks to look up.
  const planner = new Planner(cluster, () => []);
  for (const group of groups) planner.place(group);
  const planMs = threadCpuMs() - startMs;
  await endProfile();

  const store = new Store();
  const consensus = new InMemoryConsensus(store);
  const writer = new StoreWriter({ consensus, store, clock, random });
  await writeInBatches(writer, [
    ...nodes.map((node) => createAction('node', node)),
    ...services.map((service) => createAction('service', service)),
    ...groups.flatMap(({ tasks }) => tasks.map((one) => createAction('task', one))),
  ]);
  let assigned = 0;
  let onAssigned: () => void = () => undefined;
  store.onCommit(({ changes }) => {
    consensus.entries.length = 0;
    assigned += changes.filter((each) => each.table === 'task' && each.object.nodeId !== '').length;
    onAssigned();
  });
  const reached = (count: number) =>
    new Promise<void>((resolve) => {
      onAssigned = () => assigned >= count && resolve();
    });
  const turns: number[] = [];
  let tickedAtMs = threadCpuMs();
  const ticks = setInterval(() => {
    turns.push(threadCpuMs() - tickedAtMs);
    tickedAtMs = threadCpuMs();
  }, 5);
  const stop = new AbortController();
  const wallMs = performance.now();
  startMs = threadCpuMs();
  const all = reached(serviceCount * replicas);
  void runScheduler({ store, writer, clock, random, log }, stop.signal);
  await all;
  const [loopMs, loopWallMs] = [threadCpuMs() - startMs, performance.now() - wallMs];
  clearInterval(ticks);

  const singles: number[] = [];
  for (const service of services.slice(0, 11)) {
    await sleep(250);
    const one = reached(assigned + 1);
    startMs = threadCpuMs();
    await writer.write([createAction('task', pending(service, replicas + 1))]);
    await one;
    singles.push(threadCpuMs() - startMs);
  }
  stop.abort();
  console.log(
    `${serviceCount * replicas} tasks, ${serviceCount} services, ${nodeCount} nodes, ${title}:`,
    `plan ${planMs.toFixed(0)} ms | loop ${loopMs.toFixed(0)} ms (wall ${loopWallMs.toFixed(0)}),`,
    `rounds ${median(turns.filter((ms) => ms > 5)).toFixed(0)} ms, longest ${Math.max(...turns).toFixed(0)} |`,
    `one more task ${median(singles).toFixed(2)} ms`,
  );
}
