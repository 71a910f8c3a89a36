import type { Alert } from '../gen/shoal/v1/objects.ts';
import {
  isProblemKind,
  PROBLEM_KINDS,
  type ProblemKind,
  SEVERITIES,
  type Severity,
  SUBJECT_TYPES,
  type SubjectType,
} from './kinds.ts';

/** The object that has a problem. `stack` is empty unless the object belongs to one. */
export type Subject = Readonly<{ type: SubjectType; id: string; name: string; stack: string }>;

export type Problem = Readonly<{
  id: string;
  /** A `ProblemKind`, unless a later version has stored the problem. */
  kind: string;
  severity: Severity;
  subject: Subject;
  sinceMs: number;
  cause: string;
  remedy: string;
  /** True if the object cannot be observed, so that `cause` is its last known state. */
  isUnobserved: boolean;
  /** True if the object belongs to a stack that expires. */
  isPreview: boolean;
}>;

export function problemId(kind: ProblemKind, subjectId: string): string {
  return `${kind}/${subjectId}`;
}

/** Reads a stored problem. A detail that is empty, or that only a later version defines, gets the default of the kind. */
export function problemOf(alert: Alert): Problem {
  const { id, kind, subjectId, subjectName, message, details, meta } = alert;
  const definition = isProblemKind(kind) ? PROBLEM_KINDS[kind] : undefined;
  const type =
    SUBJECT_TYPES.find((one) => one === details?.subjectType) ?? definition?.subject ?? 'cluster';
  return {
    id,
    kind,
    severity:
      SEVERITIES.find((one) => one === details?.severity) ?? definition?.severity ?? 'warning',
    subject: { type, id: subjectId, name: subjectName, stack: details?.stack ?? '' },
    sinceMs: details?.sinceMs || (meta?.createdAtMs ?? 0),
    cause: details?.unscopedCause ? `${message}. ${details.unscopedCause}` : message,
    remedy: details?.remedy || (definition?.remedy.replaceAll('NAME', () => subjectName) ?? ''),
    isUnobserved: details?.isUnobserved ?? false,
    isPreview: details?.isPreview ?? false,
  };
}

/** Orders problems by descending severity, and then by their start. */
export function bySeverity(a: Problem, b: Problem): number {
  const rank = ({ severity }: Problem) => SEVERITIES.indexOf(severity);
  return rank(a) - rank(b) || a.sinceMs - b.sinceMs || (a.id < b.id ? -1 : 1);
}
