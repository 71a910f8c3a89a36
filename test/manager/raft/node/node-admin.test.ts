import test from 'ava';
import { EMPTY_CONF } from '../../../../manager/raft/core/conf-change.ts';
import type {
  ConfChange,
  ConfTransition,
  DropReason,
  Entry,
  ProgressView,
  ProposeResult,
  RaftId,
  RaftStatus,
  Role,
  TransferResult,
} from '../../../../manager/raft/core/types.ts';
import { MemberRegistry } from '../../../../manager/raft/node/members.ts';
import { NodeAdmin } from '../../../../manager/raft/node/node-admin.ts';
import type { FromNode } from '../../../../manager/raft/node/protocol.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { id, member } from '../member-ids.ts';

/** A fake core whose state the test sets. It records the calls that it receives. */
class Core {
  role: Role = 'leader';
  term = 2;
  leader: RaftId | undefined = id('a');
  voters = 'abc';
  learners = '';
  lastIndex = 100;
  progress: Partial<Record<string, Partial<ProgressView>>> = {};
  refuses: DropReason | undefined;
  transfers: TransferResult = { kind: 'started' };
  readonly asked: string[] = [];

  status(): RaftStatus {
    const ids = (letters: string) => [...letters].map(id);
    return partialFake<RaftStatus>({
      id: id('a'),
      role: this.role,
      term: this.term,
      leader: this.leader,
      lastIndex: this.lastIndex,
      confState: { ...EMPTY_CONF, voters: ids(this.voters), learners: ids(this.learners) },
      progress: [...this.voters, ...this.learners].map((letter) => ({
        id: id(letter),
        learner: this.learners.includes(letter),
        state: 'replicate',
        match: this.lastIndex,
        next: this.lastIndex + 1,
        recentActive: true,
        inflight: 0,
        ...this.progress[letter],
      })),
    });
  }
  proposeConfChange(transition: ConfTransition): ProposeResult {
    const { kind, id: of } = transition as ConfChange;
    this.asked.push(`${kind} ${of[0]}`);
    if (this.refuses !== undefined) return { kind: 'dropped', reason: this.refuses };
    this.lastIndex++;
    return { kind: 'accepted', term: this.term, first: this.lastIndex, last: this.lastIndex };
  }
  transferLeadership(to: RaftId): TransferResult {
    this.asked.push(`transfer ${to[0]}`);
    return this.transfers;
  }
}

class World {
  readonly core = new Core();
  readonly registry = new MemberRegistry();
  readonly posted: FromNode[] = [];
  active = 'abcd';
  readonly admin = new NodeAdmin({
    raft: this.core,
    registry: this.registry,
    post: (event) => this.posted.push(event),
    notLeader: () => ({ code: 'not-leader', message: 'elsewhere', leader: 'node-b' }),
    isActive: (of) => this.active.includes(of[0] ?? '-'),
    electionTicks: 10,
  });
  constructor() {
    const members = [...'abcd'].map(member);
    this.registry.reset(1, EMPTY_CONF, { members, removed: [id('x')] });
  }
  /** Summarizes the posted events, such as `done 1` or `failed-precondition 2`. */
  get told(): string[] {
    return this.posted.map((event) =>
      event.kind === 'failed'
        ? `${event.error.code} ${event.firstId}`
        : `${event.kind} ${'id' in event ? event.id : ''}`,
    );
  }
  get why(): string {
    const last = this.posted.at(-1);
    return last?.kind === 'failed' ? last.error.message : '';
  }
  applied(index = this.core.lastIndex): void {
    this.admin.applied({ index } as Entry);
  }
}

test('a new member is added as a learner, and the request completes when the change is applied', (t) => {
  const world = new World();
  world.admin.add(1, member('d'));
  t.deepEqual(world.core.asked, ['add-learner d']);
  world.applied(world.core.lastIndex - 1);
  t.deepEqual(world.told, [], 'another entry');
  world.applied();
  t.deepEqual(world.told, ['done 1']);
});

test('adding an existing member is a no-op at the same address and updates a different address', (t) => {
  const world = new World();
  world.admin.add(1, member('b'));
  t.deepEqual([world.core.asked, world.told], [[], ['done 1']]);
  world.admin.add(2, { ...member('b'), raftAddress: 'elsewhere:7946' });
  t.deepEqual(world.core.asked, ['add-voter b']);
});

test('a removed id or a member without an address cannot be added', (t) => {
  const world = new World();
  world.admin.add(1, member('x'));
  t.regex(world.why, /was removed: the manager must rejoin with a new ID/);
  world.admin.add(2, { ...member('d'), raftAddress: 'nowhere' });
  t.regex(world.why, /not host:port/);
  t.deepEqual(world.told, ['failed-precondition 1', 'failed-precondition 2']);
  t.deepEqual(world.core.asked, []);
});

for (const [voters, active, removed, allowed] of [
  ['abc', 'abc', 'c', true],
  ['abc', 'ab', 'c', true], // The unreachable member is removed.
  ['abc', 'ac', 'c', false], // a and b would remain, and b is unreachable.
  ['abc', 'a', 'c', false],
  ['abcd', 'abd', 'd', true], // Two of the remaining three are reachable.
  ['abcd', 'ad', 'd', false],
  ['ab', 'a', 'b', true], // The leader continues alone.
] as const) {
  const what = `of ${voters}, heard ${active}, ${removed} ${allowed ? 'may' : 'may not'} go`;
  test(`a removal is rejected if the remaining members would have no quorum: ${what}`, (t) => {
    const world = new World();
    world.core.voters = voters;
    world.active = active.replace('a', ''); // A member does not list itself as active.
    world.admin.remove(1, id(removed));
    t.deepEqual(world.core.asked, allowed ? [`remove ${removed}`] : []);
    t.deepEqual(world.told, allowed ? [] : ['failed-precondition 1']);
    if (!allowed) t.regex(world.why, /can be reached, \d are needed/);
  });
}

