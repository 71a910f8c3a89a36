import { invariantViolation } from './invariant.ts';
import { entryBytes, type RaftLog } from './log.ts';
import type { Output } from './output.ts';
import { type Progress, SEND_ALWAYS, SEND_NOTHING } from './progress.ts';
import type { RaftId, RaftOptions } from './types.ts';

/**
 * Builds the appends and snapshot messages that a leader sends to each member, within the member's flow control window.
 */
export class Replicator {
  readonly #options: RaftOptions;
  readonly #term: number;
  readonly #log: RaftLog;
  readonly #output: Output;

  constructor(options: RaftOptions, term: number, log: RaftLog, output: Output) {
    this.#options = options;
    this.#term = term;
    this.#log = log;
    this.#output = output;
  }

  needsAppend(progress: Progress): boolean {
    if (progress.send === SEND_NOTHING || progress.isPaused()) return false;
    return progress.send === SEND_ALWAYS || this.#hasUpdates(progress);
  }

  feed(to: RaftId, progress: Progress): void {
    if (progress.send === SEND_NOTHING || progress.isPaused()) return;
    let even = progress.send === SEND_ALWAYS;
    progress.send = SEND_NOTHING;
    while (this.#sendAppend(to, progress, even)) even = false;
  }

  #hasUpdates(progress: Progress): boolean {
    return progress.next <= this.#log.lastIndex() || this.#shouldSendCommit(progress);
  }

  /** Reports whether an empty append would advance the member's last known commit index. */
  #shouldSendCommit(progress: Progress): boolean {
    return Math.min(this.#log.commit, progress.next - 1) > progress.sentCommit;
  }

  /** Sends one append, or a snapshot if the entries are compacted. Returns false if there is nothing more to send. */
  #sendAppend(to: RaftId, progress: Progress, evenEmpty: boolean): boolean {
    if (progress.isPaused()) return false;
    const prevIndex = progress.next - 1;
    const prevTerm = this.#log.term(prevIndex);
    if (prevTerm === undefined) return this.#sendSnapshot(to, progress);
    // When the window is full, only empty appends are sent. See Leadership.onHeartbeatReply.
    const full = progress.state === 'replicate' && progress.inflights.full();
    const high = full ? progress.next : this.#log.lastIndex() + 1;
    const entries = this.#log.slice(progress.next, high, this.#options.maxMessageBytes);
    if (entries === undefined) return this.#sendSnapshot(to, progress);
    const commit = this.#log.commit;
    if (entries.length === 0 && !evenEmpty && !this.#shouldSendCommit(progress)) return false;
    this.#output.send({
      type: 'append',
      from: this.#options.id,
      to,
      term: this.#term,
      prevIndex,
      prevTerm,
      commit,
      entries,
    });
    let bytes = 0;
    for (const entry of entries) bytes += entryBytes(entry);
    progress.sent(entries.length, bytes, commit);
    return entries.length > 0;
  }

  #sendSnapshot(to: RaftId, progress: Progress): boolean {
    // Skip inactive members. A member that is down would tie up buffers for a whole snapshot.
    if (!progress.recentActive) return false;
    const snapshot = this.#log.newestSnapshot();
    if (snapshot === undefined) {
      throw invariantViolation(
        `entry ${progress.next} is compacted and there is no snapshot to send`,
      );
    }
    const envelope = { from: this.#options.id, to, term: this.#term };
    this.#output.send({ type: 'snapshot', ...envelope, snapshot });
    progress.becomeSnapshot(snapshot.index);
    return false;
  }
}
