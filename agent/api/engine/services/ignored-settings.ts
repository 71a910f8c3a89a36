// Settings that Swarm accepts although they have no effect. Shoal accepts them too, so that the same stack files deploy, and
// returns a warning for each.

import type { ServiceSpec, TaskSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { usesHostNetwork } from '../../../../shared/model/network/host-network.ts';
import { parseSpreadSubject } from '../../../../shared/model/service/constraint.ts';
import { reservationWarnings } from '../../../../shared/model/service/reservation-warnings.ts';

/** Returns a warning for each setting of the request that has no effect. */
export function ignoredSettingWarnings({ task, rollback, endpoint }: ServiceSpec): string[] {
  const warnings = (task?.placement?.spreadOver ?? [])
    .filter((descriptor) => parseSpreadSubject(descriptor) === undefined)
    .map(
      (descriptor) =>
        `placement preference ${JSON.stringify(descriptor)} has no effect: spread over node.labels.<label>, engine.labels.<label> or node.hostname`,
    );
  const isolation = task?.container?.isolation ?? '';
  if (!['', 'default'].includes(isolation)) {
    warnings.push(`isolation ${JSON.stringify(isolation)} has no effect on Linux`);
  }
  if (task?.resources?.limits?.generic.length) {
    warnings.push('generic resources have no effect as limits: reserve them instead');
  }
  if (task?.resources?.reservations?.pids) {
    warnings.push('a PID reservation has no effect: set a PID limit instead');
  }
  warnings.push(...reservationWarnings(task?.resources?.reservations, task?.resources?.limits));
  if (rollback?.failureAction === 'rollback') {
    warnings.push('rollback failure action "rollback" has no effect: a failed rollback pauses');
  }
  if (endpoint?.ports.length && usesHostNetwork(task)) {
    warnings.push(
      'published ports have no effect on the host network: tasks listen on their target ports',
    );
  }
  return warnings;
}

/** Returns the spec without the settings that Swarm does not store. */
export function withoutIgnoredSettings(spec: ServiceSpec): ServiceSpec {
  return { ...spec, task: spec.task && storedTaskSpec(spec.task) };
}

function storedTaskSpec(task: TaskSpec): TaskSpec {
  const { resources } = task;
  return {
    ...task,
    resources: resources && {
      ...resources,
      limits: resources.limits && { ...resources.limits, generic: [] },
      reservations: resources.reservations && { ...resources.reservations, pids: 0 },
    },
  };
}
