import test from 'ava';
import { createAction, updateAction } from '../../../../../manager/store/tables.ts';
import {
  NodeAvailability,
  type Service,
  type ServiceSpec,
  TaskState,
  type UpdateStatus,
} from '../../../../../shared/gen/shoal/v1/objects.ts';
import { controlFixture } from '../../../../support/control.ts';
import { nodeFixture, taskFixture } from '../../../../support/objects.ts';
import type { MessageInitShape } from '../../../../support/types.ts';

const NODES = [1, 2, 3].map((i) => nodeFixture({ id: `node${i}`.padEnd(25, '0') }));
const status = (state: string, heldBy?: string): UpdateStatus => ({
  state,
  startedAtMs: 1,
  completedAtMs: 0,
  message: '',
  ...(heldBy !== undefined && { heldBy }),
});

async function setUp(spec: MessageInitShape<typeof ServiceSpec> = {}) {
  const fixture = await controlFixture({ node: NODES });
  const id = await fixture.createService(spec);
  const put = async (change: Partial<Service>) => {
    const service = fixture.store.get('service', id) as Service;
    await fixture.writer.write([updateAction('service', { ...service, ...change })]);
  };
  const version = async () => (await fixture.service(id)).meta?.version;
  const act = async (serviceAction: string, budget?: number) =>
    fixture.updateService(
      id,
      await version(),
      {},
      {
        serviceAction,
        ...(budget !== undefined && { budget }),
      },
    );
  const run = async (...nodes: number[]) => {
    for (const [slot, node] of nodes.entries()) {
      const task = taskFixture({
        serviceId: id,
        slot: slot + 1,
        nodeId: NODES[node - 1]?.id ?? '',
        desiredState: TaskState.RUNNING,
        status: { state: TaskState.RUNNING },
      });
      await fixture.writer.write([createAction('task', task)]);
    }
  };
  const update = async (next: MessageInitShape<typeof ServiceSpec>) =>
    fixture.updateService(id, await version(), next);
  return { ...fixture, id, put, act, run, update };
}

for (const [before, action, after] of [
  [status('updating'), 'pause', status('paused', 'operator')],
  [status('rollback_started'), 'pause', status('rollback_paused', 'operator')],
  [status('paused', 'operator'), 'resume', status('updating')],
  [status('paused'), 'resume', status('updating')],
  [status('rollback_paused'), 'resume', status('rollback_started')],
  [status('paused', 'canary'), 'promote', { ...status('updating'), promoted: true }],
  [status('completed'), 'pause', /no update in progress/],
  [undefined, 'resume', /no paused update/],
  [
    status('paused', 'canary'),
    'resume',
    /use "shoal rollout promote web", or "shoal rollout abort web"/,
  ],
  [status('paused'), 'promote', /use "shoal rollout resume web"/],
  [status('updating'), 'stop', /unknown action "stop": use pause, resume, promote/],
] as const) {
  test(`${action} of an update that is ${before?.state} by ${before?.heldBy}`, async (t) => {
    const { act, put, service, id } = await setUp();
    await put({ updateStatus: before });
    if (after instanceof RegExp) {
      await t.throwsAsync(act(action), { message: after });
      t.is((await service(id)).updateStatus?.state, before?.state);
    } else {
      await act(action);
      const { message: _, startedAtMs: __, ...rest } = after;
      t.like((await service(id)).updateStatus, rest);
    }
  });
}

test('scaling a service keeps a held update and its rollback target', async (t) => {
  const { put, update, service, id } = await setUp();
  await update({ task: { container: { image: 'web:2' } } });
  await put({ updateStatus: status('paused', 'canary') });
  await update({
    task: { container: { image: 'web:2' } },
    mode: { $case: 'replicated', value: { replicas: 5 } },
  });
  const scaled = await service(id);
  t.is(scaled.updateStatus?.heldBy, 'canary');
  t.is(scaled.previousSpec?.task?.container?.image, 'web:1');
  t.deepEqual(scaled.previousSpec?.mode, { $case: 'replicated', value: { replicas: 5 } });
  await update({ task: { container: { image: 'web:3' } } });
  t.is((await service(id)).previousSpec?.task?.container?.image, 'web:1');
});

const ANALYZED = { 'shoal.http.host': 'a.test', 'shoal.update-canary-analysis': '1m' };

for (const [before, action, after] of [
  [
    status('updating', 'canary'),
    'promote',
    { state: 'updating', heldBy: undefined, promoted: true },
  ],
  [status('updating', 'canary'), 'pause', { state: 'paused', heldBy: 'canary' }],
  [status('paused', 'canary'), 'resume', { state: 'updating', heldBy: 'canary' }],
] as const) {
  test(`${action} of a canary analysis that is ${before.state}`, async (t) => {
    const { act, put, service, id } = await setUp();
    const { spec } = await service(id);
    await put({ updateStatus: before, spec: spec && { ...spec, labels: ANALYZED } });
    await act(action);
    t.like((await service(id)).updateStatus, after);
  });
}

