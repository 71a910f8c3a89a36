import { isVoter } from './conf-change.ts';
import type { ConfState, RaftId, RaftOptions, TransferResult } from './types.ts';

/**
 * Tracks the target of a leadership transfer (dissertation 3.10). The leader rejects proposals during a transfer, so a
 * transfer is limited to one election timeout.
 */
export class LeadershipTransfer {
  readonly #options: RaftOptions;
  #to: RaftId | undefined;
  #ticks = 0;

  constructor(options: RaftOptions) {
    this.#options = options;
  }

  get to(): RaftId | undefined {
    return this.#to;
  }

  start(to: RaftId, conf: ConfState): TransferResult {
    if (to === this.#options.id) return { kind: 'refused', reason: 'is-self' };
    if (!isVoter(conf, to)) return { kind: 'refused', reason: 'not-a-voter' };
    if (to === this.#to) return { kind: 'refused', reason: 'already' };
    this.#to = to;
    this.#ticks = 0;
    return { kind: 'started' };
  }

  tick(): void {
    if (this.#to === undefined || ++this.#ticks < this.#options.electionTicks) return;
    this.#to = undefined; // the transfer timed out, so accept proposals again
  }

  /** Cancels the transfer if its target has been removed or demoted. */
  setConf(conf: ConfState): void {
    if (this.#to !== undefined && !isVoter(conf, this.#to)) this.#to = undefined;
  }
}
