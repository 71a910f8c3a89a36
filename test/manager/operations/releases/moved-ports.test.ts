import test from 'ava';
import { movedPortRefusals } from '../../../../manager/operations/releases/moved-ports.ts';
import { keptEntry } from '../../../../manager/operations/releases/plan.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { type ServiceSpec, TaskStatus } from '../../../../shared/gen/shoal/v1/objects.ts';
import { StackFixture, spec } from '../../../sim/operations/scripts/stack.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const routed = (port: number, image = 'web:1', replicas = 1) =>
  spec('web', image, {
    replicas,
    labels: { 'shoal.http.host': 'shop.test', 'shoal.http.port': `${port}` },
  });
const published = (targetPort: number, protocol = 'tcp', publishedPort = 8080) =>
  spec('web', 'web:1', {
    replicas: 1,
    endpoint: { ports: [{ protocol, targetPort, publishedPort }] },
  });

/** `statuses` has each node's result on the new port, which is 0 without a response. Further nodes are unreachable. */
async function check(
  before: ServiceSpec,
  after: ServiceSpec,
  ports: number[],
  ...statuses: number[]
) {
  const world = await StackFixture.start();
  await world.deploy([before]);
  const listeners = { ports, unresponsive: false };
  const reports = world
    .ready('web')
    .map((task) => ({ ...task, status: TaskStatus.fromPartial({ ...task.status, listeners }) }));
  world.cluster.commit(
    'test',
    reports.map((task) => updateAction('task', task)),
  );
  const probed: number[] = [];
  const getFromNode = async (_node: unknown, path: string) => {
    probed.push(JSON.parse(new URLSearchParams(path.split('?')[1]).get('probe') ?? '').Port);
    const status = statuses.pop();
    if (status === undefined) throw new Error('the node does not respond');
    return { status: 200, chunks: ReadableStream.from([JSON.stringify({ Status: status })]) };
  };
  const entry = { ...keptEntry(after.name, world.service('web'), undefined), spec: after };
  const deps = { store: world.store, clock: new ManualClock(), getFromNode };
  const refusals = await movedPortRefusals(deps, [{ ...entry, action: 'update' }]);
  return { probed, refusals: refusals.map(({ error }) => error.message) };
}

for (const [title, before, after] of [
  ['a route', routed(80), routed(81)],
  ['a published port', published(80), published(81)],
  ['a port with swapped numbers', published(80, 'tcp', 81), published(81, 'tcp', 80)],
] as const) {
  test(`${title} cannot move to a port on which its tasks do not respond`, async (t) => {
    const { probed, refusals } = await check(before, after, [80], 0);
    t.deepEqual(probed, [81]);
    t.regex(refusals.join(), /^an address would move from port 80 to port 81, /);
  });
}

test('a route can move to a port that its tasks have opened after their start', async (t) => {
  const result = await check(routed(80), routed(81), [80], 404);
  t.deepEqual(result, { probed: [81], refusals: [] });
});

test('one reachable node is enough to refuse or accept a move', async (t) => {
  const [before, after] = [routed(80, 'web:1', 2), routed(81, 'web:1', 2)];
  const refused = await check(before, after, [80], 0);
  t.deepEqual(refused.probed, [81, 81]);
  t.regex(refused.refusals.join(), /where the running tasks do not respond/);
  t.deepEqual((await check(before, after, [80], 200)).refusals, []);
});

test('a move to an unreported port is refused if no node can check it', async (t) => {
  const { refusals } = await check(routed(80), routed(81), [80]);
  t.regex(refusals.join(), /cannot be checked now \(the node does not respond\)/);
});

for (const [title, before, after, ports] of [
  ['the tasks listen on the new port', routed(80), routed(81), [80, 81]],
  ['the address does not work yet', routed(80), routed(81), [3000]],
  ['the node reports no ports', routed(80), routed(81), []],
  ['the tasks are replaced', routed(80), routed(81, 'web:2'), [80]],
  ['no task remains', routed(80), routed(81, 'web:1', 0), [80]],
  ['only the published number changes', published(80), published(80, 'tcp', 8081), [80]],
  ['the port is UDP', published(80, 'udp'), published(81, 'udp'), [80]],
] as const) {
  test(`a change of ports needs no probe if ${title}`, async (t) => {
    const result = await check(before, after, [...ports], 0);
    t.deepEqual(result, { probed: [], refusals: [] });
  });
}
