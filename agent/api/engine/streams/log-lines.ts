import type { LogMessage } from '../../../../shared/gen/shoal/v1/logs.ts';

/**
 * Maximum bytes buffered for one incomplete log line, and for all incomplete lines together. Beyond either limit, a
 * line is emitted in pieces.
 */
const LINE_BYTES_MAX = 1 << 20;
const MAX_BUFFERED_BYTES = 8 << 20;

type Open = { readonly first: LogMessage; readonly parts: Uint8Array[]; bytes: number };

/**
 * Reassembles log lines from partial messages. The parts of a line can be interleaved with lines from other tasks, and
 * a client that printed them directly would mix them up. Each line keeps the timestamp of its first part. A line that
 * is too long is emitted in pieces, and all but the last are marked `partial`.
 */
export class LineJoiner {
  readonly #open = new Map<string, Open>();
  #bufferedBytes = 0;

  /** Returns the line or piece that this message completes, or undefined if the line is still incomplete. */
  push(message: LogMessage): LogMessage | undefined {
    if (this.#open.size === 0 && !message.partial) return message;
    const key = `${message.taskId} ${message.stream}`;
    const open = this.#open.get(key);
    if (open === undefined && !message.partial) return message;
    const line = open ?? { first: message, parts: [], bytes: 0 };
    line.parts.push(message.data);
    line.bytes += message.data.length;
    this.#bufferedBytes += message.data.length;
    const hasCapacity = line.bytes < LINE_BYTES_MAX && this.#bufferedBytes < MAX_BUFFERED_BYTES;
    if (message.partial && hasCapacity) {
      this.#open.set(key, line);
      return undefined;
    }
    this.#open.delete(key);
    this.#bufferedBytes -= line.bytes;
    return { ...line.first, data: Buffer.concat(line.parts), partial: message.partial };
  }

  /** Removes and returns the lines that were never completed. */
  rest(): LogMessage[] {
    const lines = [...this.#open.values()].map(({ first, parts }) => ({
      ...first,
      data: Buffer.concat(parts),
    }));
    this.#open.clear();
    this.#bufferedBytes = 0;
    return lines;
  }
}
