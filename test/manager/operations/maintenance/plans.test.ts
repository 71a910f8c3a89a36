// Scripted plans in the simulated cluster of test/sim/operations.

import test from 'ava';
import { abandonActions } from '../../../../manager/operations/maintenance/actions.ts';
import { checksOf } from '../../../../manager/operations/maintenance/checks.ts';
import { planStopped } from '../../../../manager/problems/cluster.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { AddressReport, FloatingAddress } from '../../../../shared/gen/shoal/v1/address.ts';
import { NodeMaintenance } from '../../../../shared/gen/shoal/v1/maintenance.ts';
import {
  type Cluster,
  type Node,
  NodeAvailability,
  NodeState,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { isCordoned, isOpen } from '../../../../shared/maintenance/plan.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { SHOAL_VERSION } from '../../../../shared/version.ts';
import {
  Client,
  type MaintenanceRequest,
  NEW_VERSION,
  PLAN_TIMEOUT_MS,
} from '../../../sim/operations/client.ts';
import { startCluster } from '../../../sim/operations/oracle/rules.ts';
import { restarted, type SpecOptions, serviceSpec } from '../../../sim/operations/specs.ts';
import type { Host } from '../../../sim/operations/world/host.ts';
import { StepCluster } from '../../../support/pre-start.ts';

const GIB = 2 ** 30;
const HOUR_MS = 3_600_000;

async function start(managers: number, workers: number) {
  const world = await startCluster({ managers, workers });
  const client = new Client(world);
  const node = ({ id }: Host) => world.store.get('node', id) as Node;
  const service = async (name: string, replicas: number, task: SpecOptions['task'] = {}) => {
    const [nodeId = ''] = await client.start(serviceSpec(name, `${name}:1`, { replicas, task }));
    return { name, host: world.host(nodeId) };
  };
  return {
    world,
    client,
    node,
    service,
    host: (index: number) => world.host(`n${index}`),
    rest: () =>
      world.until('the plan', () => !['running', 'cancelling'].includes(client.plan?.state ?? '')),
    phases: () =>
      world.hosts.map((host) => {
        const { phase = '', note = '' } = node(host).maintenance ?? {};
        return note === '' ? phase : `${phase}: ${note}`;
      }),
  };
}

const mounting = (type: string, source: string) => ({
  container: { image: 'db:1', mounts: [{ type, source, target: '/data' }] },
});

test('an upgrade stops if it breaks a proxy, but not at a proxy that was broken before', async (t) => {
  const { world, client, host, rest, phases } = await start(1, 2);
  const problem = 'cannot serve HTTP routes: port 80/tcp is already in use on this host';
  host(0).describe({ proxyProblem: problem });
  await world.run(2_000);
  await client.startPlan('upgrade');
  await world.until('the first worker', () => phases()[1] === 'installing');
  host(1).describe({ proxyProblem: problem });
  await rest();
  t.deepEqual(phases(), ['done', `verifying: ${problem}`, 'downloaded']);
  t.regex(client.plan?.message ?? '', /timed out after 20s: cannot serve HTTP routes/);
  host(1).describe({ proxyProblem: undefined });
  await client.changePlan({ action: 'resume' });
  await rest();
  t.deepEqual(phases(), ['done', 'done', 'done']);
});

test('an upgrade skips and lists the nodes that are down, refuse it or run a newer version', async (t) => {
  const { world, client, host, rest, phases } = await start(1, 4);
  host(1).die();
  host(2).refusals = { upgrade: 'refused by a setting' };
  await host(2).refresh();
  host(3).describe({ shoalVersion: '100.0.0' });
  await world.run(5_000);
  await client.startPlan('upgrade');
  await rest();
  t.is(client.plan?.state, 'completed');
  t.deepEqual(phases(), [
    'done',
    'skipped: the node is down',
    'skipped: refused by a setting',
    'skipped: the node runs the newer 100.0.0',
    'done',
  ]);
  t.deepEqual(host(2).installs, []);
  await t.throwsAsync(client.startPlan('upgrade'), {
    message: /cannot upgrade any node \(.*the node is down/,
  });
});

test('a manager that fails just before its turn is skipped, and gets no extended deadline', async (t) => {
  const { world, client, rest, phases } = await start(3, 0);
  const leader = world.term?.leader as Host;
  await client.startPlan('upgrade');
  await world.until('a follower', () => phases().includes('done'));
  await world.until('the other follower', () => phases().join().includes('verifying'));
  await client.changePlan({ action: 'pause' });
  await world.until('the pause', () => !phases().join().includes('verifying'));
  leader.die();
  await world.until('an election', () => ![leader.id, undefined].includes(world.term?.leader.id));
  await client.changePlan({ action: 'resume' });
  await rest();
  t.is(client.plan?.state, 'completed');
  t.deepEqual(phases().sort(), ['done', 'done', 'skipped: the node is down']);
});

test('a host refuses an order that its setting forbids, even if the leader sends one', async (t) => {
  const { world, client, node, host, rest } = await start(1, 1);
  await client.startPlan('reboot', { nodeIds: [host(1).id] });
  await world.until('the cordon', () => isCordoned(node(host(1))));
  host(1).refusals = { reboot: 'refused by a setting' };
  await host(1).refresh();
  await rest();
  t.regex(client.plan?.message ?? '', /refused by a setting/);
  t.is(host(1).reboots, 0);
  t.false(isCordoned(node(host(1))));
});

test('a node that does not return stops the plan, raises an alert, and keeps its tasks with local data', async (t) => {
  const { world, client, node, service, rest } = await start(3, 0);
  const db = await service('db', 1, mounting('volume', 'db'));
  await client.startPlan('reboot', { nodeIds: [db.host.id] });
  await world.until('the reboot', () => !db.host.isOn);
  db.host.die();
  await rest();
  t.is(node(db.host).status?.state, NodeState.DOWN);
  t.regex(planStopped(world.store.cluster(), 'reboot').cause ?? '', /did not come back/);
  t.deepEqual(planStopped(world.store.cluster(), 'upgrade'), {});
  await t.throwsAsync(client.startPlan('upgrade'), { message: /the last reboot is stopped/ });
  // An update replaces the waiting task, and must not start the new one on another node.
  await client.update('db', restarted);
  await world.run(70_000);
  t.deepEqual(client.nodesOf('db'), []);

  db.host.repair();
  await world.until('db', () => client.ready(db.name).length === 1);
  t.is(client.ready(db.name)[0]?.nodeId, db.host.id);
  await client.changePlan({ action: 'resume' });
  t.deepEqual(planStopped(world.store.cluster(), 'reboot'), {});
  await rest();
  t.is(client.plan?.state, 'completed');
  t.is(db.host.reboots, 1);
});

test('with autolock, the error for a manager that does not return explains how to unlock it', async (t) => {
  const { world, client, host, rest } = await start(3, 0);
  const cluster = { ...(world.store.cluster() as Cluster), unlockKey: Buffer.alloc(32) };
  world.commit('test', [updateAction('cluster', cluster)]);
  await client.startPlan('reboot', { nodeIds: [host(0).id] });
  await world.until('the reboot', () => !host(0).isOn);
  host(0).die();
  await rest();
  t.regex(client.plan?.message ?? '', /did not come back .*"shoal node unlock --key-file FILE"/);
});

test('a reboot does not start while the tasks fit nowhere else', async (t) => {
  const { client, service, rest } = await start(1, 1);
  const { name } = await service('big', 2, {
    resources: { reservations: { memoryBytes: 5 * GIB } },
  });
  const before = client.ready(name);
  await client.startPlan('reboot');
  await rest();
  t.regex(
    client.plan?.message ?? '',
    /service big does not fit on the other nodes.*insufficient resources/,
  );
  t.deepEqual(client.ready(name), before);
  await client.changePlan({ action: 'cancel' });
  await rest();
  t.is(client.plan?.state, 'cancelled');
});

test('tasks that their placement rules keep on a node restart in place', async (t) => {
  const { client, host, service, rest, phases } = await start(1, 1);
  const pinned = await service('pinned', 1, {
    placement: { constraints: [`node.id==${host(1).id}`] },
  });
  const spread = await service('spread', 2, { placement: { maxReplicasPerNode: 1 } });
  await client.startPlan('reboot');
  await rest();
  t.deepEqual(phases(), ['done', 'done']);
  t.deepEqual([client.ready(pinned.name).length, client.ready(spread.name).length], [1, 2]);
});

test('the spread after the reboots moves no Compose container that is older than the plan', async (t) => {
  const { world, client, host, rest } = await start(1, 1);
  const labels = { 'shoal.lifecycle': 'compose' };
  await client.updateNode(host(1).id, { availability: NodeAvailability.PAUSE });
  await client.start(serviceSpec('web', 'web:1', { replicas: 3, labels }));
  await client.activate(host(1).id);
  const ids = () => client.ready('web').map(({ id }) => id);
  const before = ids();
  await client.startPlan('reboot', { nodeIds: [host(1).id] });
  await rest();
  await world.run(30_000);
  t.is(client.plan?.state, 'completed');
  t.deepEqual(ids(), before);
});

test('a single node reboots with all of its tasks', async (t) => {
  const { client, service, rest, phases } = await start(1, 0);
  const { name } = await service('web', 2);
  await client.startPlan('reboot');
  await rest();
  t.deepEqual(phases(), ['done']);
  t.is(client.ready(name).length, 2);
});

test('one of two managers is upgraded, but not rebooted', async (t) => {
  const { client, rest, phases } = await start(2, 0);
  await client.startPlan('upgrade');
  await rest();
  t.deepEqual(phases(), ['done', 'done']);
  await client.startPlan('reboot');
  await rest();
  t.regex(client.plan?.message ?? '', /two managers lose their quorum/);
});

test('a reboot lets a job finish, and refuses a task that would not start again', async (t) => {
  const { world, client, host, service, rest } = await start(1, 1);
  const placement = { constraints: [`node.id==${host(1).id}`] };
  await client.create('service', serviceSpec('job', 'job:1', { task: { placement } }));
  await world.until('the job', () => client.nodesOf('job').length === 1);
  await client.startPlan('reboot', { nodeIds: [host(1).id] });
  await rest();
  t.deepEqual(
    client.tasks('job').map(({ status }) => status?.state),
    [TaskState.COMPLETE],
  );
  t.is(host(1).reboots, 1);

  await service('once', 1, { placement, restart: { condition: 'none' } });
  await client.startPlan('reboot', { nodeIds: [host(1).id] });
  await rest();
  t.regex(client.plan?.message ?? '', /service once has the restart condition none/);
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
  const { client, node, host, rest, phases } = await start(1, 2);
  const set = (index: number, availability: NodeAvailability) =>
    client.updateNode(host(index).id, { availability });
  await set(1, NodeAvailability.PAUSE);
  await set(2, NodeAvailability.DRAIN);
  await client.startPlan('reboot');
  await rest();
  t.deepEqual(phases(), [
    'done',
    'skipped: the node is paused, so its tasks could not start again',
    'done',
  ]);
  t.is(node(host(2)).spec?.availability, NodeAvailability.DRAIN);
});

test('the window starts one plan, and no node starts after it has closed', async (t) => {
  const { world, client, host, rest, phases } = await start(1, 2);
  const { clock } = world;
  const opens = new Date(Math.ceil(clock.now() / HOUR_MS + 1) * HOUR_MS);
  const [day, hour] = [opens.toUTCString().slice(0, 3), opens.getUTCHours()];
  await client.changePlan({
    action: 'set-window',
    window: { times: `${day} ${hour}:00-${hour}:30` },
  });
  const goTo = async (atMs: number) => {
    clock.step(atMs - clock.now());
    await world.run(1_000);
  };
  await goTo(opens.getTime() - 10_000);
  t.is(client.plan, undefined);
  await world.until('the window', () => isOpen(client.plan), 15_000);
  await client.changePlan({ action: 'cancel' });
  await rest();
  await goTo(opens.getTime() + 600_000);
  t.is(client.plan?.state, 'cancelled', 'a cancelled plan does not start again in the same window');

  await goTo(opens.getTime() + 7 * 24 * HOUR_MS - 5_000);
  await world.until('the first reboot', () => host(1).boots === 1);
  clock.step(HOUR_MS);
  await rest();
  const closed = 'skipped: the reboot window has closed';
  t.deepEqual(phases(), [closed, 'done', closed]);
});

test('restoring a backup cancels its plan and releases the nodes', async (t) => {
  const { world, client, node, host } = await start(1, 1);
  t.deepEqual(abandonActions(world.store), []);
  await client.startPlan('reboot');
  await world.until('the cordon', () => isCordoned(node(host(1))));
  world.commit('test', abandonActions(world.store));
  t.is(client.plan?.state, 'cancelled');
  t.false(isCordoned(node(host(1))));
});

test('invalid requests are rejected and store nothing', async (t) => {
  const { world, client } = await start(1, 0);
  const upgrade = { kind: 'upgrade', version: NEW_VERSION, packages: { amd64: 'a'.repeat(64) } };
  // biome-ignore format: one row per line
  const rows: readonly (readonly [MaintenanceRequest, RegExp])[] = [
    [{ action: 'stop' }, /unknown action/],
    [{ action: 'pause' }, /no upgrade or reboot is in progress/],
    [{ action: 'start' }, /the kind must be/],
    [{ action: 'start', spec: { kind: 'reboot', timeoutMs: 1 } }, /between 5s and 24h/],
    [{ action: 'start', spec: { kind: 'reboot', nodeIds: ['nowhere'] } }, /not found/],
    [{ action: 'start', spec: { ...upgrade, version: 'latest' } }, /invalid version/],
    [{ action: 'start', spec: { ...upgrade, version: SHOAL_VERSION } }, /no node needs the upgrade/],
    [{ action: 'start', spec: { ...upgrade, version: '0.0.1' } }, /runs the newer/],
    [{ action: 'start', spec: { ...upgrade, packages: { amd64: '../x' } } }, /needs the SHA-256/],
    [{ action: 'start', spec: { ...upgrade, packages: { arm64: 'a'.repeat(64) } } }, /no package for amd64/],
    [{ action: 'start', spec: { ...upgrade, batchSize: 51 } }, /at most 50/],
    [{ action: 'set-window', window: { times: 'sometimes' } }, /invalid window/],
    [{ action: 'set-window', window: { times: 'Sun 03:00-05:00', timeZone: 'Mars' } }, /unknown time zone/],
  ];
  for (const [request, message] of rows)
    await t.throwsAsync(client.changePlan(request), { message });
  t.is(world.store.cluster()?.maintenance, undefined);
});

test('a repeated start changes nothing, whether its plan is running or has ended', async (t) => {
  const { client, rest } = await start(1, 1);
  const planId = 'a'.repeat(25);
  const spec = { kind: 'upgrade', version: NEW_VERSION, packages: { amd64: 'a'.repeat(64) } };
  const request = { action: 'start', planId, spec };
  await t.throwsAsync(client.changePlan({ ...request, planId: '../a' }), {
    message: /ID of a plan/,
  });
  t.deepEqual(await client.changePlan(request), { planId, previews: [] });
  t.deepEqual(await client.changePlan(request), { planId, previews: [] });
  await t.throwsAsync(client.changePlan({ ...request, planId: 'b'.repeat(25) }), {
    message: /the last upgrade is running/,
  });
  await rest();
  const ended = client.plan;
  t.deepEqual(await client.changePlan(request), { planId, previews: [] });
  t.like(ended, { id: planId, state: 'completed' });
  t.deepEqual(client.plan, ended);
});

test('a node waits for load balancers before its tasks stop, unless it is the only node', async (t) => {
  for (const [workers, expected] of [
    [1, /^moving: waiting 15s for load balancers/],
    [0, /^(?!moving)/],
  ] as const) {
    const { world, client, phases, rest } = await start(1, workers);
    await client.startPlan('reboot', { nodeIds: [`n${workers}`], lbDelayMs: 15_000 });
    await world.run(14_000);
    t.regex(phases()[workers] ?? '', expected);
    await rest();
    t.is(phases()[workers], 'done');
  }
});

test('a label that appears while tasks move releases the node, and outlasts the timeout of the plan', async (t) => {
  const { world, client, node, host, phases, rest } = await start(1, 1);
  await client.startPlan('reboot', { nodeIds: ['n1'], lbDelayMs: 5_000 });
  await world.until('the cordon', () => isCordoned(node(host(1))));
  await client.updateNode('n1', { labels: { 'shoal.block-maintenance': 'import' } });
  await world.run(3 * PLAN_TIMEOUT_MS);
  t.deepEqual([phases()[1], client.plan?.state], ['waiting', 'running']);
  t.regex(client.plan?.message ?? '', /has the label shoal.block-maintenance="import"/);
  await client.updateNode('n1', { labels: {} });
  await rest();
  t.deepEqual([phases()[1], host(1).reboots], ['done', 1]);
});

/** Starts replicas whose read-only bind has its source only on n1. */
async function withLocalConfig(replicas: number) {
  const cluster = await start(1, 1);
  cluster.host(0).disk.missingPaths.add('/etc/app');
  const mounts = [{ type: 'bind', source: '/etc/app', target: '/etc/app', readOnly: true }];
  await cluster.client.drain('n0');
  await cluster.service('app', replicas, { container: { mounts } });
  await cluster.client.activate('n0');
  await cluster.client.startPlan('reboot', { nodeIds: ['n1'] });
  await cluster.rest();
  return cluster;
}

test('a task with a read-only bind that the other nodes reject restarts in place', async (t) => {
  const { client, phases } = await withLocalConfig(1);
  t.deepEqual([phases()[1], client.nodesOf('app')], ['done', ['n1']]);
});

test('two replicas that can only restart in place stop the plan, until downtime is allowed', async (t) => {
  const { client, host, phases, rest } = await withLocalConfig(2);
  t.deepEqual([client.plan?.state, host(1).reboots, client.ready('app').length], ['stopped', 0, 2]);
  t.regex(
    client.plan?.message ?? '',
    /service app would have 0 of 2 replicas ready.*--allow-downtime/,
  );
  await client.changePlan({ action: 'resume', allowDowntime: true });
  await rest();
  t.deepEqual([phases()[1], client.nodesOf('app')], ['done', ['n1', 'n1']]);
});

test('a preview lists the services that a reboot interrupts, and stores nothing', async (t) => {
  const { world, client, service } = await start(1, 1);
  const db = await service('db', 1, mounting('volume', 'db'));
  const spec = { kind: 'reboot', nodeIds: [db.host.id] };
  const { previews } = await client.changePlan({ action: 'preview', spec });
  const interruption = {
    serviceName: 'db',
    stoppedTasks: 1,
    remainingReplicas: 0,
    waitsForNode: true,
  };
  t.like(previews, [{ nodeId: db.host.id, interruptions: [interruption] }]);
  t.is(world.store.cluster()?.maintenance, undefined);
});

for (const kind of ['upgrade', 'reboot'] as const) {
  test(`the ${kind} of a node waits until its floating address has moved`, async (t) => {
    const { world, client, node, rest } = await start(1, 2);
    const address = '203.0.113.10';
    const status = () => world.store.cluster()?.floating[0];
    const obey = () => {
      const report = AddressReport.fromPartial({
        address,
        generation: status()?.generation ?? 0,
        isHeld: true,
      });
      for (const host of world.hosts.slice(1))
        if (!sameValue(host.description.floating?.addresses, [report]))
          host.describe({ floating: { addresses: [report] } });
    };
    await client.updateCluster({
      floating: { addresses: [FloatingAddress.fromPartial({ address })] },
    });
    await world.until('a holder', () => {
      obey();
      return status()?.isActive === true;
    });
    const holder = world.host(status()?.holderId ?? '');
    await client.startPlan(kind, { nodeIds: [holder.id] });
    await world.until('the restart', () => {
      obey();
      return ['installing', 'stopping', 'rebooting'].includes(
        node(holder).maintenance?.phase ?? '',
      );
    });
    t.not(status()?.holderId, holder.id);
    t.like(status(), { isActive: true, previousId: '' });
    await rest();
    t.is(client.plan?.state, 'completed');
  });
}
