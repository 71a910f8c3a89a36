import type { ListRequest } from '../../../../shared/gen/shoal/v1/control.ts';
import { NodeRole, type Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Kind } from '../../../model/find.ts';
import { labelFilterKey } from '../../../store/indexes.ts';
import type { ReadView, Tables, TaskGroup } from '../../../store/types.ts';

type NamedKind = Exclude<Kind, 'task' | 'claim'>;

/**
 * Uses the store's indexes to find the objects that can match a list request, each of them once. The result can contain
 * objects that do not match, so the caller must still apply the filters.
 */
export function candidates<K extends Kind>(
  view: ReadView,
  kind: K,
  request: ListRequest,
): Iterable<Tables[K]> {
  if (kind === 'claim') {
    const prefixes = request.ids.length > 0 ? request.ids : [''];
    return union(prefixes, (prefix) => view.byIdPrefix(kind, prefix, Infinity));
  }
  const found =
    kind === 'task' ? taskCandidates(view, request) : namedCandidates(view, kind, request);
  return found as Iterable<Tables[K]>;
}

function namedCandidates(
  view: ReadView,
  kind: NamedKind,
  { ids, names, exactNames, labels, nodeLabels, roles }: ListRequest,
): Iterable<Tables[NamedKind]> {
  // The empty name also matches the nodes that have not reported a hostname, which the index omits.
  if (exactNames.length > 0 && !exactNames.includes('')) {
    return union(exactNames, (name) => view.byKey(kind, 'name', name));
  }
  if (ids.length > 0) return union(ids, (prefix) => view.byIdPrefix(kind, prefix, Infinity));
  if (names.length > 0 && !names.includes('')) {
    return union(names, (prefix) => view.byNamePrefix(kind, prefix));
  }
  if (labels.length > 0) {
    const key = rarest(labels, (each) => view.countByKey(kind, 'label', each));
    return view.byKey(kind, 'label', key);
  }
  if (nodeLabels.length > 0) {
    const key = rarest(nodeLabels, (each) => view.countByKey('node', 'nodeLabel', each));
    return view.byKey('node', 'nodeLabel', key);
  }
  if (roles.length > 0 && roles.every((role) => role === NodeRole.MANAGER)) {
    return view.byKey('node', 'role', 'manager');
  }
  return view.all(kind);
}

function taskCandidates(view: ReadView, request: ListRequest): Iterable<Task> {
  const { serviceIds, nodeIds, ids, labels } = request;
  if (serviceIds.length > 0) return union(serviceIds, (id) => view.tasksOfService(id));
  if (nodeIds.length > 0) return union(nodeIds, (id) => view.tasksOfNode(id));
  if (ids.length > 0) return union(ids, (id) => view.byIdPrefix('task', id, Infinity));
  const names = [...request.names, ...request.exactNames];
  const tasks: Task[] = [];
  for (const group of view.taskGroups()) {
    if (!canMatch(group, names, labels)) continue;
    for (const task of group.tasks.values()) tasks.push(task);
  }
  return tasks;
}

/** Reports whether a task of the group can have one of the name prefixes and all of the labels. */
function canMatch(group: TaskGroup, names: readonly string[], labels: readonly string[]): boolean {
  if (labels.length > 0 && !group.labelSets.keys().some((each) => hasLabels(each, labels))) {
    return false;
  }
  // A task's name starts with the name of its service and a dot.
  const canHaveName = (service: string) =>
    names.some((prefix) => service.startsWith(prefix) || prefix.startsWith(`${service}.`));
  return names.length === 0 || group.serviceNames.keys().some(canHaveName);
}

/** Reports whether the labels match all filters, each of which is `KEY` or `KEY=VALUE`. */
export function hasLabels(
  labels: Readonly<Record<string, string>>,
  filters: readonly string[],
): boolean {
  return filters.every((text) => {
    const equals = text.indexOf('=');
    const key = equals < 0 ? text : text.slice(0, equals);
    if (!Object.hasOwn(labels, key)) return false;
    return equals < 0 || labels[key] === text.slice(equals + 1);
  });
}

/** Returns the index key of the label filter that matches the fewest objects. */
function rarest(filters: readonly string[], countOf: (key: string) => number): string {
  return filters.map(labelFilterKey).reduce((a, b) => (countOf(b) < countOf(a) ? b : a));
}

function union<T>(keys: readonly string[], find: (key: string) => Iterable<T>): Iterable<T> {
  if (keys.length === 1) return find(keys[0] ?? '');
  const found = new Set<T>();
  for (const key of new Set(keys)) for (const object of find(key)) found.add(object);
  return found;
}
