import type { ProblemJson, ProblemsJson } from '../../../../shared/docker/api/problems.ts';
import type { ListProblemsResponse } from '../../../../shared/gen/shoal/v1/control.ts';
import { bySeverity, type Problem, problemOf } from '../../../../shared/problems/problem.ts';
import { rfc3339 } from './meta.ts';

export function problemsJson(
  { problems, isCurrent, knownAtMs }: ListProblemsResponse,
  nowMs: number,
): ProblemsJson {
  return {
    Now: rfc3339(nowMs),
    Current: isCurrent,
    ...(knownAtMs > 0 && { KnownAt: rfc3339(knownAtMs) }),
    Problems: problems.map(problemOf).sort(bySeverity).map(problemJson),
  };
}

function problemJson(problem: Problem): ProblemJson {
  const { type, id, name, stack } = problem.subject;
  return {
    ID: problem.id,
    Kind: problem.kind,
    Severity: problem.severity,
    Object: { Type: type, ID: id, Name: name, ...(stack !== '' && { Stack: stack }) },
    Since: rfc3339(problem.sinceMs),
    Cause: problem.cause,
    Remedy: problem.remedy,
    ...(problem.isUnobserved && { Unobserved: true }),
    ...(problem.isPreview && { Preview: true }),
  };
}
