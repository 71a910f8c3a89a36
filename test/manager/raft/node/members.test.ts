import test from 'ava';
import { hasCaughtUp } from '../../../../manager/raft/core/caught-up.ts';
import { changeConf, EMPTY_CONF } from '../../../../manager/raft/core/conf-change.ts';
import { encodeConfChange } from '../../../../manager/raft/core/conf-codec.ts';
import type {
  ConfChange,
  ConfState,
  ConfTransition,
  Entry,
} from '../../../../manager/raft/core/types.ts';
import {
  decodeDirectory,
  decodeMember,
  encodeDirectory,
  encodeMember,
  MemberRegistry,
  reachable,
} from '../../../../manager/raft/node/members.ts';
import { id, member } from '../member-ids.ts';

const change = (index: number, kind: ConfChange['kind'], letter: string): Entry => ({
  index,
  term: 1,
  type: 'conf-change',
  data: encodeConfChange({
    kind,
    id: id(letter),
    context: kind === 'remove' ? new Uint8Array(0) : encodeMember(member(letter)),
  }),
});

function begin(): { registry: MemberRegistry; conf: ConfState; add: (entry: Entry) => void } {
  const registry = new MemberRegistry();
  const state = {
    registry,
    conf: { ...EMPTY_CONF, voters: [id('a')] } as ConfState,
    add: (entry: Entry) => {
      const [kind, letter] = parts.get(entry.index) ?? ['remove', 'x'];
      state.conf = changeConf(state.conf, {
        kind: kind as ConfChange['kind'],
        id: id(letter),
        context: new Uint8Array(0),
      });
      registry.apply(entry, state.conf);
    },
  };
  registry.reset(1, state.conf, { members: [member('a')], removed: [] });
  return state;
}
const parts = new Map<number, [string, string]>([
  [3, ['add-learner', 'b']],
  [5, ['add-voter', 'b']],
  [8, ['add-learner', 'c']],
  [9, ['remove', 'b']],
]);
const entries = [...parts].map(([index, [kind, letter]]) =>
  change(index, kind as ConfChange['kind'], letter),
);

test('members and directories round-trip', (t) => {
  t.deepEqual(decodeMember(encodeMember(member('a'))), member('a'));
  t.is(decodeMember(new Uint8Array(0)), undefined);
  const directory = { members: [member('a'), member('b')], removed: [id('c')] };
  t.deepEqual(decodeDirectory(encodeDirectory(directory)), directory);
});

test('the registry returns the membership as of any index', (t) => {
  const { registry, add } = begin();
  for (const entry of entries) add(entry);
  const names = (index: number) => {
    const { confState, directory } = registry.asOf(index);
    return [
      confState.voters.map((one) => one[0]).join(''),
      confState.learners.map((one) => one[0]).join(''),
      directory.members.map((one) => one.raftId[0]).join(''),
      directory.removed.map((one) => one[0]).join(''),
    ];
  };
  t.deepEqual(names(2), ['a', '', 'a', '']);
  t.deepEqual(names(4), ['a', 'b', 'ab', '']);
  t.deepEqual(names(8), ['ab', 'c', 'abc', '']);
  t.deepEqual(names(100), ['a', 'c', 'ac', 'b']);
  t.true(registry.wasRemoved(id('b')));
  t.false(registry.wasRemoved(id('c')));
});

test('a member with an unknown address is still listed', (t) => {
  const { registry } = begin();
  const listed = registry.of({ ...EMPTY_CONF, voters: [id('a'), id('z')] });
  t.deepEqual(
    listed.map(({ raftId, nodeId }) => [raftId, nodeId]),
    [
      [id('a'), 'node-a'],
      [id('z'), ''],
    ],
  );
});

test('members that the log tail is about to add are also reachable', (t) => {
  const { registry } = begin();
  const known = reachable(registry, entries);
  t.deepEqual([...known.keys()], [id('a'), id('b'), id('c')]);
});

test('a learner is promoted when it is near the end of the log', (t) => {
  t.true(hasCaughtUp(0, 10), 'a short log counts as caught up: what is missing is a moment');
  t.false(hasCaughtUp(0, 100));
  t.true(hasCaughtUp(95, 100));
  t.true(hasCaughtUp(9_500, 10_000));
  t.false(hasCaughtUp(98_000, 100_000), 'nine tenths of a long log is too far away');
});

test('a voter dropped by a joint change is removed only when the joint configuration is left', (t) => {
  const { registry } = begin();
  const none = new Uint8Array(0);
  const changes: ConfChange[] = [
    { kind: 'add-voter', id: id('b'), context: encodeMember(member('b')) },
    { kind: 'remove', id: id('a'), context: none },
  ];
  const enter = { kind: 'enter-joint', changes, autoLeave: true } as const;
  const leave = { kind: 'leave-joint' } as const;
  const asEntry = (index: number, transition: ConfTransition): Entry => ({
    index,
    term: 1,
    type: 'conf-change',
    data: encodeConfChange(transition),
  });
  const joint = changeConf({ ...EMPTY_CONF, voters: [id('a')] }, enter);
  t.deepEqual(registry.apply(asEntry(3, enter), joint), []);
  t.deepEqual(registry.get(id('a')), member('a'), 'it is needed still');
  t.deepEqual(registry.apply(asEntry(4, leave), changeConf(joint, leave)), [id('a')]);
  t.true(registry.wasRemoved(id('a')));
  t.is(registry.get(id('a')), undefined);
});
