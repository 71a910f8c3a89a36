import test from 'ava';
import type { Verdict } from '../../../../agent/cluster/node/incarnation.ts';
import { NodeMembership } from '../../../../agent/cluster/node/membership.ts';
import type { Member, MembershipDeps } from '../../../../agent/cluster/node/membership-ports.ts';
import type { NodeRecord } from '../../../../agent/cluster/node/record.ts';
import { isShoalError, ShoalError } from '../../../../shared/errors.ts';
import { NodeDescription } from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { DEFAULT_CLUSTER_SPEC } from '../../../../shared/model/cluster/cluster-spec.ts';
import type { TlsIdentity } from '../../../../shared/pki/identity.ts';
import { carriedRefusal } from '../../../../shared/reasons/error.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { partialFake } from '../../../support/partial-fake.ts';

const RECORD: NodeRecord = {
  nodeId: 'n'.repeat(25),
  clusterId: 'c'.repeat(25),
  role: 'manager',
  listenAddress: '0.0.0.0:2377',
  advertiseAddress: '10.0.0.1:2377',
  dataPathAddress: '10.0.0.1',
  dataPathPort: 4789,
  managers: [],
};

/** Creates a node whose TLS key is locked. `done` records its disk writes and everything that it starts. */
function lockedNode() {
  const { node, done } = newNode();
  node.lock(RECORD);
  return { node, done };
}

const keeperWith = (verdict: Verdict) => ({
  check: async () => verdict,
  rejoined: async () => undefined,
  announceClone: async () => undefined,
  observed: undefined,
});

/** Creates a node that is not in a cluster. It starts `side` when it joins one. */
function newNode(member: Partial<Member> = {}, more: Partial<MembershipDeps> = {}) {
  const clock = new ManualClock();
  const done: string[] = [];
  const does =
    <T>(what: string, result?: T) =>
    async () => {
      done.push(what);
      return result as T;
    };
  const deps: MembershipDeps = {
    store: {
      load: async () => undefined,
      saveRecord: does('save record'),
      saveIdentity: does('save identity'),
      unlock: does('unlock'),
      clear: does('clear'),
      clearManager: does('clear manager'),
      incarnationFile: 'incarnation.json',
    },
    clock,
    log: silentLog,
    hostname: 'h1',
    advertiseAddress: '10.0.0.1',
    interfaces: () => [],
    describe: () => NodeDescription.fromPartial({}),
    occupiedAddresses: async () => ({ routes: ['172.26.0.0/20'], dnsServers: [] }),
    found: () => {
      done.push('found');
      throw new Error('founds a cluster');
    },
    restoreIdentity: () => {
      throw new Error('founds a cluster');
    },
    enroll: does('enroll', { ...RECORD, identity: partialFake<TlsIdentity>({}) }),
    isManagerAt: async () => false,
    rootDigests: async () => ['a'.repeat(50), 'b'.repeat(50)],
    cancelJoin: does('cancel join'),
    stopManager: does('end manager'),
    removeTasks: does('end tasks'),
    removeTaskLogs: does('remove logs'),
    openIncarnation: async () => ({ keeper: keeperWith('admitted'), close: () => undefined }),
    startMember: does(
      'start',
      partialFake<Member>({
        demandMs: () => 0,
        admitted: async () => undefined,
        joinProblem: () => undefined,
        resign: does('resign'),
        inboundProblem: async () => undefined,
        tearDown: does('tear down'),
        ...member,
      }),
    ),
  };
  return { node: new NodeMembership({ ...deps, ...more }), done, clock };
}

const INIT: Parameters<NodeMembership['init']>[0] = {
  listenAddress: '',
  advertiseAddress: '',
  dataPathAddress: '',
  dataPathPort: 0,
  defaultAddressPools: [],
  subnetSize: 0,
  availability: 0,
  autoLock: false,
  forceNewCluster: false,
  spec: DEFAULT_CLUSTER_SPEC,
};
const JOIN: Parameters<NodeMembership['join']>[0] = {
  ...INIT,
  remoteAddresses: ['10.0.0.2:2377'],
  joinToken: 'token',
};
const RESTORE: Parameters<NodeMembership['restore']>[0] = { ...INIT, messages: partialFake({}) };
const signal = new AbortController().signal;

test('a locked node rejects init, join, restore and an unforced leave', async (t) => {
  const { node, done } = lockedNode();
  for (const [words, attempt] of [
    [/already part of a swarm/, () => node.init(INIT, signal)],
    [/needs to be unlocked/, () => node.init({ ...INIT, forceNewCluster: true }, signal)],
    [/already part of a swarm/, () => node.join(JOIN, signal)],
    [/already part of a swarm/, () => node.restore(RESTORE, signal)],
    [/needs to be unlocked/, () => node.leave(false, signal)],
  ] as const) {
    const error = await t.throwsAsync<Error>(attempt);
    t.true(isShoalError(error, 'unavailable'));
    t.regex(error?.message ?? '', words);
  }
  t.deepEqual(done, []);
  t.is(node.localStatus().localState, 'locked');
});

