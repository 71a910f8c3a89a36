import type { RaftId, VoteRequest } from './types.ts';

/** The voter's state when a vote or pre-vote request arrives. */
export type Voter = Readonly<{
  term: number;
  vote: RaftId | undefined;
  leader: RaftId | undefined;
  /** True if CheckQuorum is enabled and a leader was active less than an election timeout ago. */
  inLease: boolean;
  /** True if the candidate's log is at least as up to date as the voter's (section 5.4.1). */
  upToDate: boolean;
}>;
/** `ignore` sends no reply and keeps the term, as if the request had been lost. */
export type VoteDecision = 'grant' | 'refuse' | 'ignore';

/**
 * Decides how to respond to a vote or pre-vote request.
 * - A node votes for one candidate per term. It repeats that vote, in case the first reply was lost.
 * - Learners follow the same rules, because they may have been promoted without having applied it.
 * - While a leader is active, requests with a higher term are ignored (4.2.3), so that a partitioned or removed member
 *   cannot disrupt it. Campaigns for a leadership transfer are exempt.
 * - A pre-vote is not binding and can be granted to several candidates in the same term (9.6).
 */
export function decideVote(voter: Voter, request: VoteRequest): VoteDecision {
  const above = request.term > voter.term;
  if (above && voter.inLease && !request.transfer) return 'ignore';
  // Reply to a stale candidate so that it gets the current term. Otherwise it would retry forever.
  if (request.term < voter.term) return 'refuse';
  const free =
    above ||
    voter.vote === request.from ||
    (voter.vote === undefined && voter.leader === undefined);
  return free && voter.upToDate ? 'grant' : 'refuse';
}
