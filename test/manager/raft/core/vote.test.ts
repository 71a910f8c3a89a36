import test from 'ava';
import type { VoteRequest } from '../../../../manager/raft/core/types.ts';
import { decideVote, type VoteDecision, type Voter } from '../../../../manager/raft/core/vote.ts';
import { raftId } from '../group.ts';

const A = raftId('a');
const B = raftId('b');
const C = raftId('c');
/** A voter in term 5 that has no leader, has not voted, and whose log is not ahead of the candidate's. */
const VOTER: Voter = {
  term: 5,
  vote: undefined,
  leader: undefined,
  inLease: false,
  upToDate: true,
};
const REQUEST: VoteRequest = {
  type: 'vote',
  from: A,
  to: C,
  term: 6,
  lastIndex: 9,
  lastTerm: 5,
  transfer: false,
};

const table: [what: string, Partial<Voter>, Partial<VoteRequest>, VoteDecision][] = [
  ['grants a vote in a new term', {}, {}, 'grant'],
  ['grants a vote in its current term if it has not voted', {}, { term: 5 }, 'grant'],
  [
    'grants a vote again to the same candidate, whose response may be lost',
    { vote: A },
    { term: 5 },
    'grant',
  ],
  ['rejects a second candidate in the same term', { vote: B }, { term: 5 }, 'refuse'],
  ['rejects a candidate when the term has a leader', { leader: B }, { term: 5 }, 'refuse'],
  ['can vote again in a new term', { vote: B, leader: B }, {}, 'grant'],
  ['rejects a candidate whose log lacks entries', { upToDate: false }, {}, 'refuse'],
  ['rejects an old term, so that the candidate receives the new one', {}, { term: 4 }, 'refuse'],
  ['ignores a newer term while a leader is active', { leader: B, inLease: true }, {}, 'ignore'],
  [
    'accepts a campaign that a leadership transfer started',
    { leader: B, inLease: true },
    { transfer: true },
    'grant',
  ],
  ['grants a pre-vote regardless of its own vote', { vote: B }, { type: 'pre-vote' }, 'grant'],
  [
    'rejects a pre-vote for a log that lacks entries',
    { upToDate: false },
    { type: 'pre-vote' },
    'refuse',
  ],
  [
    'ignores a pre-vote while a leader is active',
    { leader: B, inLease: true },
    { type: 'pre-vote' },
    'ignore',
  ],
];
for (const [what, voter, request, verdict] of table) {
  test(`a voter ${what}`, (t) => {
    t.is(decideVote({ ...VOTER, ...voter }, { ...REQUEST, ...request }), verdict);
  });
}
