import { PROBLEM_KINDS, SUBJECT_TYPES, type SubjectType } from '../../shared/problems/kinds.ts';
import { code, fromTemplate, table } from './page.ts';

/** Renders the tables of the problem kinds, one for each type of object. */
export function renderProblems(): string {
  const tableOf = (type: SubjectType) =>
    table(
      ['Kind', 'Severity', 'Delay', 'Condition'],
      Object.entries(PROBLEM_KINDS)
        .filter(([, { subject }]) => subject === type)
        .map(([kind, { severity, delayMs, condition }]) => [
          code(kind),
          severity,
          delayText(delayMs),
          condition,
        ]),
    );
  const parts = Object.fromEntries(SUBJECT_TYPES.map((type) => [type, tableOf(type)]));
  return fromTemplate('problems.md.in', parts);
}

function delayText(delayMs: number): string {
  if (delayMs === 0) return 'none';
  return delayMs < 60_000 ? `${delayMs / 1000} s` : `${delayMs / 60_000} min`;
}
