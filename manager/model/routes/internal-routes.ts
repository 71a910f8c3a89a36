// Decides which calls pass through the proxies. Any other call goes to a task directly, as it does without a route.

import type { HttpRoute, InternalAddresses } from '../../../shared/gen/shoal/v1/ingress.ts';
import {
  MeshPhase,
  type Network,
  type Node,
  type Service,
  type ServiceSpec,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { isInternal } from '../../../shared/model/http/internal-routes.ts';
import { routesOfSpec, routesOfTask } from '../../../shared/model/http/service-routes.ts';
import { withoutPrefix } from '../../../shared/model/network/cidr.ts';
import { isEncrypted } from '../../../shared/model/network/network-options.ts';
import { isNodeLocal } from '../../../shared/model/network/node-local.ts';
import { isTerminal, isWanted } from '../../../shared/model/service/task-state.ts';
import type { ReadView } from '../../store/types.ts';
import { predatesRoutes } from '../services/spec-change.ts';

/**
 * Returns the virtual IPs whose calls go to the proxies. There are none while a task from before the service's first route
 * runs, because the proxies cannot reach that task.
 */
export function internalAddressesOf(
  view: ReadView,
  service: Service,
  tasks: readonly Task[],
): InternalAddresses | undefined {
  const isServing = ({ desiredState, status }: Task) =>
    isWanted(desiredState) && status?.state === TaskState.RUNNING;
  if (tasks.some((task) => isServing(task) && predatesRoutes(task, service))) return undefined;
  const entries = (service.endpoint?.virtualIps ?? []).flatMap(({ networkId, address }) => {
    const network = view.get('network', networkId);
    const isUsable = network && !network.spec?.ingress && !wouldLoseEncryption(view, network);
    return isUsable && !address.includes(':') ? [[networkId, withoutPrefix(address)] as const] : [];
  });
  return { byNetwork: Object.fromEntries(entries) };
}

/**
 * Returns the internal routes that a service has lost, but that one of its tasks still has. Like a direct connection, an
 * open connection to such a route works until the tasks stop.
 */
export function closingRoutesOf(service: Service, tasks: readonly Task[]): HttpRoute[] {
  const current = routesOfSpec(service.spec);
  const isRemoved = (route: HttpRoute) =>
    route.internal && !current.some(({ internal, port }) => internal && port === route.port);
  const byPort = new Map(
    tasks
      .filter(
        (task) =>
          routesOfTask(task).some(isRemoved) && !isTerminal(task.status?.state ?? TaskState.NEW),
      )
      .sort((a, b) => a.specVersion - b.specVersion || (a.id < b.id ? -1 : 1))
      .flatMap((task) => routesOfTask(task).filter(isRemoved))
      .map((route) => [route.port, route]),
  );
  // Unnamed routes are named after their position, so a current route can have taken the name.
  return [...byPort.values()].map((route) =>
    current.some(({ name }) => name === route.name)
      ? { ...route, name: `closing-${route.port}` }
      : route,
  );
}

/** Reports whether a service has lost all of its routes, but the proxies still have to reach its tasks for a closing one. */
export function hasOnlyClosingRoutes(view: ReadView, service: Service): boolean {
  if (routesOfSpec(service.spec).length > 0) return false;
  return closingRoutesOf(service, [...view.tasksOfService(service.id)]).length > 0;
}

/** Returns why calls would not reach the internal routes of a service, with the remedy. */
export function internalRouteObstacle(view: ReadView, spec: ServiceSpec): string | undefined {
  if (!routesOfSpec(spec).some(isInternal)) return undefined;
  // The plan of a first deployment checks a service before its networks exist.
  const networks = (spec.task?.networks ?? []).map(({ target }) => view.get('network', target));
  if (networks.every((network) => network !== undefined && isNodeLocal(network.spec)))
    return `the internal route of ${spec.name} gets no calls, because the service is on no overlay network: attach it to the network of its callers`;
  const exposed = networks.find((network) => network && wouldLoseEncryption(view, network));
  return (
    exposed &&
    `the internal route of ${spec.name} cannot serve the encrypted network ${exposed.spec?.name}, because only the mesh encrypts the traffic of proxies: run "shoal cluster update --mesh"`
  );
}

/** Reports whether a node accepts only the mesh, which it does only while all nodes send through it. */
export function enforcesMesh(node: Node | undefined): boolean {
  return node?.mesh?.phase === MeshPhase.ENFORCED;
}

/** The proxies reach the tasks through the ingress network. */
function wouldLoseEncryption(view: ReadView, { spec }: Network): boolean {
  return isEncrypted(spec?.driverOptions) && !Iterator.from(view.all('node')).some(enforcesMesh);
}
