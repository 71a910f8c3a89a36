/** One part of a version. Tokens compare by rank and then by value. Values of the same rank have the same type. */
export type Token = readonly [rank: number, value?: bigint | string];

/** Compares token lists lexicographically, padding the shorter one with `end`. The result is always a total order. */
export function compareTokens(a: readonly Token[], b: readonly Token[], end: Token): number {
  for (let at = 0; at < Math.max(a.length, b.length); at += 1) {
    const [rankA, valueA = ''] = a[at] ?? end;
    const [rankB, valueB = ''] = b[at] ?? end;
    if (rankA !== rankB) return rankA < rankB ? -1 : 1;
    if (valueA !== valueB) return valueA < valueB ? -1 : 1;
  }
  return 0;
}

/** The padding token for versions whose missing parts count as zero. */
export const ZERO: Token = [0, 0n];

export function numbers(text: string): Token[] {
  return text.split('.').map((part) => [0, BigInt(part)]);
}

/** Returns tokens for an unparsable version, which sort before all valid versions. */
export function unreadable(text: string): Token[] {
  return [[-1, text]];
}
