import type { Random } from '../../../shared/random.ts';
import { SeenRequests } from './forwarded-proposals.ts';
import { ForwardedRequests, type KnownLeader } from './forwarded-requests.ts';
import type { Leadership } from './leadership.ts';
import type { Messenger } from './messenger.ts';
import type { Output } from './output.ts';
import type {
  ForwardResult,
  ProposeRequest,
  ProposeResult,
  RaftId,
  RaftOptions,
  ReadIndexRequest,
} from './types.ts';

/** This node's view of the leader. `leadership` is set if this node is the leader. */
type Leading = KnownLeader & Readonly<{ leadership: Leadership | undefined }>;

/** Serves reads and proposals while this node is the leader, and forwards them otherwise. */
export class Requests {
  readonly asked: ForwardedRequests;
  readonly #id: RaftId;
  readonly #output: Output;
  readonly #messenger: Messenger;
  readonly #seen: SeenRequests;

  constructor(options: RaftOptions, random: Random, output: Output, messenger: Messenger) {
    this.asked = new ForwardedRequests(options, random, output);
    this.#id = options.id;
    this.#output = output;
    this.#messenger = messenger;
    this.#seen = new SeenRequests(options.maxPendingReads);
  }

  read(context: number, leading: Leading): void {
    const { leadership } = leading;
    const reason =
      leadership === undefined
        ? this.asked.read(context, leading)
        : leadership.read(this.#id, context)
          ? undefined
          : ('too-many' as const);
    if (reason !== undefined) this.#output.dropRead(context, reason);
  }

  /**
   * Queues a forwarded read. If this node is not the leader or the queue is full, it sends no reply and the request
   * times out on the sender.
   */
  onRead({ from, requestId }: ReadIndexRequest, leadership: Leadership | undefined): void {
    leadership?.read(from, requestId);
  }

  forward(data: readonly Uint8Array[], leading: Leading): ForwardResult {
    if (leading.leadership !== undefined) return { kind: 'dropped', reason: 'is-leader' };
    return this.asked.propose(data, leading);
  }

  /**
   * Handles a forwarded proposal. Roles.step() has already filtered out requests from older terms, so this node was the
   * leader in this term and may have appended an earlier copy of the proposal. The outcome `refused` must guarantee
   * that the proposal is in no log, so this node replies only to a request that is certainly the first copy.
   */
  onPropose({ from, requestId, data }: ProposeRequest, { leadership, term }: Leading): void {
    if (leadership !== undefined) this.#seen.observeLeaderTerm(term);
    if (!this.#seen.isNew(term, from, requestId)) return;
    const result: ProposeResult = leadership?.proposeFor(from, data) ?? {
      kind: 'dropped',
      reason: 'not-leader',
    };
    this.#messenger.answerProposal(from, term, requestId, result);
  }

  /** Drops all pending reads, both local and forwarded, when this node steps down. */
  leadershipEnded(leadership: Leadership): void {
    for (const context of leadership.drainReads()) {
      this.#output.dropRead(context, 'leader-changed');
    }
  }
}
