import { ShoalError } from '../../../shared/errors.ts';
import type { Assignments } from '../../../shared/gen/shoal/v1/dispatcher.ts';

/** Maximum number of chunks in one update. A chunk has up to 1 MiB. */
const MAX_CHUNKS = 1024;

/**
 * Reassembles the assignment messages of one session. It joins the chunks of an update, and it treats a gap in the
 * sequence numbers as an error because a message was lost.
 */
export class AssignmentAssembler {
  #sequence = 0;
  #chunks: Assignments[] = [];

  /**
   * Returns the message to apply, or undefined while more chunks are expected. Throws `internal` on a gap, and
   * `resource-exhausted` if an update has too many chunks.
   */
  take(message: Assignments): Assignments | undefined {
    if (message.appliesTo !== this.#sequence) {
      throw new ShoalError(
        'internal',
        `assignment update is out of sequence: it applies to ${message.appliesTo}, but this node is at ${this.#sequence}`,
      );
    }
    this.#sequence = message.resultsIn;
    if (!message.more && this.#chunks.length === 0) return message;
    if (this.#chunks.push(message) > MAX_CHUNKS) {
      throw new ShoalError(
        'resource-exhausted',
        `an assignment update has more than ${MAX_CHUNKS} chunks`,
      );
    }
    if (message.more) return undefined;
    const changes = this.#chunks.flatMap((chunk) => chunk.changes);
    const frames = this.#chunks.flatMap((chunk) => chunk.topics?.frames ?? []);
    this.#chunks = [];
    const { topics } = message;
    return { ...message, changes, ...(topics && { topics: { ...topics, frames } }) };
  }
}
