import test from 'ava';
import { EMPTY_MEMORY } from '../../../../manager/autoscaler/memory.ts';
import { runHostPool } from '../../../../manager/operations/host-pool/runner.ts';
import { Account } from '../../../../manager/scheduling/scheduler/account.ts';
import { Mirror } from '../../../../manager/scheduling/scheduler/mirror.ts';
import { Planner } from '../../../../manager/scheduling/scheduler/plan.ts';
import {
  createAction,
  removeAction,
  scaleDecisionAction,
  updateAction,
} from '../../../../manager/store/tables.ts';
import {
  type Cluster,
  type ClusterSpec,
  HostPool,
  type HostPoolSpec,
  NodeState,
  TaskState,
  Volume,
  VolumeClaim,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { DEFAULT_HOST_POOL } from '../../../../shared/model/cluster/host-pool.ts';
import { respondingWith, withContents } from '../../../support/node-contents.ts';
import { clusterFixture, nodeFixture, serviceFixture, taskOf } from '../../../support/objects.ts';
import { type StoreFixture, storeFixture } from '../../../support/store.ts';

/** Returns the account of a scheduler that assigns nothing. */
function idleAccount({ store }: StoreFixture): Account {
  const [account, mirror] = [new Account(), new Mirror()];
  mirror.load(store, 0);
  account.attach({ mirror, simulate: (run) => run(new Planner(mirror), 0) });
  return account;
}

for (const isDeleted of [false, true]) {
  const title = isDeleted
    ? 'no host is provisioned for a task that was deleted while node autoscaling was off'
    : 'a host is provisioned for a task that was pending before node autoscaling was turned on';
  test(title, async (t) => {
    const status = { state: TaskState.PENDING, err: 'no suitable node' };
    const task = taskOf(serviceFixture(), { status });
    const fixture = await storeFixture({ cluster: [clusterFixture()], node: [nodeFixture()] });
    const { store, writer, clock } = fixture;
    const setPool = (hostPool: HostPoolSpec | undefined) => {
      const cluster = store.cluster() as Cluster;
      const spec = { ...(cluster.spec as ClusterSpec), hostPool };
      return writer.write([updateAction('cluster', { ...cluster, spec })]);
    };
    const calls: string[] = [];
    const program = { call: async (action: string) => void calls.push(action) };
    const stop = new AbortController();
    const deps = {
      ...fixture,
      account: idleAccount(fixture),
      log: silentLog,
      program,
      getFromNode: respondingWith(),
      rootDigest: () => 'd'.repeat(50),
    };
    const ended = runHostPool(deps, stop.signal);
    // The loop pauses after its first round, so no round sees the following states.
    await clock.advance(1);
    const settings = { ...DEFAULT_HOST_POOL, max: 1, pendingNs: 0 };
    await setPool(settings);
    await writer.write([createAction('task', task)]);
    await setPool(undefined);
    if (isDeleted) await writer.write([removeAction('task', task.id, 0)]);
    await setPool(settings);
    await clock.advance(2000);
    stop.abort();
    await ended;
    t.deepEqual(calls, isDeleted ? [] : ['add']);
  });
}

test("no host is provisioned while one client's abandoned requests may have caused the tasks", async (t) => {
  const service = serviceFixture();
  const task = taskOf(service, { status: { state: TaskState.PENDING, err: 'no suitable node' } });
  const base = clusterFixture();
  const spec = {
    ...(base.spec as ClusterSpec),
    hostPool: { ...DEFAULT_HOST_POOL, max: 1, pendingNs: 0 },
  };
  const fixture = await storeFixture({
    cluster: [{ ...base, spec }],
    node: [nodeFixture()],
    service: [service],
    task: [task],
  });
  const { writer, clock } = fixture;
  const decide = (isOneClient: boolean) =>
    writer.write([
      scaleDecisionAction({
        serviceId: service.id,
        serviceName: '',
        record: undefined,
        memory: { ...EMPTY_MEMORY, isOneClient },
      }),
    ]);
  await decide(true);
  const calls: string[] = [];
  const program = { call: async (action: string) => void calls.push(action) };
  const stop = new AbortController();
  const ended = runHostPool(
    {
      ...fixture,
      account: idleAccount(fixture),
      log: silentLog,
      program,
      getFromNode: respondingWith(),
      rootDigest: () => 'd'.repeat(50),
    },
    stop.signal,
  );
  await clock.advance(5000);
  t.deepEqual(calls, []);
  t.regex(fixture.store.cluster()?.hostPool?.note ?? '', /^no host .* come from one client/);
  await decide(false);
  await clock.advance(2000);
  t.deepEqual(calls, ['add']);
  t.is(fixture.store.cluster()?.hostPool?.note, '');
  stop.abort();
  await ended;
});

for (const [title, state, nodeState] of [
  ['an idle', 'joined', NodeState.READY],
  ['a down', 'joined', NodeState.DOWN],
  ['a draining', 'draining', NodeState.READY],
] as const) {
  test(`${title} host is not removed while it has a cluster volume or a copy`, async (t) => {
    const ids = ['claimant', 'copy', 'empty'];
    const hosts = ids.map((id) => ({ name: id, nodeId: id, state }));
    const base = clusterFixture();
    const hostPool = { ...DEFAULT_HOST_POOL, min: 0, max: 3, idleNs: 0, coolDownNs: 0 };
    const spec = { ...(base.spec as ClusterSpec), hostPool };
    const fixture = await storeFixture({
      cluster: [{ ...base, spec, hostPool: HostPool.fromPartial({ hosts }) }],
      node: ids.map((id) => withContents(nodeFixture({ id, status: { state: nodeState } }))),
      volume: [Volume.fromPartial({ id: 'v', replication: { copies: ['copy'] } })],
      claim: [VolumeClaim.fromPartial({ id: 'w/claimant', volumeId: 'w', nodeId: 'claimant' })],
    });
    const { store, writer, clock } = fixture;
    const program = { call: async () => undefined };
    const stop = new AbortController();
    const deps = {
      ...fixture,
      account: idleAccount(fixture),
      log: silentLog,
      program,
      getFromNode: respondingWith(),
      rootDigest: () => 'd'.repeat(50),
    };
    const ended = runHostPool(deps, stop.signal);
    const remaining = async () => {
      for (let second = 0; second < 10; second++) await clock.advance(1000);
      return store.cluster()?.hostPool?.hosts.map(({ name }) => name);
    };
    t.deepEqual(await remaining(), ['claimant', 'copy']);
    await writer.write([removeAction('volume', 'v')]);
    t.deepEqual(await remaining(), ['claimant']);
    await writer.write([removeAction('claim', 'w/claimant')]);
    t.deepEqual(await remaining(), []);
    stop.abort();
    await ended;
  });
}

const UPLOADS = { kind: 'volume', name: 'uploads', content: 'data' };
const OPEN = { ...UPLOADS, content: 'empty', isOpen: true };
const silent = () => Promise.reject(new Error('no route'));

// biome-ignore format: one row per line
for (const [title, stored, getFromNode, state, reason] of [
  ['an empty volume', [OPEN], respondingWith([OPEN]), NodeState.READY, undefined],
  ['files outside mounts', [], respondingWith([{ ...UPLOADS, kind: 'files' }]), NodeState.READY, undefined],
  ['a volume without a record', [UPLOADS], respondingWith(), NodeState.READY, /has the only copy of volume uploads/],
  ['a host path', [{ ...UPLOADS, kind: 'path', name: '/srv/x' }], respondingWith(), NodeState.READY, /host path \/srv\/x/],
  ["a standalone container's volume", [{ ...UPLOADS, kind: 'anonymous', container: 'solo' }], respondingWith(), NodeState.READY, /of container solo/],
  ['a write after its last report', [OPEN], respondingWith([UPLOADS]), NodeState.READY, /^/],
  ['no response', [], silent, NodeState.READY, /^/],
  ['no report', undefined, respondingWith(), NodeState.READY, /has not reported its data/],
  ['no data when it failed', [], silent, NodeState.DOWN, undefined],
  ['a mounted empty volume when it failed', [OPEN], silent, NodeState.DOWN, /can have the only copy/],
] satisfies [string, object[] | undefined, unknown, NodeState, RegExp | undefined][]) {
  test(`an idle host with ${title} is ${reason ? 'kept' : 'deleted'}`, async (t) => {
    const base = clusterFixture();
    const settings = { ...DEFAULT_HOST_POOL, min: 0, max: 1, idleNs: 0, coolDownNs: 0 };
    const spec = { ...(base.spec as ClusterSpec), hostPool: settings };
    const hostPool = HostPool.fromPartial({ hosts: [{ name: 'a', nodeId: 'a', state: 'joined' }] });
    const node = nodeFixture({ id: 'a', status: { state } });
    const fixture = await storeFixture({
      cluster: [{ ...base, spec, hostPool }],
      node: [stored ? withContents(node, stored) : node],
    });
    const calls: string[] = [];
    const program = { call: async (action: string) => void calls.push(action) };
    const stop = new AbortController();
    const deps = { ...fixture, account: idleAccount(fixture), log: silentLog, program, getFromNode };
    const ended = runHostPool({ ...deps, rootDigest: () => '' }, stop.signal);
    for (let second = 0; second < 10; second++) await fixture.clock.advance(1000);
    stop.abort();
    await ended;
    t.deepEqual(calls, reason ? [] : ['remove']);
    if (reason) t.regex(fixture.store.cluster()?.hostPool?.hosts[0]?.reason ?? '', reason);
  });
}
