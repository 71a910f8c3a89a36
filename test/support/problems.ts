import { type ProblemDeps, runProblems } from '../../manager/problems/runner.ts';
import { silentLog } from '../../shared/log.ts';

type Optional = 'traffic' | 'getFromNode';

/** Runs the leader's loop for problems. By default, the proxies report no traffic and no node responds. */
export function trackProblems(
  deps: Omit<ProblemDeps, Optional | 'log'> & Partial<Pick<ProblemDeps, Optional>>,
  signal: AbortSignal,
): Promise<void> {
  const traffic = {
    recent: () => undefined,
    recentSince: () => undefined,
    queue: () => undefined,
    isSilent: () => false,
    healthOf: () => undefined,
    failedVisit: () => undefined,
    isUnresponsive: () => false,
    onVisit: () => () => undefined,
  };
  const getFromNode = () => Promise.reject(new Error('the node does not respond'));
  return runProblems({ traffic, getFromNode, ...deps, log: silentLog }, signal);
}
