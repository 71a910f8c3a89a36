import test from 'ava';
import { EMPTY_CONF } from '../../../../manager/raft/core/conf-change.ts';
import type { Message, RaftId } from '../../../../manager/raft/core/types.ts';
import { ReadRounds } from '../../../../manager/raft/node/read-rounds.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const WINDOW_MS = 50;
const LEADER = 'a' as RaftId;

/** Each letter of `followers` and `learners` is one member. */
function world(followers = 'bc', learners = '') {
  const clock = new ManualClock();
  const ids = (names: string) => [...names] as RaftId[];
  const receivers = (messages: readonly Message[]) => messages.map(({ to }) => to).join('');
  const late: string[] = [];
  const rounds = new ReadRounds({
    clock,
    windowMs: WINDOW_MS,
    confState: () => ({ ...EMPTY_CONF, voters: ids(`a${followers}`), learners: ids(learners) }),
    send: (messages) => late.push(receivers(messages)),
  });
  /** Starts a round and returns the members that receive it immediately. */
  const round = (readSeq: number, term = 1) => {
    const heartbeat = { type: 'heartbeat', from: LEADER, term, commit: 0, readSeq } as const;
    return receivers(rounds.select(ids(followers + learners).map((to) => ({ ...heartbeat, to }))));
  };
  const reply = (names: string, readSeq: number, term = 1) => {
    for (const from of ids(names)) {
      rounds.replied({ type: 'heartbeat-reply', from, to: LEADER, term, readSeq });
    }
  };
  return { clock, rounds, late, round, reply };
}

for (const [followers, learners, order, fastest] of [
  ['bc', '', 'cb', 'c'],
  ['bcde', '', 'ebdc', 'be'],
  ['bc', 'l', 'clb', 'c'],
] as const) {
  test(`rounds go to ${fastest} after replies in the order ${order}`, async (t) => {
    const { clock, late, round, reply } = world(followers, learners);
    t.is(round(1), followers + learners);
    reply(order, 1);
    t.is(round(2), fastest);
    reply(fastest, 2);
    await clock.advance(WINDOW_MS);
    t.deepEqual(late, []);
    t.is(round(3), followers + learners, 'the window has ended');
  });
}

test('an unconfirmed round goes to the other members, and the fastest quorum changes', async (t) => {
  const { clock, late, round, reply } = world();
  round(1);
  reply('bc', 1);
  t.is(round(2), 'b');
  await clock.advance(2);
  t.is(round(3), 'b');
  reply('b', 2);
  await clock.advance(1);
  t.deepEqual(late, ['c'], 'a later round does not postpone the fallback');
  reply('c', 3);
  t.is(round(4), 'c');
});

test('all members receive periodic heartbeats, and rounds until a quorum has replied', (t) => {
  const { round, reply } = world();
  t.deepEqual([round(1), round(2)], ['bc', 'bc']);
  reply('b', 2);
  t.deepEqual([round(2), round(3)], ['bc', 'b']);
});

test('a new term starts with a full round, and a reset cancels the fallback', async (t) => {
  const { clock, rounds, late, round, reply } = world();
  round(1);
  reply('b', 1);
  t.is(round(2, 2), 'bc');
  reply('b', 2, 1);
  reply('c', 2, 2);
  t.is(round(3, 2), 'c');
  rounds.reset();
  await clock.advance(WINDOW_MS);
  t.deepEqual(late, []);
});
