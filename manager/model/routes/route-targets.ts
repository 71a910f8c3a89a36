// The proxies reach each task on the port and with the protocol of the routes in its labels. These differ from the
// service's until an update has replaced the task, or until the task listens on a new port.

import type { HttpRoute, PreviousTarget } from '../../../shared/gen/shoal/v1/ingress.ts';
import {
  type Service,
  type ServiceSpec,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { HTTP_PREFIX } from '../../../shared/labels/names.ts';
import { routesOfSpec, routesOfTask } from '../../../shared/model/http/service-routes.ts';
import { isTerminal } from '../../../shared/model/service/task-state.ts';

type Labels = Task['serviceLabels'];

/** Returns the ports and protocols of the tasks, where they differ from those of the service's routes. */
export function previousTargetsOf(service: Service, tasks: Iterable<Task>): PreviousTarget[] {
  const routes = routesOfSpec(service.spec);
  const targets = new Map<string, PreviousTarget>();
  for (const task of tasks) {
    if (isTerminal(task.status?.state ?? TaskState.NEW)) continue;
    for (const [{ name }, own] of differencesOf(routes, task)) {
      if (own === undefined) continue;
      const { port, protocol } = own;
      const key = `${name} ${port} ${protocol}`;
      const target = targets.get(key) ?? { route: name, port, protocol, taskIds: [] };
      targets.set(key, target);
      target.taskIds.push(task.id);
    }
  }
  return [...targets]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([, target]) => ({ ...target, taskIds: target.taskIds.sort() }));
}

/** Reports whether a task has routes, but its labels lack the port or protocol of one of the service's routes. */
export function hasOtherTargets(task: Task, service: Service): boolean {
  return differencesOf(routesOfSpec(service.spec), task).length > 0;
}

/** Returns the earlier and the new port of each route of `spec` for which the task's labels have another port. */
export function movedRoutePorts(task: Task, spec: ServiceSpec): (readonly [number, number])[] {
  return differencesOf(routesOfSpec(spec), task).flatMap(([{ port }, own]) =>
    own === undefined || own.port === port ? [] : [[own.port, port] as const],
  );
}

/** Returns `labels` with the route labels of `source`. */
export function withRouteLabels(labels: Labels, source: Labels): Labels {
  return Object.fromEntries([
    ...Object.entries(labels).filter(([key]) => !key.startsWith(HTTP_PREFIX)),
    ...Object.entries(source).filter(([key]) => key.startsWith(HTTP_PREFIX)),
  ]);
}

/** Pairs each route with the task's version of it, and returns the pairs whose targets differ. */
function differencesOf(routes: HttpRoute[], task: Task): [HttpRoute, HttpRoute | undefined][] {
  if (routes.length === 0) return [];
  const own = routesOfTask(task);
  if (own === routes || own.length === 0) return [];
  // A route that redirects has no target.
  const [current = [], earlier = []] = [routes, own].map((all) =>
    all.filter(({ redirectTo }) => !redirectTo),
  );
  return current
    .map((route): [HttpRoute, HttpRoute | undefined] => [
      route,
      counterpartOf(route, current, earlier),
    ])
    .filter(([route, other]) => route.port !== other?.port || route.protocol !== other.protocol);
}

/** The address takes precedence over the name, because unnamed routes are named after their position. */
function counterpartOf(route: HttpRoute, current: HttpRoute[], earlier: HttpRoute[]) {
  return (
    earlier.find((each) => sharesAddress(each, route)) ??
    earlier.find(
      (each) => each.name === route.name && !current.some((other) => sharesAddress(each, other)),
    )
  );
}

function sharesAddress(a: HttpRoute, b: HttpRoute): boolean {
  if (a.internal && b.internal) return a.port === b.port;
  return a.path === b.path && a.hosts.some((host) => b.hosts.includes(host));
}
