// Each task has its own targets for the service's routes and published ports. A task of an earlier version keeps those
// that it was created with. A current task gets a new target once it listens there.

import type { TaskTargets } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { PortConfig, Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { hasListenedOn } from '../../../shared/model/service/readiness.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { movedRoutePorts } from './route-targets.ts';

/** Limits the size of a task, because a range can have thousands of ports. */
const MAX_AWAITED_PORTS = 16;

const protocolOf = ({ protocol }: PortConfig) => protocol || 'tcp';
const isIngress = ({ publishMode }: PortConfig) => publishMode !== 'host';

/** Returns a function that finds a task's target for a published port. The target is 0 if the task has none. */
function targetFinder({ ports }: Pick<Task, 'ports'>): (port: PortConfig) => number {
  const own = ports.filter(isIngress);
  const byPublished = new Map(own.map((one) => [`${protocolOf(one)} ${one.publishedPort}`, one]));
  const byTarget = new Map(own.map((one) => [`${protocolOf(one)} ${one.targetPort}`, one]));
  return (port) => {
    const { publishedPort, targetPort } = port;
    const same = publishedPort > 0 && byPublished.get(`${protocolOf(port)} ${publishedPort}`);
    return (same || byTarget.get(`${protocolOf(port)} ${targetPort}`))?.targetPort ?? 0;
  };
}

/** Reports whether a published port leads to the service's target in a task. */
export function hasTarget(task: Task, port: PortConfig): boolean {
  return !isIngress(port) || [0, port.targetPort].includes(targetFinder(task)(port));
}

/** Returns a service's ingress ports that have another target in a task, each with the task's target. */
export function otherTargetsOf(service: Service, task: Task): PortConfig[] {
  const ports = service.endpoint?.ports ?? [];
  if (!isWanted(task.desiredState) || isPreStart(task) || haveSameTargets(task.ports, ports))
    return [];
  const targetOf = targetFinder(task);
  return ports
    .filter((port) => isIngress(port) && targetOf(port) !== port.targetPort)
    .map((port) => ({ ...port, targetPort: targetOf(port) }));
}

/** Returns the value of `ServiceVip.previous_targets`. */
export function previousPortTargetsOf(service: Service, tasks: Iterable<Task>): TaskTargets[] {
  const groups = new Map<string, TaskTargets>();
  for (const task of service.endpoint?.ports.length ? tasks : []) {
    const ports = otherTargetsOf(service, task);
    if (ports.length === 0) continue;
    const key = ports.map((one) => `${one.protocol} ${one.publishedPort} ${one.targetPort}`).join();
    const group = groups.get(key) ?? { taskIds: [], ports };
    groups.set(key, group);
    group.taskIds.push(task.id);
  }
  return [...groups]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([, group]) => ({ ...group, taskIds: group.taskIds.sort() }));
}

/** Reports whether `own` has the addresses and targets of `wanted`, in which a published port of 0 matches any. */
export function haveSameTargets(
  own: readonly PortConfig[],
  wanted: readonly PortConfig[],
): boolean {
  const isSame = (port: PortConfig, index: number) =>
    port.targetPort === own[index]?.targetPort &&
    protocolOf(port) === protocolOf(own[index]) &&
    [0, own[index].publishedPort].includes(port.publishedPort);
  return own.length === wanted.length && wanted.every(isSame);
}

/** Reports whether an address that works on port `from` of a task would break if it moved to port `to`. */
export function keepsTarget(task: Task, from: number, to: number): boolean {
  return hasListenedOn(task, from) && !hasListenedOn(task, to);
}

/** Returns the published ports of a service's spec, with the old targets that a current task keeps. */
export function portsFor(task: Task, { spec }: Service): PortConfig[] {
  const targetOf = targetFinder(task);
  return (spec?.endpoint?.ports ?? []).map((port) => {
    const own = isIngress(port) && protocolOf(port) === 'tcp' ? targetOf(port) : 0;
    return keepsTarget(task, own, port.targetPort) ? { ...port, targetPort: own } : port;
  });
}

/** Returns the new targets of a service that a current task has to open before it can give up its old ones. */
export function awaitedPortsOf(task: Task, service: Service): number[] {
  const { spec } = service;
  if (spec === undefined) return [];
  const routed = movedRoutePorts(task, spec).filter(([from, to]) => keepsTarget(task, from, to));
  const wanted = spec.endpoint?.ports ?? [];
  const own = haveSameTargets(task.ports, wanted) ? wanted : portsFor(task, service);
  const published = wanted.filter((port, index) => port !== own[index]);
  if (routed.length + published.length === 0) return [];
  const ports = [...routed.map(([, to]) => to), ...published.map(({ targetPort }) => targetPort)];
  return [...new Set(ports)].sort((a, b) => a - b).slice(0, MAX_AWAITED_PORTS);
}
