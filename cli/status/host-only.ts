import type { LocalTasksJson } from '../../shared/docker/api/local-tasks.ts';
import type { ProblemJson } from '../../shared/docker/api/problems.ts';
import type { StatusFacts } from './status.ts';

/** Returns the facts of a host that has no session since `since`, and no working manager of its own. */
export function hostOnlyFacts(local: LocalTasksJson, since: string): StatusFacts {
  const isWorker = local.Node.Role === 'worker';
  const problem: ProblemJson = {
    ID: 'no-quorum/',
    Kind: 'no-quorum',
    Severity: 'critical',
    Object: { Type: 'cluster', ID: '', Name: '' },
    Since: since,
    Cause: isWorker
      ? 'this worker has no session with a manager: the managers are unreachable, or have lost their quorum'
      : "this host's manager does not respond, and the host has no session with another one",
    Remedy: `run "shoal doctor" on this host, and "shoal status" on ${isWorker ? 'a' : 'another'} manager`,
  };
  return {
    isCurrent: false,
    nodes: [],
    services: undefined,
    urlBase: { httpsPort: 443, nodeAddress: undefined },
    problems: { Now: local.Now, Current: false, Problems: [problem] },
    local,
  };
}
