import type { Random } from '../../../shared/random.ts';
import type { LogView } from './durable-log.ts';
import { invariantViolation } from './invariant.ts';
import { RaftLog } from './log.ts';
import { Membership } from './membership.ts';
import { Output } from './output.ts';
import { ReadyContract } from './ready-contract.ts';
import { Roles } from './roles.ts';
import type {
  ConfState,
  ConfTransition,
  Entry,
  ForwardResult,
  HardState,
  Message,
  ProposeResult,
  Raft,
  RaftId,
  RaftOptions,
  RaftStatus,
  Ready,
  SnapshotMeta,
  SoftState,
  TransferResult,
} from './types.ts';

export type RaftStart = Readonly<{
  options: RaftOptions;
  random: Random;
  /** The log, initialized from the result of `DurableLog.load`. */
  log: LogView;
  hardState: HardState;
  /** The configuration as of `applied`, taken from the snapshot that the state was restored from. */
  confState: ConfState;
  /** Last index applied to the state machine, or 0 for a node without state. */
  applied: number;
}>;

/** Describes the data that the outstanding `Ready` writes to disk. */
type Outstanding = Readonly<{
  lastIndex: number;
  lastTerm: number;
  hasEntries: boolean;
  snapshot: SnapshotMeta | undefined;
  /** The term in which this node voted for itself, if this `Ready` persists that vote. */
  ownVoteTerm: number | undefined;
}>;

/**
 * The Raft state machine of one member, with pre-vote, CheckQuorum, learners, ReadIndex and leadership transfer
 * (Ongaro's dissertation, chapters 3, 4, 6 and 9). It performs no I/O. `ready()` returns the work for the caller, and
 * the `Ready` type documents the required order.
 *
 * This class implements the `Ready` cycle. `Roles` handles terms, roles and messages, `Leadership` holds the
 * leader-only state, and `RaftLog` holds the entries.
 */
export class RaftCore implements Raft {
  readonly #id: RaftId;
  readonly #options: RaftOptions;
  readonly #log: RaftLog;
  readonly #membership: Membership;
  readonly #output = new Output();
  readonly #roles: Roles;
  readonly #contract: ReadyContract;
  #outstanding: Outstanding | undefined;
  #lastSoft: SoftState;
  #lastHard: HardState;

