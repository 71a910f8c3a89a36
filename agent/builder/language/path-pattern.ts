import { refusal } from './source.ts';

/**
 * One element of a pattern. Matching tracks the set of reachable positions in the path, which avoids exponential
 * backtracking.
 */
type Piece =
  | Readonly<{ kind: 'text'; text: string }>
  /** `?` or `[a-z]` matches one character other than a slash. */
  | Readonly<{ kind: 'one'; fits: (char: string) => boolean }>
  /** `*` matches any characters up to the next slash. */
  | Readonly<{ kind: 'some' }>
  /** `**` followed by a slash matches any number of directories. */
  | Readonly<{ kind: 'folders' }>
  /** A trailing `**` matches the rest of the path. */
  | Readonly<{ kind: 'rest' }>;

/** A .dockerignore pattern with `*`, `?`, `[..]` and `**`, anchored at the root of a tree. */
export class PathPattern {
  readonly #pieces: readonly Piece[];
  /** The literal prefix and suffix of the pattern, which reject most paths quickly. */
  readonly #head: string;
  readonly #tail: string;
  /** The longest literal in the pattern. Every match contains it. */
  readonly #longest: string;

  /** Throws `invalid-argument` for an unclosed bracket. */
  constructor(pattern: string) {
    this.#pieces = piecesOf(pattern);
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
    let places = [0];
    for (const piece of this.#pieces) {
      places = advance(piece, path, places);
      if (places.length === 0) return false;
    }
    return places.at(-1) === path.length;
  }

  /** Reports whether the pattern could match anything inside this directory. */
  mayMatchBelow(folder: string): boolean {
    const start = `${folder}/`;
    let places = [0];
    for (const piece of this.#pieces) {
      if (piece.kind === 'text' && places.some((at) => piece.text.startsWith(start.slice(at)))) {
        return true;
      }
      places = advance(piece, start, places);
      if (places.length === 0) return false;
      if (places.at(-1) === start.length) return true;
    }
    return false;
  }
}

/** Returns the sorted positions in `path` that are reachable by matching `piece` at any of `places`. */
function advance(piece: Piece, path: string, places: readonly number[]): number[] {
  switch (piece.kind) {
    case 'text':
      return places
        .filter((at) => path.startsWith(piece.text, at))
        .map((at) => at + piece.text.length);
    case 'one':
      return places.flatMap((at) => {
        const char = String.fromCodePoint(path.codePointAt(at) ?? SLASH);
        return char !== '/' && piece.fits(char) ? [at + char.length] : [];
      });
    case 'some': {
      const found: number[] = [];
      let covered = -1;
      for (const place of places) {
        if (place <= covered) continue;
        const slash = path.indexOf('/', place);
        covered = slash < 0 ? path.length : slash;
        for (let at = place; at <= covered; at++) found.push(at);
      }
      return found;
    }
    case 'folders': {
      const [from = 0] = places;
      const found = new Set(places);
      for (let at = path.indexOf('/', from); at >= 0; at = path.indexOf('/', at + 1))
        found.add(at + 1);
      return [...found].sort((a, b) => a - b);
    }
    case 'rest': {
      const [from = 0] = places;
      return Array.from({ length: path.length - from + 1 }, (_, offset) => from + offset);
    }
  }
}

const SLASH = 47;

function piecesOf(pattern: string): readonly Piece[] {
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
      const isRest = at >= pattern.length || (isSuffix && !hasSlash);
      pieces.push({ kind: isRest ? 'rest' : 'folders' });
      continue;
    }
    if (char === '[') {
      const end = classEnd(pattern, at);
      pieces.push({ kind: 'one', fits: classOf(pattern.slice(at + 1, end), pattern) });
      at = end + 1;
      continue;
    }
    if (char === '*') pieces.push({ kind: 'some' });
    else if (char === '?') pieces.push({ kind: 'one', fits: () => true });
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
function classOf(text: string, pattern: string): (char: string) => boolean {
  const isOpposite = text.startsWith('^');
  const characters = [...(isOpposite ? text.slice(1) : text)];
  const ranges: [string, string][] = [];
  const next = () => {
    const char = characters.shift();
    const plain = char === '\\' ? characters.shift() : char;
    if (plain === undefined || char === '-') throw malformed(pattern);
    return plain;
  };
  if (characters.length === 0) throw malformed(pattern);
  while (characters.length > 0) {
    const first = next();
    if (characters[0] !== '-') ranges.push([first, first]);
    else {
      characters.shift();
      ranges.push([first, next()]);
    }
  }
  return (char) => ranges.some(([from, to]) => isWithin(char, from, to)) !== isOpposite;
}

function isWithin(char: string, from: string, to: string): boolean {
  const point = char.codePointAt(0) ?? 0;
  return point >= (from.codePointAt(0) ?? 0) && point <= (to.codePointAt(0) ?? 0);
}

const malformed = (pattern: string) => refusal(`syntax error in pattern "${pattern}"`);
