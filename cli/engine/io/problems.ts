import type { ImbalanceJson } from '../../../shared/docker/api/imbalances.ts';
import type { ProblemsJson } from '../../../shared/docker/api/problems.ts';
import type { ServerLossJson } from '../../../shared/docker/api/server-loss.ts';
import type { Engine } from './engine.ts';

/** Returns the cluster's list of problems. */
export function readProblems(engine: Pick<Engine, 'get'>): Promise<ProblemsJson> {
  return engine.get<ProblemsJson>('/problems');
}

/** Returns what the loss of a server would do to one stack or to each. */
export function readServerLoss(
  engine: Pick<Engine, 'get'>,
  stack?: string,
): Promise<ServerLossJson[]> {
  const query = stack === undefined ? '' : `&stack=${encodeURIComponent(stack)}`;
  return engine.get<ServerLossJson[]>(`/cluster/server-loss?unknown=true${query}`);
}

/** Returns the services of which a rebalance would move a task. */
export function readImbalances(
  engine: Pick<Engine, 'get'>,
  includesMinor = false,
): Promise<ImbalanceJson[]> {
  const query = includesMinor ? '?all=1' : '';
  return engine.get<ImbalanceJson[]>(`/cluster/imbalances${query}`);
}

/** Returns the HTTPS port of the proxies. */
export async function readHttpsPort(engine: Pick<Engine, 'get'>): Promise<number> {
  return (await engine.get<{ HTTPSPort: number }>('/cluster/ingress')).HTTPSPort;
}