for (const [message, fields] of [
  ['heartbeat time period', { spec: { ...DEFAULT_CLUSTER_SPEC, dispatcherHeartbeatNs: 5e7 } }],
  ['invalid mask length 30', { defaultAddressPools: ['10.0.0.0/8'], subnetSize: 30 }],
  [
    'overlaps the route',
    { spec: { ...DEFAULT_CLUSTER_SPEC, addressRanges: { ranges: { mesh: '172.26.0.0/18' } } } },
  ],
  [
    'overlaps the advertised address 10.9.0.7',
    {
      advertiseAddress: '10.9.0.7',
      spec: { ...DEFAULT_CLUSTER_SPEC, addressRanges: { ranges: { mesh: '10.9.0.0/18' } } },
    },
  ],
  ['Datapath port number', { dataPathPort: 80 }],
] as const) {
  test(`init rejects invalid options before it creates anything: ${message}`, async (t) => {
    const { node, done } = newNode();
    const error = await t.throwsAsync<Error>(() => node.init({ ...INIT, ...fields }, signal));
    t.true(isShoalError(error, 'invalid-argument'));
    t.regex(error?.message ?? '', new RegExp(message));
    t.deepEqual(done, []);
  });
}

test("a joining node gets the cluster's address ranges, and its own range for tasks", async (t) => {
  const identity = partialFake<TlsIdentity>({});
  let started: NodeRecord | undefined;
  const { node } = newNode(
    {},
    {
      enroll: async () => ({ ...RECORD, identity, addressRanges: { mesh: '10.9.0.0/18' } }),
      startMember: async (record) => {
        started = record;
        throw new Error('no member');
      },
    },
  );
  await t.throwsAsync(node.join(JOIN, signal));
  t.deepEqual(started?.addressRanges, { mesh: '10.9.0.0/18', tasks: '172.27.0.0/16' });
});

test('a forced leave on a locked node stops its containers, then clears the cluster state', async (t) => {
  const { node, done } = lockedNode();
  await node.leave(true, signal);
  t.deepEqual(done, ['end tasks', 'remove logs', 'clear']);
  t.is(node.localStatus().localState, 'inactive');
});

test('a join that times out points to the log and is rolled back', async (t) => {
  const { node, done, clock } = newNode({
    ready: (by: AbortSignal) =>
      new Promise((_, reject) => by.addEventListener('abort', () => reject(by.reason))),
  });
  const join = node.join(JOIN, signal);
  for (let i = 0; i < 20; i++) await new Promise((resolve) => setImmediate(resolve));
  await clock.advance(30_000);
  await t.throwsAsync(join, { message: /are not ready after 30 s: see the shoald log/ });
  t.deepEqual(done.slice(-3), ['tear down', 'clear', 'cancel join']);
});

/** Joins with a role, and lets the admission time out. */
async function joinWithoutPaths(role: NodeRecord['role'], more: Partial<MembershipDeps> = {}) {
  const member = {
    record: RECORD,
    ready: async () => undefined,
    admitted: (by: AbortSignal) =>
      new Promise<void>((_, reject) => by.addEventListener('abort', () => reject(by.reason))),
    joinProblem: () => 'allow UDP port 4788',
    managers: () => [],
    warnings: () => [],
    proxyProblem: () => undefined,
    servingProblem: () => undefined,
    observer: {
      disconnectedAtMs: undefined,
      isLeaderless: false,
      tasks: () => [],
      visitorProblem: async () => undefined,
    },
  };
  const enroll = async () => ({ ...RECORD, role, identity: partialFake<TlsIdentity>({}) });
  const { node, done, clock } = newNode(member, { enroll, ...more });
  const result = node.join(JOIN, signal).catch((error: Error) => `failed: ${error.message}`);
  for (let i = 0; i < 20; i++) await new Promise((resolve) => setImmediate(resolve));
  await clock.advance(30_000);
  return { result: await result, done, state: node.localStatus().localState };
}

test('a manager without paths names the port, and leaves no entry', async (t) => {
  const { result, done, state } = await joinWithoutPaths('manager');
  t.is(result, 'failed: cannot join as a manager: allow UDP port 4788');
  t.deepEqual(done.slice(-4), ['resign', 'tear down', 'clear', 'cancel join']);
  t.is(state, 'inactive');
});

test('a worker without paths stays in the cluster with a warning', async (t) => {
  const { result, state } = await joinWithoutPaths('worker');
  t.deepEqual([result, state], ['this node receives no tasks yet: allow UDP port 4788', 'active']);
});

test('a failed join that cannot be canceled names the node to remove', async (t) => {
  const cancelJoin = () => Promise.reject(new Error('unavailable'));
  const { result } = await joinWithoutPaths('manager', { cancelJoin });
  t.regex(result ?? '', /port 4788\. .*"shoal node rm --force n{25}"/);
});

