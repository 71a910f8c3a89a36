import type { ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import { type Engine, isNotFound } from '../../engine/io/engine.ts';

/** Returns the tasks of services that were listed earlier, and may have been removed since. */
export async function tasksOfServices(
  engine: Pick<Engine, 'get'>,
  services: readonly Pick<ServiceJson, 'ID'>[],
): Promise<TaskJson[]> {
  const service = services.map(({ ID }) => ID);
  if (service.length === 0) return [];
  try {
    return await engine.get<TaskJson[]>('/tasks', { service });
  } catch (error) {
    // As in Docker's API, a single unknown service in the filter fails the request.
    if (!isNotFound(error)) throw error;
    const all = await engine.get<TaskJson[]>('/tasks');
    return all.filter(({ ServiceID = '' }) => service.includes(ServiceID));
  }
}
