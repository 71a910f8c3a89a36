import { dockerfileError } from './source.ts';
import { isBlank, jsonWords, splitInstruction } from './split.ts';

/** A heredoc marker such as `<<-"EOF"`, without the body. */
export type HeredocMark = Readonly<{
  name: string;
  /** Whether the delimiter is quoted, which disables variable expansion in the body. */
  isLiteral: boolean;
  /** Whether the marker is `<<-`, which strips leading tabs from the body. */
  stripsTabs: boolean;
}>;

export type Heredoc = HeredocMark & Readonly<{ content: string }>;

const HEREDOC_INSTRUCTIONS = new Set(['ADD', 'COPY', 'RUN']);

/** Returns the heredoc markers of an instruction, in order. */
export function heredocsOf(text: string, escapeChar: string): readonly HeredocMark[] {
  if (!text.includes('<<')) return [];
  let { word, rest } = splitInstruction(text, escapeChar);
  if (word.toUpperCase() === 'ONBUILD') ({ word, rest } = splitInstruction(rest, escapeChar));
  if (!HEREDOC_INSTRUCTIONS.has(word.toUpperCase()) || jsonWords(rest) !== undefined) return [];
  return marksIn(rest);
}

/** Returns the marker if the whole word is a heredoc marker. */
export function heredocWord(word: string): HeredocMark | undefined {
  const found = markAt(word, 0);
  return found?.end === word.length ? found.mark : undefined;
}

/** Returns the heredoc's delimiter for use as a file name. Throws if it would refer to another directory. */
export function fileName({ name }: HeredocMark): string {
  if (name.includes('/') || name === '.' || name === '..') {
    throw dockerfileError(
      `heredoc name "${name}" is not a valid file name: use a name without slashes`,
    );
  }
  return name;
}

export const heredocText = ({ content, stripsTabs }: Heredoc) =>
  stripsTabs ? content.replace(/^\t+/gm, '') : content;

function marksIn(text: string): HeredocMark[] {
  const marks: HeredocMark[] = [];
  let isWordStart = true;
  for (let at = 0; at < text.length; at++) {
    const char = text.charAt(at);
    const found: MarkAt | undefined = isWordStart ? markAt(text, at) : undefined;
    if (found !== undefined) {
      marks.push(found.mark);
      at = found.end - 1;
    } else if (char === '\\') at++;
    else if (char === '"' || char === "'") {
      at = closingQuote(text, at);
      // The quote is unterminated. Expect no heredoc body, and let the shell report the error.
      if (at < 0) return [];
    }
    isWordStart = isBlank(char) && found === undefined;
  }
  return marks;
}

function closingQuote(text: string, from: number): number {
  const quote = text.charAt(from);
  let at = from + 1;
  while (at < text.length && text.charAt(at) !== quote) {
    at += text.charAt(at) === '\\' && quote === '"' ? 2 : 1;
  }
  return at < text.length ? at : -1;
}

const MARK = /\d*<<(?!<)(-?)[ \t]*/y;
/** Characters that end a shell word. */
const WORD_TERMINATOR = /[\s;&|<>]/;

type MarkAt = { mark: HeredocMark; end: number };

function markAt(text: string, from: number): MarkAt | undefined {
  MARK.lastIndex = from;
  const start = MARK.exec(text);
  if (start === null) return undefined;
  let name = '';
  let isLiteral = false;
  let at = from + start[0].length;
  for (; at < text.length && !WORD_TERMINATOR.test(text.charAt(at)); at++) {
    const char = text.charAt(at);
    // In `$((1 << 2))`, `<<` is the shift operator.
    if (char === '(' || char === ')') return undefined;
    if (char === '"' || char === "'") {
      const end = closingQuote(text, at);
      if (end < 0) return undefined;
      name += text.slice(at + 1, end);
      isLiteral = true;
      at = end;
    } else if (char === '\\') name += text.charAt(++at);
    else name += char;
  }
  if (name === '') return undefined;
  return {
    mark: { name, isLiteral, stripsTabs: start[1] === '-' },
    end: Math.min(at, text.length),
  };
}
