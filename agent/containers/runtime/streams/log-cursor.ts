import type { LogLine } from '../types.ts';

// The log helper writes lines like `2026-11-21T01:56:58.885364036Z stdout F text`. The flag is F for a full line, P for
// part of a longer line, and E for a final line that the process did not terminate with a newline.
const TIME_LENGTH = 30;
const HEAD_LENGTH = TIME_LENGTH + ' stdout F '.length;
const HEAD_END = / std(?:out|err) [FPE] $/;
const NEWLINE = 10;

/**
 * Iterates over the lines of a block of a log file, and skips malformed lines, such as those from a torn write. The lines
 * of one write have the same head, which is parsed only once, so most steps allocate nothing.
 */
export class LogCursor {
  /** The current line's range in the block, including its head and its newline. */
  start = 0;
  end = 0;
  at = '';
  stream: 1 | 2 = 1;
  partial = false;
  #isOpen = false;
  readonly #block: Buffer;
  /** The offset of the head from which the fields were parsed, or -1. */
  #headStart = -1;
  #dataEnd = 0;

  constructor(block: Uint8Array) {
    this.#block = Buffer.from(block.buffer, block.byteOffset, block.byteLength);
  }

  /** The current line's text without its newline. It shares memory with the block. */
  get data(): Buffer {
    return this.#block.subarray(this.start + HEAD_LENGTH, this.#dataEnd);
  }

  /** Moves to the next line. Returns false at the end of the block, which also ends a last line without a newline. */
  next(): boolean {
    const block = this.#block;
    while (this.end < block.length) {
      this.start = this.end;
      const newline = block.indexOf(NEWLINE, this.start);
      this.#dataEnd = newline < 0 ? block.length : newline;
      this.end = this.#dataEnd + 1;
      if (this.#dataEnd - this.start < HEAD_LENGTH) continue;
      if (this.#hasSameHead() || this.#parseHead()) return true;
    }
    return false;
  }

  toLine(): LogLine {
    const { stream, at, data, partial } = this;
    const line = { stream, at, data, partial };
    return this.#isOpen ? { ...line, isOpen: true } : line;
  }

  #hasSameHead(): boolean {
    const block = this.#block;
    const known = this.#headStart;
    if (known < 0) return false;
    for (let offset = HEAD_LENGTH - 1; offset >= 0; offset--)
      if (block[this.start + offset] !== block[known + offset]) return false;
    return true;
  }

  #parseHead(): boolean {
    const head = this.#block.toString('latin1', this.start, this.start + HEAD_LENGTH);
    const at = head.slice(0, TIME_LENGTH);
    if (!HEAD_END.test(head) || Number.isNaN(Date.parse(at))) return false;
    this.#headStart = this.start;
    this.at = at;
    this.stream = head.startsWith(' stdout', TIME_LENGTH) ? 1 : 2;
    this.partial = head.endsWith('P ');
    this.#isOpen = head.endsWith('E ');
    return true;
  }
}
