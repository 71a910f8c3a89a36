import type { Entry, Raft } from '../core/types.ts';
import type { FromNode, PlainError } from './protocol.ts';

export type ProposalPorts = Readonly<{
  raft: Pick<Raft, 'status' | 'propose'>;
  post: (event: FromNode) => void;
  notLeader: () => PlainError;
}>;

/** Tracks the uncommitted proposals that this node appended as leader, by log index. */
export class NodeProposals {
  readonly #ports: ProposalPorts;
  readonly #byIndex = new Map<number, { id: number; term: number }>();
  constructor(ports: ProposalPorts) {
    this.#ports = ports;
  }

  /** Atomically appends the proposals with ids `firstId`, `firstId + 1` and so on. */
  propose(firstId: number, data: readonly Uint8Array[]): void {
    const result = this.#ports.raft.propose(data);
    if (result.kind === 'accepted') {
      const { first, last, term } = result;
      for (let index = first; index <= last; index++) {
        this.#byIndex.set(index, { id: firstId + index - first, term });
      }
      return;
    }
    const error: PlainError =
      result.reason === 'uncommitted-limit'
        ? {
            code: 'resource-exhausted',
            message: 'too many writes are waiting for a majority of the managers: try again later',
            leader: undefined,
          }
        : this.#ports.notLeader();
    this.#ports.post({ kind: 'failed', firstId, count: data.length, error });
  }

  /** Returns the id of the proposal that produced this committed entry, if any, and stops tracking it. */
  take(entry: Entry): number | undefined {
    const pending = this.#byIndex.get(entry.index);
    if (pending?.term !== entry.term) return undefined;
    this.#byIndex.delete(entry.index);
    return pending.id;
  }

  /**
   * Fails the proposals of an ended leadership with `unknown-outcome`. The next leader, even if it is this node again,
   * may or may not have them.
   */
  roleChanged(): void {
    const { role, term } = this.#ports.raft.status();
    this.#dropBefore(role === 'leader' ? term : Number.POSITIVE_INFINITY);
  }

  close(): void {
    this.#dropBefore(Number.POSITIVE_INFINITY);
  }

  #dropBefore(term: number): void {
    for (const [index, pending] of this.#byIndex) {
      if (pending.term >= term) continue;
      this.#byIndex.delete(index);
      this.#ports.post({ kind: 'failed', firstId: pending.id, count: 1, error: LOST });
    }
  }
}

const LOST: PlainError = {
  code: 'unknown-outcome',
  message:
    'leadership was lost before the write was committed, so it may or may not be applied: ' +
    'check the current state before retrying',
  leader: undefined,
};
