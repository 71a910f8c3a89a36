import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { routePorts } from '../../../shared/model/http/routes.ts';
import { routesOfSpec, routesOfTask } from '../../../shared/model/http/service-routes.ts';
import { closedPortsOf, isUnresponsive } from '../../../shared/model/service/readiness.ts';
import { keepsTarget } from '../../model/routes/port-targets.ts';
import {
  hasOtherTargets,
  movedRoutePorts,
  withRouteLabels,
} from '../../model/routes/route-targets.ts';
import { isUpToDate } from '../../model/services/spec-change.ts';
import type { ServiceDraft } from './draft.ts';

/**
 * Records a change of the routes' ports or protocols in the tasks that it does not replace. The proxies reach each
 * task as its labels specify, so a task keeps its labels until it listens on the new ports.
 */
export function recordRouteTargets(draft: ServiceDraft, service: Service): void {
  const { spec } = service;
  const routes = routesOfSpec(spec);
  if (spec === undefined || routes.length === 0) return;
  const ports = routePorts(routes);
  for (const slot of draft.slots.values()) {
    for (const entry of slot.wanted) {
      const { task } = entry;
      // The agent keeps reporting the closed port of a removed route until the task's labels change.
      const hasRemovedRoute = routesOfTask(task).some(
        ({ port }) => !ports.includes(port) && closedPortsOf(task).includes(port),
      );
      // The agent keeps sending the earlier probe to a task that has not responded.
      const hasOtherProbe =
        isUnresponsive(task) &&
        routesOfTask(task).length > 0 &&
        !sameValue(routesOfTask(task), routes);
      if (!(hasRemovedRoute || hasOtherProbe || hasOtherTargets(task, service))) continue;
      if (!isUpToDate(task, service)) continue;
      if (movedRoutePorts(task, spec).some(([from, to]) => keepsTarget(task, from, to))) continue;
      const serviceLabels = withRouteLabels(task.serviceLabels, spec.labels);
      entry.task = { ...task, serviceLabels };
    }
  }
}
