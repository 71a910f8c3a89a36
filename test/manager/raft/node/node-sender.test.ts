import test from 'ava';
import { EMPTY_CONF } from '../../../../manager/raft/core/conf-change.ts';
import type { HeartbeatReply, Message, RaftId } from '../../../../manager/raft/core/types.ts';
import { NodeSender } from '../../../../manager/raft/node/node-sender.ts';
import type { NodeStorage, PeerTransport } from '../../../../manager/raft/node/ports.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { partialFake } from '../../../support/partial-fake.ts';

const HEARTBEAT_MS = 300;

function world() {
  const clock = new ManualClock();
  const sent: Message[] = [];
  const transport = { send: (message: Message) => sent.push(message), flush: () => undefined };
  const sender = new NodeSender({
    clock,
    transport: partialFake<PeerTransport>(transport),
    storage: partialFake<NodeStorage>({}),
    heartbeatMs: HEARTBEAT_MS,
    confState: () => EMPTY_CONF,
    snapshotEnded: () => undefined,
    snapshotGone: () => undefined,
    snapshotDamaged: () => undefined,
  });
  const answer = async (changes: Partial<HeartbeatReply> = {}, others: readonly Message[] = []) => {
    await clock.advance(HEARTBEAT_MS);
    sender.send([...others, { ...REPLY, ...changes }]);
  };
  return { clock, sender, sent, answer };
}

const REPLY: HeartbeatReply = {
  type: 'heartbeat-reply',
  from: 'a' as RaftId,
  to: 'b' as RaftId,
  term: 3,
  readSeq: 7,
};

test('only every second heartbeat of an idle leader is answered', async (t) => {
  const { sent, answer } = world();
  for (let beat = 0; beat < 10; beat++) await answer();
  t.is(sent.length, 5);
});

test('a heartbeat response is always sent for a pending read or to a new leader', async (t) => {
  const { sent, answer } = world();
  for (let readSeq = 1; readSeq <= 4; readSeq++) await answer({ readSeq });
  await answer({ term: 4 });
  await answer({ term: 4, to: 'c' as RaftId });
  t.is(sent.length, 6);
});

test('after any other message the next heartbeat is answered', async (t) => {
  const { sent, answer } = world();
  const accepted = { index: 9, rejected: false, hintIndex: 0, hintTerm: 0 };
  const appended: Message = { ...REPLY, type: 'append-reply', ...accepted };
  await answer();
  await answer({}, [appended]);
  await answer();
  t.is(sent.length, 4);
});

test('during sustained writes, the commit index waits for the next append', async (t) => {
  const { clock, sender, sent } = world();
  const { from, to, term } = REPLY;
  const append = { type: 'append', from, to, term, prevIndex: 0, prevTerm: 0, commit: 0 } as const;
  const entries = [{ index: 1, term, type: 'normal', data: Uint8Array.of(1) }] as const;
  const messagesOfWrite = async (pauseMs: number) => {
    sent.length = 0;
    sender.send([{ ...append, entries }]);
    sender.send([{ ...append, entries: [] }]);
    await clock.advance(pauseMs);
    return sent.length;
  };
  for (let i = 0; i < 32; i++) t.is(await messagesOfWrite(10), 2);
  t.is(await messagesOfWrite(10), 1);
  t.is(await messagesOfWrite(500), 2, 'the last commit index is sent by itself');
  t.is(await messagesOfWrite(10), 2);
});
