// Tests how the account of memory is shown: as metrics, and in the explanation of a placement.

import test from 'ava';
import {
  currentLoads,
  nodeMemoryMetrics,
} from '../../../../../manager/api/control/nodes/node-accounts.ts';
import { explainService } from '../../../../../manager/api/control/services/explain-service.ts';
import { Mirror } from '../../../../../manager/scheduling/scheduler/mirror.ts';
import { MIB } from '../../../../../shared/docker/units.ts';
import { Autoscaling, NodeState, TaskState } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { controlFixture } from '../../../../support/control.ts';
import { nodeFixture, serviceFixture, taskOf } from '../../../../support/objects.ts';

/** Returns a cluster in which `web` runs on h1, and `db` on h2. Sizes are in MiB. */
async function cluster(sizes: Readonly<{ web?: number; db?: number }>, resources = {}) {
  const web = serviceFixture({ id: 'web', spec: { name: 'web', task: { resources } } });
  const db = serviceFixture({ id: 'db', spec: { name: 'db' } });
  const description = (hostname: string) => ({
    hostname,
    resources: { memoryBytes: 1_100 * MIB },
    memory: { setAsideBytes: 100 * MIB },
  });
  const running = (nodeId: string) => ({ slot: 1, nodeId, status: { state: TaskState.RUNNING } });
  return controlFixture({
    node: ['h1', 'h2'].map((id) => nodeFixture({ id, description: description(id) })),
    service: [web, db],
    task: [taskOf(web, running('h1')), taskOf(db, running('h2'))],
    autoscaling: Object.entries(sizes).map(([id, size]) =>
      Autoscaling.fromPartial({
        id,
        size: { peakBytes: size * MIB, typicalBytes: (size * MIB) / 2 },
      }),
    ),
  });
}

test('the metrics omit the figures that are unknown', async (t) => {
  const mirror = new Mirror();
  mirror.load((await cluster({ db: 600 })).store, 0);
  const metrics = nodeMemoryMetrics(mirror, { h1: { cpu: 0, memory: 0.5 } });
  t.deepEqual(
    metrics.map(({ name, samples }) => [
      name,
      ...samples.map(({ labels, value }) => `${labels.hostname} ${value / MIB}`),
    ]),
    [
      ['shoal_node_memory_total_bytes', 'h1 1100', 'h2 1100'],
      ['shoal_node_memory_set_aside_bytes', 'h1 100', 'h2 100'],
      ['shoal_node_memory_reserved_bytes', 'h1 0', 'h2 0'],
      ['shoal_node_memory_expected_bytes', 'h2 600'],
      ['shoal_node_memory_used_bytes', 'h1 550'],
    ],
  );
});

test('a node that is down has no current load', async (t) => {
  const node = [
    nodeFixture({ id: 'up' }),
    nodeFixture({ id: 'down', status: { state: NodeState.DOWN, address: '' } }),
  ];
  const load = { cpu: 1, memory: 0.5 };
  t.deepEqual(currentLoads((await controlFixture({ node })).store, { up: load, down: load }), {
    up: load,
  });
});

test('explainService() names fullness or room if that decides', async (t) => {
  const reasonWith = async (db: number) =>
    explainService(await cluster({ web: 200, db }), 'web').tasks[0]?.reason;
  t.is(
    await reasonWith(600),
    'preferred to h2: less of its memory is expected to be in use (0% against 60%, without this task)',
  );
  t.is(await reasonWith(900), 'preferred to h2: has room for the expected memory use');
});

test("explainService() names the source of a task's expected size", async (t) => {
  const sizeOf = async (...given: Parameters<typeof cluster>) =>
    explainService(await cluster(...given), 'web').expectedSize;
  const declared = { memoryBytes: 300 * MIB };
  t.is(await sizeOf({}), 'unknown, because no task has been measured yet');
  t.is(
    await sizeOf({ db: 64 }),
    'unknown, because no task has been measured yet (the scheduler assumes 64MiB)',
  );
  t.is(await sizeOf({ web: 200 }), '200MiB, the measured peak (usually up to 100MiB)');
  t.is(
    await sizeOf({ web: 200 }, { reservations: declared }),
    '300MiB, its reservation (the measured peak is 200MiB)',
  );
  t.is(
    await sizeOf({ web: 400 }, { limits: declared }),
    '300MiB, its limit (the measured peak is 400MiB)',
  );
});
