// Formats problems and operations for the dashboard and the CLI.

import type { OperationJson } from '../docker/api/operations.ts';
import type { ProblemJson } from '../docker/api/problems.ts';

/** Returns the object of a problem, such as `node h3` or `cluster`. */
export function objectText({ Object: { Type, Name } }: Pick<ProblemJson, 'Object'>): string {
  return Type === 'cluster' ? Type : `${Type} ${Name}`;
}

/** Returns the cause of a problem, and marks it if it cannot be observed at present. */
export function causeText({
  Cause,
  Unobserved,
}: Pick<ProblemJson, 'Cause' | 'Unobserved'>): string {
  return Unobserved ? `${Cause} (last known state)` : Cause;
}

/** Returns the name of an operation, such as `drain h2` or `backup`. */
export function operationText({ Kind, Object: subject }: OperationJson): string {
  return subject === undefined ? Kind : `${Kind} ${subject.Name}`;
}
