import type { NodeJson, ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { chooseTask, parseTaskReference, type Target } from '../task-reference.ts';

const NOT_FOUND = 404;
const NO_MANAGER = 503;

/** A name matches no service, task or container. */
export class UnknownTargetError extends Error {}

/**
 * Resolves a name to a container. The name can be a task reference such as `web.3` on any node, a task ID, or a
 * container name or ID as with docker. If the cluster has no leader, the lookup uses the local manager's possibly stale
 * state. Workers can only resolve their own containers.
 */
export async function findTarget(engine: Engine, text: string): Promise<Target> {
  const refusals: EngineError[] = [];
  const query = async <T>(path: string, service?: string): Promise<T | undefined> => {
    try {
      return await engine.get<T>(path, service === undefined ? undefined : { service: [service] });
    } catch (error) {
      if (!(error instanceof EngineError)) throw error;
      if (error.status === NO_MANAGER) refusals.push(error);
      else if (error.status !== NOT_FOUND) throw error;
      return undefined;
    }
  };
  const queryCluster = async <T>(path: string, service?: string): Promise<T | undefined> => {
    const found = refusals.length === 0 ? await query<T>(path, service) : undefined;
    return refusals.length === 0 ? found : query<T>(`${path}?stale=1`, service);
  };
  const reference = parseTaskReference(text);
  const { service } = reference;
  // A name such as `db` is also the beginning of some IDs. The service of that name is meant then.
  const rejectServiceName = async (id: string): Promise<void> => {
    if (!id.startsWith(service)) return;
    const services = (await queryCluster<readonly ServiceJson[]>('/services')) ?? [];
    const names = services
      .map(({ Spec }) => Spec)
      .filter(({ Name, Labels }) =>
        [service, `${Labels?.[STACK_LABEL] ?? ''}_${service}`].includes(Name),
      )
      .map(({ Name }) => Name);
    if (names.includes(service)) throw noTasksError(service);
    if (names.length > 0)
      throw new UnknownTargetError(
        `"${text}" is ambiguous: use the service's full name (${names.join(', ')}), or more characters of the ID ${id}`,
      );
  };
  const tasks = await queryCluster<readonly TaskJson[]>('/tasks', service);
  if (tasks?.[0] !== undefined) {
    const { ServiceID = '' } = tasks[0];
    const named =
      ServiceID.startsWith(service) && (await queryCluster<ServiceJson>(`/services/${ServiceID}`));
    if (named && named.Spec.Name !== service) await rejectServiceName(ServiceID);
    return chooseTask(reference, tasks, (await queryCluster<readonly NodeJson[]>('/nodes')) ?? []);
  }
  const path = encodeURIComponent(text);
  const task = await queryCluster<TaskJson>(`/tasks/${path}`);
  const id = task?.Status.ContainerStatus?.ContainerID;
  if (id) {
    await rejectServiceName(task.ID);
    return { id, name: text };
  }
  const container = await query<{ Id: string; Name: string }>(`/containers/${path}/json`);
  if (container !== undefined) {
    if (container.Name !== `/${text}`) await rejectServiceName(container.Id);
    return { id: container.Id, name: text };
  }
  if (tasks?.length === 0 && (await queryCluster(`/services/${encodeURIComponent(service)}`)))
    throw noTasksError(service);
  const [refusal] = refusals;
  throw (
    refusal ??
    new UnknownTargetError(
      `no such service, task or container "${text}": see "shoal service ls" and "shoal ps"`,
    )
  );
}

function noTasksError(service: string): Error {
  return new Error(`service ${service} has no tasks: see "shoal service explain ${service}"`);
}
