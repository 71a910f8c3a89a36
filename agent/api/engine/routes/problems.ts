import type { ProblemJson, ProblemsJson } from '../../../../shared/docker/api/problems.ts';
import { bySeverity, type Problem, problemOf } from '../../../../shared/problems/problem.ts';
import { type Call, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { rfc3339 } from '../json/meta.ts';

type Deps = Pick<EngineDeps, 'access' | 'clock'>;

export function problemRoutes(deps: Deps): Route[] {
  return [['GET /problems', (call) => list(deps, call)]];
}

async function list({ access, clock }: Deps, call: Call): Promise<Reply> {
  const { problems, isCurrent, knownAtMs } = await access
    .control(call.caller)
    .problems(call.signal);
  return json({
    Now: rfc3339(clock.now()),
    Current: isCurrent,
    ...(knownAtMs > 0 && { KnownAt: rfc3339(knownAtMs) }),
    Problems: problems.map(problemOf).sort(bySeverity).map(problemJson),
  } satisfies ProblemsJson);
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
