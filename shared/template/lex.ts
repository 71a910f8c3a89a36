import { templateError } from './error.ts';

export type Token = Readonly<{
  kind: 'word' | 'field' | 'variable' | 'string' | 'number' | 'symbol';
  /** The decoded value of a string, or the name of a field or variable without its `.` or `$`. */
  text: string;
  /** Whether whitespace precedes the token. `.A.B` is one operand, but `.A .B` is two. */
  apart: boolean;
}>;

/** A piece of a template, which is either literal text or an action between `{{` and `}}`. */
export type Piece =
  | Readonly<{ kind: 'text'; text: string }>
  | Readonly<{ kind: 'action'; line: number; tokens: readonly Token[] }>;

const BLANKS = /[ \t\r\n]*/y;
const COMMENT = /\/\*[\s\S]*?\*\//y;
const TOKENS: readonly [Token['kind'], RegExp, (text: string) => string][] = [
  ['string', /"(?:[^"\\\n]|\\[^\n])*"/y, (text) => unquote(text.slice(1, -1))],
  ['string', /`[^`]*`/y, (text) => text.slice(1, -1).replaceAll('\r', '')],
  ['number', /'(?:[^'\\\n]|\\[^\n][^'\n]*)'/y, codePoint],
  ['number', /[+-]?(?:0[xX][\da-fA-F]+|(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?)/y, String],
  ['field', /\.[\p{L}_][\p{L}\d_]*/uy, (text) => text.slice(1)],
  ['variable', /\$[\p{L}\d_]*/uy, (text) => text.slice(1)],
  ['word', /[\p{L}_][\p{L}\d_]*/uy, String],
  ['symbol', /:=|[=|(),.]/y, String],
];

/** Tokenizes a template in a single pass, in linear time. */
export function lex(template: string): Piece[] {
  const pieces: Piece[] = [];
  let at = 0;
  let line = 1;
  let trims = false;
  for (;;) {
    const start = template.indexOf('{{', at);
    const end = start < 0 ? template.length : start;
    let text = template.slice(at, end);
    if (trims) text = text.replace(/^[ \t\r\n]+/, '');
    const trimsBefore = start >= 0 && /^-[ \t\r\n]/.test(template.slice(start + 2, start + 4));
    if (trimsBefore) text = withoutTail(text);
    if (text !== '') pieces.push({ kind: 'text', text });
    if (start < 0) return pieces;
    line += linesIn(template, at, start);
    const action = lexAction(template, start + (trimsBefore ? 3 : 2), line);
    if (action.tokens !== undefined) pieces.push({ kind: 'action', line, tokens: action.tokens });
    line += linesIn(template, start, action.end);
    at = action.end;
    trims = action.trims;
  }
}

type Action = { tokens: Token[] | undefined; end: number; trims: boolean };

function lexAction(template: string, start: number, line: number): Action {
  const tokens: Token[] = [];
  let at = start;
  for (;;) {
    const blanks = match(BLANKS, template, at) ?? '';
    at += blanks.length;
    const comment = tokens.length === 0 ? match(COMMENT, template, at) : undefined;
    if (comment !== undefined) {
      at += comment.length;
      const close = /^[ \t\r\n]*(-?)\}\}/.exec(template.slice(at, at + 64));
      if (close === null) throw templateError('comment ends before closing delimiter', line);
      return { tokens: undefined, end: at + close[0].length, trims: close[1] === '-' };
    }
    if (template.startsWith('}}', at)) return { tokens, end: at + 2, trims: false };
    if (blanks !== '' && template.startsWith('-}}', at))
      return { tokens, end: at + 3, trims: true };
    const token = lexToken(template, at, blanks !== '');
    if (token === undefined) {
      const rest = template.slice(at, at + 20).split('\n', 1)[0];
      const what =
        rest === '' || at >= template.length
          ? 'unclosed action'
          : `unexpected ${JSON.stringify(rest)}`;
      throw templateError(what, line);
    }
    tokens.push(token.token);
    at = token.end;
  }
}

function lexToken(template: string, at: number, apart: boolean) {
  for (const [kind, pattern, toText] of TOKENS) {
    const found = match(pattern, template, at);
    if (found === undefined) continue;
    return { token: { kind, text: toText(found), apart }, end: at + found.length };
  }
  return undefined;
}

function match(pattern: RegExp, text: string, at: number): string | undefined {
  pattern.lastIndex = at;
  return pattern.exec(text)?.[0];
}

/** Trims trailing whitespace. A regular expression for this would take quadratic time on long runs of whitespace. */
function withoutTail(text: string): string {
  let end = text.length;
  while (end > 0 && ' \t\r\n'.includes(text.charAt(end - 1))) end -= 1;
  return text.slice(0, end);
}

function linesIn(text: string, from: number, to: number): number {
  let lines = 0;
  // indexOf() would search beyond `to`, which takes quadratic time on a long line.
  for (let at = from; at < to; at++) if (text[at] === '\n') lines += 1;
  return lines;
}

const ESCAPES: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
};

/** Decodes Go's escape sequences in string and character literals. */
function unquote(text: string): string {
  return text.replace(
    /\\(?:x([\da-fA-F]{2})|u([\da-fA-F]{4})|U([\da-fA-F]{8})|([0-7]{3})|(.))/gu,
    (_, byte?: string, short?: string, long?: string, octal?: string, letter = '') => {
      const hex = byte ?? short ?? long;
      if (hex !== undefined)
        return String.fromCodePoint(Math.min(0x10ffff, Number.parseInt(hex, 16)));
      if (octal !== undefined) return String.fromCodePoint(Number.parseInt(octal, 8));
      return ESCAPES[letter] ?? letter;
    },
  );
}

function codePoint(text: string): string {
  return String(unquote(text.slice(1, -1)).codePointAt(0) ?? 0);
}
