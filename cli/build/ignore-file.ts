import { type LinearRegExp, linearRegExp, quoteRegExp } from '../../shared/io/linear-regexp.ts';

/** The rules of a `.dockerignore` file, which exclude paths from a build context. */
export type IgnoreRules = Readonly<{
  ignores(path: string): boolean;
  /** Reports whether an ignored directory must still be traversed, because a `!` rule may include a path under it. */
  looksInto(folder: string): boolean;
}>;

type Rule = Readonly<{ expression: LinearRegExp; takesBack: boolean }>;

/**
 * Parses a `.dockerignore` file as Docker does. Patterns are relative to the context, and the last matching pattern
 * wins.
 */
export function parseIgnoreFile(text: string): IgnoreRules {
  const rules = text
    .replace(/^\ufeff/, '')
    .split('\n')
    .filter((line) => !line.startsWith('#'))
    .map((line) => line.trim())
    .flatMap((line): Rule[] => {
      const takesBack = line.startsWith('!');
      const pattern = cleaned(takesBack ? line.slice(1).trim() : line);
      return pattern === '' ? [] : [{ expression: expressionOf(pattern), takesBack }];
    });
  const hasExceptions = rules.some(({ takesBack }) => takesBack);
  return {
    ignores(path) {
      let ignored = false;
      for (const { expression, takesBack } of rules) {
        if (takesBack === ignored && expression.test(path)) ignored = !takesBack;
      }
      return ignored;
    },
    looksInto: () => hasExceptions,
  };
}

/** Normalizes a path by resolving `.` and `..` and removing redundant slashes. */
function cleaned(path: string): string {
  const names: string[] = [];
  for (const name of path.split('/')) {
    if (name === '..') names.pop();
    else if (name !== '' && name !== '.') names.push(name);
  }
  return names.join('/');
}

/** Compiles a pattern to a regular expression that matches the path and everything under it. */
function expressionOf(pattern: string): LinearRegExp {
  let source = '';
  for (let at = 0; at < pattern.length; at++) {
    const rest = pattern.slice(at);
    const set = /^\[\^?\]?[^\]]*\]/.exec(rest)?.[0];
    if (rest.startsWith('**/')) {
      source += '(?:.*/)?';
      at += 2;
    } else if (rest.startsWith('**')) {
      source += '.*';
      at += 1;
    } else if (rest[0] === '*') source += '[^/]*';
    else if (rest[0] === '?') source += '[^/]';
    else if (set !== undefined) {
      source += set;
      at += set.length - 1;
    } else {
      if (rest[0] === '\\' && rest.length > 1) at += 1;
      source += quoteRegExp(pattern[at] ?? '');
    }
  }
  return linearRegExp(`(?s)^${source}(?:/|$)`);
}
