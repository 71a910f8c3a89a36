import { messageOf } from '../../../shared/errors.ts';
import { PathPattern } from './path-pattern.ts';
import { refusal } from './source.ts';

type Rule = Readonly<{ text: string; pattern: PathPattern; takesBack: boolean }>;

/** Records which rules match a directory or one of its ancestors. */
type FolderMatches = Readonly<{ folder: string; matches: readonly boolean[] }>;

/**
 * The rules of a .dockerignore file. The last rule that matches a path or one of its ancestors wins. Lookups are
 * fastest in directory walk order, because each directory is then evaluated only once.
 */
export class IgnoreRules {
  readonly #rules: readonly Rule[];
  /** Cached matches for the most recently queried directory and its ancestors. */
  readonly #above: FolderMatches[];

  /** `lines` must not include comments. Throws `invalid-argument` for a malformed pattern. */
  constructor(lines: readonly string[]) {
    this.#rules = lines.map(ruleOf).filter((rule) => rule !== undefined);
    this.#above = [{ folder: '', matches: this.#rules.map(() => false) }];
  }

  /** Reports whether any rule starts with `!`, which can re-include files in an ignored directory. */
  get haveExceptions(): boolean {
    return this.#rules.some(({ takesBack }) => takesBack);
  }

  /** `path` must be relative to the context, with no `.` or `..` components and no trailing slash. */
  isIgnored(path: string): boolean {
    return this.#isIgnoredBy(this.#decider(path));
  }

  /** Reports whether a directory and all of its contents are ignored, so that a walk can skip it. */
  canSkip(folder: string): boolean {
    const decider = this.#decider(folder);
    const exceptions = this.#rules.slice(decider + 1).filter(({ takesBack }) => takesBack);
    return (
      this.#isIgnoredBy(decider) && !exceptions.some(({ pattern }) => pattern.mayMatchBelow(folder))
    );
  }

  #isIgnoredBy(decider: number): boolean {
    return this.#rules[decider]?.takesBack === false;
  }

  /** Returns the index of the last matching rule, or -1 if none matches. */
  #decider(path: string): number {
    const { matches } = this.#matchesOf(path.slice(0, Math.max(path.lastIndexOf('/'), 0)));
    return this.#rules.findLastIndex(
      ({ pattern }, index) => matches[index] === true || pattern.matches(path),
    );
  }

  #matchesOf(folder: string): FolderMatches {
    let last = this.#above.at(-1);
    while (last !== undefined && last.folder !== '' && !isSameOrBelow(folder, last.folder)) {
      this.#above.pop();
      last = this.#above.at(-1);
    }
    let found = last ?? { folder: '', matches: [] };
    while (found.folder.length < folder.length) {
      const { matches } = found;
      const start = found.folder === '' ? 0 : found.folder.length + 1;
      const end = folder.indexOf('/', start);
      const next = end < 0 ? folder : folder.slice(0, end);
      found = {
        folder: next,
        matches: this.#rules.map(
          ({ pattern }, index) => matches[index] === true || pattern.matches(next),
        ),
      };
      this.#above.push(found);
    }
    return found;
  }
}

/**
 * Returns the normalized patterns of a .dockerignore file. Throws `invalid-argument` with the line number of a
 * malformed pattern.
 */
export function ignorePatterns(text: string): readonly string[] {
  const lines = text.replace(/^\uFEFF/, '').split('\n');
  return lines.flatMap((line, at) => {
    if (line.startsWith('#')) return [];
    try {
      const rule = ruleOf(line);
      return rule === undefined ? [] : [rule.text];
    } catch (error) {
      throw refusal(`.dockerignore line ${at + 1}: ${messageOf(error)}`);
    }
  });
}

/** Parses a .dockerignore file. Throws the same errors as `ignorePatterns`. */
export const parseIgnore = (text: string) => new IgnoreRules(ignorePatterns(text));

function isSameOrBelow(path: string, folder: string): boolean {
  return path.startsWith(folder) && (path.length === folder.length || path[folder.length] === '/');
}

function ruleOf(line: string): Rule | undefined {
  const trimmed = line.trim();
  if (trimmed === '') return undefined;
  const takesBack = trimmed.startsWith('!');
  const path = cleaned(takesBack ? trimmed.slice(1).trim() : trimmed);
  if (path === '' && takesBack) throw refusal('illegal exclusion pattern: "!"');
  // `.` and paths outside the context exclude nothing.
  if (path === '' || path.split('/', 1)[0] === '..') return undefined;
  return { text: `${takesBack ? '!' : ''}${path}`, pattern: new PathPattern(path), takesBack };
}

/** Removes leading and trailing slashes and resolves `.` and `..` components. */
function cleaned(pattern: string): string {
  const parts: string[] = [];
  for (const part of pattern.split('/')) {
    if (part === '..' && parts.length > 0 && parts.at(-1) !== '..') parts.pop();
    else if (part !== '' && part !== '.') parts.push(part);
  }
  return parts.join('/');
}
