import { type Random, randomInt } from '../../../shared/random.ts';
import { type VoteResult, voteResult } from './quorum.ts';
import type { ConfState, RaftId } from './types.ts';

/** A node's election timer and, during a campaign, its vote tally. */
export class Election {
  readonly #electionTicks: number;
  readonly #random: Random;
  readonly #votes = new Map<RaftId, boolean>();
  #elapsed = 0;
  #timeout: number;

  constructor(electionTicks: number, random: Random) {
    this.#electionTicks = electionTicks;
    this.#random = random;
    this.#timeout = this.#draw();
  }

  /** Ticks since this node last heard from a leader, granted a vote or started a campaign. */
  get elapsed(): number {
    return this.#elapsed;
  }

  tick(): void {
    this.#elapsed++;
  }

  dueTick(): number {
    return Math.max(1, this.#timeout - this.#elapsed);
  }

  isDue(): boolean {
    return this.#elapsed >= this.#timeout;
  }

  /**
   * Reports whether the minimum election timeout is still running. A voter that heard from its leader within this time
   * ignores other candidates (see `decideVote`).
   */
  withinShortestTimeout(): boolean {
    return this.#elapsed < this.#electionTicks;
  }

  restart(): void {
    this.#elapsed = 0;
  }

  /**
   * Picks a new random timeout. This happens for every term and campaign, so that two candidates with the same timeout
   * do not split the vote forever.
   */
  redraw(): void {
    this.#timeout = this.#draw();
  }

  clearVotes(): void {
    this.#votes.clear();
  }

  /**
   * Records a vote and returns the result so far. Only a member's first reply counts, because a repeated reply may
   * belong to an earlier campaign.
   */
  record(id: RaftId, granted: boolean, conf: ConfState): VoteResult {
    if (!this.#votes.has(id)) this.#votes.set(id, granted);
    return voteResult(conf, this.#votes);
  }

  #draw(): number {
    return randomInt(this.#random, this.#electionTicks, 2 * this.#electionTicks);
  }
}
