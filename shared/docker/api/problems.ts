import type { Severity, SubjectType } from '../../problems/kinds.ts';
import type { Timestamp } from './common.ts';

/** The response of `GET /problems`. */
export type ProblemsJson = Readonly<{
  /** The manager's time. */
  Now: Timestamp;
  /** False if the manager cannot reach a leader. The list then has `no-quorum` and the last known problems. */
  Current: boolean;
  /** When the manager last had contact with a leader. Absent if the list is current, or if that time is unknown. */
  KnownAt?: Timestamp;
  /** The most severe problems come first. */
  Problems: readonly ProblemJson[];
}>;

export type ProblemJson = Readonly<{
  /** The same for as long as the problem lasts, and on every manager. */
  ID: string;
  Kind: string;
  Severity: Severity;
  Object: Readonly<{ Type: SubjectType; ID: string; Name: string; Stack?: string }>;
  Since: Timestamp;
  Cause: string;
  Remedy: string;
  /** Set if the object cannot be observed, so that `Cause` is its last known state. */
  Unobserved?: true;
  /** Set if the object belongs to a stack that expires. */
  Preview?: true;
}>;
