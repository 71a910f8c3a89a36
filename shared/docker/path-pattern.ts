import { ShoalError } from '../errors.ts';

/**
 * One element of a pattern. Matching tracks the set of reachable positions in the path, which avoids exponential
 * backtracking.
 */
type Piece =
  | Readonly<{ kind: 'text'; text: string }>
  /** `?` or `[a-z]` matches one character. */
  | Readonly<{ kind: 'one'; accepts: (char: string) => boolean }>
  /** `*` matches any characters up to the next slash. */
  | Readonly<{ kind: 'star' }>
  /** `**` followed by a slash matches any number of directories. */
  | Readonly<{ kind: 'directories' }>
  /** A trailing `**` matches the rest of the path. */
  | Readonly<{ kind: 'rest' }>;

/**
 * The rules for interpreting a pattern. `shoal build` applies the dialect `cli` before it uploads a context. That dialect
 * matches more paths than Docker, and narrowing it would put files into images that users have excluded:
 * - `**` inside a name, as in `logs/**.txt`, matches any text.
 * - A character class can match a slash.
 * - A leading `../` is dropped.
 */
export type Dialect = 'docker' | 'cli';

/** A .dockerignore pattern with `*`, `?`, `[..]` and `**`, anchored at the root of a tree. */
export class PathPattern {
  readonly #pieces: readonly Piece[];
  /** The literal prefix and suffix of the pattern, which reject most paths quickly. */
  readonly #head: string;
  readonly #tail: string;
  /** The longest literal in the pattern. Every match contains it. */
  readonly #longest: string;

  /** Throws `invalid-argument` for an unclosed bracket. */
  constructor(pattern: string, dialect: Dialect = 'docker') {
    this.#pieces = parsePieces(pattern, dialect);
    const [first] = this.#pieces;
    const last = this.#pieces.at(-1);
    this.#head = first?.kind === 'text' ? first.text : '';
    this.#tail = last?.kind === 'text' ? last.text : '';
    const texts = this.#pieces.map((piece) => (piece.kind === 'text' ? piece.text : ''));
    this.#longest = texts.reduce(
      (longest, text) => (text.length > longest.length ? text : longest),
      '',
    );
  }

  /** `path` must be relative, with no `.` or `..` components and no trailing slash. */
  matches(path: string): boolean {
    if (!path.startsWith(this.#head) || !path.endsWith(this.#tail)) return false;
    if (!path.includes(this.#longest)) return false;
    let positions = [0];
    for (const piece of this.#pieces) {
      positions = advance(piece, path, positions);
      if (positions.length === 0) return false;
    }
    return positions.at(-1) === path.length;
  }

  /** Reports whether the pattern could match anything inside this directory. */
  mayMatchBelow(directory: string): boolean {
    const start = `${directory}/`;
    let positions = [0];
    for (const piece of this.#pieces) {
      if (piece.kind === 'text' && positions.some((at) => piece.text.startsWith(start.slice(at)))) {
        return true;
      }
      positions = advance(piece, start, positions);
      if (positions.length === 0) return false;
      if (positions.at(-1) === start.length) return true;
    }
    return false;
  }
}

/** Returns the sorted positions in `path` that are reachable by matching `piece` at any of `positions`. */
function advance(piece: Piece, path: string, positions: readonly number[]): number[] {
  switch (piece.kind) {
    case 'text':
      return positions
        .filter((at) => path.startsWith(piece.text, at))
        .map((at) => at + piece.text.length);
    case 'one':
      return positions.flatMap((at) => {
        const point = path.codePointAt(at);
        if (point === undefined) return [];
        const char = String.fromCodePoint(point);
        return piece.accepts(char) ? [at + char.length] : [];
      });
    case 'star': {
      const found: number[] = [];
      let covered = -1;
      for (const position of positions) {
        if (position <= covered) continue;
        const slash = path.indexOf('/', position);
        covered = slash < 0 ? path.length : slash;
        for (let at = position; at <= covered; at++) found.push(at);
      }
      return found;
    }
    case 'directories': {
      const [from = 0] = positions;
      const found = new Set(positions);
      for (let at = path.indexOf('/', from); at >= 0; at = path.indexOf('/', at + 1))
        found.add(at + 1);
      return [...found].sort((a, b) => a - b);
    }
    case 'rest': {
      const [from = 0] = positions;
      return Array.from({ length: path.length - from + 1 }, (_, offset) => from + offset);
    }
  }
}

function parsePieces(pattern: string, dialect: Dialect): readonly Piece[] {
  const pieces: Piece[] = [];
  const addText = (text: string) => {
    const last = pieces.at(-1);
    if (last?.kind === 'text') pieces[pieces.length - 1] = { kind: 'text', text: last.text + text };
    else pieces.push({ kind: 'text', text });
  };
  let at = 0;
  while (at < pattern.length) {
    const char = pattern.charAt(at);
    if (pattern.startsWith('**', at)) {
      at += 2;
      const hasSlash = pattern.charAt(at) === '/';
      if (hasSlash) at++;
      // A leading `**` followed only by a literal, as in `**.log`, also matches part of a name.
      const isSuffix = at === 2 && !/[*?[\\\]]/.test(pattern.slice(at));
      const isRest = at >= pattern.length || (!hasSlash && (isSuffix || dialect === 'cli'));
      pieces.push({ kind: isRest ? 'rest' : 'directories' });
      continue;
    }
    if (char === '[') {
      const end = classEnd(pattern, at);
      const isInClass = parseClass(pattern.slice(at + 1, end), pattern);
      const accepts = (each: string) => (each !== '/' || dialect === 'cli') && isInClass(each);
      pieces.push({ kind: 'one', accepts });
      at = end + 1;
      continue;
    }
    if (char === '*') pieces.push({ kind: 'star' });
    else if (char === '?') pieces.push({ kind: 'one', accepts: (each) => each !== '/' });
    else if (char === '\\') {
      if (at + 1 >= pattern.length) throw malformed(pattern);
      addText(pattern.charAt(++at));
    } else addText(char);
    at++;
  }
  return pieces;
}

function classEnd(pattern: string, from: number): number {
  let at = from + 1;
  while (at < pattern.length && pattern.charAt(at) !== ']') {
    at += pattern.charAt(at) === '\\' ? 2 : 1;
  }
  if (at >= pattern.length) throw malformed(pattern);
  return at;
}

/** Returns a predicate for a character class such as `a-z0-9` or `^a-z`. */
function parseClass(text: string, pattern: string): (char: string) => boolean {
  const isNegated = text.startsWith('^');
  // The characters are reversed, because pop() takes constant time and shift() does not.
  const characters = [...(isNegated ? text.slice(1) : text)].reverse();
  const ranges: [string, string][] = [];
  const next = () => {
    const char = characters.pop();
    const plain = char === '\\' ? characters.pop() : char;
    if (plain === undefined || char === '-') throw malformed(pattern);
    return plain;
  };
  if (characters.length === 0) throw malformed(pattern);
  while (characters.length > 0) {
    const first = next();
    if (characters.at(-1) !== '-') ranges.push([first, first]);
    else {
      characters.pop();
      ranges.push([first, next()]);
    }
  }
  return (char) => ranges.some(([from, to]) => isWithin(char, from, to)) !== isNegated;
}

function isWithin(char: string, from: string, to: string): boolean {
  const point = char.codePointAt(0) ?? 0;
  return point >= (from.codePointAt(0) ?? 0) && point <= (to.codePointAt(0) ?? 0);
}

const malformed = (pattern: string) =>
  new ShoalError('invalid-argument', `syntax error in pattern "${pattern}"`);
