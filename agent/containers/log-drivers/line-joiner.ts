import type { LogLine } from '../runtime/types.ts';
import { joined } from './encoder.ts';

/** Reports for each line whether it starts a new event. */
export type EventStarts = (lines: readonly LogLine[]) => readonly boolean[];

const NEWLINE = Uint8Array.of(10);

/**
 * Combines lines into events. It joins the parts of a long line and, with `starts`, multiline output such as a stack
 * trace.
 */
export class LineJoiner {
  readonly #maxBytes: number;
  readonly #starts: EventStarts | undefined;
  #held: LogLine[] = [];
  #heldBytes = 0;

  constructor(maxBytes: number, starts?: EventStarts) {
    this.#maxBytes = maxBytes;
    this.#starts = starts;
  }

  get isHolding(): boolean {
    return this.#held.length > 0;
  }

  /** Returns the completed events. The last event stays buffered while more lines could belong to it. */
  push(lines: readonly LogLine[]): LogLine[] {
    const starts = this.#starts?.(lines);
    const events: LogLine[] = [];
    for (const [index, line] of lines.entries()) {
      const last = this.#held.at(-1);
      const goesOn = last?.partial ? last.stream === line.stream : starts?.[index] === false;
      const data = starts === undefined || line.partial ? line.data : joined(line.data, NEWLINE);
      if (!goesOn || this.#heldBytes + data.length > this.#maxBytes) events.push(...this.flush());
      this.#held.push({ ...line, data });
      this.#heldBytes += data.length;
      if (starts === undefined && !line.partial) events.push(...this.flush());
    }
    return events;
  }

  /** Completes and returns the buffered event, if any. */
  flush(): LogLine[] {
    const [first] = this.#held;
    const data = Buffer.concat(this.#held.map((line) => line.data));
    this.#held = [];
    this.#heldBytes = 0;
    return first === undefined ? [] : [{ ...first, data, partial: false }];
  }
}
