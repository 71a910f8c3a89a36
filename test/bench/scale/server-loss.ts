// Usage: server-loss.ts [NODES...]
// Measures the answer about the loss of a server, as `shoal status` and a deployment request it.
import { serverLossOf } from '../../../manager/problems/server-loss.ts';
import { Store } from '../../../manager/store/store.ts';
import { createAction, scaleDecisionAction } from '../../../manager/store/tables.ts';
import { SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { MIB } from '../../../shared/docker/units.ts';
import { TaskSize } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { TaskState, VolumeLocation } from '../../../shared/gen/shoal/v1/objects.ts';
import { systemClock } from '../../../shared/io/system.ts';
import { PLACE_VOLUME_LABEL, STACK_LABEL } from '../../../shared/labels/names.ts';
import { FEATURES } from '../../../shared/version-gates/table.ts';
import { clusterFixture, nodeFixture, serviceFixture, taskOf } from '../../support/objects.ts';
import { lossSourceOf } from '../../support/server-loss.ts';
import { applyDirect } from '../../support/store.ts';
import { median, threadCpuMs } from './measure.ts';

const TASKS_PER_NODE = 20;
const TASKS_PER_STACK = 100;
const RUNS = 3;

/** Each stack has a service with a published port, and a database that is pinned to the node with its volume. */
function storeOf(nodeCount: number): Store {
  const store = new Store();
  const nodes = Array.from({ length: nodeCount }, (_, index) =>
    nodeFixture({
      id: `node${index}`,
      description: {
        hostname: `host${index}`,
        features: [...FEATURES],
        resources: { memoryBytes: 8192 * MIB },
      },
      ...(index < 3 && { managerStatus: {} }),
    }),
  );
  applyDirect(store, [
    createAction('cluster', clusterFixture()),
    ...nodes.map((node) => createAction('node', node)),
  ]);
  for (let index = 0; index < (nodeCount * TASKS_PER_NODE) / TASKS_PER_STACK; index++) {
    const stack = `stack${index}`;
    const nodeAt = (slot: number) => (index * TASKS_PER_STACK + slot) % nodeCount;
    const serviceOf = (key: string, replicas: number, spec: object) =>
      serviceFixture({
        id: `${stack}${key}`,
        spec: {
          name: `${stack}_${key}`,
          labels: { [STACK_LABEL]: stack, [PLACE_VOLUME_LABEL]: 'follow' },
          mode: { $case: 'replicated', value: { replicas } },
          ...spec,
        },
      });
    const port = { targetPort: 80, publishedPort: 10_000 + index, protocol: 'tcp' };
    const web = serviceOf('web', TASKS_PER_STACK - 1, { endpoint: { ports: [port] } });
    const home = (index * 5) % nodeCount;
    const db = serviceOf('db', 1, {
      task: {
        container: { image: 'db', mounts: [{ type: 'volume', source: stack, target: '/data' }] },
        placement: { constraints: [`node.hostname==host${home}`] },
      },
    });
    const status = { state: TaskState.RUNNING, healthy: true };
    const tasks = Array.from({ length: TASKS_PER_STACK }, (_, slot) =>
      taskOf(slot === 0 ? db : web, {
        id: `${stack}task${slot}`,
        slot: slot || 1,
        nodeId: `node${slot === 0 ? home : nodeAt(slot)}`,
        status,
      }),
    );
    const location = { id: stack, volume: stack, nodeId: `node${home}`, services: [`${stack}_db`] };
    const size = TaskSize.fromPartial({ typicalBytes: 200 * MIB, peakBytes: 256 * MIB });
    applyDirect(store, [
      ...[web, db].flatMap((service) => [
        createAction('service', service),
        scaleDecisionAction({
          serviceId: service.id,
          serviceName: '',
          size,
          record: undefined,
          memory: undefined,
        }),
      ]),
      ...tasks.map((task) => createAction('task', task)),
      createAction('location', VolumeLocation.fromPartial(location)),
    ]);
  }
  return store;
}

/** Returns the CPU time of a request, and that of its longest turn. Both include garbage collection. */
async function measure(source: ReturnType<typeof lossSourceOf>, stack: string) {
  globalThis.gc?.();
  const startMs = threadCpuMs();
  let [turnAtMs, turnMs] = [startMs, 0];
  const endTurn = () => {
    turnMs = Math.max(turnMs, threadCpuMs() - turnAtMs);
    turnAtMs = threadCpuMs();
  };
  const clock: typeof systemClock = {
    now: () => 0,
    monotonicMs: () => systemClock.monotonicMs(),
    after(delayMs, run) {
      endTurn();
      return systemClock.after(delayMs, run);
    },
  };
  const request = { stack, includesUnknown: true };
  const stacks = await serverLossOf({ ...source, clock }, SOCKET_CALLER, request);
  endTurn();
  const cpuMs = threadCpuMs() - startMs;
  if (stacks.some(({ servers }) => servers.length !== 1)) throw new Error('a database was missed');
  const graded = stacks.filter(({ memory }) => memory === 'fits').length;
  return { cpuMs, turnMs, graded: `${graded} of ${stacks.length} graded` };
}

const counts = process.argv.length > 2 ? process.argv.slice(2).map(Number) : [1_000, 5_000];
for (const count of counts) {
  const source = lossSourceOf(storeOf(count));
  const texts: string[] = [];
  for (const stack of ['', 'stack0']) {
    const runs = [];
    for (let run = 0; run < RUNS; run++) runs.push(await measure(source, stack));
    const cpuMs = median(runs.map((one) => one.cpuMs));
    const turnMs = Math.max(...runs.map((one) => one.turnMs));
    texts.push(
      `${stack ? 'one stack' : 'all stacks'} ${cpuMs.toFixed(0)} ms, turn ${turnMs.toFixed(0)} ms, ${runs[0]?.graded}`,
    );
  }
  console.log(`${count} nodes, ${count * TASKS_PER_NODE} tasks: ${texts.join(' | ')}`);
}
