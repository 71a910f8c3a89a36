import { compareTokens, numbers, type Token, unreadable, ZERO } from './tokens.ts';

/**
 * Compares semantic versions, for npm, crates.io and Go. Also accepts a leading `v` and any number of numeric
 * components.
 */
export function compareSemver(a: string, b: string): number {
  const [x, y] = [parts(a), parts(b)];
  return compareTokens(x.release, y.release, ZERO) || compareTokens(x.early, y.early, [0]);
}

function parts(version: string): { release: Token[]; early: Token[] } {
  const found = /^v?(\d+(?:\.\d+)*)(?:-([^+]+))?(?:\+.*)?$/s.exec(version);
  if (found === null) return { release: unreadable(version), early: [] };
  const [, release = '0', early] = found;
  return {
    release: numbers(release),
    early:
      early === undefined
        ? [[3]]
        : early
            .split('.')
            .map((part): Token => (/^\d+$/.test(part) ? [1, BigInt(part)] : [2, part])),
  };
}
