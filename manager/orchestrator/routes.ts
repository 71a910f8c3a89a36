import type { Service } from '../../shared/gen/shoal/v1/objects.ts';
import { routesOfSpec } from '../../shared/model/http/service-routes.ts';
import { hasOtherTargets, withRouteLabels } from '../model/route-targets.ts';
import { isUpToDate } from '../model/spec-change.ts';
import type { ServiceDraft } from './draft.ts';

/**
 * Records a change of the routes' ports or protocols in the tasks that it does not replace. During a later update, the
 * proxies reach those tasks as their labels specify.
 */
export function recordRouteTargets(draft: ServiceDraft, service: Service): void {
  if (routesOfSpec(service.spec).length === 0) return;
  for (const slot of draft.slots.values()) {
    for (const entry of slot.wanted) {
      const { task } = entry;
      if (!hasOtherTargets(task, service) || !isUpToDate(task, service)) continue;
      const serviceLabels = withRouteLabels(task.serviceLabels, service.spec?.labels ?? {});
      entry.task = { ...task, serviceLabels };
    }
  }
}
