import test from 'ava';
import { changedNodes } from '../../../../manager/nodes/dispatcher/changed-nodes.ts';
import { Liveness } from '../../../../manager/nodes/dispatcher/liveness.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction, updateAction } from '../../../../manager/store/tables.ts';
import { NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { LivenessDigest } from '../../../../shared/gen/shoal/v1/peer.ts';
import { nodeFixture } from '../../../support/objects.ts';
import { applyDirect } from '../../../support/store.ts';

const PERIOD_MS = 1_000;
const TIMING = { heartbeatPeriodMs: PERIOD_MS, reconnectSpreadMs: 0 };
const { READY } = NodeState;

function storeOf(states: Record<string, NodeState>) {
  const store = new Store();
  applyDirect(
    store,
    Object.entries(states).map(([id, state]) =>
      createAction('node', nodeFixture({ id, status: { state, address: '10.0.0.1' } })),
    ),
  );
  return store;
}

function digest(managerId: string, silent: Record<string, number>, departed: string[] = []) {
  return LivenessDigest.fromPartial({
    managerId,
    departed,
    sessions: Object.entries(silent).map(([nodeId, silentMs]) => ({
      nodeId,
      silentMs,
      address: '10.0.0.1',
    })),
  });
}

/** Returns the changes that are decided at `atMs`, as "node STATE" strings. */
function verdict(liveness: Liveness, store: Store, atMs: number): string[] {
  const names = new Map(Object.entries(NodeState).map(([name, value]) => [value, name]));
  return liveness
    .decide(store, TIMING, atMs)
    .changes.map(({ nodeId, status }) => `${nodeId} ${names.get(status.state)}`);
}

type Event = Readonly<{ atMs: number; digest: LivenessDigest }>;
type Row = Readonly<{
  title: string;
  state: NodeState;
  events: readonly Event[];
  /** Pairs of a time and the changes expected at that time. */
  expect: readonly (readonly [number, readonly string[]])[];
}>;

const every500 = (
  managerId: string,
  fromMs: number,
  toMs: number,
  silentAt: (t: number) => number,
) =>
  Array.from({ length: Math.floor((toMs - fromMs) / 500) + 1 }, (_, i): Event => {
    const atMs = fromMs + i * 500;
    return { atMs, digest: digest(managerId, { n1: silentAt(atMs) }) };
  });

const ROWS: readonly Row[] = [
  {
    title: 'a node that is heard of becomes ready',
    state: NodeState.UNKNOWN,
    events: [{ atMs: 100, digest: digest('m1', { n1: 0 }) }],
    expect: [[100, ['n1 READY']]],
  },
  {
    title: 'a ready node that is heard of stays as it is',
    state: NodeState.READY,
    events: [{ atMs: 100, digest: digest('m1', { n1: 0 }) }],
    expect: [[100, []]],
  },
  {
    title: 'a node whose silence grows is down after three periods',
    state: NodeState.READY,
    events: every500('m1', 0, 4_000, (atMs) => atMs),
    expect: [
      [2_999, []],
      [3_000, ['n1 DOWN']],
    ],
  },
  {
    title: 'a node that beats in the third period lives on',
    state: NodeState.READY,
    events: every500('m1', 0, 5_000, (atMs) => (atMs < 2_900 ? atMs : atMs - 2_900)),
    expect: [
      [3_000, []],
      [5_000, []],
    ],
  },
  {
    title: 'a new leader gives every node the full time from its own start on',
    state: NodeState.READY,
    events: [{ atMs: 10_000, digest: digest('m1', {}) }],
    expect: [
      [10_000, []],
      [12_999, []],
      [13_000, ['n1 DOWN']],
    ],
  },
  {
    title: 'silence from before the new leader does not count',
    state: NodeState.READY,
    events: every500('m1', 10_000, 13_000, (atMs) => atMs - 7_500),
    expect: [
      [10_000, []],
      [12_900, []],
      [13_000, ['n1 DOWN']],
    ],
  },
  {
    title: 'a node that was down stays down until it is heard, a stale session is no sign',
    state: NodeState.DOWN,
    events: [{ atMs: 0, digest: digest('m1', { n1: 8_000 }) }],
    expect: [
      [0, []],
      [2_000, []],
    ],
  },
  {
    title: 'a node that was down is ready when it is heard again',
    state: NodeState.DOWN,
    events: [{ atMs: 500, digest: digest('m1', { n1: 20 }) }],
    expect: [[500, ['n1 READY']]],
  },
  {
    title: 'a node gets its time from the last digest, and a period more, when its manager dies',
    state: NodeState.READY,
    events: every500('m1', 0, 2_000, () => 900),
    expect: [
      [4_200, []],
      [5_999, []],
      [6_000, ['n1 DOWN']],
    ],
  },
  {
    title: 'a node that moved to another manager in time does not notice that its first one died',
    state: NodeState.READY,
    events: [...every500('m1', 0, 2_000, () => 900), ...every500('m2', 3_900, 8_000, () => 100)],
    expect: [
      [4_000, []],
      [8_000, []],
    ],
  },
  {
    title: 'a manager that names a stale session of a node does not hide that it lives elsewhere',
    state: NodeState.READY,
    events: Array.from({ length: 12 }, (_, i) => [
      { atMs: i * 500, digest: digest('m2', { n1: 100 }) },
      { atMs: i * 500 + 10, digest: digest('m1', { n1: i * 500 + 3_000 }) },
    ]).flat(),
    expect: [
      [3_400, []],
      [5_600, []],
    ],
  },
  {
    title: 'a node that says goodbye is down at once, and not twice',
    state: NodeState.READY,
    events: [
      { atMs: 0, digest: digest('m1', { n1: 0 }) },
      { atMs: 300, digest: digest('m1', {}, ['n1']) },
    ],
    expect: [
      [100, []],
      [300, ['n1 DOWN']],
    ],
  },
  {
    title: 'what was heard before a goodbye does not undo it',
    state: NodeState.READY,
    events: [
      { atMs: 300, digest: digest('m1', {}, ['n1']) },
      { atMs: 400, digest: digest('m2', { n1: 150 }) },
    ],
    expect: [[400, ['n1 DOWN']]],
  },
  {
    title: 'a node that comes back after its goodbye is ready',
    state: NodeState.DOWN,
    events: [
      { atMs: 300, digest: digest('m1', {}, ['n1']) },
      { atMs: 900, digest: digest('m2', { n1: 100 }) },
    ],
    expect: [[900, ['n1 READY']]],
  },
];

for (const row of ROWS) {
  test(row.title, (t) => {
    const store = storeOf({ n1: row.state });
    const liveness = new Liveness();
    const startMs = row.events[0]?.atMs ?? 0;
    t.deepEqual(verdict(new Liveness(), store, startMs), [], 'nothing is decided from nothing');
    const pending = [...row.events];
    for (const [atMs, expected] of row.expect) {
      while (pending[0] !== undefined && pending[0].atMs <= atMs) {
        const event = pending.shift();
        if (event !== undefined) liveness.digest(event.digest, store, event.atMs);
        if (event !== undefined && event.atMs < atMs) liveness.decide(store, TIMING, event.atMs);
      }
      t.deepEqual(verdict(liveness, store, atMs), [...expected], `at ${atMs} ms`);
    }
  });
}

test('a host that goes silent together with its own manager is marked down without extra time', (t) => {
  const store = storeOf(Object.fromEntries(['m1', 'n1', 'm2', 'n2'].map((id) => [id, READY])));
  const liveness = new Liveness();
  liveness.digest(digest('m1', { m1: 0, n1: 0 }), store, 0);
  liveness.digest(digest('m2', { m2: 0, n2: 0 }), store, 2_900);
  t.deepEqual(verdict(liveness, store, 2_999), []);
  t.deepEqual(verdict(liveness, store, 3_000), ['m1 DOWN']);
  t.deepEqual(verdict(liveness, store, 4_000).sort(), ['m1 DOWN', 'n1 DOWN']);
});

test('a node with a history of late heartbeats gets more time, and a punctual node does not', (t) => {
  const store = storeOf({ busy: READY, calm: READY, m1: READY, n1: READY });
  const liveness = new Liveness();
  for (let atMs = 0; atMs <= 20_000; atMs += 500) {
    const silent = { busy: atMs % 2_500, calm: atMs % 1_000, m1: 0, n1: 0 };
    liveness.digest(digest('m1', silent), store, atMs);
    t.deepEqual(verdict(liveness, store, atMs), []);
  }
  const stays = (atMs: number) => {
    const silentMs = atMs - 20_000;
    liveness.digest(digest('m1', { busy: silentMs, calm: silentMs, m1: 0, n1: 0 }), store, atMs);
  };
  for (const [atMs, expected] of [
    [22_999, []],
    [23_000, ['calm DOWN']],
    [24_900, ['calm DOWN']],
    [25_000, ['busy DOWN', 'calm DOWN']],
  ] as const) {
    stays(atMs);
    t.deepEqual(verdict(liveness, store, atMs), [...expected], `at ${atMs} ms`);
  }
});

test('a silent node whose host is otherwise reachable gets twice the time', (t) => {
  const store = storeOf({ n1: READY, m1: READY });
  const liveness = new Liveness();
  liveness.digest(digest('m1', { n1: 0, m1: 0 }), store, 0);
  liveness.digest(digest('m1', { m1: 0 }), store, 3_000);
  const answers = () => true;
  const { changes, nextCheckMs } = liveness.decide(store, TIMING, 3_000, answers);
  t.deepEqual(changes, []);
  t.true((nextCheckMs ?? 0) <= 3_250, 'it may cease to answer');
  t.is(liveness.decide(store, TIMING, 3_250).changes.length, 1);
  liveness.digest(digest('m1', { m1: 0 }), store, 5_900);
  t.is(liveness.decide(store, TIMING, 5_999, answers).changes.length, 0);
  t.is(liveness.decide(store, TIMING, 6_000, answers).changes.length, 1);
});

test('when most nodes go silent, the leader waits and then marks a few down at a time', (t) => {
  const ids = Array.from({ length: 20 }, (_, i) => `n${i}`);
  const store = storeOf(Object.fromEntries(ids.map((id) => [id, READY])));
  const liveness = new Liveness();
  liveness.digest(digest('n0', Object.fromEntries(ids.map((id, i) => [id, i * 40]))), store, 1_000);
  const down = new Map<string, number>();
  for (let atMs = 1_000; atMs <= 20_000; atMs += 250) {
    liveness.digest(digest('n0', { n0: 0 }), store, atMs);
    const { changes } = liveness.decide(store, TIMING, atMs);
    for (const { nodeId, status } of changes) {
      down.set(nodeId, atMs);
      const node = store.get('node', nodeId);
      if (node !== undefined) applyDirect(store, [updateAction('node', { ...node, status })]);
    }
  }
  const times = [...down.values()];
  t.is(times.length, 19);
  t.true(Math.min(...times) >= 6_000, `the first at ${Math.min(...times)} ms`);
  const [first = 0] = times;
  t.is(times.filter((atMs) => atMs < first + PERIOD_MS).length, 2);
});

test('no node is marked down if the cluster recovers while the leader waits', (t) => {
  const ids = ['n0', 'n1', 'n2', 'n3', 'n4'];
  const store = storeOf(Object.fromEntries(ids.map((id) => [id, READY])));
  const liveness = new Liveness();
  const all = Object.fromEntries(ids.map((id) => [id, 0]));
  for (let atMs = 0; atMs <= 15_000; atMs += 250) {
    const isAlone = atMs > 1_000 && atMs < 6_000;
    liveness.digest(digest('n0', isAlone ? { n0: 0 } : all), store, atMs);
    t.deepEqual(verdict(liveness, store, atMs), [], `at ${atMs} ms`);
  }
});

test('a node created long after the election gets the full timeout from its creation', (t) => {
  const store = storeOf({});
  const liveness = new Liveness();
  liveness.decide(store, TIMING, 0);
  applyDirect(store, [
    createAction('node', nodeFixture({ id: 'n9', status: { state: NodeState.UNKNOWN } })),
  ]);
  t.deepEqual(verdict(liveness, store, 60_000), []);
  t.deepEqual(verdict(liveness, store, 62_999), []);
  t.deepEqual(verdict(liveness, store, 63_000), ['n9 DOWN']);
});

test('decide() returns the earliest deadline as the time of the next check', (t) => {
  const store = storeOf({ n1: NodeState.READY, n2: NodeState.READY });
  const liveness = new Liveness();
  liveness.digest(digest('m1', { n1: 400, n2: 0 }), store, 1_000);
  liveness.decide(store, TIMING, 1_000);
  liveness.digest(digest('m1', { n1: 400, n2: 0 }), store, 2_000);
  t.is(liveness.decide(store, TIMING, 2_000).nextCheckMs, 4_600);
});

test('a node description is written only when it changes', (t) => {
  const store = storeOf({ n1: NodeState.READY });
  const liveness = new Liveness();
  const same = store.get('node', 'n1')?.description;
  const told = digest('m1', { n1: 0 });
  const [session] = told.sessions;
  if (session === undefined || same === undefined) throw new Error('no session');
  session.description = { ...same };
  liveness.digest(told, store, 0);
  t.deepEqual(liveness.decide(store, TIMING, 0).changes, []);
  session.description = { ...same, engineVersion: '99' };
  t.true(liveness.digest(told, store, 500));
  t.is(liveness.decide(store, TIMING, 500).changes[0]?.description?.engineVersion, '99');
});

test('a node that is too old is down for that reason, until it connects with a newer version', (t) => {
  const store = storeOf({ n1: NodeState.UNKNOWN });
  const liveness = new Liveness();
  const current = store.get('node', 'n1')?.description;
  if (current === undefined) throw new Error('no description');
  const old = { ...current, shoalVersion: '0.0.1' };
  const decide = (told: LivenessDigest, atMs: number) => {
    liveness.digest(told, store, atMs);
    const { changes } = liveness.decide(store, TIMING, atMs);
    applyDirect(
      store,
      changedNodes(store, changes).map((node) => updateAction('node', node)),
    );
    return changes.map(({ status }) => status.downRule ?? 'ready');
  };
  const refusal = { ...digest('m1', {}), refused: { descriptions: { n1: old } } };
  const session = (description: typeof current) => {
    const told = digest('m1', { n1: 0 });
    return { ...told, sessions: told.sessions.map((one) => ({ ...one, description })) };
  };
  t.deepEqual(decide(refusal, 0), ['too-old']);
  t.is(store.get('node', 'n1')?.description?.shoalVersion, '0.0.1');
  t.deepEqual(decide(session(old), 60_000), [], 'another manager has accepted its session');
  t.deepEqual(decide(session(current), 61_000), ['ready']);
  t.deepEqual(decide(refusal, 61_100), [], 'a refusal arrives late');
});

test('digest() reports a change only when it can affect a decision', (t) => {
  const store = storeOf({ n1: NodeState.READY, n2: NodeState.DOWN });
  const liveness = new Liveness();
  t.false(liveness.digest(digest('m1', { n1: 0 }), store, 0));
  t.true(liveness.digest(digest('m1', { n2: 0 }), store, 0));
  t.true(liveness.digest(digest('m1', {}, ['n1']), store, 0));
});

test('the down message includes the host and how long it has been silent', (t) => {
  const store = storeOf({ n1: NodeState.READY });
  const liveness = new Liveness();
  liveness.digest(digest('m1', { n1: 0 }), store, 0);
  liveness.digest(digest('m1', { n1: 3_000 }), store, 3_000);
  const [change] = liveness.decide(store, TIMING, 3_000).changes;
  t.is(change?.status.message, 'heartbeat failure for node host-n1: no heartbeat for 3000 ms');
});

test('the status of a node has the rule that set its deadline only while the node is down', (t) => {
  const store = storeOf({ m1: READY, n1: READY, n2: READY, n3: READY, n4: READY });
  const liveness = new Liveness();
  const rules = (atMs: number) =>
    liveness.decide(store, TIMING, atMs).changes.map(({ nodeId, status }) => {
      const node = store.get('node', nodeId);
      if (node !== undefined) applyDirect(store, [updateAction('node', { ...node, status })]);
      return `${nodeId} ${status.downRule}`;
    });
  liveness.digest(digest('m1', { m1: 0, n1: 0 }), store, 0);
  liveness.digest(digest('m2', { n2: 0, n3: 0, n4: 0 }), store, 0);
  liveness.digest(digest('m2', { n2: 0, n3: 0, n4: 0 }), store, 3_000);
  t.deepEqual(rules(3_000), ['m1 missed-heartbeats']);
  t.deepEqual(rules(4_000), ['n1 manager-lost']);
  liveness.digest(digest('m2', { n1: 0 }, ['n2']), store, 4_500);
  t.deepEqual(rules(4_500), ['n1 undefined', 'n2 left']);
});

test("a description from a node's session is not overwritten when its own manager reports it alive", (t) => {
  const store = storeOf({ n1: NodeState.READY });
  const liveness = new Liveness();
  const vouch = (atMs: number) =>
    liveness.digest(
      LivenessDigest.fromPartial({
        managerId: 'n1',
        sessions: [{ nodeId: 'n1', address: '10.0.0.1', vouched: true }],
      }),
      store,
      atMs,
    );
  const says = (hostname: string, atMs: number) =>
    liveness.digest(
      LivenessDigest.fromPartial({
        managerId: 'm2',
        sessions: [{ nodeId: 'n1', address: '10.0.0.1', silentMs: 200, description: { hostname } }],
      }),
      store,
      atMs,
    );
  const decided = (atMs: number) =>
    liveness.decide(store, TIMING, atMs).changes.map((change) => change.description?.hostname);
  vouch(0);
  t.true(says('first', 100));
  t.deepEqual(decided(100), ['first']);
  vouch(500);
  t.true(says('second', 600));
  t.deepEqual(decided(600), ['second']);
});

test('a restarting agent stays up if its last session was on another manager, unless it sent a goodbye', (t) => {
  const changesAfter = (departed: string[]) => {
    const store = storeOf({ n1: NodeState.READY });
    const liveness = new Liveness();
    const sessions = [{ nodeId: 'n1', address: '10.0.0.1', vouched: true }];
    liveness.digest(digest('m2', { n1: 0 }), store, 0);
    liveness.digest(digest('m2', {}, departed), store, 100);
    for (let atMs = 500; atMs <= 10_000; atMs += 500) {
      liveness.digest(digest('m2', {}), store, atMs);
      liveness.digest(LivenessDigest.fromPartial({ managerId: 'n1', sessions }), store, atMs);
    }
    return verdict(liveness, store, 10_000);
  };
  t.deepEqual(changesAfter([]), []);
  t.deepEqual(changesAfter(['n1']), ['n1 DOWN']);
});

test('the only node is not marked down while its host is reachable', (t) => {
  const lostAt = (states: Record<string, NodeState>, atMs: number, answers: boolean) => {
    const liveness = new Liveness();
    const store = storeOf(states);
    liveness.decide(store, TIMING, 0, () => answers);
    const { changes, nextCheckMs } = liveness.decide(store, TIMING, atMs, () => answers);
    if (changes.length === 0) t.is(typeof nextCheckMs, 'number');
    return changes.map(({ nodeId }) => nodeId);
  };
  t.deepEqual(lostAt({ n1: READY }, 600_000, true), []);
  t.deepEqual(lostAt({ n1: READY, n2: NodeState.DOWN }, 600_000, true), []);
  t.deepEqual(lostAt({ n1: READY }, 3_000, false), ['n1']);
  t.deepEqual(lostAt({ n1: READY, n2: READY }, 600_000, true), ['n1']);
});

test('a manager that stays behind delays the detection of a dead node in proportion to its lag', (t) => {
  const downAtMs = (lagMs: number, hasSession = true) => {
    const store = storeOf({ n1: READY, n2: READY });
    const liveness = new Liveness();
    for (let atMs = 0; ; atMs += 500) {
      const silences = { ...((hasSession || atMs === 0) && { n1: atMs }), n2: 0 };
      liveness.digest({ ...digest('m1', silences), lagMs }, store, atMs);
      if (verdict(liveness, store, atMs).length > 0) return atMs;
    }
  };
  const lagsMs = [0, 100, 300, 400];
  t.deepEqual(
    lagsMs.map((lagMs) => downAtMs(lagMs)),
    [3_000, 5_500, 9_500, 11_500],
  );
  t.deepEqual(
    lagsMs.map((lagMs) => downAtMs(lagMs, false)),
    [3_000, 5_500, 9_500, 303_000],
  );
});

test('the acknowledged probes of a host no longer count once a manager that is up reports it as frozen', (t) => {
  const verdictWith = (reporter: Parameters<typeof nodeFixture>[0], nodeIds = ['n1']) => {
    const store = storeOf({ n1: READY });
    const status = { state: READY, address: '10.0.0.1' };
    const description = { frozenNodes: { nodeIds } };
    const node = nodeFixture({ id: 'm2', status, description, ...reporter });
    applyDirect(store, [createAction('node', node)]);
    const liveness = new Liveness();
    for (let atMs = 0; atMs <= 3_500; atMs += 500)
      liveness.digest(digest('m1', { m2: 0, n1: atMs < 3_500 ? 0 : atMs }), store, atMs);
    return verdict(liveness, store, 3_500).includes('n1 DOWN');
  };
  const manager = { managerStatus: { raftId: 'm2' } };
  t.true(verdictWith(manager));
  t.false(verdictWith(manager, []));
  t.false(verdictWith({}), 'a worker is not trusted');
  t.false(verdictWith({ ...manager, status: { state: NodeState.DOWN } }));
});

test('a late node is listed for probes only while its manager reports it with a responder', (t) => {
  const store = storeOf({ n1: READY, n2: READY, n3: READY });
  const liveness = new Liveness();
  const late = { probing: true, hasResponder: true };
  const report = (atMs: number, ...sessions: object[]) => {
    liveness.digest(LivenessDigest.fromPartial({ managerId: 'm1', sessions }), store, atMs);
    return liveness.lateNodes(atMs);
  };
  const all = [
    { nodeId: 'n1', ...late },
    { nodeId: 'n2', ...late },
    { nodeId: 'n3', probing: true },
  ];
  t.deepEqual(report(0, ...all), ['n1', 'n2']);
  t.deepEqual(report(500, { nodeId: 'n1' }), ['n2']);
  t.deepEqual(report(1_500), []);
});
