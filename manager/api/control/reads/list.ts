import type { ListRequest, ServiceStatusCount } from '../../../../shared/gen/shoal/v1/control.ts';
import {
  type Service,
  type StoreObject,
  type Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { jobIterationOf } from '../../../../shared/model/jobs/jobs.ts';
import { isAttachment } from '../../../../shared/model/network/attachment.ts';
import { replicasOf } from '../../../../shared/model/service/replicas.ts';
import { shownDesiredState } from '../../../../shared/model/service/shown-state.ts';
import { isTerminal } from '../../../../shared/model/service/task-state.ts';
import { invalid } from '../../../model/errors.ts';
import { displayName, type Kind } from '../../../model/find.ts';
import { isUpToDate } from '../../../model/services/spec-change.ts';
import { sortedById } from '../../../store/id-buckets.ts';
import { toStoreObject } from '../../../store/tables.ts';
import type { ReadView, TableName, Tables } from '../../../store/types.ts';
import { candidates, hasLabels } from './list-candidates.ts';

const MODE_NAMES: Readonly<Record<string, string>> = {
  replicated: 'replicated',
  global: 'global',
  replicatedJob: 'replicated-job',
  globalJob: 'global-job',
};

/** A list of more tasks than this is filtered while it is read, if it covers most of the table. */
const FILTER_AT_ONCE = 2_048;

type Lookup = Pick<ReadView, 'get'>;

/** Reports whether the caller is allowed to read a stored object. `view` replaces the store for looking up services. */
export type VisibilityFilter = (object: StoreObject, view?: Lookup) => boolean;

export type Selection<T> = Readonly<{
  /** The objects in id order, as of the time of the selection. They can be iterated once, also across awaits. */
  sorted: Iterable<T>;
  /** An upper bound for the number of objects. */
  maxCount: number;
}>;

/** Selects the visible objects that match all filters of the request. */
export function listObjects<K extends Kind>(
  view: ReadView,
  kind: K,
  request: ListRequest,
  isVisible?: VisibilityFilter,
): Selection<Tables[K]> {
  checkFilters(kind, request);
  const all = [...candidates(view, kind, request)];
  const isLong = kind === 'task' && all.length > Math.max(FILTER_AT_ONCE, view.count(kind) / 2);
  const lookup = isLong ? currentServices(view) : view;
  const tests = [...commonTests(kind, request), ...ownTests(lookup, kind, request)];
  if (isVisible) tests.push((object) => isVisible(toStoreObject(kind, object), lookup));
  const matches = (object: Tables[K]) => tests.every((test) => test(object));
  if (isLong) return { sorted: view.sorted(kind, matches), maxCount: all.length };
  const found = all.filter(matches);
  return { sorted: sortedById(found), maxCount: found.length };
}

/** Returns a copy of the services, which are the only other objects that filtering and authorizing a task reads. */
function currentServices(view: ReadView): Lookup {
  const services = new Map<string, Service>();
  for (const service of view.all('service')) services.set(service.id, service);
  const get = (table: TableName, id: string) =>
    table === 'service' ? services.get(id) : undefined;
  return { get: get as Lookup['get'] };
}

/**
 * Counts the running, desired and completed tasks of a service. A task does not count as running if its node is down or
 * if it has been asked to stop. Only the current iteration of a job counts.
 */
export function countTasks(view: ReadView, service: Service): ServiceStatusCount {
  const { wanted, running, completed } = view.taskCounts(service.id, jobIterationOf(service));
  // For a global service, the desired count is the number of tasks that the orchestrator created, one per eligible
  // node.
  const mode = service.spec?.mode;
  const atOnce = mode?.$case === 'replicatedJob' ? mode.value.maxConcurrent : undefined;
  const desiredTasks = replicasOf(service.spec) ?? atOnce ?? wanted;
  return { runningTasks: running, desiredTasks, completedTasks: completed };
}

type Test<K extends Kind> = (object: Tables[K]) => boolean;

function commonTests<K extends Kind>(kind: K, request: ListRequest): Test<K>[] {
  const { ids, names, exactNames, labels } = request;
  const tests: Test<K>[] = [];
  if (ids.length > 0) tests.push(({ id }) => ids.some((prefix) => id.startsWith(prefix)));
  if (names.length > 0) {
    tests.push((object) => names.some((prefix) => displayName(kind, object).startsWith(prefix)));
  }
  if (exactNames.length > 0) {
    tests.push((object) => exactNames.includes(displayName(kind, object)));
  }
  if (labels.length > 0) tests.push((object) => hasLabels(labelsOf(kind, object), labels));
  return tests;
}

function ownTests<K extends Kind>(view: Lookup, kind: K, request: ListRequest): Test<K>[] {
  const tests = {
    task: () => taskTests(view, request),
    node: () => nodeTests(request),
    service: () => serviceTests(request),
    network: () => [],
    secret: () => [],
    config: () => [],
    volume: () => [],
    claim: () => [],
  } satisfies { [T in Kind]: () => Test<T>[] };
  // The compiler cannot infer that tests[kind] accepts objects of `kind`.
  return tests[kind]() as unknown as Test<K>[];
}

function taskTests(view: Lookup, request: ListRequest): Test<'task'>[] {
  const { serviceIds, nodeIds, desiredStates, upToDate } = request;
  const tests: Test<'task'>[] = [(task) => isListed(view, task)];
  if (serviceIds.length > 0) tests.push(({ serviceId }) => serviceIds.includes(serviceId));
  if (nodeIds.length > 0) tests.push(({ nodeId }) => nodeIds.includes(nodeId));
  if (desiredStates.length > 0) {
    tests.push((task) => desiredStates.includes(shownDesiredState(task)));
  }
  if (upToDate) {
    tests.push((task) => {
      const service = view.get('service', task.serviceId);
      return service !== undefined && isUpToDate(task, service);
    });
  }
  return tests;
}

/** Reports whether lists show a task. Like Docker, they omit the network attachments of standalone containers. */
export function isListed(view: Lookup, task: Task): boolean {
  return !isAttachment(task) && !isLeftOver(view, task);
}

/**
 * Reports whether a task is terminated and its service removed, so that the task is about to be deleted. Such tasks are
 * hidden for the sake of `docker stack rm --detach=false`. That command polls the task list and counts the responses
 * that contain a terminated task, until the count equals the length of the list. The command never returns if the list
 * shrinks below that count.
 */
function isLeftOver(view: Lookup, { serviceId, status }: Task): boolean {
  return isTerminal(status?.state ?? TaskState.NEW) && view.get('service', serviceId) === undefined;
}

function nodeTests({ roles, nodeLabels }: ListRequest): Test<'node'>[] {
  const tests: Test<'node'>[] = [];
  if (roles.length > 0) tests.push(({ spec }) => spec !== undefined && roles.includes(spec.role));
  if (nodeLabels.length > 0) tests.push(({ spec }) => hasLabels(spec?.labels ?? {}, nodeLabels));
  return tests;
}

function serviceTests({ modes }: ListRequest): Test<'service'>[] {
  if (modes.length === 0) return [];
  return [(service) => modes.includes(modeName(service))];
}

/** Returns Docker's name for the mode of a service. */
export function modeName({ spec }: Service): string {
  return MODE_NAMES[spec?.mode?.$case ?? ''] ?? '';
}

/**
 * Returns the labels that Docker's `label` filter matches. These are the engine labels for a node, and the service's
 * labels for a task.
 */
function labelsOf<K extends Kind>(kind: K, object: Tables[K]): Readonly<Record<string, string>> {
  if (kind === 'node') return (object as Tables['node']).description?.engineLabels ?? {};
  if (kind === 'task') return (object as Tables['task']).serviceLabels;
  if (kind === 'claim') return {};
  return (object as Tables['service' | 'network' | 'secret' | 'config']).spec?.labels ?? {};
}

/** The filters that apply to only one kind. */
const OWN_FILTERS = [
  ['serviceIds', 'task'],
  ['nodeIds', 'task'],
  ['desiredStates', 'task'],
  ['modes', 'service'],
  ['roles', 'node'],
  ['nodeLabels', 'node'],
] as const;

/** Rejects filters that do not apply to the kind, because they would silently match every object. */
function checkFilters(kind: Kind, request: ListRequest): void {
  for (const [filter, ownKind] of OWN_FILTERS) {
    if (request[filter].length > 0 && kind !== ownKind) {
      throw invalid(`invalid filter '${filter}': it applies to ${ownKind}, not to ${kind}`);
    }
  }
  if (request.upToDate && kind !== 'task') {
    throw invalid(`invalid filter 'upToDate': it applies to task, not to ${kind}`);
  }
}
