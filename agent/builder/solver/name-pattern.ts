import { PathPattern } from '../../../shared/docker/path-pattern.ts';

/**
 * Reports whether a file name matches a pattern in the syntax of Go's path.Match, which supports `*`, `?`, `[a-z]` and
 * `\` as an escape.
 */
export function matchesName(name: string, pattern: string): boolean {
  // path.Match treats `**` like `*`.
  const plain = pattern.replace(/(\\.)|\*+/gs, (_, escaped?: string) => escaped ?? '*');
  return new PathPattern(plain).matches(name);
}

export function hasWildcards(path: string): boolean {
  return /[*?[\\]/.test(path);
}
