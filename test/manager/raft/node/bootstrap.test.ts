import test from 'ava';
import {
  changeConf,
  EMPTY_CONF,
  isJoint,
  members,
} from '../../../../manager/raft/core/conf-change.ts';
import { decodeConfChange, encodeConfChange } from '../../../../manager/raft/core/conf-codec.ts';
import type { LoadedState } from '../../../../manager/raft/core/durable-log.ts';
import type {
  ConfChange,
  ConfState,
  ConfTransition,
  Entry,
} from '../../../../manager/raft/core/types.ts';
import { forcedBatch } from '../../../../manager/raft/node/bootstrap.ts';
import { idOf, MemberRegistry } from '../../../../manager/raft/node/members.ts';
import type { RaftMember } from '../../../../shared/gen/shoal/v1/peer.ts';
import { entry, raftId } from '../group.ts';

const self: RaftMember = {
  raftId: raftId('a'),
  nodeId: 'node-a',
  address: 'new:2377',
  raftAddress: 'new:7946',
};
const conf = (voters: string, more: Partial<ConfState> = {}): ConfState => ({
  ...EMPTY_CONF,
  voters: [...voters].map(raftId),
  ...more,
});
const changed = (index: number, term: number, change: ConfTransition): Entry => ({
  index,
  term,
  type: 'conf-change',
  data: encodeConfChange(change),
});

function loaded(
  confState: ConfState,
  entries: readonly Entry[],
  commit: number,
  term = 3,
): LoadedState {
  return {
    hardState: { term, vote: raftId('b'), commit },
    snapshot: { index: 1, term: 1, confState },
    entries,
    compacted: { index: 1, term: 1 },
  };
}

/** Applies the entries of a forced new cluster, as a node does at startup. */
function apply(state: LoadedState, confState: ConfState) {
  const batch = forcedBatch(state, self);
  const first = batch.entries[0]?.index ?? 0;
  const kept = state.entries.filter(({ index }) => index < first);
  const registry = new MemberRegistry();
  registry.reset(1, confState, { members: [], removed: [] });
  let now = confState;
  for (const one of [...kept, ...batch.entries]) {
    if (one.type !== 'conf-change') continue;
    now = changeConf(now, decodeConfChange(one.data));
    registry.apply(one, now);
  }
  return { batch, kept, conf: now, registry };
}

const STARTS: readonly [string, ConfState, entries: readonly Entry[], commit: number][] = [
  ['one of three voters', conf('abc'), [entry(2, 2), entry(3, 3)], 3],
  ['the only member', conf('a'), [entry(2, 2)], 2],
  ['a learner', conf('bc', { learners: [raftId('a')] }), [entry(2, 2)], 2],
  ['nothing after the snapshot', conf('abc'), [], 1],
  ['a commit index that was never persisted', conf('abc'), [], 0],
  [
    'in the middle of a joint change',
    conf('abd', { votersOutgoing: ['a', 'b', 'c'].map(raftId), autoLeave: true }),
    [entry(2, 2)],
    2,
  ],
  [
    'a member that a committed entry added',
    conf('ab'),
    [changed(2, 2, { kind: 'add-learner', id: raftId('d'), context: new Uint8Array(0) })],
    2,
  ],
];

for (const [title, confState, entries, commit] of STARTS) {
  test(`forcedBatch() leaves one voter from any configuration: ${title}`, (t) => {
    const state = loaded(confState, entries, commit);
    const { batch, conf: after, registry } = apply(state, confState);
    t.deepEqual(after, conf('a'));
    t.false(isJoint(after));
    t.deepEqual(registry.get(idOf(self)), self, 'the address it has now');
    const others = new Set(members(confState).filter((id) => id !== raftId('a')));
    for (const id of others) t.true(registry.wasRemoved(id), `${id} is told when it comes back`);
    t.is(batch.hardState?.commit, batch.entries.at(-1)?.index, 'all of it is committed');
  });
}

test('forcedBatch() keeps the possibly acknowledged log tail and starts a new term', (t) => {
  const tail = [2, 3, 4, 5].map((index) => entry(index, 3));
  const { batch, kept } = apply(loaded(conf('abc'), tail, 3), conf('abc'));
  t.deepEqual(
    kept.map(({ index }) => index),
    [2, 3, 4, 5],
  );
  t.deepEqual(
    batch.entries.map(({ index, term }) => [index, term]),
    [
      [6, 4],
      [7, 4],
      [8, 4],
    ],
  );
  t.deepEqual(batch.hardState, { term: 4, vote: undefined, commit: 8 });
});

const none = new Uint8Array(0);

test('forcedBatch() starts from the membership at the end of the log, committed or not', (t) => {
  const added = changed(2, 3, { kind: 'add-learner', id: raftId('d'), context: none });
  const changes: ConfChange[] = [
    { kind: 'remove', id: raftId('c'), context: none },
    { kind: 'add-voter', id: raftId('d'), context: none },
  ];
  const joint = changed(3, 3, { kind: 'enter-joint', changes, autoLeave: true });
  const {
    conf: after,
    kept,
    registry,
  } = apply(loaded(conf('abc'), [added, joint], 1), conf('abc'));
  t.is(kept.length, 2);
  t.deepEqual(after, conf('a'));
  for (const name of 'bcd') t.true(registry.wasRemoved(raftId(name)), name);
});

for (const [title, change] of [
  ['simple', { kind: 'remove', id: raftId('a'), context: none }],
  [
    'joint',
    {
      kind: 'enter-joint',
      changes: [{ kind: 'remove', id: raftId('a'), context: none }],
      autoLeave: true,
    },
  ],
] as const) {
  test(`forcedBatch() discards an uncommitted ${title} change that would remove a member`, (t) => {
    const tail = [entry(2, 3), changed(3, 3, change), entry(4, 3)];
    const { kept, conf: after, registry } = apply(loaded(conf('abc'), tail, 2), conf('abc'));
    t.deepEqual(
      kept.map(({ index }) => index),
      [2],
    );
    t.deepEqual(after, conf('a'));
    t.false(registry.wasRemoved(raftId('a')));
  });
}

test('forcedBatch() handles a log that contains only a snapshot', (t) => {
  const { batch } = apply(loaded(conf('a'), [], 0), conf('a'));
  t.is(batch.entries[0]?.index, 2);
});
