import { members } from './conf-change.ts';
import type { RaftLog } from './log.ts';
import { Progress, SEND_ALWAYS, type SEND_UPDATES } from './progress.ts';
import { voteResult } from './quorum.ts';
import type { ConfState, ProgressView, RaftId, RaftOptions } from './types.ts';

/** Holds the leader's replication progress for every member, including the leader itself. */
export class Tracker {
  readonly #ownId: RaftId;
  readonly #options: RaftOptions;
  readonly #log: RaftLog;
  readonly #progress = new Map<RaftId, Progress>();
  /** Callback for quorumReached(). It is a property to avoid allocating a closure per call. */
  readonly matchOf = (id: RaftId): number => this.#progress.get(id)?.match ?? 0;

  constructor(options: RaftOptions, log: RaftLog) {
    this.#ownId = options.id;
    this.#options = options;
    this.#log = log;
  }

  get all(): ReadonlyMap<RaftId, Progress> {
    return this.#progress;
  }

  get(id: RaftId): Progress | undefined {
    return this.#progress.get(id);
  }

  /** Starts tracking new members and drops those that left the configuration, except this node. */
  sync(conf: ConfState): void {
    const ids = members(conf);
    for (const id of this.#progress.keys()) {
      if (!ids.includes(id) && id !== this.#ownId) this.#progress.delete(id);
    }
    for (const id of ids) {
      if (this.#progress.has(id)) continue;
      const progress = new Progress(this.#log.lastIndex() + 1, this.#options);
      // Give a new member one period to respond, or the next quorum check would count it as down.
      progress.recentActive = true;
      if (id !== this.#ownId) progress.requestSend(SEND_ALWAYS);
      this.#progress.set(id, progress);
    }
  }

  requestSendToAll(send: typeof SEND_UPDATES | typeof SEND_ALWAYS): void {
    for (const [id, progress] of this.#progress) if (id !== this.#ownId) progress.requestSend(send);
  }

  /**
   * Reports whether a quorum has responded since the previous call. A joint configuration needs a quorum of both
   * halves.
   */
  heardFromQuorum(conf: ConfState): boolean {
    const active = new Map<RaftId, boolean>();
    for (const [id, progress] of this.#progress) {
      active.set(id, id === this.#ownId || progress.recentActive);
      progress.recentActive = false;
    }
    return voteResult(conf, active) === 'won';
  }

  view(conf: ConfState): readonly ProgressView[] {
    return [...this.#progress].map(([id, progress]) => progress.view(id, conf, id === this.#ownId));
  }
}
