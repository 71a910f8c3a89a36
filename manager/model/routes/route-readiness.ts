// Which tasks can serve their HTTP routes. A task can be healthy without listening on a route's port, because its health
// check does not test that port, or because the agent has stopped waiting for it.

import type { ServiceSpec, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { routePorts } from '../../../shared/model/http/routes.ts';
import { routesOfSpec, routesOfTask } from '../../../shared/model/http/service-routes.ts';
import {
  awaitsResponse,
  closedPortsOf,
  hasListened,
  hasListenedOn,
  isUnresponsive,
  missingPortsOf,
} from '../../../shared/model/service/readiness.ts';
import {
  endpointStateOf,
  getsTraffic,
  listensOnNoRoute,
  servingOf,
} from '../../../shared/model/serving/serving.ts';

/**
 * Reports whether the status of a running task describes other ports than those that `spec` requires. A change of only the
 * ports or routes keeps the task, and its node checks it again a moment later.
 */
export function hasOutdatedPorts(task: Task, spec: ServiceSpec | undefined): boolean {
  if (!isRunning(task)) return false;
  const routed = routePorts(routesOfSpec(spec));
  const { udp = [], tcp = [] } = Object.groupBy(
    spec?.endpoint?.ports ?? [],
    (port) => port.protocol || 'tcp',
  );
  const targets = (tcp.length > 0 ? tcp : udp).map(({ targetPort }) => targetPort);
  const required = routed.length > 0 ? routed : targets;
  const closed = missingPortsOf(task);
  if (closed.length > 0) return closed.some((port) => !required.includes(port));
  if (required.length === 0 || !hasListened(task)) return false;
  const isOpen = (port: number) => hasListenedOn(task, port);
  if (routed.length > 0) return !routed.every(isOpen);
  // The status has only TCP ports, so it cannot show that such a port is open for UDP too.
  return tcp.length > 0 ? !targets.some(isOpen) : targets.some(isOpen);
}

/** Reports whether the proxies send requests to the task. */
export function servesRoutes(task: Task): boolean {
  return getsTraffic(task) && routesOfTask(task).length > 0;
}

/** Reports whether replacing `old` with `next` now would break a route. */
export function servesMoreRoutes(old: Task, next: Task): boolean {
  if (!servesRoutes(old) || routesOfTask(next).length === 0) return false;
  if (isUnresponsive(next) && !isUnresponsive(old)) return true;
  return !servesRoutes(next) || closedPortsOf(next).length > closedPortsOf(old).length;
}

/**
 * Returns the IDs of the tasks that have a ready endpoint, but would refuse every request. While another task responds,
 * the result includes those that never have.
 */
export function notListeningIds(tasks: readonly Task[]): string[] {
  const hasResponder = tasks.some((task) => servesRoutes(task) && !isUnresponsive(task));
  const refusing = tasks.filter(
    (task) =>
      endpointStateOf(task) === 'ready' &&
      (listensOnNoRoute(task) || (hasResponder && isUnresponsive(task))),
  );
  return refusing.map(({ id }) => id).sort();
}

/** Reports whether no task serves requests, but one has started and can be expected to open its port and respond. */
export function awaitsFirstListener(tasks: readonly Task[]): boolean {
  const isStarting = (task: Task) =>
    isRunning(task) &&
    (task.status?.closedPorts?.listensElsewhere === false ||
      (awaitsResponse(task) && !listensOnNoRoute(task)));
  return tasks.some(isStarting) && !tasks.some(servesRoutes);
}

/** Returns the agent's explanation if a running task has not opened the port in time. Without `port`, published ports count too. */
export function portProblemOf(task: Task, port?: number): string | undefined {
  const isClosed =
    port === undefined ? missingPortsOf(task).length > 0 : closedPortsOf(task).includes(port);
  return (isClosed && isRunning(task) && task.status?.err) || undefined;
}

/** Reports whether the agent has stopped waiting for a running task to open the port of any route. */
export function isLateToListen(task: Task): boolean {
  return listensOnNoRoute(task) && portProblemOf(task) !== undefined;
}

const isRunning = (task: Task): boolean => servingOf(task) !== 'down';
