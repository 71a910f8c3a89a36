/** Maximum edit distance for a suggestion. Differences in case, dashes and underscores are not counted. */
const MAX_EDIT_DISTANCE = 2;

/** Returns the word in `known` that is closest to `given`, for "did you mean" hints, or undefined if none is close. */
export function nearest(given: string, known: readonly string[]): string | undefined {
  const plain = bare(given);
  let best: string | undefined;
  let fewest = Math.min(MAX_EDIT_DISTANCE, Math.ceil(plain.length / 3)) + 1;
  for (const word of known) {
    const slips = distance(plain, bare(word), fewest);
    if (slips >= fewest) continue;
    best = word;
    fewest = slips;
  }
  return best;
}

/** Reports whether two words differ by at most one missing, added or wrong letter, or by two swapped neighbors. */
export function isOneTypo(given: string, word: string): boolean {
  const [a, b] = [bare(given), bare(word)];
  if (distance(a, b, 2) < 2) return true;
  const at = [...a].findIndex((letter, index) => letter !== b[index]);
  return `${a.slice(0, at)}${a[at + 1]}${a[at]}${a.slice(at + 2)}` === b;
}

const bare = (word: string) => word.toLowerCase().replace(/[-_]/g, '');

/** Returns the Levenshtein distance of two strings, or `limit` if their lengths already differ by that much. */
function distance(a: string, b: string, limit: number): number {
  if (Math.abs(a.length - b.length) >= limit) return limit;
  let above = Array.from({ length: b.length + 1 }, (_, index) => index);
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const replaced = (above[j - 1] ?? 0) + (a[i - 1] === b[j - 1] ? 0 : 1);
      row.push(Math.min(replaced, (above[j] ?? 0) + 1, (row[j - 1] ?? 0) + 1));
    }
    above = row;
  }
  return above[b.length] ?? limit;
}
