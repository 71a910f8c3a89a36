import type { GitSourceJson } from '../../../shared/docker/api/git.ts';
import type { LocalTasksJson } from '../../../shared/docker/api/local-tasks.ts';
import type { OperationJson } from '../../../shared/docker/api/operations.ts';
import type { ReleaseJson } from '../../../shared/docker/api/release.ts';
import type { NodeJson, ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { stackPath } from '../../../shared/project/steps/release.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { readFloatingAddresses } from '../../engine/io/floating-addresses.ts';
import {
  readHttpsPort,
  readImbalances,
  readProblems,
  readServerLoss,
} from '../../engine/io/problems.ts';
import { readyAddress } from '../../stack/report/urls.ts';
import { hostOnlyFacts } from '../host-only.ts';
import type { StatusFacts } from '../status.ts';

type Reader = Pick<Engine, 'get'>;

/** Reads the state of the cluster. If the host cannot reach a leader, also reads what it observes by itself. */
export async function readStatus(engine: Reader): Promise<StatusFacts> {
  let facts: StatusFacts;
  try {
    facts = await readManager(engine);
  } catch (error) {
    const local = isUnavailable(error) ? await readLocalTasks(engine) : undefined;
    // A worker with a session refers the user to the managers.
    if (local?.DisconnectedAt === undefined) throw error;
    return hostOnlyFacts(local, local.DisconnectedAt);
  }
  if (facts.isCurrent) return facts;
  const local = await readLocalTasks(engine);
  // Without a leader, this host is the only one that is known to be up.
  const nodeAddress = facts.nodes.find(({ ID }) => ID === local?.Node.ID)?.Status.Addr;
  return { ...facts, local, urlBase: { ...facts.urlBase, nodeAddress } };
}

/** Returns undefined if the host is locked or in no cluster, or if its version lacks the route. */
function readLocalTasks(engine: Reader): Promise<LocalTasksJson | undefined> {
  return engine.get<LocalTasksJson>('/local-tasks').catch((error: unknown) => {
    if (!(error instanceof EngineError && [404, 503].includes(error.status))) throw error;
    return undefined;
  });
}

/** If the manager has no leader, reads the manager's own replica. */
async function readManager(engine: Reader): Promise<StatusFacts> {
  const [problems, current] = await Promise.all([
    readProblems(engine),
    readObjects(engine, true).catch((error: unknown) => {
      // On a host that is not a manager, the read below fails with the same error.
      if (!isUnavailable(error)) throw error;
      return undefined;
    }),
  ]);
  if (current !== undefined && problems.Current) return { ...current, problems };
  const replica: Reader = {
    get: (path, filters) => engine.get(`${path}${path.includes('?') ? '&' : '?'}stale=1`, filters),
  };
  return { ...(await readObjects(replica, false)), problems };
}

/** Returns undefined if the stack has no releases. */
export async function readNewestRelease(
  engine: Reader,
  stack: string,
): Promise<ReleaseJson | undefined> {
  return (await engine.get<ReleaseJson[]>(`${stackPath(stack)}/releases`))[0];
}

/** Returns undefined if the manager has lost its leader. */
export function readStackTasks(engine: Reader, stack: string): Promise<TaskJson[] | undefined> {
  return engine
    .get<TaskJson[]>('/tasks', { label: [`${STACK_LABEL}=${stack}`] })
    .catch((error: unknown) => {
      if (!isUnavailable(error)) throw error;
      return undefined;
    });
}

async function readObjects(
  engine: Reader,
  isCurrent: boolean,
): Promise<Omit<StatusFacts, 'problems'>> {
  const [nodes, services, operations, serverLoss, imbalances, git, floating, httpsPort] =
    await Promise.all([
      engine.get<NodeJson[]>('/nodes'),
      engine.get<ServiceJson[]>('/services?status=true'),
      isCurrent ? engine.get<OperationJson[]>('/cluster/operations') : undefined,
      isCurrent ? readServerLoss(engine) : undefined,
      isCurrent ? readImbalances(engine) : undefined,
      isCurrent ? engine.get<GitSourceJson[]>('/git') : undefined,
      isCurrent ? readFloatingAddresses(engine) : undefined,
      readHttpsPort(engine),
    ]);
  const urlBase = { httpsPort, nodeAddress: readyAddress(nodes) };
  return { isCurrent, nodes, services, operations, serverLoss, imbalances, git, floating, urlBase };
}

function isUnavailable(error: unknown): boolean {
  return error instanceof EngineError && error.status === 503;
}
