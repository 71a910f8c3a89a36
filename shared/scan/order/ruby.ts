import { compareTokens, type Token } from './tokens.ts';

const ZERO: Token = [1, 0n];

/** Compares RubyGems versions. Letters sort before numbers, and missing parts count as zero. */
export function compareRuby(a: string, b: string): number {
  return compareTokens(tokens(a), tokens(b), ZERO);
}

function tokens(version: string): Token[] {
  const all = [...version.replaceAll('-', '.pre.').matchAll(/\d+|[a-z]+/gi)].map(
    ([part]): Token => (/\d/.test(part) ? [1, BigInt(part)] : [0, part]),
  );
  const word = all.findIndex(([rank]) => rank === 0);
  const release = word < 0 ? all : all.slice(0, word);
  // Drop trailing zeros, so that 1.0.a equals 1.a.
  while (release.at(-1)?.[1] === 0n) release.pop();
  return word < 0 ? release : [...release, ...all.slice(word)];
}
