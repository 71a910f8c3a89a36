import type { Random } from '../../../shared/random.ts';
import { unreachable } from '../../../shared/unreachable.ts';
import { Election } from './election.ts';
import { Follower, OLD_TERM } from './follower.ts';
import { invariantViolation, LostEntriesError } from './invariant.ts';
import { Leadership } from './leadership.ts';
import type { RaftLog } from './log.ts';
import type { Membership } from './membership.ts';
import { comesFromLeader, isGrantedPreVote, isVoteRequest, Messenger } from './messenger.ts';
import type { Output } from './output.ts';
import { Requests } from './requests.ts';
import type {
  ForwardResult,
  HardState,
  Message,
  RaftId,
  RaftOptions,
  Role,
  VoteReply,
  VoteRequest,
} from './types.ts';
import { decideVote } from './vote.ts';

/**
 * Manages a member's term, role and elections, and dispatches incoming messages. Leader-only state is in `Leadership`,
 * which exists exactly while the role is `leader`.
 */
export class Roles {
  readonly #id: RaftId;
  readonly #options: RaftOptions;
  readonly #log: RaftLog;
  readonly #membership: Membership;
  readonly #output: Output;
  readonly #election: Election;
  readonly #requests: Requests;
  readonly #messenger: Messenger;
  readonly #follower: Follower;
  #term: number;
  #vote: RaftId | undefined;
  #role: Role = 'follower';
  #leader: RaftId | undefined;
  #leadership: Leadership | undefined;
  /** Set from the start of a campaign until a `Ready` picks up this node's own vote for writing. */
  #ownVoteTerm: number | undefined;
  /**
   * Number of ticks after a start in lease mode during which this node grants no votes. The node may have acknowledged
   * a leader's lease before it restarted.
   */
  #silentTicks: number;

  constructor(
    options: RaftOptions,
    random: Random,
    { term, vote }: HardState,
    log: RaftLog,
    membership: Membership,
    output: Output,
  ) {
    this.#id = options.id;
    this.#options = options;
    this.#log = log;
    this.#membership = membership;
    this.#output = output;
    this.#election = new Election(options.electionTicks, random);
    this.#messenger = new Messenger(options.id, log, output);
    this.#follower = new Follower(log, membership, this.#messenger);
    this.#requests = new Requests(options, random, output, this.#messenger);
    this.#term = term;
    this.#vote = vote;
    this.#silentTicks = options.readMode === 'lease' ? options.electionTicks : 0;
  }

  get term(): number {
    return this.#term;
  }
  get vote(): RaftId | undefined {
    return this.#vote;
  }
  get role(): Role {
    return this.#role;
  }
  get leader(): RaftId | undefined {
    return this.#leader;
  }
  get leadership(): Leadership | undefined {
    return this.#leadership;
  }
  get ticksSinceLeader(): number {
    return this.#leadership === undefined ? this.#election.elapsed : 0;
  }

  // ---- Ticks: run the election timer ----

