// Turns a finding into the write that starts, changes or ends a problem.
import type { Alert } from '../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { PROBLEM_KINDS, type ProblemKind, SEVERITIES } from '../../shared/problems/kinds.ts';
import { problemId, problemOf, type Subject } from '../../shared/problems/problem.ts';
import { createAction, removeAction, updateAction } from '../store/tables.ts';
import type { Finding } from './finding.ts';

export type Observation = Readonly<{
  kind: ProblemKind;
  subject: Subject;
  isPreview: boolean;
  finding: Finding;
  /** How long this leader has observed the condition without interruption. */
  heldMs: number;
}>;

/** `retryInMs` is set if a write has to wait. */
export type Step = Readonly<{ action?: StoreAction; retryInMs?: number }>;

const MAX_CAUSE = 500;
/** Minimum time between two writes that change only the texts of a problem. */
const REWRITE_MS = 10_000;

export function stepOf(stored: Alert | undefined, observation: Observation, nowMs: number): Step {
  const { kind, finding, heldMs } = observation;
  if (stored === undefined) {
    if (finding.cause === undefined) return {};
    const leftMs = PROBLEM_KINDS[kind].delayMs - heldMs;
    if (leftMs > 0) return { retryInMs: leftMs };
    return { action: createAction('alert', recordOf(observation, Math.round(nowMs - heldMs))) };
  }
  if (finding.cause === undefined && finding.keeps === undefined)
    return { action: removeAction('alert', stored.id) };
  const before = problemOf(stored);
  const next = { ...recordOf(continued(stored, observation), before.sinceMs), meta: stored.meta };
  const after = problemOf(next);
  if (sameValue(after, before)) return {};
  const isRewording = sameValue({ ...after, cause: before.cause, remedy: before.remedy }, before);
  const leftMs = REWRITE_MS - Math.abs(nowMs - (stored.meta?.updatedAtMs ?? 0));
  return isRewording && leftMs > 0
    ? { retryInMs: leftMs }
    : { action: updateAction('alert', next) };
}

/** Completes the finding of an active problem. Its severity never falls, because each rise sends an alert. */
function continued(stored: Alert, observation: Observation): Observation {
  const { kind, finding } = observation;
  const { severity: earlier } = problemOf(stored);
  if (finding.cause === undefined) {
    const { remedy = '', unscopedCause = '' } = stored.details ?? {};
    return {
      ...observation,
      finding: { ...finding, cause: stored.message, unscopedCause, remedy, severity: earlier },
    };
  }
  const { severity = PROBLEM_KINDS[kind].severity } = finding;
  const isLower = SEVERITIES.indexOf(severity) > SEVERITIES.indexOf(earlier);
  return isLower ? { ...observation, finding: { ...finding, severity: earlier } } : observation;
}

function recordOf({ kind, subject, isPreview, finding }: Observation, sinceMs: number): Alert {
  return {
    id: problemId(kind, subject.id),
    meta: undefined,
    kind,
    subjectId: subject.id,
    subjectName: subject.name,
    message: oneLine(finding.cause ?? ''),
    details: {
      severity: finding.severity ?? PROBLEM_KINDS[kind].severity,
      subjectType: subject.type,
      remedy: finding.remedy ?? '',
      sinceMs: finding.sinceMs ?? sinceMs,
      stack: subject.stack,
      isPreview,
      ...(finding.unscopedCause && { unscopedCause: oneLine(finding.unscopedCause) }),
      isUnobserved: finding.keeps === 'unobserved',
    },
  };
}

/** A task's error can have several lines, and a cut can split a character. */
function oneLine(text: string): string {
  return text
    .replace(/\p{Cc}+/gu, ' ')
    .slice(0, MAX_CAUSE)
    .toWellFormed();
}
