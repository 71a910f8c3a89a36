// The services of a stack that are members of one replicated system, such as etcd, and share one budget for planned stops.
import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { AVAILABILITY_GROUP_LABEL, STACK_LABEL } from '../../../shared/labels/names.ts';
import { isJob } from '../../../shared/model/jobs/jobs.ts';
import { labelFilterKey } from '../../store/indexes.ts';
import type { ReadView } from '../../store/types.ts';

/**
 * Returns the name of a service's availability group, or undefined if it is in none. A service whose update removes the
 * label stays a member until that update ends. Otherwise, the rollback of a release that added the label would stop all
 * members at once.
 */
export function availabilityGroupOf(service: Service): string | undefined {
  const { spec, previousSpec, updateStatus } = service;
  const name =
    spec?.labels[AVAILABILITY_GROUP_LABEL] ??
    (updateStatus?.completedAtMs === 0
      ? previousSpec?.labels[AVAILABILITY_GROUP_LABEL]
      : undefined);
  return name && !isJob(spec) ? name : undefined;
}

/** Returns a key that is equal for the services that share a budget. It is the id of a service that is in no group. */
export function budgetKeyOf(service: Service): string {
  const group = availabilityGroupOf(service);
  return group === undefined ? service.id : `${service.spec?.labels[STACK_LABEL] ?? ''}/${group}`;
}

/** Returns the other services of a service's availability group, sorted by name. */
export function otherMembersOf(view: Pick<ReadView, 'all' | 'byKey'>, service: Service): Service[] {
  if (availabilityGroupOf(service) === undefined) return [];
  const [key, stack] = [budgetKeyOf(service), service.spec?.labels[STACK_LABEL]];
  const candidates = stack
    ? view.byKey('service', 'label', labelFilterKey(`${STACK_LABEL}=${stack}`))
    : [...view.all('service')];
  return candidates
    .filter((other) => other.id !== service.id && budgetKeyOf(other) === key)
    .sort((a, b) => ((a.spec?.name ?? '') < (b.spec?.name ?? '') ? -1 : 1));
}
