import type { LogLine as ShownLine } from './log-lines.ts';

type LogLine = Omit<ShownLine, 'taskId' | 'label' | 'node'>;

const HEADER_BYTES = 8;
/** Maximum frame length. It is far above any real log line, so a larger length indicates an invalid frame. */
const MAX_FRAME_BYTES = 64 * 1024 * 1024;

/**
 * Splits a log stream into lines. The input is either raw TTY output or Docker's multiplexed format, whose frame header
 * is a stream byte, three zeros and a four-byte length.
 */
export class LogReader {
  readonly #isFramed: boolean;
  readonly #decoder = new TextDecoder();
  #rest: Uint8Array = new Uint8Array(0);
  #open = '';

  constructor(isFramed: boolean) {
    this.#isFramed = isFramed;
  }

  /** Consumes more bytes and returns the lines that they complete. Throws on an invalid frame. */
  push(bytes: Uint8Array): LogLine[] {
    if (!this.#isFramed) return this.#lines(this.#decoder.decode(bytes, { stream: true }), false);
    const all = concatBytes(this.#rest, bytes);
    const view = new DataView(all.buffer, all.byteOffset, all.byteLength);
    const lines: LogLine[] = [];
    let at = 0;
    while (all.length - at >= HEADER_BYTES) {
      const length = view.getUint32(at + 4);
      if (length > MAX_FRAME_BYTES)
        throw new RangeError('invalid log stream: a frame is too large');
      const end = at + HEADER_BYTES + length;
      if (end > all.length) break;
      const text = this.#decoder.decode(all.subarray(at + HEADER_BYTES, end));
      lines.push(...this.#lines(text, (all[at] ?? 0) > 1));
      at = end;
    }
    this.#rest = all.slice(at);
    return lines;
  }

  #lines(text: string, isError: boolean): LogLine[] {
    const parts = (this.#open + text).split('\n');
    this.#open = parts.pop() ?? '';
    return parts.map((line) => lineOf(line, isError));
  }
}

const LINE = /^(\d{4}-\S+) /;

function lineOf(line: string, isError: boolean): LogLine {
  const [head = '', at = ''] = LINE.exec(line) ?? [];
  const text = line.slice(head.length).replace(/\r$/, '');
  return { at, isError, text };
}

function concatBytes(first: Uint8Array, second: Uint8Array): Uint8Array {
  if (first.length === 0) return second;
  const all = new Uint8Array(first.length + second.length);
  all.set(first);
  all.set(second, first.length);
  return all;
}
