import type { ImbalanceJson } from '../../../shared/docker/api/imbalances.ts';
import type { ProblemsJson } from '../../../shared/docker/api/problems.ts';
import type { ServerLossJson } from '../../../shared/docker/api/server-loss.ts';
import { type Engine, EngineError } from './engine.ts';

/** Returns the cluster's list of problems, or undefined if the manager's version has no such list. */
export function readProblems(engine: Pick<Engine, 'get'>): Promise<ProblemsJson | undefined> {
  return engine.get<ProblemsJson>('/problems').catch(ifUnsupported);
}

/** Returns what the loss of a server would do to one stack or to each, or undefined if the manager is too old. */
export function readServerLoss(
  engine: Pick<Engine, 'get'>,
  stack?: string,
): Promise<ServerLossJson[] | undefined> {
  const query = stack === undefined ? '' : `&stack=${encodeURIComponent(stack)}`;
  return engine
    .get<ServerLossJson[]>(`/cluster/server-loss?unknown=true${query}`)
    .catch(ifUnsupported);
}

/** Returns the services of which a rebalance would move a task, or undefined if the manager is too old. */
export function readImbalances(
  engine: Pick<Engine, 'get'>,
  includesMinor = false,
): Promise<ImbalanceJson[] | undefined> {
  const query = includesMinor ? '?all=1' : '';
  return engine.get<ImbalanceJson[]>(`/cluster/imbalances${query}`).catch(ifUnsupported);
}

/** Returns undefined if shoald lacks the route (404) or its manager lacks the method (501). Throws any other error. */
export function ifUnsupported(error: unknown): undefined {
  if (error instanceof EngineError && [404, 501].includes(error.status)) return undefined;
  throw error;
}

/** Returns the HTTPS port of the proxies, or undefined if the manager's version has none. */
export async function readHttpsPort(engine: Pick<Engine, 'get'>): Promise<number | undefined> {
  const ingress = await engine.get<{ HTTPSPort: number }>('/cluster/ingress').catch(ifUnsupported);
  return ingress?.HTTPSPort;
}
