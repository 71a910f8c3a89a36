import type { LogMessage } from '../../gen/shoal/v1/logs.ts';
import { printable } from '../../text/text.ts';

/** Longer lines are truncated. */
const MAX_LINE_BYTES = 500;
const ESCAPE = '\x1b';
/** Matches the rest of an escape sequence that sets colors or moves the cursor. */
const CONTROL_SEQUENCE = /^\[[0-9;?]*[A-Za-z]/;

/** Collects the last lines of one task's log as text that is safe to print. Its memory use is bounded. */
export class LogTail {
  readonly lines: string[] = [];
  readonly #limit: number;
  /** The streams whose next message continues a long line. */
  readonly #continued = new Set<number>();

  constructor(limit: number) {
    this.#limit = limit;
  }

  push({ stream, data, partial }: Pick<LogMessage, 'stream' | 'data' | 'partial'>): void {
    const isContinuation = this.#continued.delete(stream);
    if (partial) this.#continued.add(stream);
    if (isContinuation) return;
    const isCut = partial || data.length > MAX_LINE_BYTES;
    // In streaming mode, the decoder omits a character that the truncation splits.
    const text = new TextDecoder().decode(data.subarray(0, MAX_LINE_BYTES), { stream: isCut });
    this.lines.push(`${plainText(text)}${isCut ? '…' : ''}`);
    if (this.lines.length > this.#limit) this.lines.shift();
  }
}

/** Removes colors, and replaces the characters that control a terminal or the direction of text. */
function plainText(text: string): string {
  const [first = '', ...escaped] = text.trimEnd().split(ESCAPE);
  const rest = escaped.map((part) =>
    CONTROL_SEQUENCE.test(part) ? part.replace(CONTROL_SEQUENCE, '') : `?${part}`,
  );
  const joined = `${first}${rest.join('')}`.replaceAll('\t', '  ');
  return printable(joined).replaceAll(/[\p{Bidi_Control}\p{Zl}\p{Zp}]/gu, '?');
}
