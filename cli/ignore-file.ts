import { type LinearRegExp, linearRegExp, quoteRegExp } from '../shared/io/linear-regexp.ts';

/** Paths of a folder that a `.dockerignore` file leaves out. */
export type IgnoreRules = Readonly<{
  ignores(path: string): boolean;
  /** Whether something below an ignored folder may be taken back. */
  looksInto(folder: string): boolean;
}>;

type Rule = Readonly<{ expression: LinearRegExp; takesBack: boolean }>;

/** As docker reads it: patterns are relative to the folder, and of several that match the last one counts. */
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

/** Without `.`, `..` and slashes that mean nothing. */
function cleaned(path: string): string {
  const names: string[] = [];
  for (const name of path.split('/')) {
    if (name === '..') names.pop();
    else if (name !== '' && name !== '.') names.push(name);
  }
  return names.join('/');
}

/** Matches the path and all below it. */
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
