// Scripted plans in the simulated cluster of test/sim/maintenance.
import test, { type ExecutionContext } from 'ava';
import { planStopped } from '../../../../manager/integrations/events/alert-rules.ts';
import { unsupportedFeatureInUse } from '../../../../manager/model/version-gates.ts';
import { abandonActions } from '../../../../manager/operations/maintenance/actions.ts';
import { checksOf } from '../../../../manager/operations/maintenance/checks.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { NodeMaintenance } from '../../../../shared/gen/shoal/v1/maintenance.ts';
import {
  type Cluster,
  type Node,
  NodeAvailability,
  NodeSpec,
  NodeState,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { isCordoned, isOpen } from '../../../../shared/maintenance/plan.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import type { SimulatedHost } from '../../../sim/maintenance/host.ts';
import { NEW_VERSION, World } from '../../../sim/maintenance/world.ts';
import { taskSpecFixture } from '../../../support/objects.ts';
import { StepCluster } from '../../../support/pre-start.ts';

const GIB = 2 ** 30;
const HOUR_MS = 3_600_000;

async function start(t: ExecutionContext, managers: number, workers: number) {
  const world = await World.start({ seed: 1, managers, workers });
  t.teardown(() => world.close());
  const service = async (
    name: string,
    replicas: number,
    task: Parameters<typeof taskSpecFixture>[0] = {},
  ) => {
    const id = await world.createService(name, replicas, { task: taskSpecFixture(task) });
    await world.until(name, () => world.ready(id).length === replicas);
    return { id, host: world.host(world.ready(id)[0]?.nodeId ?? '') };
  };
  return {
    world,
    service,
    host: (index: number) => world.hosts[index] as SimulatedHost,
    rest: () =>
      world.until('the plan', () => !['running', 'cancelling'].includes(world.plan?.state ?? '')),
    phases: () =>
      world.hosts.map((host) => {
        const { phase = '', note = '' } = world.node(host).maintenance ?? {};
        return note === '' ? phase : `${phase}: ${note}`;
      }),
  };
}

const mounting = (type: string, source: string) => ({
  container: { image: 'db:1', mounts: [{ type, source, target: '/data' }] },
});

test('an upgrade stops if it breaks a proxy, but not at a proxy that was broken before', async (t) => {
  const { world, host, rest, phases } = await start(t, 1, 2);
  const problem = 'cannot serve HTTP routes: port 80/tcp is already in use on this host';
  host(0).proxyProblem = problem;
  await world.run(2_000);
  await world.start('upgrade');
  await world.until('the first worker', () => phases()[1] === 'installing');
  host(1).proxyProblem = problem;
  await rest();
  t.deepEqual(phases(), ['done', `verifying: ${problem}`, 'downloaded']);
  t.regex(world.plan?.message ?? '', /timed out after 20s: cannot serve HTTP routes/);
  host(1).proxyProblem = undefined;
  await world.change({ action: 'resume' });
  await rest();
  t.deepEqual(phases(), ['done', 'done', 'done']);
});

test('an upgrade skips and lists the nodes that are down, refuse it or run a newer version', async (t) => {
  const { world, host, rest, phases } = await start(t, 1, 4);
  host(1).die();
  host(2).refusals = { upgrade: 'refused by a setting' };
  await host(2).follower?.refresh();
  host(3).version = '1.0.0';
  await world.run(5_000);
  await world.start('upgrade');
  await rest();
  t.is(world.plan?.state, 'completed');
  t.deepEqual(phases(), [
    'done',
    'skipped: the node is down',
    'skipped: refused by a setting',
    'skipped: the node runs the newer 1.0.0',
    'done',
  ]);
  t.deepEqual(host(2).installs, []);
  await t.throwsAsync(world.start('upgrade'), {
    message: /cannot upgrade any node \(.*the node is down/,
  });
});

test('a manager that fails just before its turn is skipped, and gets no extended deadline', async (t) => {
  const { world, rest, phases } = await start(t, 3, 0);
  const leader = world.leader as SimulatedHost;
  await world.start('upgrade');
  await world.until('a follower', () => phases().includes('done'));
  await world.until('the other follower', () => phases().join().includes('verifying'));
  await world.change({ action: 'pause' });
  await world.until('the pause', () => !phases().join().includes('verifying'));
  leader.die();
  await world.until('an election', () => ![leader, undefined].includes(world.leader));
  await world.change({ action: 'resume' });
  await rest();
  t.is(world.plan?.state, 'completed');
  t.deepEqual(phases().sort(), ['done', 'done', 'skipped: the node is down']);
});

test('a host refuses an order that its setting forbids, even if the leader sends one', async (t) => {
  const { world, host, rest } = await start(t, 1, 1);
  await world.start('reboot', [host(1).id]);
  await world.until('the cordon', () => isCordoned(world.node(host(1))));
  host(1).refusals = { reboot: 'refused by a setting' };
  await host(1).follower?.refresh();
  await rest();
  t.regex(world.plan?.message ?? '', /refused by a setting/);
  t.is(host(1).reboots, 0);
  t.false(isCordoned(world.node(host(1))));
});

test('a node that does not return stops the plan, raises an alert, and keeps its tasks with local data', async (t) => {
  const { world, service, rest } = await start(t, 3, 0);
  const db = await service('db', 1, mounting('volume', 'db'));
  await world.start('reboot', [db.host.id]);
  await world.until('the reboot', () => !db.host.isOn);
  db.host.die();
  await rest();
  t.is(world.node(db.host).status?.state, NodeState.DOWN);
  t.regex(planStopped(world.store.cluster(), 'reboot').message ?? '', /did not come back/);
  t.deepEqual(planStopped(world.store.cluster(), 'upgrade'), {});
  await t.throwsAsync(world.start('upgrade'), { message: /the last reboot is stopped/ });
  // An update replaces the waiting task, and must not start the new one on another node.
  await world.cluster.update(db.id, (spec) => ({
    ...spec,
    task: spec.task && { ...spec.task, forceUpdate: 1 },
  }));
  await world.run(70_000);
  t.deepEqual(world.cluster.running(db.id), []);

  db.host.repair();
  await world.until('db', () => world.ready(db.id).length === 1);
  t.is(world.ready(db.id)[0]?.nodeId, db.host.id);
  await world.change({ action: 'resume' });
  t.deepEqual(planStopped(world.store.cluster(), 'reboot'), {});
  await rest();
  t.is(world.plan?.state, 'completed');
  t.is(db.host.reboots, 1);
});

test('with autolock, the error for a manager that does not return explains how to unlock it', async (t) => {
  const { world, host, rest } = await start(t, 3, 0);
  const cluster = { ...(world.store.cluster() as Cluster), unlockKey: Buffer.alloc(32) };
  await world.cluster.fixture.writer.write([updateAction('cluster', cluster)]);
  await world.start('reboot', [host(0).id]);
  await world.until('the reboot', () => !host(0).isOn);
  host(0).die();
  await rest();
  t.regex(world.plan?.message ?? '', /did not come back .*"docker swarm unlock"/);
});

test('a reboot does not start while the tasks fit nowhere else', async (t) => {
  const { world, service, rest } = await start(t, 1, 1);
  const { id } = await service('big', 2, { resources: { reservations: { memoryBytes: 5 * GIB } } });
  const before = world.ready(id);
  await world.start('reboot');
  await rest();
  t.regex(
    world.plan?.message ?? '',
    /service big does not fit on the other nodes.*insufficient resources/,
  );
  t.deepEqual(world.ready(id), before);
  await world.change({ action: 'cancel' });
  await rest();
  t.is(world.plan?.state, 'cancelled');
});

test('tasks that their placement rules keep on a node restart in place', async (t) => {
  const { world, host, service, rest, phases } = await start(t, 1, 1);
  const pinned = await service('pinned', 1, {
    placement: { constraints: [`node.id==${host(1).id}`] },
  });
  const spread = await service('spread', 2, { placement: { maxReplicasPerNode: 1 } });
  await world.start('reboot');
  await rest();
  t.deepEqual(phases(), ['done', 'done']);
  t.deepEqual([world.ready(pinned.id).length, world.ready(spread.id).length], [1, 2]);
});

test('a single node reboots with all of its tasks', async (t) => {
  const { world, service, rest, phases } = await start(t, 1, 0);
  const { id } = await service('web', 2);
  await world.start('reboot');
  await rest();
  t.deepEqual(phases(), ['done']);
  t.is(world.ready(id).length, 2);
});

test('one of two managers is upgraded, but not rebooted', async (t) => {
  const { world, rest, phases } = await start(t, 2, 0);
  await world.start('upgrade');
  await rest();
  t.deepEqual(phases(), ['done', 'done']);
  await world.start('reboot');
  await rest();
  t.regex(world.plan?.message ?? '', /two managers lose their quorum/);
});

test('a reboot lets a job finish, and refuses a task that would not start again', async (t) => {
  const { world, host, service, rest } = await start(t, 1, 1);
  const placement = { constraints: [`node.id==${host(1).id}`] };
  world.cluster.behaviour = ({ serviceName }) =>
    serviceName === 'job' ? { end: { state: TaskState.COMPLETE, afterMs: 10_000 } } : {};
  const mode = {
    $case: 'replicatedJob',
    value: { maxConcurrent: 1, totalCompletions: 1 },
  } as const;
  const job = await world.createService('job', 1, { mode, task: taskSpecFixture({ placement }) });
  await world.until('the job', () => world.cluster.running(job).length === 1);
  await world.start('reboot', [host(1).id]);
  await rest();
  t.deepEqual(
    world.cluster.tasks(job).map(({ status }) => status?.state),
    [TaskState.COMPLETE],
  );
  t.is(host(1).reboots, 1);

  await service('once', 1, { placement, restart: { condition: 'none' } });
  await world.start('reboot', [host(1).id]);
  await rest();
  t.regex(world.plan?.message ?? '', /service once has the restart condition none/);
});

test('a pre_start step does not count as a replica, and a reboot lets it finish', async (t) => {
  const steps = await StepCluster.start();
  t.teardown(() => steps.cluster.stopLeading());
  steps.broken.set('web:1 migrate', 'hangs');
  await steps.create();
  await steps.cluster.until(() => steps.cluster.serving(steps.id).length === 1, 1_000);
  const { store, clock } = steps.cluster.fixture;
  const node = store.get('node', steps.steps[0]?.nodeId ?? '') as Node;
  const checks = checksOf(store, [], clock.now());
  t.deepEqual(checks.readyTasks(node), {});
  t.regex(
    checks.unready(NodeMaintenance.fromPartial({ readyTasks: { [steps.id]: 1 } })) ?? '',
    /0 of 1 tasks/,
  );
  t.regex(checks.unmoved(node) ?? '', /web\.pre-start-1.* to finish/);
});

test('a reboot skips a paused node, and leaves a drained node drained', async (t) => {
  const { world, host, rest, phases } = await start(t, 1, 2);
  const set = (index: number, availability: NodeAvailability) =>
    world.cluster.changeNode(host(index).id, (node) => ({
      ...node,
      spec: NodeSpec.fromPartial({ ...node.spec, availability }),
    }));
  await set(1, NodeAvailability.PAUSE);
  await set(2, NodeAvailability.DRAIN);
  await world.start('reboot');
  await rest();
  t.deepEqual(phases(), [
    'done',
    'skipped: the node is paused, so its tasks could not start again',
    'done',
  ]);
  t.is(world.node(host(2)).spec?.availability, NodeAvailability.DRAIN);
});

test('the window starts one plan, and no node starts after it has closed', async (t) => {
  const { world, host, rest, phases } = await start(t, 1, 2);
  const { clock } = world.cluster.fixture;
  const opens = new Date(Math.ceil(clock.now() / HOUR_MS + 1) * HOUR_MS);
  const [day, hour] = [opens.toUTCString().slice(0, 3), opens.getUTCHours()];
  await world.change({ action: 'set-window', window: { times: `${day} ${hour}:00-${hour}:30` } });
  const goTo = async (atMs: number) => {
    await clock.advance(atMs - clock.now());
    await world.run(1_000);
  };
  await goTo(opens.getTime() - 10_000);
  t.is(world.plan, undefined);
  await world.until('the window', () => isOpen(world.plan), 15_000);
  await world.change({ action: 'cancel' });
  await rest();
  await goTo(opens.getTime() + 600_000);
  t.is(world.plan?.state, 'cancelled', 'a cancelled plan does not start again in the same window');

  await goTo(opens.getTime() + 7 * 24 * HOUR_MS - 5_000);
  await world.until('the first reboot', () => host(1).boots === 1);
  clock.step(HOUR_MS);
  await rest();
  const closed = 'skipped: the reboot window has closed';
  t.deepEqual(phases(), [closed, 'done', closed]);
});

test('restoring a backup cancels its plan and releases the nodes', async (t) => {
  const { world, host } = await start(t, 1, 1);
  t.deepEqual(abandonActions(world.store), []);
  await world.start('reboot');
  await world.until('the cordon', () => isCordoned(world.node(host(1))));
  await world.cluster.fixture.writer.write(abandonActions(world.store));
  t.is(world.plan?.state, 'cancelled');
  t.false(isCordoned(world.node(host(1))));
});

test('a plan needs managers that support it, and keeps older ones from joining', async (t) => {
  const { world, host, rest } = await start(t, 1, 1);
  const features = FEATURES.filter((name) => name !== 'maintenance');
  await world.start('upgrade');
  t.is(unsupportedFeatureInUse(world.store, features), 'maintenance');
  await rest();
  t.is(unsupportedFeatureInUse(world.store, features), undefined);
  await world.cluster.changeNode(host(0).id, (node) => ({
    ...node,
    description: node.description && { ...node.description, features },
  }));
  await t.throwsAsync(world.start('reboot'), {
    message: /cannot use cluster upgrades and coordinated reboots/,
  });
});

test('invalid requests are rejected and store nothing', async (t) => {
  const { world } = await start(t, 1, 0);
  const upgrade = { kind: 'upgrade', version: NEW_VERSION, packages: { amd64: 'a'.repeat(64) } };
  // biome-ignore format: one row per line
  const rows: readonly (readonly [Parameters<World['change']>[0], RegExp])[] = [
    [{ action: 'stop' }, /unknown action/],
    [{ action: 'pause' }, /no upgrade or reboot is in progress/],
    [{ action: 'start' }, /the kind must be/],
    [{ action: 'start', spec: { kind: 'reboot', timeoutMs: 1 } }, /between 5s and 24h/],
    [{ action: 'start', spec: { kind: 'reboot', nodeIds: ['nowhere'] } }, /not found/],
    [{ action: 'start', spec: { ...upgrade, version: 'latest' } }, /invalid version/],
    [{ action: 'start', spec: { ...upgrade, version: '0.3.0' } }, /no node needs the upgrade/],
    [{ action: 'start', spec: { ...upgrade, version: '0.2.9' } }, /runs the newer 0\.3\.0/],
    [{ action: 'start', spec: { ...upgrade, packages: { amd64: '../x' } } }, /needs the SHA-256/],
    [{ action: 'start', spec: { ...upgrade, packages: { arm64: 'a'.repeat(64) } } }, /no package for amd64/],
    [{ action: 'start', spec: { ...upgrade, batchSize: 51 } }, /at most 50/],
    [{ action: 'set-window', window: { times: 'sometimes' } }, /invalid window/],
    [{ action: 'set-window', window: { times: 'Sun 03:00-05:00', timeZone: 'Mars' } }, /unknown time zone/],
  ];
  for (const [request, message] of rows) await t.throwsAsync(world.change(request), { message });
  t.is(world.store.cluster()?.maintenance, undefined);
});

test('a repeated start changes nothing, whether its plan is running or has ended', async (t) => {
  const { world, rest } = await start(t, 1, 1);
  const planId = 'a'.repeat(25);
  const spec = { kind: 'upgrade', version: NEW_VERSION, packages: { amd64: 'a'.repeat(64) } };
  const request = { action: 'start', planId, spec };
  await t.throwsAsync(world.change({ ...request, planId: '../a' }), { message: /ID of a plan/ });
  t.deepEqual(await world.change(request), { planId, previews: [] });
  t.deepEqual(await world.change(request), { planId, previews: [] });
  await t.throwsAsync(world.change({ ...request, planId: 'b'.repeat(25) }), {
    message: /the last upgrade is running/,
  });
  await rest();
  const ended = world.plan;
  t.deepEqual(await world.change(request), { planId, previews: [] });
  t.like(ended, { id: planId, state: 'completed' });
  t.deepEqual(world.plan, ended);
});
