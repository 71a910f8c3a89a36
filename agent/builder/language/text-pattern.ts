import { dockerfileError } from './source.ts';

/**
 * A shell pattern as in `${NAME#pattern}`, with `*`, `?` and literal characters. Like Docker, Shoal does not support
 * brackets here.
 */
export type TextPattern = readonly Piece[];

/** The characters between two `*` wildcards. Undefined represents `?`. */
type Piece = readonly (string | undefined)[];

export function parseTextPattern(raw: string, escapeChar: string): TextPattern {
  const pieces: (string | undefined)[][] = [[]];
  const characters = [...raw];
  for (let at = 0; at < characters.length; at++) {
    const char = characters[at];
    if (char === '*') pieces.push([]);
    else if (char === '?') pieces.at(-1)?.push(undefined);
    else if (char === escapeChar) {
      const next = characters[++at];
      if (next === undefined || !['*', '?', '/', '}', escapeChar].includes(next)) {
        throw dockerfileError(
          `invalid pattern (${raw}) in substitution: invalid escapeChar '${escapeChar}${next ?? ''}'`,
        );
      }
      pieces.at(-1)?.push(next);
    } else pieces.at(-1)?.push(char);
  }
  return pieces;
}

/** Returns `text` without the prefix that matches the pattern. */
export function withoutStart(text: string, pattern: TextPattern, isGreedy: boolean): string {
  const characters = [...text];
  const end = matchEnd(characters, 0, pattern, isGreedy);
  return end === undefined || end === 'never' ? text : characters.slice(end).join('');
}

export function withoutEnd(text: string, pattern: TextPattern, isGreedy: boolean): string {
  const characters = [...text].reverse();
  const mirrored = pattern.map((piece) => piece.toReversed()).reverse();
  const end = matchEnd(characters, 0, mirrored, isGreedy);
  if (end === undefined || end === 'never') return text;
  return characters.slice(end).reverse().join('');
}

/** Replaces the first match, or all matches if `isForAll` is set. */
export function replacePattern(
  text: string,
  pattern: TextPattern,
  replacement: string,
  isForAll: boolean,
): string {
  const characters = [...text];
  const parts: string[] = [];
  let copiedUpTo = 0;
  let at = 0;
  while (at < characters.length) {
    const end = matchEnd(characters, at, pattern, true);
    if (end === 'never') break;
    if (end === undefined || end === at) {
      at++;
      continue;
    }
    parts.push(characters.slice(copiedUpTo, at).join(''), replacement);
    copiedUpTo = end;
    at = end;
    if (!isForAll) break;
  }
  return parts.join('') + characters.slice(copiedUpTo).join('');
}

/**
 * Returns the end of the match that starts at `from`, undefined if there is none, or `never` if no later position can
 * match either. Each piece is matched at its earliest position, except that `isGreedy` matches the last piece at its
 * latest. This bounds the work by the text length times the pattern length.
 */
function matchEnd(
  text: readonly string[],
  from: number,
  [first = [], ...others]: TextPattern,
  isGreedy: boolean,
): number | 'never' | undefined {
  if (!matchesAt(text, from, first)) return undefined;
  let at = from + first.length;
  for (const [index, piece] of others.entries()) {
    const isLast = index === others.length - 1;
    const found =
      isLast && isGreedy ? lastMatchIndex(text, at, piece) : firstMatchIndex(text, at, piece);
    if (found === undefined) return 'never';
    at = found + piece.length;
  }
  return at;
}

function firstMatchIndex(text: readonly string[], from: number, piece: Piece): number | undefined {
  for (let at = from; at + piece.length <= text.length; at++)
    if (matchesAt(text, at, piece)) return at;
  return undefined;
}

function lastMatchIndex(text: readonly string[], from: number, piece: Piece): number | undefined {
  for (let at = text.length - piece.length; at >= from; at--)
    if (matchesAt(text, at, piece)) return at;
  return undefined;
}

function matchesAt(text: readonly string[], from: number, piece: Piece): boolean {
  if (from + piece.length > text.length) return false;
  return piece.every((char, offset) => char === undefined || char === text[from + offset]);
}
