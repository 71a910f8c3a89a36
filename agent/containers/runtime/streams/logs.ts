import type { LogLine, LogQuery } from '../types.ts';

// The log helper writes lines like `2026-11-21T01:56:58.885364036Z stdout F text`. The flag is F for a full line, P for
// part of a longer line, and E for a final line that the process did not terminate with a newline.
const TIME_LENGTH = 30;
const HEAD_LENGTH = TIME_LENGTH + ' stdout F '.length;
const HEAD_END = / std(?:out|err) [FPE] $/;
const NEWLINE = 10;
/**
 * Maximum length of a line in a log file. The log helper writes at most 16 KiB plus the timestamp, stream and flag, so
 * longer data without a newline is corrupt.
 */
const MAX_LINE_BYTES = 64 << 10;

/** Parses one log line without its newline. Returns undefined for a malformed line, such as one from a torn write. */
export function parseLogLine(line: Uint8Array): LogLine | undefined {
  return parseRange(asBuffer(line), 0, line.length, '');
}

/** Parses a block of complete lines and skips the malformed ones. The returned lines share memory with the block. */
export function parseLogLines(block: Uint8Array): LogLine[] {
  const bytes = asBuffer(block);
  const lines: LogLine[] = [];
  let validAt = '';
  for (let from = 0, end = 0; ; from = end + 1) {
    end = bytes.indexOf(NEWLINE, from);
    if (end < 0) return lines;
    const line = parseRange(bytes, from, end, validAt);
    if (line === undefined) continue;
    lines.push(line);
    validAt = line.at;
  }
}

/** `validAt` is a timestamp that needs no validation. The lines of one write share their timestamp. */
function parseRange(
  bytes: Buffer,
  from: number,
  end: number,
  validAt: string,
): LogLine | undefined {
  if (end - from < HEAD_LENGTH) return undefined;
  const head = bytes.toString('latin1', from, from + HEAD_LENGTH);
  if (!HEAD_END.test(head)) return undefined;
  const isKnown = validAt !== '' && head.startsWith(validAt);
  const at = isKnown ? validAt : head.slice(0, TIME_LENGTH);
  if (!isKnown && Number.isNaN(Date.parse(at))) return undefined;
  const flag = head[HEAD_LENGTH - 2];
  const line: LogLine = {
    stream: head.startsWith(' stdout', TIME_LENGTH) ? 1 : 2,
    at,
    data: bytes.subarray(from + HEAD_LENGTH, end),
    partial: flag === 'P',
  };
  return flag === 'E' ? { ...line, isOpen: true } : line;
}

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Converts a log timestamp to fractional Unix milliseconds. */
export function logTimeMs(at: string): number {
  return Date.parse(`${at.slice(0, 19)}Z`) + Number(at.slice(20, -1)) / 1e6;
}

/** Matches a line against a query. `after` means that this line and all later ones are past the query's end time. */
export function matchLine(line: LogLine, query: LogQuery): 'show' | 'skip' | 'after' {
  if (query.sinceMs > 0 || query.untilMs > 0) {
    const atMs = logTimeMs(line.at);
    if (query.untilMs > 0 && atMs > query.untilMs) return 'after';
    if (atMs < query.sinceMs) return 'skip';
  }
  return (line.stream === 1 ? query.stdout : query.stderr) ? 'show' : 'skip';
}

/**
 * Splits chunks into lines and buffers an incomplete line until the next chunk. Returned lines may share memory with
 * the chunks.
 */
export class LineSplitter {
  #pending: Uint8Array = new Uint8Array();

  push(chunk: Uint8Array): Uint8Array[] {
    const lines: Uint8Array[] = [];
    let from = 0;
    for (;;) {
      const end = chunk.indexOf(NEWLINE, from);
      if (end < 0) break;
      const piece = chunk.subarray(from, end);
      lines.push(this.#pending.length === 0 ? piece : join(this.#pending, piece));
      this.#pending = new Uint8Array();
      from = end + 1;
    }
    const rest = chunk.subarray(from);
    if (this.#pending.length + rest.length <= MAX_LINE_BYTES)
      this.#pending = join(this.#pending, rest);
    else this.#pending = new Uint8Array();
    return lines;
  }

  /** Discards the buffered incomplete line. Call this when its file has ended. */
  reset(): void {
    this.#pending = new Uint8Array();
  }
}

/**
 * Searches a block backwards for the start of the last `wanted` lines. Returns the offset, or the number of lines found
 * if the block has too few. `atEnd` means that the block ends the file, so a trailing newline does not start a line.
 */
export function findTail(
  block: Uint8Array,
  wanted: number,
  atEnd: boolean,
): { start: number } | { found: number } {
  let found = 0;
  let at = block.length - 1;
  if (atEnd && block[at] === NEWLINE) at -= 1;
  for (; at >= 0; at -= 1) {
    if (block[at] !== NEWLINE) continue;
    found += 1;
    if (found === wanted) return { start: at + 1 };
  }
  return { found };
}

/** Returns 0 for `log`, 3 for `log.3` or `log.3.gz`, and undefined for a name that is not a log file's. */
export function logFileNumber(name: string): number | undefined {
  const match = /^log(?:\.([1-9]\d*)(?:\.gz)?)?$/.exec(name);
  return match === null ? undefined : Number(match[1] ?? 0);
}

/** Returns the number of the oldest log file among `names`. */
export function oldestLogFile(names: readonly string[]): number {
  return Math.max(0, ...names.map((name) => logFileNumber(name) ?? 0));
}

function join(a: Uint8Array, b: Uint8Array): Uint8Array {
  const joined = new Uint8Array(a.length + b.length);
  joined.set(a);
  joined.set(b, a.length);
  return joined;
}
