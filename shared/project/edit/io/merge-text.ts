import { diffLines } from 'diff/lib/diff/line.js';

/** Replaces the characters from `start` up to `end` of a text. */
type Hunk = Readonly<{ start: number; end: number; text: string }>;

/** Merges two edits of a text line by line. Where both change the same lines differently, the result has `mine`. */
export function mergedText(
  base: string,
  mine: string,
  theirs: string,
): Readonly<{ text: string; hasConflict: boolean }> {
  const own = hunksOf(base, mine);
  const others = hunksOf(base, theirs).filter((hunk) => !own.some((one) => isSame(one, hunk)));
  const kept = others.filter((hunk) => !own.some((one) => overlaps(one, hunk)));
  const text = [...own, ...kept]
    .sort((a, b) => b.start - a.start)
    .reduce((all, hunk) => all.slice(0, hunk.start) + hunk.text + all.slice(hunk.end), base);
  return { text, hasConflict: kept.length < others.length };
}

const isSame = (a: Hunk, b: Hunk) => a.start === b.start && a.end === b.end && a.text === b.text;
const overlaps = (a: Hunk, b: Hunk) => a.start === b.start || (a.start < b.end && b.start < a.end);

function hunksOf(base: string, edited: string): Hunk[] {
  const hunks: Hunk[] = [];
  let at = 0;
  for (const { added, removed, value } of diffLines(base, edited)) {
    const end = added ? at : at + value.length;
    if (added || removed) {
      const previous = hunks.at(-1)?.end === at ? hunks.pop() : undefined;
      const text = (previous?.text ?? '') + (added ? value : '');
      hunks.push({ start: previous?.start ?? at, end, text });
    }
    at = end;
  }
  return hunks;
}
