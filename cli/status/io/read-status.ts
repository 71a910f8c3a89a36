import type { OperationJson } from '../../../shared/docker/api/operations.ts';
import type { NodeJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { ifUnsupported, readProblems, readServerLoss } from '../../engine/io/problems.ts';
import { readUrlBase } from '../../stack/io/url-base.ts';
import { readyAddress } from '../../stack/urls.ts';
import type { StatusFacts } from '../status.ts';

type Reader = Pick<Engine, 'get'>;

/** Reads the state of the cluster. If the manager has no leader, reads the manager's own replica. */
export async function readStatus(engine: Reader): Promise<StatusFacts> {
  const problems = await readProblems(engine);
  if (problems?.Current !== false) {
    try {
      return { ...(await readObjects(engine, true)), problems };
    } catch (error) {
      // On a host that is not a manager, the read below fails with the same error.
      if (!isUnavailable(error)) throw error;
    }
  }
  const replica: Reader = {
    get: (path, filters) => engine.get(`${path}${path.includes('?') ? '&' : '?'}stale=1`, filters),
  };
  return { ...(await readObjects(replica, false)), problems };
}

async function readObjects(
  engine: Reader,
  isCurrent: boolean,
): Promise<Omit<StatusFacts, 'problems'>> {
  const [nodes, services, operations, serverLoss] = await Promise.all([
    engine.get<NodeJson[]>('/nodes'),
    engine.get<ServiceJson[]>('/services?status=true'),
    engine.get<OperationJson[]>('/cluster/operations').catch(ifUnsupported),
    isCurrent ? readServerLoss(engine) : undefined,
  ]);
  const urlBase = await readUrlBase(engine, services).catch((error: unknown) => {
    // Before 0.4.0, a manager needs a leader to return the ports of the proxies.
    if (isCurrent || !isUnavailable(error)) throw error;
    return { httpsPort: undefined, nodeAddress: readyAddress(nodes) };
  });
  return { isCurrent, nodes, services, operations, serverLoss, urlBase };
}

function isUnavailable(error: unknown): boolean {
  return error instanceof EngineError && error.status === 503;
}