  tick(): void {
    if (this.#silentTicks > 0) this.#silentTicks--;
    if (this.#leadership !== undefined) {
      if (!this.#leadership.tick()) this.#becomeFollower(this.#term, undefined);
      return;
    }
    this.#requests.asked.tick();
    this.#election.tick();
    if (this.#election.isDue()) {
      this.#election.restart();
      // Clear the leader even if this node cannot campaign. Otherwise the restarted timer would make the silent leader
      // look active, and this node would ignore other candidates.
      this.#setLeader(undefined);
      this.#campaignIfEligible();
    }
  }

  dueTick(): number {
    if (this.#leadership !== undefined) return this.#leadership.dueTick();
    return this.#requests.asked.isWaiting ? 1 : this.#election.dueTick();
  }

  forgetLeader(): void {
    if (this.#role !== 'follower' || this.#options.readMode === 'lease') return;
    this.#setLeader(undefined); // the election timer keeps running
  }

  campaign(): void {
    const { readMode } = this.#options;
    // The current leader may be serving reads under a lease that this node acknowledged.
    if (readMode === 'lease' && (this.#inLease() || this.#silentTicks > 0)) return;
    this.#campaignIfEligible();
  }

  // ---- Elections: campaign, count votes and change roles ----

  /** Starts a campaign if this node is eligible. */
  #campaignIfEligible(): void {
    if (this.#role === 'leader' || !this.#canCampaign()) return;
    if (this.#options.preVote) this.#requestPreVotes();
    else this.#requestVotes(false);
  }

  #canCampaign(): boolean {
    return (
      this.#membership.isVoter() &&
      this.#log.unstableSnapshot() === undefined &&
      this.#membership.isCurrent(this.#log)
    );
  }

  #requestPreVotes(): void {
    this.#role = 'pre-candidate';
    this.#setLeader(undefined);
    this.#beginCampaign();
    if (this.#election.record(this.#id, true, this.#membership.conf) === 'won')
      this.#requestVotes(false);
    else this.#messenger.requestVotes('pre-vote', this.#term + 1, false, this.#membership.conf);
  }

  #requestVotes(transfer: boolean): void {
    this.#role = 'candidate';
    this.#setTerm(this.#term + 1);
    this.#setLeader(undefined);
    this.#vote = this.#id;
    // advance() counts this vote once it is on disk. The vote requests also wait for the sync.
    this.#ownVoteTerm = this.#term;
    this.#beginCampaign();
    this.#messenger.requestVotes('vote', this.#term, transfer, this.#membership.conf);
  }

  #beginCampaign(): void {
    this.#election.restart();
    this.#election.redraw();
    this.#election.clearVotes();
  }

  #countVote(from: RaftId, granted: boolean): void {
    switch (this.#election.record(from, granted, this.#membership.conf)) {
      case 'pending':
        break;
      case 'lost':
        // Keep the term, because a rejection may come from a member that is only one election ahead.
        this.#becomeFollower(this.#term, undefined);
        break;
      case 'won':
        if (this.#role === 'pre-candidate') this.#requestVotes(false);
        else this.#becomeLeader();
        break;
    }
  }

  #becomeLeader(): void {
    this.#role = 'leader';
    this.#setLeader(this.#id);
    this.#leadership = new Leadership(
      this.#options,
      this.#term,
      this.#log,
      this.#membership.conf,
      this.#output,
    );
  }

  /**
   * Switches to the follower role. This restarts the election timer only if the node was the leader. In other cases the
   * caller decides.
   */
  #becomeFollower(term: number, leader: RaftId | undefined): void {
    const leadership = this.#leadership;
    if (leadership !== undefined) {
      this.#requests.leadershipEnded(leadership);
      this.#leadership = undefined;
      this.#election.restart();
    }
    this.#role = 'follower';
    this.#setTerm(term);
    this.#setLeader(leader);
  }

  #setTerm(term: number): void {
    if (term === this.#term) return;
    if (term < this.#term)
      throw invariantViolation(`the term would decrease from ${this.#term} to ${term}`);
    this.#term = term;
    this.#vote = undefined;
    this.#election.redraw();
    this.#requests.asked.leaderChanged();
  }

  #setLeader(leader: RaftId | undefined): void {
    if (leader === this.#leader) return;
    this.#leader = leader;
    this.#requests.asked.leaderChanged();
  }

  /** Reports whether the leader was active so recently that no other leader may be elected yet. */
  #inLease(): boolean {
    if (!this.#options.checkQuorum) return false;
    if (this.#leadership !== undefined) return true; // a leader checks its own quorum
    return this.#leader !== undefined && this.#election.withinShortestTimeout();
  }

  // ---- Incoming messages: check their term and dispatch them ----

  step(message: Message): void {
    if (message.to !== this.#id) return;
    // Handle vote requests first, because some of them must not advance the term.
    if (isVoteRequest(message)) {
      this.#onVoteRequest(message);
      return;
    }
    if (message.term < this.#term) {
      this.#onOldTerm(message);
      return;
    }
    if (message.term > this.#term && !isGrantedPreVote(message)) {
      // A heartbeat commits only what this member has acknowledged to its sender, and the term was synced before that.
      // The log can be long enough and still end with entries that the leader has since replaced.
      if (message.type === 'heartbeat' && message.commit > 0) {
        throw new LostEntriesError(
          `entry ${message.commit} is committed in term ${message.term} but the stored term is ${this.#term}`,
        );
      }
      this.#becomeFollower(message.term, comesFromLeader(message) ? message.from : undefined);
    }
    this.#dispatch(message);
  }

  #onVoteRequest(request: VoteRequest): void {
    const { from, term } = request;
    const decision = decideVote(
      {
        term: this.#term,
        vote: this.#vote,
        leader: this.#leader,
        inLease: this.#inLease() || this.#silentTicks > 0,
        upToDate: this.#log.isUpToDate(request.lastIndex, request.lastTerm),
      },
      request,
    );
    if (decision === 'ignore') return;
    const granted = decision === 'grant';
    if (request.type === 'pre-vote') {
      // A pre-vote changes no state, not even the term. A grant carries the requested term.
      this.#messenger.answerVote('pre-vote-reply', from, granted ? term : this.#term, granted);
      return;
    }
    if (term > this.#term) this.#becomeFollower(term, undefined);
    if (granted) {
      this.#vote = from;
      // Only a granted vote restarts the election timer. A rejection must not delay a better candidate.
      this.#election.restart();
    }
    this.#messenger.answerVote('vote-reply', from, this.#term, granted);
  }

  /**
   * Handles a message from an older term. A stale leader is sent the new term so that it steps down. The commit index
   * in an old vote reply is still used, because committed entries stay committed in every term.
   */
  #onOldTerm(message: Message): void {
    if (message.type === 'vote-reply' || message.type === 'pre-vote-reply') {
      this.#learnCommit(message);
      return;
    }
    if (!comesFromLeader(message)) return;
    this.#messenger.answerAppend(message.from, this.#term, OLD_TERM);
  }

  #dispatch(message: Exclude<Message, VoteRequest>): void {
    switch (message.type) {
      case 'append':
        this.#onLeaderContact(message.from);
        this.#follower.onAppend(message);
        break;
      case 'heartbeat':
        this.#onLeaderContact(message.from);
        this.#follower.onHeartbeat(message);
        break;
      case 'snapshot':
        this.#onLeaderContact(message.from);
        this.#follower.onSnapshot(message);
        break;
      case 'vote-reply':
      case 'pre-vote-reply':
        this.#onVoteReply(message);
        break;
      case 'append-reply':
        this.#leadership?.onAppendReply(message);
        break;
      case 'heartbeat-reply':
        this.#leadership?.onHeartbeatReply(message);
        break;
      case 'timeout-now':
        this.#onTimeoutNow(message.from);
        break;
      case 'read-index':
        this.#requests.onRead(message, this.#leadership);
        break;
      case 'read-index-reply':
        this.#requests.asked.onReadReply(message);
        break;
      case 'propose':
        this.#requests.onPropose(message, this);
        break;
      case 'propose-reply':
        this.#requests.asked.onProposeReply(message);
        break;
      default:
        unreachable(message);
    }
  }

  /** Records a message that only the leader of the current term can send. */
  #onLeaderContact(from: RaftId): void {
    if (this.#role === 'leader' || (this.#leader !== undefined && this.#leader !== from)) {
      throw invariantViolation(`two leaders in term ${this.#term}: ${this.#leader} and ${from}`);
    }
    if (this.#role !== 'follower' || this.#leader !== from) this.#becomeFollower(this.#term, from);
    this.#election.restart();
  }

  #onVoteReply(reply: VoteReply): void {
    const { from, granted, term, type } = reply;
    this.#learnCommit(reply);
    if (type === 'vote-reply') {
      if (this.#role === 'candidate') this.#countVote(from, granted);
    } else if (this.#role === 'pre-candidate' && (!granted || term === this.#term + 1)) {
      this.#countVote(from, granted);
    }
  }

  /**
   * Advances the commit index from a vote reply. This is safe because logs with the same index and term are identical
   * up to that entry. Otherwise, members that missed the commit of a removal could wait forever for the removed
   * member's vote. The removed member rejects them because its log is longer, but it can no longer campaign itself.
   */
  #learnCommit({ commit, commitTerm }: VoteReply): void {
    if (this.#leadership !== undefined || commit <= this.#log.commit) return;
    if (!this.#log.matches(commit, commitTerm)) return;
    this.#log.commitTo(commit);
    // Abandon the campaign if the set of voters may have changed.
    if (!this.#membership.isCurrent(this.#log)) this.#becomeFollower(this.#term, this.#leader);
  }

  /**
   * Campaigns immediately for a leadership transfer. The leader has given up its lease, so there is no need to wait for
   * it to expire.
   */
  #onTimeoutNow(from: RaftId): void {
    if (this.#role === 'leader' || this.#leader !== from || !this.#canCampaign()) return;
    this.#requestVotes(true);
  }

  // ---- Reads and proposals: serve them as the leader, or forward them to the leader ----

  readIndex(context: number): void {
    this.#requests.read(context, this);
  }

  forwardProposal(data: readonly Uint8Array[]): ForwardResult {
    return this.#requests.forward(data, this);
  }

  handedOut(index: number): void {
    this.#requests.asked.handedOut(index, this.#log);
  }

  // ---- Called by RaftCore: persist this node's own vote and apply membership changes ----

  /**
   * Returns the term in which this node voted for itself since the last call, if any. The caller must persist that
   * vote.
   */
  takeOwnVote(): number | undefined {
    const term = this.#ownVoteTerm;
    this.#ownVoteTerm = undefined;
    return term;
  }

  ownVotePersisted(term: number): void {
    if (term === this.#term && this.#role === 'candidate') this.#countVote(this.#id, true);
  }

  /** Called after a membership change has been applied. */
  membersChanged(): void {
    if (this.#membership.isVoter()) this.#leadership?.setConf(this.#membership.conf);
    // This node was removed or demoted. Step down so that the remaining voters can elect a leader.
    else if (this.#role !== 'follower') this.#becomeFollower(this.#term, undefined);
  }
}
