import type { GenericResource, Node, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { genericUnits, type NodeUsage, nameKey } from './usage.ts';

/**
 * Assigns generic resources of the node to the task. For named resources, picks names that no other task holds,
 * starting with those that the task reserves by name. The node must have passed the filters.
 */
export function chooseGeneric(task: Task, node: Node, usage: NodeUsage): GenericResource[] {
  const wanted = genericUnits(task.spec?.resources?.reservations);
  if (wanted.length === 0) return [];
  const reserved = new Set(reservedNames(task));
  const rank = (resource: GenericResource) => (reserved.has(nameKey(resource)) ? 0 : 1);
  return wanted.flatMap(([kind, units]): GenericResource[] => {
    if (units === 0) return [];
    const has = node.description?.resources?.generic.filter((resource) => resource.kind === kind);
    const named = has?.filter(({ value }) => value?.$case === 'named') ?? [];
    if (named.length === 0) return [{ kind, value: { $case: 'discrete', value: units } }];
    const free = named.filter((resource) => !usage.names.has(nameKey(resource)));
    return free.sort((a, b) => rank(a) - rank(b)).slice(0, units);
  });
}

/** Returns the resources that the task reserves by name, as `kind=name`. */
export function reservedNames(task: Task): string[] {
  const generic = task.spec?.resources?.reservations?.generic ?? [];
  return generic.filter(({ value }) => value?.$case === 'named').map(nameKey);
}
