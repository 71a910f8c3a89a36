// Finds text that every match of a regular expression contains, so that a search can skip other lines without decoding them.

/** An escape, a character class, a counted repetition, the start of a group without capture, or one character. */
const TOKEN = /\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|\{[\d,]*\}|\(\?:|./gsu;
/** Flags, named groups, POSIX classes, and escapes that are longer than two characters. */
const UNSUPPORTED = /\(\?[^:]|\[:|\\[0-9xpPQ]/;
const REPETITION = /^[*+?{]/;
const CHARACTER = /^(?:\\([!-/:-@[-`{-~])|([^\\.^$[\]{}*+?\uFFFD]))$/u;

/**
 * Returns strings of which each match of a valid expression in Go's syntax contains at least one. Returns none if it
 * cannot determine any. With `isAsciiOnly`, the strings have only ASCII characters.
 */
export function requiredLiterals(pattern: string, isAsciiOnly: boolean): string[] {
  if (UNSUPPORTED.test(pattern)) return [];
  const tokens = (pattern.match(TOKEN) ?? []).reverse();
  const next = () => tokens.at(-1) ?? ')';

  function alternatives(): string[] {
    const branches = [sequence()];
    while (tokens.pop() === '|') branches.push(sequence());
    return branches.some((branch) => branch.length === 0) ? [] : branches.flat();
  }

  function sequence(): string[] {
    let best: string[] = [];
    let run = '';
    while (next() !== '|' && next() !== ')') {
      const token = tokens.pop() ?? '';
      const group = token.startsWith('(') ? alternatives() : undefined;
      const [, escaped, plain] = (group === undefined && CHARACTER.exec(token)) || [];
      const character = escaped ?? plain;
      const isRequired = !REPETITION.test(next());
      const isUsable = character !== undefined && !(isAsciiOnly && character > '\x7f');
      run = isUsable && isRequired ? run + character : '';
      const candidate = isRequired ? (group ?? [run]) : [];
      if (shortest(candidate) > shortest(best)) best = candidate;
    }
    return best;
  }

  return alternatives();
}

function shortest(literals: readonly string[]): number {
  return literals.length === 0 ? 0 : Math.min(...literals.map(({ length }) => length));
}
