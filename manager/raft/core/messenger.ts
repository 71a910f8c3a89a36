import type { RaftLog } from './log.ts';
import type { Output } from './output.ts';
import type {
  AppendReply,
  ConfState,
  Message,
  ProposeResult,
  RaftId,
  VoteReply,
  VoteRequest,
} from './types.ts';

/** The body of a follower's append reply, without the envelope. */
export type AppendResult = Pick<AppendReply, 'index' | 'rejected' | 'hintIndex' | 'hintTerm'>;

/** Builds vote requests and replies. Messages that a leader initiates are built in Leadership. */
export class Messenger {
  readonly #id: RaftId;
  readonly #log: RaftLog;
  readonly #output: Output;

  constructor(id: RaftId, log: RaftLog, output: Output) {
    this.#id = id;
    this.#log = log;
    this.#output = output;
  }

  /** Sends one vote request to each other voter, in both halves of a joint configuration. */
  requestVotes(type: VoteRequest['type'], term: number, transfer: boolean, conf: ConfState): void {
    const lastIndex = this.#log.lastIndex();
    const lastTerm = this.#log.lastTerm();
    for (const to of new Set([...conf.voters, ...conf.votersOutgoing])) {
      if (to === this.#id) continue;
      this.#output.send({ type, from: this.#id, to, term, lastIndex, lastTerm, transfer });
    }
  }

  answerVote(type: VoteReply['type'], to: RaftId, term: number, granted: boolean): void {
    const { commit } = this.#log;
    const commitTerm = this.#log.term(commit) ?? 0;
    this.#output.send({ type, from: this.#id, to, term, granted, commit, commitTerm });
  }

  answerAppend(to: RaftId, term: number, answer: AppendResult): void {
    const { index, rejected, hintIndex, hintTerm } = answer;
    const from = this.#id;
    this.#output.send({
      type: 'append-reply',
      from,
      to,
      term,
      index,
      rejected,
      hintIndex,
      hintTerm,
    });
  }

  answerHeartbeat(to: RaftId, term: number, readSeq: number): void {
    this.#output.send({ type: 'heartbeat-reply', from: this.#id, to, term, readSeq });
  }

  answerProposal(to: RaftId, term: number, requestId: number, result: ProposeResult): void {
    this.#output.send({ type: 'propose-reply', from: this.#id, to, term, requestId, result });
  }
}

export function isVoteRequest(message: Message): message is VoteRequest {
  return message.type === 'vote' || message.type === 'pre-vote';
}

export function comesFromLeader(message: Message): boolean {
  return message.type === 'append' || message.type === 'heartbeat' || message.type === 'snapshot';
}

/** Reports whether the message is a granted pre-vote. It carries a future term, which the receiver must not adopt. */
export function isGrantedPreVote(message: Message): boolean {
  return message.type === 'pre-vote-reply' && message.granted;
}
