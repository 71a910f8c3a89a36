import { dockerfileError } from './source.ts';

/** An instruction split into its keyword, its unquoted flags (such as `--from=build`) and the remaining text. */
export type SplitInstruction = Readonly<{ word: string; flags: readonly string[]; rest: string }>;

export function splitInstruction(text: string, escapeChar: string): SplitInstruction {
  const trimmed = text.trim();
  const end = blankAt(trimmed, 0);
  const word = trimmed.slice(0, end);
  const flags: string[] = [];
  let at = end;
  for (;;) {
    at = textAt(trimmed, at);
    if (!trimmed.startsWith('--', at)) break;
    const flag = readFlag(trimmed, at, escapeChar);
    at = flag.end;
    // `--` marks the end of the flags.
    if (flag.text === '--') break;
    flags.push(flag.text);
  }
  return { word, flags, rest: trimmed.slice(at).trim() };
}

/**
 * Parses a JSON array such as `["a", "b"]`, or returns undefined for other text. Throws if an element is not a string.
 */
export function jsonWords(text: string): readonly string[] | undefined {
  if (!text.startsWith('[')) return undefined;
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch {
    return undefined; // Not JSON. For example, `[ -f x ] && y` is a shell command.
  }
  if (!Array.isArray(parsed)) return undefined;
  const words = parsed.filter((word) => typeof word === 'string');
  if (words.length === parsed.length) return words;
  throw dockerfileError('when using JSON array syntax, arrays must be comprised of strings only');
}

function readFlag(text: string, from: number, escapeChar: string): { text: string; end: number } {
  let flag = '';
  let quote = '';
  let at = from;
  for (; at < text.length; at++) {
    const char = text.charAt(at);
    if (quote === '' && isBlank(char)) break;
    if (char === quote) quote = '';
    else if (quote === '' && (char === '"' || char === "'")) quote = char;
    else if (char === escapeChar) flag += text.charAt(++at);
    else flag += char;
  }
  return { text: flag, end: at };
}

function blankAt(text: string, from: number): number {
  let at = from;
  while (at < text.length && !isBlank(text.charAt(at))) at++;
  return at;
}

function textAt(text: string, from: number): number {
  let at = from;
  while (at < text.length && isBlank(text.charAt(at))) at++;
  return at;
}

export const isBlank = (char: string) => char !== '' && char.trim() === '';
