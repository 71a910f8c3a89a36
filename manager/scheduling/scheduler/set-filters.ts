import { Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { taskSpecOf } from '../../../shared/model/volume/kept-mounts.ts';
import { other } from '../../../shared/reasons/codes.ts';
import { placementOf } from '../../model/services/placement-labels.ts';
import { nameOf } from '../../model/volumes/locations/bindings.ts';
import { placedLocations } from '../../model/volumes/locations/placed.ts';
import {
  activeTasks,
  type Member,
  type VolumeSet,
} from '../../model/volumes/locations/volume-set.ts';
import { type Filter, unmet } from './filter.ts';
import { type FilterOptions, filtersOf, resourceFilter } from './filters.ts';
import { claimOf } from './usage.ts';

/** Returns a task with the current spec of a member's service. */
export function taskOfMember({ service, slot }: Member): Task {
  return {
    ...Task.fromPartial({ id: `${service.id}/${slot}`, slot, serviceId: service.id }),
    desiredState: TaskState.RUNNING,
    spec: taskSpecOf(service),
    specVersion: service.specVersion,
    serviceName: nameOf(service),
    serviceLabels: service.spec?.labels ?? {},
    ports: service.spec?.endpoint?.ports ?? [],
  };
}

/** Returns the filters that pass the nodes on which all members of a set can run together. */
export function wholeSetFilters(
  set: VolumeSet,
  optionsOf: (task: Task) => FilterOptions,
): Filter[] {
  const tasks = set.members.filter((one) => needsRoom(set, one)).map(taskOfMember);
  const ids = new Set(tasks.map(({ serviceId }) => serviceId));
  const homeNodeId = placedLocations(set)[0]?.nodeId;
  const own = tasks.flatMap((task) => {
    const options = optionsOf(task);
    // The members run on one node, so an affinity between them always holds.
    const neighbours = (options.neighbours ?? []).filter(
      ({ kind, serviceId = '' }) => kind === 'apart' || !ids.has(serviceId),
    );
    return filtersOf(task, { ...options, neighbours, homeNodeId }).map((filter) =>
      tasks.length === 1 ? filter : about(task.serviceName, filter),
    );
  });
  const total = (key: 'nanoCpus' | 'memoryBytes') =>
    Math.max(
      tasks.reduce((sum, task) => sum + claimOf(task)[key], 0),
      ...tasks.map(({ serviceLabels }) => placementOf(serviceLabels)?.['group-reserve'][key] ?? 0),
    );
  const needed = { nanoCpus: total('nanoCpus'), memoryBytes: total('memoryBytes') };
  if (needed.nanoCpus === 0 && needed.memoryBytes === 0) return own;
  return [...own, about('the group', resourceFilter(needed))];
}

/** A replica that has found no room beside the others of its service does not keep them from moving. */
function needsRoom({ members }: VolumeSet, member: Member): boolean {
  const isAssigned = (one: Member) => activeTasks({ members: [one] }).some(({ nodeId }) => nodeId);
  const own = members.filter(({ service }) => service.id === member.service.id);
  return own.some(isAssigned) ? isAssigned(member) : own[0] === member;
}

/** Returns a filter for the nodes that cannot have a task's volumes, if there are any. `avoided` has the reasons by node id. */
export function avoidanceFilters(avoided: ReadonlyMap<string, string>): Filter[] {
  if (avoided.size === 0) return [];
  return [
    {
      key: `avoided ${JSON.stringify([...avoided])}`,
      isStatic: false,
      changes: false,
      passes: ({ node }) => !avoided.has(node.id),
      explain: unmet('volume-copy'),
      detail: ({ node }) => other(avoided.get(node.id) ?? ''),
    },
  ];
}

function about(subject: string, filter: Filter): Filter {
  return {
    key: `${subject}: ${filter.key}`,
    isStatic: filter.isStatic,
    isVolatile: filter.isVolatile ?? false,
    changes: filter.changes,
    passes: (seen) => filter.passes(seen),
    explain: (count) => filter.explain(count),
    detail: (seen) => ({ code: 'for-member', member: subject, cause: filter.detail(seen) }),
  };
}
