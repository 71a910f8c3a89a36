import { MAINTENANCE_PATH, type MaintenanceJson } from '../../../shared/docker/api/maintenance.ts';
import type { Engine } from './engine.ts';
import { ifUnsupported } from './problems.ts';

/** Returns the plan and the nodes, or undefined if the manager is too old for plans. */
export function statusIfSupported(api: Pick<Engine, 'get'>): Promise<MaintenanceJson | undefined> {
  return api.get<MaintenanceJson>(MAINTENANCE_PATH).catch(ifUnsupported);
}
