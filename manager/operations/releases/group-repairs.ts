import type { Release, Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { otherMembersOf } from '../../model/services/availability-group.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import { isUpdating } from '../../model/services/service-policy.ts';
import { isUpToDate } from '../../model/services/spec-change.ts';
import { isReady, StopBudget } from '../../safety/availability.ts';
import type { ReadView } from '../../store/types.ts';

/**
 * Returns the release without the dependencies that would keep it from repairing a member of an availability group. The
 * update of a ready member waits for a broken one, so the change of the broken one must not wait for that update.
 */
export function withRepairsFirst(view: ReadView, release: Release): Release {
  let { needs } = release;
  if (needs.length === 0) return release;
  for (const { name, action, applied, serviceId } of release.services) {
    const service = action === 'update' && !applied ? view.get('service', serviceId) : undefined;
    if (service === undefined) continue;
    const waiting = otherMembersOf(view, service).filter((other) => hasTaskToStop(view, other));
    if (waiting.length === 0 || !canDelayGroup(view, service)) continue;
    const delayed = new Set(waiting.map(({ spec }) => spec?.name));
    // The iteration also visits the names that it adds.
    for (const on of delayed)
      for (const need of needs) if (need.on === on) delayed.add(need.service);
    needs = needs.filter((need) => need.service !== name || !delayed.has(need.on));
  }
  return needs === release.needs ? release : { ...release, needs };
}

function hasTaskToStop(view: ReadView, service: Service): boolean {
  return (
    isUpdating(service) &&
    replicaTasks(view, service.id).some((task) => isReady(view, task) && !isUpToDate(task, service))
  );
}

/** Reports whether a member lacks a ready replica, or has an earlier update that has not ended. */
function canDelayGroup(view: ReadView, service: Service): boolean {
  const budget = new StopBudget(view, service);
  return service.updateStatus?.completedAtMs === 0 || budget.availableWithout([]) < budget.replicas;
}