const tokenOf = (digest: string) => `SWMTKN-1-${digest.repeat(50)}-${'s'.repeat(25)}`;

test("a node is in a token's cluster only if it is a member and trusts the token's root", async (t) => {
  const { node } = newNode({ record: RECORD, ready: async () => undefined });
  t.false(await node.isInClusterOf(tokenOf('a')));
  await node.join(JOIN, signal);
  for (const member of [node, lockedNode().node]) {
    const results = ['a', 'b', 'c'].map((digest) => member.isInClusterOf(tokenOf(digest)));
    t.deepEqual(await Promise.all(results), [true, true, false]);
  }
  const drill = newNode().node;
  drill.lock({ ...RECORD, isDrill: true });
  t.false(await drill.isInClusterOf(tokenOf('a')));
});

for (const [code, reason] of [
  ['unavailable', 'join-unanswered'],
  ['unknown-outcome', 'join-unanswered'],
  ['permission-denied', undefined],
] as const) {
  test(`an enrollment that fails with ${code} has the reason ${reason}`, async (t) => {
    const { node } = newNode({}, { enroll: () => Promise.reject(new ShoalError(code, 'why')) });
    const error = await t.throwsAsync(node.join(JOIN, signal), { code, message: 'why' });
    t.is(carriedRefusal(error)?.code, reason);
  });
}

test('a join during another one can be tried again', async (t) => {
  const { node } = newNode({ ready: async () => undefined });
  const first = node.join(JOIN, signal);
  const error = await t.throwsAsync(node.join(JOIN, signal), { message: /is in progress/ });
  t.is(carriedRefusal(error)?.code, 'join-unanswered');
  await first;
});

test("a join can advertise a manager's address only if that manager is gone", async (t) => {
  const request = { ...JOIN, advertiseAddress: '10.0.0.2' };
  const { node, done } = newNode({}, { isManagerAt: async () => true });
  await t.throwsAsync(node.join(request, signal), { message: /10.0.0.2:2377: it is the address/ });
  t.deepEqual(done, ['enroll', 'cancel join']);
  await t.notThrowsAsync(newNode({ ready: async () => undefined }).node.join(request, signal));
});

const QUORUM = { reachable: 3, unreachable: 0, isDemoted: false };
for (const [when, quorum] of [
  ['lists it as a worker', async () => ({ ...QUORUM, isDemoted: true })],
  ['no longer answers it', () => Promise.reject(new Error('not a member'))],
] as const) {
  test(`a demoted node that still runs its manager can leave when the cluster ${when}`, async (t) => {
    const demoted = Promise.withResolvers<void>();
    const member = {
      record: RECORD,
      ready: async () => undefined,
      quorum,
      demoted: () => demoted.promise,
    };
    const { node, done, clock } = newNode(member);
    await node.join(JOIN, signal);
    const leave = node.leave(false, signal);
    await clock.advance(2_000);
    t.false(done.includes('tear down'));
    demoted.resolve();
    await leave;
    t.is(node.localStatus().localState, 'inactive');
  });
}

test("a manager's leave is rejected after a bounded wait without quorum, and immediately with it", async (t) => {
  for (const isAnswered of [true, false]) {
    const { node, clock } = newNode({
      record: RECORD,
      ready: async () => undefined,
      quorum: () => (isAnswered ? Promise.resolve(QUORUM) : Promise.reject(new Error('no leader'))),
      demoted: () => new Promise(() => undefined),
    });
    await node.join(JOIN, signal);
    const refused = t.throwsAsync(node.leave(false, signal), {
      message: /participating as a manager/,
    });
    await new Promise((resolve) => setImmediate(resolve));
    if (!isAnswered) await clock.advance(10_000);
    await refused;
  }
});

for (const [appearsMs, expected] of [
  [5_000, ['tear down', 'remove logs', 'clear', 'save identity', 'save record', 'start']],
  [700_000, []],
] as const) {
  test(`a handover to a cluster that appears after ${appearsMs} ms has ${expected.length} steps`, async (t) => {
    let accepts = true;
    const enroll = async () => {
      if (!accepts) throw new Error('the cluster is not restored yet');
      return { ...RECORD, identity: partialFake<TlsIdentity>({}) };
    };
    const { node, done, clock } = newNode(
      { record: RECORD, ready: async () => undefined },
      { enroll },
    );
    await node.join(JOIN, signal);
    const pass = async (durationMs: number) => {
      for (let ms = 0; ms < durationMs; ms += 1000) await clock.advance(1000);
    };
    [done.length, accepts] = [0, false];
    node.expectHandover({ address: '10.0.0.2:2377', joinToken: 'token' });
    await pass(appearsMs);
    t.deepEqual(done, []);
    accepts = true;
    await pass(3000);
    t.deepEqual(done, [...expected]);
  });
}
