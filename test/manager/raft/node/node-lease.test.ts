import test from 'ava';
import { ReadLease } from '../../../../manager/raft/client/read-lease.ts';
import type { Message, Ready, SoftState } from '../../../../manager/raft/core/types.ts';
import { NodeLease } from '../../../../manager/raft/node/node-lease.ts';
import { id } from '../member-ids.ts';

const LEASE_MS = 100;
const ENVELOPE = { from: id('b'), to: id('a'), term: 2 };
const HEARTBEAT: Message = { ...ENVELOPE, type: 'heartbeat', commit: 0, readSeq: 1 };
const LEADER: SoftState = { role: 'leader', leader: id('a'), term: 2 };
const EMPTY_READY: Ready = {
  softState: undefined,
  hardState: undefined,
  snapshot: undefined,
  entries: [],
  mustSync: false,
  committedEntries: [],
  messages: [],
  messagesAfterSync: [],
  readStates: [],
  droppedReads: [],
  forwarded: [],
};

function vote(transfer = false): Message {
  return { ...ENVELOPE, type: 'vote', term: 3, lastIndex: 9, lastTerm: 2, transfer };
}

function world(storedTerm = 0) {
  const time = { monotonicMs: 0, wallMs: 0 };
  const clock = { monotonicMs: () => time.monotonicMs, now: () => time.wallMs };
  const state = { epoch: 0, commitIndex: 0 };
  const hardState = { term: storedTerm, vote: undefined, commit: 0 };
  const node = new NodeLease({ clock, state, leaseMs: LEASE_MS, hardState });
  const client = new ReadLease(clock, state);
  const publish = (ready: Partial<Ready>) => node.publish({ ...EMPTY_READY, ...ready });
  /** Confirms a read after `roundTripMs`. */
  const read = (roundTripMs = 0) => {
    const start = client.start();
    time.monotonicMs += roundTripMs;
    const grant = node.grant();
    if (grant !== undefined) client.granted(start, grant);
  };
  return { time, node, client, publish, read };
}

function leaseholder() {
  const made = world();
  made.publish({ softState: LEADER });
  made.read();
  return made;
}

test('only a leader gets a lease, which starts when the read was requested', (t) => {
  const { time, client, publish, read } = world();
  read();
  t.false(client.covers(0));
  publish({ softState: LEADER });
  read(LEASE_MS - 1);
  t.true(client.covers(0));
  time.monotonicMs += 1;
  t.false(client.covers(0));
});

test('a lease expires during a suspend, which only the wall clock measures', (t) => {
  const { time, client } = leaseholder();
  time.wallMs += LEASE_MS;
  t.false(client.covers(0));
});

test('a lease does not cover a state that lacks a committed entry', (t) => {
  const { client, publish } = leaseholder();
  publish({ hardState: { term: 2, vote: undefined, commit: 5 } });
  t.false(client.covers(4));
  t.true(client.covers(5));
});

test('a lease ends with its term, even if the node is elected again', (t) => {
  const { client, publish } = leaseholder();
  publish({ softState: { role: 'follower', leader: undefined, term: 3 } });
  t.false(client.covers(0));
  publish({ softState: { ...LEADER, term: 4 } });
  t.false(client.covers(0));
});

test('a leadership transfer ends leases for the rest of the term', (t) => {
  const { client, publish, read } = leaseholder();
  publish({ messages: [{ ...ENVELOPE, type: 'timeout-now' }] });
  t.false(client.covers(0));
  read();
  t.false(client.covers(0));
});

test('a read that an older version may have confirmed earns no lease', (t) => {
  const { time, node, client, publish, read } = world();
  publish({ softState: LEADER });
  node.suspend();
  read(LEASE_MS - 1);
  t.false(client.covers(0));
  time.monotonicMs += 1;
  read();
  t.true(client.covers(0));
});

test('after a heartbeat, a member neither grants nor requests votes, except for a transfer', (t) => {
  const { time, node } = world();
  t.true(node.admits(vote()));
  t.true(node.admits(HEARTBEAT));
  time.monotonicMs += 2 * LEASE_MS - 1;
  t.false(node.admits(vote()));
  t.true(node.admits(vote(true)));
  t.deepEqual(node.sendable([vote(), vote(true)]), [vote(true)]);
  time.monotonicMs += 1;
  t.true(node.admits(vote()));
  t.deepEqual(node.sendable([vote()]), [vote()]);
});

test('a restarted member keeps a promise that it may have made, but makes none to a stale leader', (t) => {
  const { time, node } = world(3);
  t.false(node.admits(vote()));
  time.monotonicMs += 2 * LEASE_MS;
  node.admits(HEARTBEAT);
  t.true(node.admits(vote()));
});
