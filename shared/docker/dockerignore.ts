import { messageOf, ShoalError } from '../errors.ts';
import { decodeText } from '../text/decode.ts';
import { type Dialect, PathPattern } from './path-pattern.ts';

type Rule = Readonly<{ text: string; pattern: PathPattern; isException: boolean }>;

/** Records which rules match a directory or one of its ancestors. */
type DirectoryMatches = Readonly<{ directory: string; matches: readonly boolean[] }>;

/**
 * The rules of a .dockerignore file. The last rule that matches a path or one of its ancestors wins. Lookups are
 * fastest in directory walk order, because each directory is then evaluated only once.
 */
export class IgnoreRules {
  readonly #rules: readonly Rule[];
  /** Cached matches for the most recently queried directory and its ancestors. */
  readonly #ancestors: DirectoryMatches[];

  /** `lines` must not include comments. Throws `invalid-argument` for a malformed pattern. */
  constructor(lines: readonly string[], dialect: Dialect = 'docker') {
    this.#rules = lines
      .map((line) => parseRule(line, dialect))
      .filter((rule) => rule !== undefined);
    this.#ancestors = [{ directory: '', matches: this.#rules.map(() => false) }];
  }

  /** Reports whether any rule starts with `!`, which can re-include files in an ignored directory. */
  get haveExceptions(): boolean {
    return this.#rules.some(({ isException }) => isException);
  }

  /** `path` must be relative to the context, with no `.` or `..` components and no trailing slash. */
  isIgnored(path: string): boolean {
    return this.#isIgnoredBy(this.#lastMatch(path));
  }

  /** Reports whether a directory and all of its contents are ignored, so that a walk can skip it. */
  canSkip(directory: string): boolean {
    const ruleIndex = this.#lastMatch(directory);
    const exceptions = this.#rules.slice(ruleIndex + 1).filter(({ isException }) => isException);
    return (
      this.#isIgnoredBy(ruleIndex) &&
      !exceptions.some(({ pattern }) => pattern.mayMatchBelow(directory))
    );
  }

  #isIgnoredBy(ruleIndex: number): boolean {
    return this.#rules[ruleIndex]?.isException === false;
  }

  /** Returns the index of the last matching rule, or -1 if none matches. */
  #lastMatch(path: string): number {
    const { matches } = this.#matchesOf(path.slice(0, Math.max(path.lastIndexOf('/'), 0)));
    return this.#rules.findLastIndex(
      ({ pattern }, index) => matches[index] === true || pattern.matches(path),
    );
  }

  #matchesOf(directory: string): DirectoryMatches {
    let last = this.#ancestors.at(-1);
    while (
      last !== undefined &&
      last.directory !== '' &&
      !isSameOrBelow(directory, last.directory)
    ) {
      this.#ancestors.pop();
      last = this.#ancestors.at(-1);
    }
    let found = last ?? { directory: '', matches: [] };
    while (found.directory.length < directory.length) {
      const { matches } = found;
      const start = found.directory === '' ? 0 : found.directory.length + 1;
      const end = directory.indexOf('/', start);
      const next = end < 0 ? directory : directory.slice(0, end);
      found = {
        directory: next,
        matches: this.#rules.map(
          ({ pattern }, index) => matches[index] === true || pattern.matches(next),
        ),
      };
      this.#ancestors.push(found);
    }
    return found;
  }
}

/** Decodes a .dockerignore file. A missing file is empty. Throws `invalid-argument`. */
export function decodeIgnoreFile(bytes: Uint8Array | undefined, name = '.dockerignore'): string {
  return bytes ? decodeText(bytes, name) : '';
}

/**
 * Returns the normalized patterns of a .dockerignore file. Throws `invalid-argument` with the line number of a
 * malformed pattern.
 */
export function ignorePatterns(text: string, dialect: Dialect = 'docker'): readonly string[] {
  return text.split('\n').flatMap((line, at) => {
    if (line.startsWith('#')) return [];
    try {
      const rule = parseRule(line, dialect);
      return rule === undefined ? [] : [rule.text];
    } catch (error) {
      throw new ShoalError('invalid-argument', `.dockerignore line ${at + 1}: ${messageOf(error)}`);
    }
  });
}

/** Parses a .dockerignore file. Throws the same errors as `ignorePatterns`. */
export function parseIgnore(text: string, dialect: Dialect = 'docker'): IgnoreRules {
  return new IgnoreRules(ignorePatterns(text, dialect), dialect);
}

function isSameOrBelow(path: string, directory: string): boolean {
  return (
    path.startsWith(directory) &&
    (path.length === directory.length || path[directory.length] === '/')
  );
}

function parseRule(line: string, dialect: Dialect): Rule | undefined {
  const trimmed = line.trim();
  if (trimmed === '') return undefined;
  const isException = trimmed.startsWith('!');
  const path = cleanPath(isException ? trimmed.slice(1).trim() : trimmed, dialect);
  if (path === '' && isException && dialect === 'docker')
    throw new ShoalError('invalid-argument', 'illegal exclusion pattern: "!"');
  // `.` and paths outside the context exclude nothing.
  if (path === '' || path.split('/', 1)[0] === '..') return undefined;
  return {
    text: `${isException ? '!' : ''}${path}`,
    pattern: new PathPattern(path, dialect),
    isException,
  };
}

/** Removes leading and trailing slashes and resolves `.` and `..` components. */
function cleanPath(pattern: string, dialect: Dialect): string {
  const parts: string[] = [];
  for (const part of pattern.split('/')) {
    const canGoUp = dialect === 'cli' || (parts.length > 0 && parts.at(-1) !== '..');
    if (part === '..' && canGoUp) parts.pop();
    else if (part !== '' && part !== '.') parts.push(part);
  }
  return parts.join('/');
}