test('removing a learner or a non-member always succeeds', (t) => {
  const world = new World();
  world.core.learners = 'd';
  world.active = '';
  world.admin.remove(1, id('d'));
  t.deepEqual(world.core.asked, ['remove d']);
  world.applied();
  world.admin.remove(2, id('x'));
  t.deepEqual(world.told, ['done 1', 'done 2']);
});

test('a leader cannot be removed before it transfers leadership, and the last member never can', (t) => {
  const world = new World();
  world.admin.remove(1, id('a'));
  t.regex(world.why, /transfer leadership first/);
  world.core.voters = 'a';
  world.admin.remove(2, id('a'));
  t.regex(world.why, /the last manager/);
  t.deepEqual(world.core.asked, []);
});

test('admin requests run one at a time and wait a bounded time for pending changes', (t) => {
  const world = new World();
  world.admin.add(1, member('d'));
  world.admin.remove(2, id('c'));
  t.deepEqual(world.core.asked, ['add-learner d']);
  world.applied();
  world.admin.tick();
  t.deepEqual(world.core.asked, ['add-learner d', 'remove c']);
  world.applied();
  world.core.refuses = 'not-committed-in-term';
  world.admin.remove(3, id('b'));
  for (let i = 0; i < 48; i++) world.admin.tick();
  t.deepEqual(world.told, ['done 1', 'done 2']);
  for (let i = 0; i < 3; i++) world.admin.tick();
  t.deepEqual(world.told, ['done 1', 'done 2', 'unavailable 3']);
});

test('on losing leadership, proposed changes have an unknown outcome and queued ones fail', (t) => {
  const world = new World();
  world.admin.add(1, member('d'));
  world.admin.remove(2, id('c'));
  world.core.role = 'follower';
  world.core.leader = id('b');
  world.admin.roleChanged();
  t.deepEqual(world.told, ['unknown-outcome 1', 'not-leader 2']);
  world.applied();
  t.is(world.told.length, 2, 'each is told once');
  world.admin.add(3, member('d'));
  world.admin.transfer(4, undefined);
  t.deepEqual(world.told.slice(2), ['not-leader 3', 'not-leader 4']);
});

test('a change proposed in an earlier term has an unknown outcome, even if the node leads again', (t) => {
  const world = new World();
  world.admin.add(1, member('d'));
  world.admin.roleChanged();
  t.deepEqual(world.told, [], 'it leads on');
  world.core.term = 4;
  world.admin.roleChanged();
  t.deepEqual(world.told, ['unknown-outcome 1']);
});

test('a learner is promoted when it is replicating, active and caught up, and no change is pending', (t) => {
  const world = new World();
  const { core } = world;
  core.learners = 'd';
  core.lastIndex = 10_000;
  const promotes = (
    progress: Partial<ProgressView>,
    more: { active?: string; role?: Role } = {},
  ): boolean => {
    core.progress = { d: progress };
    world.active = more.active ?? 'bcd';
    core.role = more.role ?? 'leader';
    const before = core.asked.length;
    world.admin.tick();
    return core.asked.length > before;
  };
  t.false(promotes({ match: 1 }));
  t.false(promotes({ match: 9_999, state: 'snapshot' }));
  t.false(promotes({ match: 9_999, state: 'probe' }));
  t.false(promotes({ match: 9_999 }, { active: 'bc' }), 'a voter that is not there would cost');
  t.false(promotes({ match: 9_999 }, { role: 'follower' }));
  t.true(promotes({ match: 9_999 }));
  t.false(promotes({ match: 9_999 }), 'it is being promoted');
  world.applied();
  t.deepEqual(world.told, [], 'nobody ordered it');
  t.deepEqual(core.asked, ['add-voter d']);
});

test('leadership goes to the active voter with the longest log', (t) => {
  const world = new World();
  const to = (active: string, progress: Core['progress'] = {}) => {
    world.active = active;
    world.core.progress = progress;
    world.admin.transfer(1, undefined);
    return world.core.asked.splice(0)[0];
  };
  world.core.learners = 'd';
  t.is(to('bcd', { b: { match: 90 }, c: { match: 95 } }), 'transfer c');
  t.is(to('bd', { b: { match: 90 }, c: { match: 95 } }), 'transfer b');
  t.is(to('bcd'), 'transfer b', 'of equals lower node ID');
  t.is(to('d'), undefined);
  t.regex(world.why, /no other voting member can be reached/);
});

test('a transfer succeeds when another member leads, and fails on a timeout', (t) => {
  const world = new World();
  world.admin.transfer(1, id('b'));
  world.core.role = 'follower';
  world.core.leader = undefined;
  world.admin.roleChanged();
  t.deepEqual(world.told, []);
  world.core.leader = id('b');
  world.admin.roleChanged();
  t.deepEqual(world.told, ['done 1']);
  world.core.role = 'leader';
  world.admin.transfer(2, id('b'));
  for (let i = 0; i < 20; i++) world.admin.tick();
  t.deepEqual(world.told, ['done 1', 'unavailable 2']);
  world.core.transfers = { kind: 'refused', reason: 'not-a-voter' };
  world.admin.transfer(3, id('d'));
  world.core.transfers = { kind: 'refused', reason: 'is-self' };
  world.admin.transfer(4, id('a'));
  t.deepEqual(world.told.slice(2), ['failed-precondition 3', 'done 4']);
});
