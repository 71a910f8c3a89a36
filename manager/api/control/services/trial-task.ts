import type { Service, ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { followsLoad } from '../../../../shared/model/autoscale/labels.ts';
import { replicasOf, withReplicas } from '../../../../shared/model/service/replicas.ts';
import { permittedSpec, type SpecChange } from '../../../safety/start.ts';
import { isPausedByFailure } from '../../../safety/working-version.ts';
import { scaleDecisionAction, updateAction } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';

/**
 * Returns the actions that store an updated service. If the autoscaler has taken the service to zero, a new version, or another attempt at a failed one, gets
 * one task, so that the update finds a defect before a visitor does. That count is recorded as the autoscaler's own, so
 * the service returns to zero after its cooldown.
 */
export function withTrialTask(
  view: ReadView,
  stored: Service,
  updated: Service,
  cause: SpecChange['cause'] = 'request',
): StoreAction[] {
  const permitted = (after: ServiceSpec) =>
    permittedSpec(view, { before: stored.spec, after, cause });
  const { id, spec, previousSpec, specVersion, updateStatus } = updated;
  const scaling = view.get('autoscaling', id);
  const isNewVersion = specVersion !== stored.specVersion && updateStatus?.state === 'updating';
  const isRetry = isPausedByFailure(stored) && !isPausedByFailure(updated);
  const isIdle =
    scaling?.setReplicas === 0 && replicasOf(stored.spec) === 0 && replicasOf(spec) === 0;
  if (!(isNewVersion || isRetry) || !isIdle || spec === undefined || !followsLoad(spec))
    return [updateAction('service', { ...updated, spec: spec && permitted(spec) })];
  return [
    updateAction('service', {
      ...updated,
      spec: permitted(withReplicas(spec, 1)),
      // Otherwise the autoscaler would take the count of an automatic rollback for a manual change.
      previousSpec:
        previousSpec && followsLoad(previousSpec) ? withReplicas(previousSpec, 1) : previousSpec,
    }),
    scaleDecisionAction({
      serviceId: id,
      serviceName: spec.name,
      record: undefined,
      memory: scaling.memory,
      model: undefined,
      setReplicas: 1,
    }),
  ];
}
