import type { Autoscaling, Service } from '../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import { replicasOf } from '../../shared/model/service/replicas.ts';
import { scaleDecisionAction } from '../store/tables.ts';
import { NO_MODEL } from './forecast/learner.ts';
import { EMPTY_MEMORY } from './memory.ts';
import { plainRecord } from './records.ts';

/**
 * Appends a final decision record for a service that is no longer autoscaled. The decision log is kept as long as the
 * service exists, because it explains the current replica count. The scaling history and the model are cleared, so re-enabling
 * autoscaling starts fresh from that count.
 */
export function switchOff(service: Service, stored: Autoscaling, nowMs: number): StoreAction {
  const message = 'autoscaling was disabled: the replica count is unchanged';
  return scaleDecisionAction({
    serviceId: service.id,
    record: plainRecord(replicasOf(service.spec) ?? 0, 'off', message, nowMs),
    memory: EMPTY_MEMORY,
    model: stored.model && NO_MODEL,
    serviceName: service.spec?.name ?? '',
  });
}

/** An object without records and without a memory has only the size of the service's tasks. */
export function isSwitchedOff({ records, memory }: Autoscaling): boolean {
  return records.length === 0 ? memory === undefined : records.at(-1)?.reason === 'off';
}