  constructor(start: RaftStart) {
    const { options, hardState } = start;
    checkOptions(options);
    this.#id = options.id;
    this.#options = options;
    this.#log = new RaftLog(start.log, hardState.commit, start.applied);
    this.#membership = new Membership(options.id, start.confState, start.applied);
    this.#roles = new Roles(
      options,
      start.random,
      hardState,
      this.#log,
      this.#membership,
      this.#output,
    );
    this.#lastSoft = { role: 'follower', leader: undefined, term: hardState.term };
    this.#lastHard = hardState;
    this.#contract = new ReadyContract(this.#log, hardState, start.applied);
    if (this.#log.lastTerm() > hardState.term) {
      throw invariantViolation(
        `the log ends in term ${this.#log.lastTerm()}, after the stored term ${hardState.term}`,
      );
    }
  }

  tick(): void {
    this.#roles.tick();
  }

  campaign(): void {
    this.#roles.campaign();
  }

  dueTick(): number {
    return this.#roles.dueTick();
  }

  step(message: Message): void {
    this.#roles.step(message);
  }

  readIndex(context: number): void {
    this.#roles.readIndex(context);
  }

  forgetLeader(): void {
    this.#roles.forgetLeader();
  }

  stalled(): void {
    this.#roles.leadership?.stalled();
  }

  // ---- Leader operations: proposals, leadership transfer and delivery reports ----

  propose(data: readonly Uint8Array[]): ProposeResult {
    return this.#roles.leadership?.propose(data) ?? { kind: 'dropped', reason: 'not-leader' };
  }

  proposeConfChange(change: ConfTransition): ProposeResult {
    return (
      this.#roles.leadership?.proposeConfChange(change) ?? { kind: 'dropped', reason: 'not-leader' }
    );
  }

  forwardProposal(data: readonly Uint8Array[]): ForwardResult {
    return this.#roles.forwardProposal(data);
  }

  transferLeadership(to: RaftId): TransferResult {
    return this.#roles.leadership?.transfer(to) ?? { kind: 'refused', reason: 'not-leader' };
  }

  reportUnreachable(id: RaftId): void {
    this.#roles.leadership?.reportUnreachable(id);
  }

  reportReachable(id: RaftId): void {
    this.#roles.leadership?.reportReachable(id);
  }

  reportSnapshot(id: RaftId, ok: boolean): void {
    this.#roles.leadership?.reportSnapshot(id, ok);
  }

  // ---- Applying: record the entries and membership changes that the caller has applied ----

  applyConfChange(entry: Entry): ConfState {
    if (this.#membership.apply(entry)) this.#roles.membersChanged();
    return this.#membership.conf;
  }

  applied(index: number): void {
    this.#membership.checkApplied(index);
    this.#log.appliedTo(index);
  }

  // ---- Ready cycle: return pending work to the caller and record its completion ----

  hasReady(): boolean {
    if (this.#outstanding !== undefined) return false;
    return (
      !this.#output.isEmpty() ||
      this.#log.hasUnstable() ||
      this.#log.hasCommittedToHandOut(this.#options.maxApplyingBytes) ||
      this.#hardChanged() ||
      this.#softChanged() ||
      (this.#roles.leadership?.needsFlush() ?? false)
    );
  }

  ready(): Ready {
    if (this.#outstanding !== undefined)
      throw invariantViolation('ready() called before advance() of the previous Ready');
    this.#roles.leadership?.flush();
    const softState = this.#softChanged() ? this.#soft() : undefined;
    const votesMoved = this.#votesMoved();
    const hardState = this.#hardChanged() ? this.#hard() : undefined;
    if (softState !== undefined) this.#lastSoft = softState;
    if (hardState !== undefined) this.#lastHard = hardState;

    const entries = this.#log.unstableEntries();
    const snapshot = this.#log.unstableSnapshot();
    const committedEntries = this.#log.handOutCommitted(this.#options.maxApplyingBytes);
    this.#membership.handedOut(committedEntries);
    this.#roles.leadership?.handedOut(committedEntries);
    if (committedEntries.length > 0) this.#roles.handedOut(this.#log.applying);

    this.#outstanding = {
      lastIndex: this.#log.lastIndex(),
      lastTerm: this.#log.lastTerm(),
      hasEntries: entries.length > 0,
      snapshot,
      ownVoteTerm: this.#roles.takeOwnVote(),
    };
    const ready = {
      softState,
      hardState,
      snapshot,
      entries,
      mustSync: votesMoved || entries.length > 0 || snapshot !== undefined,
      committedEntries,
      ...this.#output.take(),
    };
    this.#contract.check(ready);
    return ready;
  }

  advance(): void {
    const done = this.#outstanding;
    if (done === undefined)
      throw invariantViolation('advance() called without an outstanding ready()');
    this.#outstanding = undefined;
    if (done.snapshot !== undefined) this.#log.snapshotStable(done.snapshot);
    if (done.hasEntries) this.#log.stableTo(done.lastIndex, done.lastTerm);
    this.#roles.leadership?.persisted();
    if (done.ownVoteTerm !== undefined) this.#roles.ownVotePersisted(done.ownVoteTerm);
  }

  status(): RaftStatus {
    return {
      id: this.#id,
      role: this.#roles.role,
      term: this.#roles.term,
      vote: this.#roles.vote,
      leader: this.#roles.leader,
      ticksSinceLeader: this.#roles.ticksSinceLeader,
      commit: this.#log.commit,
      applied: this.#log.applied,
      firstIndex: this.#log.firstIndex(),
      lastIndex: this.#log.lastIndex(),
      confState: this.#membership.conf,
      transferringTo: this.#roles.leadership?.transferee,
      progress: this.#roles.leadership?.view() ?? [],
    };
  }

  #soft(): SoftState {
    const { role, leader, term } = this.#roles;
    return { role, leader, term };
  }

  #softChanged(): boolean {
    const { role, leader, term } = this.#lastSoft;
    const now = this.#roles;
    return role !== now.role || leader !== now.leader || term !== now.term;
  }

  #hard(): HardState {
    const { term, vote } = this.#roles;
    return { term, vote, commit: this.#log.commit };
  }

  #votesMoved(): boolean {
    return this.#roles.term !== this.#lastHard.term || this.#roles.vote !== this.#lastHard.vote;
  }

  #hardChanged(): boolean {
    return this.#votesMoved() || this.#lastHard.commit !== this.#log.commit;
  }
}

function checkOptions(options: RaftOptions): void {
  const { electionTicks, heartbeatTicks } = options;
  if (heartbeatTicks < 1 || electionTicks <= heartbeatTicks) {
    throw new RangeError(
      'heartbeatTicks must be at least 1, and electionTicks must be greater than heartbeatTicks',
    );
  }
  if (options.readMode === 'lease' && !options.checkQuorum) {
    throw new RangeError(
      "readMode 'lease' requires checkQuorum, because followers do not honor the lease without it",
    );
  }
}