test('an update with a canary analysis keeps its rollback target from the start', async (t) => {
  const { update, service, id } = await setUp();
  const spec = (image: string) => ({ labels: ANALYZED, task: { container: { image } } });
  await update(spec('web:2'));
  await update({ ...spec('web:2'), mode: { $case: 'replicated', value: { replicas: 5 } } });
  t.is((await service(id)).updateStatus?.state, 'updating');
  await update(spec('web:3'));
  t.is((await service(id)).previousSpec?.task?.container?.image, 'web:1');
});

const startFirst = (more: MessageInitShape<typeof ServiceSpec>) => ({
  update: { order: 'start-first' },
  ...more,
});
const replicas = (count: number) => ({
  mode: { $case: 'replicated' as const, value: { replicas: count } },
});
const hostPort = {
  endpoint: { ports: [{ targetPort: 80, publishedPort: 80, publishMode: 'host' }] },
};
const anyPort = { endpoint: { ports: [{ targetPort: 80, publishMode: 'host' }] } };
const oneEach = { placement: { maxReplicasPerNode: 1 } };
const everywhere = { mode: { $case: 'global' as const, value: {} } };

for (const [what, spec, task, nodes, refusal] of [
  [
    'a host port on every node',
    startFirst({ ...replicas(3), ...hostPort }),
    {},
    [1, 2, 3],
    /host port 80 allows only 1 on each of 3 nodes: use the update order stop-first/,
  ],
  [
    'a host port and a free node',
    startFirst({ ...replicas(2), ...hostPort }),
    {},
    [1, 2],
    undefined,
  ],
  [
    'a dynamically assigned host port',
    startFirst({ ...replicas(3), ...anyPort }),
    {},
    [1, 2, 3],
    undefined,
  ],
  [
    'one replica per node',
    startFirst(replicas(3)),
    oneEach,
    [1, 2, 3],
    /replicas-max-per-node allows only 1 on each of 3 nodes/,
  ],
  ['no task is running', startFirst(replicas(3)), oneEach, [], undefined],
  ['stop-first', { ...replicas(3), ...hostPort }, {}, [1, 2, 3], undefined],
  [
    'a global service with a port',
    startFirst({ ...everywhere, ...hostPort }),
    {},
    [1],
    /while the old task still uses it/,
  ],
  ['a global service without a port', startFirst(everywhere), {}, [1], undefined],
] as const) {
  test(`an update that cannot make progress is rejected immediately: ${what}`, async (t) => {
    const withImage = (image: string) => ({ ...spec, task: { container: { image }, ...task } });
    const { run, update, service, id } = await setUp(withImage('web:1'));
    await run(...nodes);
    if (refusal === undefined) await t.notThrowsAsync(update(withImage('web:2')));
    else {
      await t.throwsAsync(update(withImage('web:2')), { message: refusal });
      t.is((await service(id)).spec?.task?.container?.image, 'web:1');
      await t.notThrowsAsync(update({ ...withImage('web:1'), labels: { a: 'b' } }));
    }
  });
}

for (const [what, on, budget, moved] of [
  ['already balanced', [1, 1, 2, 3], 10, 0],
  ['all on one node', [1, 1, 1, 1, 1, 1], 10, 4],
  ['within the budget', [1, 1, 1, 1, 1, 1], 3, 3],
] as const) {
  test(`rebalance moves as few tasks as possible: ${what}`, async (t) => {
    const { run, act, service, id } = await setUp(replicas(on.length));
    await run(...on);
    await act('rebalance', budget);
    t.is((await service(id)).moves?.taskIds.length ?? 0, moved);
  });
}

test('rebalance respects node capacity and is rejected during an update', async (t) => {
  const reservations = { memoryBytes: 3 * 1024 ** 3 };
  const { run, act, put, service, id, updateObject, store } = await setUp({
    ...replicas(4),
    task: { container: { image: 'web:1' }, resources: { reservations } },
  });
  const paused = store.get('node', NODES[2]?.id ?? '');
  await updateObject('node', paused?.id ?? '', paused?.meta?.version ?? 0, {
    spec: { availability: NodeAvailability.PAUSE },
  });
  await run(1, 1, 1, 1);
  await act('rebalance', 10);
  t.is((await service(id)).moves?.taskIds.length, 2);
  await put({ updateStatus: status('updating') });
  await t.throwsAsync(act('rebalance', 1), { message: /is being updated/ });
  await t.throwsAsync(act('rebalance', 0), { message: /budget 0 is not valid/ });
});

test('a drained node gets a drain deadline, even from clients that do not support the field', async (t) => {
  const { updateObject, store, clock } = await setUp();
  const id = NODES[0]?.id ?? '';
  const set = (spec: object) =>
    updateObject('node', id, store.get('node', id)?.meta?.version ?? 0, { spec });
  const until = () => store.get('node', id)?.spec?.drainUntilMs;
  await set({ availability: NodeAvailability.DRAIN });
  const first = until();
  t.is(first, clock.now() + 600_000);
  await clock.advance(1_000);
  await set({ availability: NodeAvailability.DRAIN, labels: { a: 'b' } });
  t.is(until(), first);
  await set({ availability: NodeAvailability.DRAIN, drainUntilMs: 5 });
  t.is(until(), 5);
  await set({ availability: NodeAvailability.ACTIVE });
  t.is(until(), undefined);
});
