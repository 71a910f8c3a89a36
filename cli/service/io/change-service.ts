// Starts the changes of a service that a command then waits for. A lost response does not apply a change twice.
import { retryConflicts } from '../../../shared/async/retry-conflicts.ts';
import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import type { ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { isConflict, repeat, type Update, updateOnce } from '../../follow/io/repeat.ts';

type Created = Readonly<{ ID: string; Warnings?: readonly string[] | null }>;

/** Reports whether a spec has an image, to which the daemon can have added the default tag and a digest. */
export function hasImage({ TaskTemplate }: ServiceSpecJson, image: string): boolean {
  const stored = TaskTemplate.ContainerSpec?.Image ?? '';
  return stored === image || [`${image}@`, `${image}:latest`].some((it) => stored.startsWith(it));
}

/** Creates a service. `name` and `image` repeat the values in `spec`. Without a name, the daemon chooses one. */
export async function createService(
  engine: Engine,
  spec: object,
  name: string | undefined,
  image: string,
): Promise<Created> {
  const similar = async () => {
    const all = await engine.get<ServiceJson[]>('/services', name ? { name: [name] } : {});
    return all.filter(({ Spec }) => (!name || Spec.Name === name) && hasImage(Spec, image));
  };
  const before = new Set((await similar()).map(({ ID }) => ID));
  const create = async (isRetry: boolean): Promise<Created> => {
    const own = isRetry ? (await similar()).find(({ ID }) => !before.has(ID)) : undefined;
    return own ?? engine.post<Created>('/services/create', spec);
  };
  return repeat(create, { subject: 'the creation of the service', check: 'shoal service ls' });
}

/** Updates a service, and returns the warnings. */
export function updateService(
  engine: Engine,
  id: string,
  update: Update<ServiceJson>,
): Promise<readonly string[]> {
  return updateOnce(engine, `/services/${id}`, update);
}

/** Returns a service to its previous spec, and returns the warnings. Throws if its tasks' spec has changed since it was read. */
export function rollBackService(
  engine: Engine,
  { ID, Spec }: ServiceJson,
): Promise<readonly string[]> {
  return updateService(engine, ID, {
    query: '&rollback=previous',
    change(current) {
      // A second rollback would return to the update.
      if (JSON.stringify(current.Spec.TaskTemplate) !== JSON.stringify(Spec.TaskTemplate))
        throw new Error(
          `service ${Spec.Name} has changed meanwhile: see "shoal service ps ${Spec.Name}"`,
        );
      return current.Spec;
    },
    isApplied: (current) => current.UpdateStatus?.State?.startsWith('rollback') === true,
  });
}

/** Requests that up to `budget` tasks move to other nodes, and returns their IDs. */
export async function rebalanceService(
  engine: Engine,
  id: string,
  budget: number,
): Promise<readonly string[]> {
  const wanted = async () => {
    const filters = { service: [id], 'desired-state': ['running'] };
    return (await engine.get<TaskJson[]>('/tasks', filters)).map(({ ID }) => ID);
  };
  const before = await wanted();
  const moved = async () => {
    const remaining = await wanted();
    return before.filter((task) => !remaining.includes(task));
  };
  const request = async (count: number) => {
    const { Version } = await engine.get<ServiceJson>(`/services/${id}`);
    const path = `/services/${id}/rebalance?version=${Version.Index}&budget=${count}`;
    return (await engine.post<{ Tasks: readonly string[] }>(path, {})).Tasks;
  };
  let wasRepeated = false;
  const attempt = async () => {
    // A request replaces the moves of an earlier one, so only the tasks that have already moved reduce its budget.
    const left = budget - (wasRepeated ? (await moved()).length : 0);
    return left > 0 ? request(left) : [];
  };
  const requested = await repeat((isRetry) => {
    wasRepeated = isRetry;
    return retryConflicts(attempt, { isConflict });
  });
  return wasRepeated ? [...new Set([...(await moved()), ...requested])] : requested;
}
