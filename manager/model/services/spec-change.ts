import type {
  PortConfig,
  Service,
  ServiceSpec,
  Task,
  TaskSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { routesOfSpec, routesOfTask } from '../../../shared/model/http/service-routes.ts';
import { hasHostAddress } from '../../../shared/model/network/port-address.ts';
import { portKey } from '../../../shared/model/network/port-key.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { withKeptMounts } from '../../../shared/model/volume/kept-mounts.ts';

/**
 * Reports whether tasks of the two specs are interchangeable. Registry credentials are ignored, because they only
 * affect the next pull and do not justify replacing running tasks.
 */
export function sameTaskSpec(a: TaskSpec | undefined, b: TaskSpec | undefined): boolean {
  return a === b || sameValue(withoutAuth(a), withoutAuth(b));
}

/**
 * Reports whether a spec change replaces the service's tasks, because it changes the task spec or the ports that affect
 * tasks, or adds the first HTTP route.
 */
export function replacesTasks(from: ServiceSpec, to: ServiceSpec): boolean {
  return (
    !sameTaskSpec(from.task, to.task) ||
    taskPortsKey(from.endpoint?.ports ?? []) !== taskPortsKey(to.endpoint?.ports ?? []) ||
    (routesOfSpec(from).length === 0 && routesOfSpec(to).length > 0)
  );
}

/** Reports whether a task was created before its service's first HTTP route, so that the proxies cannot reach it. */
export function predatesRoutes(task: Task, service: Service): boolean {
  return routesOfSpec(service.spec).length > 0 && routesOfTask(task).length === 0;
}

/**
 * Reports whether a task was created from the current spec of its service or from an equivalent one. Placement
 * constraints are ignored here. A task whose node meets the new constraints is kept, and any other task is evicted
 * separately.
 */
export function isUpToDate(task: Task, service: Service): boolean {
  if (isPreStart(task)) return false;
  if (task.specVersion >= service.specVersion) return true;
  if (task.jobIteration !== undefined) return false; // The task belongs to an earlier run of the job.
  if (taskPortsKey(task.ports) !== taskPortsKey(service.spec?.endpoint?.ports ?? [])) return false;
  if (predatesRoutes(task, service)) return false;
  const wanted = withKeptMounts(service.spec?.task, service.keptMounts?.mounts);
  const spec = withKeptMounts(task.spec, service.keptMounts?.mounts);
  // A task inherits the cluster's default log driver if its service specifies none, so ignore the driver in that case.
  const own = spec && wanted?.logDriver === undefined ? { ...spec, logDriver: undefined } : spec;
  return sameTaskSpec(withoutConstraints(own), withoutConstraints(wanted));
}

const NO_PORTS = 'false:';

/**
 * Returns a key for the port settings that affect a task: its host-mode ports, and whether it needs the ingress
 * network. The numbers of ingress ports affect only the data plane.
 */
export function taskPortsKey(ports: readonly PortConfig[]): string {
  if (ports.length === 0) return NO_PORTS;
  const bound = ports
    .filter(({ publishMode }) => publishMode === 'host')
    .map((port) => `${portKey(port)}/${port.targetPort}${hasHostAddress(port) ? port.name : ''}`);
  const ingress = ports.some(({ publishMode }) => publishMode !== 'host');
  return `${ingress}:${bound.sort().join()}`;
}

function withoutAuth(spec: TaskSpec | undefined): TaskSpec | undefined {
  if (!spec?.container?.registryAuth) return spec;
  return { ...spec, container: { ...spec.container, registryAuth: '' } };
}

function withoutConstraints(spec: TaskSpec | undefined): TaskSpec | undefined {
  if (spec?.placement === undefined) return spec;
  const placement = { ...spec.placement, constraints: [] };
  return { ...spec, placement: isEmptyPlacement(placement) ? undefined : placement };
}

function isEmptyPlacement(placement: NonNullable<TaskSpec['placement']>): boolean {
  const { constraints, spreadOver, platforms, maxReplicasPerNode } = placement;
  return (
    constraints.length + spreadOver.length + platforms.length === 0 && maxReplicasPerNode === 0
  );
}
