import { unreachable } from '../../../shared/unreachable.ts';
import type {
  DroppedRead,
  ForwardOutcome,
  Message,
  ReadDropReason,
  ReadState,
  Ready,
} from './types.ts';

/**
 * Reports whether a message can be sent before this node's state is on disk. All other messages confirm a vote, entries
 * or a term, which must survive a crash. Vote requests must wait too. They claim a last log index, and the votes that
 * they win could arrive after a crash has lost those entries.
 */
function canSendBeforeSync(message: Message): boolean {
  switch (message.type) {
    case 'append':
    case 'heartbeat':
    case 'snapshot':
    case 'timeout-now':
    case 'read-index':
    case 'read-index-reply':
    case 'propose':
    case 'propose-reply':
      return true;
    case 'vote':
    case 'pre-vote':
    case 'vote-reply':
    case 'pre-vote-reply':
    case 'append-reply':
    case 'heartbeat-reply':
      return false;
    default:
      return unreachable(message);
  }
}

const NONE: readonly never[] = [];

type DrainedOutput = Pick<
  Ready,
  'messages' | 'messagesAfterSync' | 'readStates' | 'droppedReads' | 'forwarded'
>;

/** Collects the output for the next `Ready`. */
export class Output {
  #messages: Message[] = [];
  #messagesAfterSync: Message[] = [];
  #readStates: ReadState[] = [];
  #droppedReads: DroppedRead[] = [];
  #forwarded: ForwardOutcome[] = [];

  send(message: Message): void {
    if (canSendBeforeSync(message)) this.#messages.push(message);
    else this.#messagesAfterSync.push(message);
  }

  answerRead(context: number, index: number): void {
    this.#readStates.push({ context, index });
  }

  dropRead(context: number, reason: ReadDropReason): void {
    this.#droppedReads.push({ context, reason });
  }

  forwarded(outcome: ForwardOutcome): void {
    this.#forwarded.push(outcome);
  }

  isEmpty(): boolean {
    return (
      this.#messages.length === 0 &&
      this.#messagesAfterSync.length === 0 &&
      this.#readStates.length === 0 &&
      this.#droppedReads.length === 0 &&
      this.#forwarded.length === 0
    );
  }

  take(): DrainedOutput {
    const messages = this.#messages;
    const messagesAfterSync = this.#messagesAfterSync;
    const readStates = this.#readStates;
    const droppedReads = this.#droppedReads;
    const forwarded = this.#forwarded;
    // Most lists are usually empty. To avoid allocations, keep an empty list for reuse and return a shared constant
    // instead.
    if (messages.length > 0) this.#messages = [];
    if (messagesAfterSync.length > 0) this.#messagesAfterSync = [];
    if (readStates.length > 0) this.#readStates = [];
    if (droppedReads.length > 0) this.#droppedReads = [];
    if (forwarded.length > 0) this.#forwarded = [];
    return {
      messages: messages.length > 0 ? messages : NONE,
      messagesAfterSync: messagesAfterSync.length > 0 ? messagesAfterSync : NONE,
      readStates: readStates.length > 0 ? readStates : NONE,
      droppedReads: droppedReads.length > 0 ? droppedReads : NONE,
      forwarded: forwarded.length > 0 ? forwarded : NONE,
    };
  }
}
