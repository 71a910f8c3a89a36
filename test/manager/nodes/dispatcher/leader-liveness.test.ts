import test from 'ava';
import { LeaderLiveness } from '../../../../manager/nodes/dispatcher/leader-liveness.ts';
import { createAction, updateAction } from '../../../../manager/store/tables.ts';
import { NotLeaderError } from '../../../../shared/errors.ts';
import { type Node, NodeAvailability, NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { LivenessDigest } from '../../../../shared/gen/shoal/v1/peer.ts';
import { silentLog } from '../../../../shared/log.ts';
import { meetsConstraints, parseConstraints } from '../../../../shared/model/service/constraint.ts';
import { settle } from '../../../support/manual-clock.ts';
import { clusterFixture, nodeFixture } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

function digest(silent: Record<string, number>, appliedRevision = 7, networkFault = '') {
  return LivenessDigest.fromPartial({
    managerId: 'm1',
    sessions: Object.entries(silent).map(([nodeId, silentMs]) => ({
      nodeId,
      silentMs,
      address: '10.0.0.9',
      appliedRevision,
      networkFault,
    })),
  });
}

async function setUp(ids: readonly string[], state: NodeState = NodeState.UNKNOWN) {
  const fixture = await storeFixture({
    cluster: [clusterFixture()],
    node: ids.map((id) => nodeFixture({ id, status: { state, address: '10.0.0.9' } })),
  });
  const liveness = new LeaderLiveness({ ...fixture, log: silentLog });
  const stop = new AbortController();
  const end = liveness.run(stop.signal);
  await settle();
  const states = () =>
    ids.map((id) => fixture.store.get('node', id)?.status?.state ?? NodeState.UNKNOWN);
  return { ...fixture, liveness, stop, end, states };
}

test('the leader asks for probes of a manager that has stopped reporting, and keeps it up while it answers', async (t) => {
  const the = await setUp(['m1', 'm2'], NodeState.READY);
  the.liveness.report({ ...digest({ m2: 0 }), managerId: 'm2' });
  const asked: number[] = [];
  for (let second = 1; second <= 19; second++) {
    await the.clock.advance(1_000);
    const own = digest({ m1: 0 });
    if (!the.liveness.report(own).missing?.nodeIds.includes('m2')) continue;
    asked.push(second);
    const sessions = digest({ m2: 0 }).sessions.map((session) => ({ ...session, vouched: true }));
    the.liveness.report({ ...own, sessions });
    t.is(the.states()[1], NodeState.READY);
  }
  t.deepEqual([asked[0], asked.at(-1)], [2, 14]);
  t.is(the.states()[1], NodeState.DOWN);
});

test('many nodes become ready in one write, and nothing is written while nothing changes', async (t) => {
  const the = await setUp(['n1', 'n2', 'n3']);
  const before = the.store.index;
  the.liveness.report(digest({ n1: 0, n2: 0, n3: 0 }));
  await settle();
  t.deepEqual(the.states(), Array(3).fill(NodeState.READY));
  t.is(the.store.index, before + 1);
  for (let i = 0; i < 10; i++) {
    await the.clock.advance(500);
    the.liveness.report(digest({ n1: 100, n2: 100, n3: 100 }));
  }
  await settle();
  t.is(the.store.index, before + 1);
  t.is(the.liveness.appliedRevision('n1'), 7);
});

test('labels that a host reports become engine labels, never node labels', async (t) => {
  const the = await setUp(['n1']);
  const description = { hostname: 'h1', engineLabels: { secure: 'true' } };
  const session = { nodeId: 'n1', address: '10.0.0.9', description };
  the.liveness.report(LivenessDigest.fromPartial({ managerId: 'm1', sessions: [session] }));
  await settle();
  const node = the.store.get('node', 'n1') as Node;
  t.deepEqual(node.description?.engineLabels, { secure: 'true' });
  t.deepEqual(node.spec?.labels, {});
  const meets = (constraint: string) => meetsConstraints(parseConstraints([constraint]), node);
  t.true(meets('engine.labels.secure==true'));
  t.false(meets('node.labels.secure==true'));
  the.stop.abort();
  await the.end;
});

test('a host that rejoins is published with only its new encryption key', async (t) => {
  const ids = ['former', 'now', 'other'];
  const the = await setUp(ids);
  const describe = (nodeId: string, dataPathAddress: string, wireguardKey: string) => {
    const description = { dataPathAddress, wireguardKey };
    return { nodeId, address: dataPathAddress, description };
  };
  const report = async (part: Parameters<typeof LivenessDigest.fromPartial>[0]) => {
    the.liveness.report(LivenessDigest.fromPartial({ managerId: 'm1', ...part }));
    await settle();
    return ids.map((id) => the.store.get('node', id)?.description?.wireguardKey);
  };
  const sessions = [describe('former', '10.0.0.9', 'A'), describe('other', '10.0.0.8', 'B')];
  t.deepEqual(await report({ sessions }), ['A', undefined, 'B']);
  t.deepEqual(await report({ departed: ['former', 'other'] }), ['A', undefined, 'B']);
  const again = { sessions: [describe('now', '10.0.0.9', 'C')] };
  t.deepEqual(await report(again), [undefined, 'C', 'B']);
  the.stop.abort();
  await the.end;
});

test('nodes that go silent together are marked down at their deadline in one write', async (t) => {
  const { READY, DOWN } = NodeState;
  const the = await setUp(['n1', 'n2', 'n3', 'n4'], READY);
  the.liveness.report(digest({ n1: 0, n2: 0, n3: 0, n4: 0 }));
  for (let ms = 500; ms <= 2_500; ms += 500) {
    await the.clock.advance(500);
    the.liveness.report(digest({ n1: ms, n2: ms, n3: 0, n4: 0 }));
  }
  const before = the.store.index;
  await the.clock.advance(499);
  t.deepEqual(the.states(), [READY, READY, READY, READY]);
  await the.clock.advance(2);
  t.deepEqual(the.states(), [DOWN, DOWN, READY, READY]);
  t.is(the.store.index, before + 1);
});

test('a conflicting write is recomputed and preserves the other write', async (t) => {
  const the = await setUp(['n1']);
  const write = the.writer.write.bind(the.writer);
  let isFirst = true;
  the.writer.write = async (actions, signal) => {
    const node = the.store.get('node', 'n1');
    if (isFirst && node?.spec !== undefined) {
      isFirst = false;
      const spec = { ...node.spec, availability: NodeAvailability.DRAIN };
      await write([updateAction('node', { ...node, spec })]);
    }
    return write(actions, signal);
  };
  the.liveness.report(digest({ n1: 0 }));
  await the.clock.advance(200);
  t.like(the.store.get('node', 'n1'), {
    spec: { availability: NodeAvailability.DRAIN },
    status: { state: NodeState.READY },
  });
});

test('digests are accepted only while the liveness loop runs', async (t) => {
  const the = await setUp(['n1']);
  the.stop.abort();
  await the.end;
  t.throws(() => the.liveness.report(digest({ n1: 0 })), { instanceOf: NotLeaderError });
  t.is(the.clock.timers, 0, 'no timer is left');
});

test('the deadline of a node that is created later starts at its creation', async (t) => {
  const the = await setUp([]);
  await the.clock.advance(60_000);
  await the.writer.write([
    createAction('node', nodeFixture({ id: 'late', status: { state: NodeState.UNKNOWN } })),
  ]);
  await the.clock.advance(2_900);
  t.is(the.store.get('node', 'late')?.status?.state, NodeState.UNKNOWN);
  await the.clock.advance(200);
  t.is(the.store.get('node', 'late')?.status?.state, NodeState.DOWN);
});

/** Starts waiting for the nodes to apply the store's index. `outcome` is set when the wait ends. */
function awaitAll(the: Awaited<ReturnType<typeof setUp>>, ids: readonly string[], ahead = 0) {
  const seen: { outcome: string | undefined } = { outcome: undefined };
  const signal = new AbortController().signal;
  the.liveness
    .awaitApplied(the.store.index + ahead, () => ids, 1_800, signal)
    .then(
      ({ lagging }) => {
        const words = lagging.map(({ nodeId, fault, givenUp }) => {
          return `${nodeId} ${fault}${givenUp ? ' given up' : ''}`;
        });
        seen.outcome = words.join() || 'all';
      },
      (error: unknown) => {
        seen.outcome = error instanceof NotLeaderError ? 'not leader' : String(error);
      },
    );
  return seen;
}

test('a wait ends when the last node reports the revision', async (t) => {
  const the = await setUp(['n1', 'n2', 'n3'], NodeState.READY);
  the.liveness.report(digest({ n1: 0, n2: 0 }, the.store.index));
  const wait = awaitAll(the, ['n1', 'n2', 'n3']);
  await settle();
  t.is(wait.outcome, undefined, 'of the third nothing is known');
  the.liveness.report(digest({ n3: 0 }, the.store.index - 1));
  await settle();
  t.is(wait.outcome, undefined);
  the.liveness.report(digest({ n3: 0 }, the.store.index));
  await settle();
  t.is(wait.outcome, 'all');
  const next = awaitAll(the, ['n1', 'n2']);
  await settle();
  t.is(next.outcome, 'all', 'what is known needs no wait');
});

test('a wait ignores nodes that are down or go down in the meantime', async (t) => {
  const the = await setUp(['n1', 'n2'], NodeState.READY);
  const report = (silentMs: number) => the.liveness.report(digest({ n1: silentMs }, 1_000));
  for (let ms = 0; ms < 2_500; ms += 500) {
    report(0);
    await the.clock.advance(500);
  }
  const wait = awaitAll(the, ['n1', 'n2']);
  await settle();
  t.is(wait.outcome, undefined);
  await the.clock.advance(600);
  t.is(the.states()[1], NodeState.DOWN);
  t.is(wait.outcome, 'all');
  report(0);
  const next = awaitAll(the, ['n1', 'n2']);
  await settle();
  t.is(next.outcome, 'all');
});

/** Keeps reporting two live nodes for `ms`, with n2 lagging behind. */
async function stillAlive(the: Awaited<ReturnType<typeof setUp>>, ms: number, fault = '') {
  for (let at = 0; at < ms; at += 100) {
    the.liveness.report(digest({ n1: 0 }, the.store.index));
    the.liveness.report(digest({ n2: 0 }, 1, fault));
    await the.clock.advance(100);
  }
}

for (const [what, fault, givenUpAfterMs] of [
  ['that is busy gets a long timeout', '', 40_000],
  ['whose data plane fails gets a short timeout', 'nft: no such table', 1_500],
] as const) {
  test(`a node ${what}, and is then skipped until it catches up`, async (t) => {
    const the = await setUp(['n1', 'n2'], NodeState.READY);
    await stillAlive(the, 100, fault);
    const sinceMs = the.clock.monotonicMs();
    let outcome: string | undefined;
    for (let round = 0; !outcome?.endsWith('given up') && round < 100; round++) {
      const wait = awaitAll(the, ['n1', 'n2']);
      while (wait.outcome === undefined) await stillAlive(the, 100, fault);
      outcome = wait.outcome;
      t.regex(outcome, /^n2/);
    }
    const waitedMs = the.clock.monotonicMs() - sinceMs;
    t.true(waitedMs >= givenUpAfterMs && waitedMs <= givenUpAfterMs + 2_000, `${waitedMs} ms`);
    t.is(outcome, `n2 ${fault} given up`);
    const second = awaitAll(the, ['n1', 'n2']);
    await settle();
    t.is(second.outcome, outcome, 'one time-out is enough');
    the.liveness.report(digest({ n2: 0 }, the.store.index));
    await the.writer.write([
      createAction('node', nodeFixture({ id: 'n4', status: { state: NodeState.READY } })),
    ]);
    the.liveness.report(digest({ n1: 0 }, the.store.index));
    const third = awaitAll(the, ['n1', 'n2']);
    await settle();
    t.is(third.outcome, undefined, 'it had caught up, so it counts again');
  });
}

test('a wait for a revision starts only after this replica has applied it', async (t) => {
  const the = await setUp(['n1'], NodeState.READY);
  the.liveness.report(digest({ n1: 0 }, the.store.index));
  const wait = awaitAll(the, ['n1'], 1);
  await settle();
  t.is(wait.outcome, undefined);
  await the.writer.write([createAction('node', nodeFixture({ id: 'late' }))]);
  the.liveness.report(digest({ n1: 0 }, the.store.index));
  await settle();
  t.is(wait.outcome, 'all');
});

test('losing leadership ends all waits', async (t) => {
  const the = await setUp(['n1'], NodeState.READY);
  const wait = awaitAll(the, ['n1']);
  the.stop.abort();
  await the.end;
  await settle();
  t.is(wait.outcome, 'not leader');
  t.is(awaitAll(the, ['n1']).outcome, undefined);
  t.is(the.clock.timers, 0, 'no timer is left');
});
