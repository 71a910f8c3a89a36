import type { LogLine } from '../runtime/types.ts';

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
  #buffered: LogLine[] = [];
  #bufferedBytes = 0;

  constructor(maxBytes: number, starts?: EventStarts) {
    this.#maxBytes = maxBytes;
    this.#starts = starts;
  }

  get isHolding(): boolean {
    return this.#buffered.length > 0;
  }

  /** Returns the completed events. The last event stays buffered while more lines could belong to it. */
  push(lines: readonly LogLine[]): LogLine[] {
    const starts = this.#starts?.(lines);
    const events: LogLine[] = [];
    for (const [index, line] of lines.entries()) {
      const last = this.#buffered.at(-1);
      const isContinuation = last?.partial
        ? last.stream === line.stream
        : starts?.[index] === false;
      const data =
        starts === undefined || line.partial ? line.data : Buffer.concat([line.data, NEWLINE]);
      if (!isContinuation || this.#bufferedBytes + data.length > this.#maxBytes)
        events.push(...this.flush());
      this.#buffered.push({ ...line, data });
      this.#bufferedBytes += data.length;
      if (starts === undefined && !line.partial) events.push(...this.flush());
    }
    return events;
  }

  /** Completes and returns the buffered event, if any. */
  flush(): LogLine[] {
    const [first] = this.#buffered;
    const data = Buffer.concat(this.#buffered.map((line) => line.data));
    this.#buffered = [];
    this.#bufferedBytes = 0;
    return first === undefined ? [] : [{ ...first, data, partial: false }];
  }
}
