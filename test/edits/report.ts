import { EDIT_KINDS } from './edits.ts';
import type { SeedResult } from './session.ts';

/** Returns everything that a failed seed did, its violations, and the command that repeats it. */
export function failureText({ seed, transcript, violations }: SeedResult, edits: number): string {
  return [
    `--- seed ${seed}`,
    ...transcript,
    ...violations.map(({ rule, text }) => `VIOLATION in seed ${seed} (${rule}): ${text}`),
    `To repeat it, run "npm run edits -- --from ${seed} --seeds 1 --edits ${edits}".`,
  ].join('\n');
}

export function summaryOf(results: readonly SeedResult[]): string {
  const edits = results.flatMap((result) => result.edits);
  const events = Map.groupBy(results.flatMap((result) => result.events).sort(), (kind) => kind);
  const failed = results.filter(({ violations }) => violations.length > 0).map(({ seed }) => seed);
  return [
    `${edits.length} edits of ${new Set(edits).size} of ${EDIT_KINDS.length} kinds passed in ${results.length} seeds`,
    [...events].map(([kind, all]) => `${kind}: ${all.length}`).join(', '),
    failed.length === 0 ? 'no violations' : `failed seeds: ${failed.join(', ')}`,
  ].join('\n');
}
