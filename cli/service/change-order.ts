// Decides which services a command can change at the same time.

import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import { AVAILABILITY_GROUP_LABEL, STACK_LABEL } from '../../shared/labels/names.ts';
import type { Need } from '../../shared/project/compose/stack.ts';

/** Limits the load on the nodes, and the length of the request that observes the services. */
const MAX_ACTIVE = 50;

export type Dependency = Pick<Need, 'service' | 'on'>;

/**
 * Returns the waiting services whose change can begin beside the `active` ones. A service follows its direct and indirect
 * dependencies, and the members of an availability group are changed one at a time.
 */
export function nextChanges(
  waiting: readonly ServiceJson[],
  active: readonly ServiceJson[],
  dependencies: readonly Dependency[],
): ServiceJson[] {
  const dependents = Map.groupBy(dependencies, ({ on }) => on);
  const dependentsOf = (name: string) => (dependents.get(name) ?? []).map(({ service }) => service);
  const blocked = new Set([...waiting, ...active].flatMap(({ Spec }) => dependentsOf(Spec.Name)));
  // The iteration also visits the names that it adds.
  for (const name of blocked) for (const dependent of dependentsOf(name)) blocked.add(dependent);
  const busyGroups = new Set(active.map(groupOf));
  const next: ServiceJson[] = [];
  for (const service of waiting) {
    const group = groupOf(service);
    if (blocked.has(service.Spec.Name) || (group !== undefined && busyGroups.has(group))) continue;
    busyGroups.add(group);
    next.push(service);
  }
  // A release does not check the dependencies of its unchanged services for cycles.
  if (next.length + active.length === 0) return waiting.slice(0, 1);
  return next.slice(0, MAX_ACTIVE - active.length);
}

function groupOf({ Spec: { Labels = {} } }: ServiceJson): string | undefined {
  const group = Labels[AVAILABILITY_GROUP_LABEL];
  return group ? `${Labels[STACK_LABEL]}/${group}` : undefined;
}
