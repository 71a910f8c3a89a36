// Refuses a release that would stop several members of an availability group by giving them other names.
import type { ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import type { CreateReleaseRequest } from '../../../shared/gen/shoal/v1/releases.ts';
import { AVAILABILITY_GROUP_LABEL } from '../../../shared/labels/names.ts';
import { type Entry, type Refusal, refusalOf } from './plan.ts';

/**
 * Refuses to replace several members of a group with new services, as a rename does. A removal does not wait for the
 * availability rule, so those members would stop together.
 */
export function groupRenameRefusals(entries: readonly Entry[]): Refusal[] {
  const groupOf = (spec: ServiceSpec | undefined) => spec?.labels[AVAILABILITY_GROUP_LABEL];
  const joined = new Set(
    entries.filter(({ action }) => action === 'create').map(({ spec }) => groupOf(spec)),
  );
  const removed = entries.filter(({ action }) => action === 'remove');
  return [...Map.groupBy(removed, ({ live }) => groupOf(live?.spec))].flatMap(
    ([group, members]) => {
      const [first, second] = members;
      if (group === undefined || !first || !second || !joined.has(group)) return [];
      const names = members.map(({ name }) => name).sort();
      return refusalOf(
        first,
        `the members ${names.join(', ')} of availability group ${group} would stop together: replace one member in each release, or pass --allow-downtime`,
      );
    },
  );
}

/** Reports whether that refusal applies to a request. A request without `allowDestructive` skips the review of its changes. */
export function protectsGroups({
  allowDestructive,
  allowDowntime,
}: Pick<CreateReleaseRequest, 'allowDestructive' | 'allowDowntime'>): boolean {
  return allowDestructive !== undefined && !allowDowntime;
}
