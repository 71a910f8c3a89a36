// Fails a release whose tasks show that it cannot succeed, without waiting for them to become ready.

import { type Release, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { GATEWAY_STATUSES, MAINTENANCE_STATUS } from '../../../shared/model/http/probe.ts';
import { hasComposeLifecycle } from '../../../shared/model/service/lifecycle.ts';
import { errorStatusOf, listensElsewhere } from '../../../shared/model/service/readiness.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { serves, servingOf } from '../../../shared/model/serving/serving.ts';
import { optionalServices } from '../../../shared/project/wait/order.ts';
import { printable } from '../../../shared/text/text.ts';
import { takesTraffic } from '../../model/nodes/items.ts';
import { awaitedPortsOf } from '../../model/routes/port-targets.ts';
import { isLateToListen } from '../../model/routes/route-readiness.ts';
import { kindOf } from '../../model/services/releases.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import { isUpToDate } from '../../model/services/spec-change.ts';
import { fallbackVersion } from '../../safety/working-version.ts';
import type { ReadView } from '../../store/types.ts';
import { type Failure, needsOf } from './step.ts';

/** A task that does not serve. It fails the release once that has lasted for `limitMs`. */
export type Fault = Readonly<{ service: string; taskId: string; text: string; limitMs: number }>;

/** The monotonic time at which each fault was first seen, by task id. */
export type FaultTimes = ReadonlyMap<string, number>;

/** The limit for an error while no task serves. A rollback needs a few more seconds, and visitors wait meanwhile. */
const OUTAGE_MS = 6_000;
/** The limit for an error that harms no visitor, or that servers also return during their start. */
const ERROR_MS = 30_000;
/** The limit for a new port of a task that was already running. Its node has to look at the task's sockets. */
const CLOSED_PORT_MS = 10_000;
/** The limit for a task that opens no port while no task serves. It begins when the node has stopped waiting for the port. */
const NO_PORT_MS = 60_000;

/** Returns the times for the next call, and the failure for a fault that has reached its limit. */
export function checkFaults(
  release: Pick<Release, 'atomic'>,
  faults: readonly Fault[],
  before: FaultTimes,
  nowMs: number,
): Readonly<{ times: FaultTimes; failure: Failure | undefined }> {
  const times = new Map(faults.map(({ taskId }) => [taskId, before.get(taskId) ?? nowMs]));
  const due = faults.find(({ taskId, limitMs }) => nowMs - (times.get(taskId) ?? nowMs) >= limitMs);
  if (due === undefined) return { times, failure: undefined };
  const { service, taskId, text } = due;
  const message = `${service}: ${printable(text)}`;
  return { times, failure: { kind: 'fail', message, service, taskId, undoes: release.atomic } };
}

/** Returns the faults of the services that a release has changed. */
export function faultsOf(view: ReadView, release: Release): Fault[] {
  const optional = optionalServices(needsOf(release));
  const changed = release.services.flatMap(({ serviceId, name, action, applied }) => {
    const service = applied && !optional.has(name) ? view.get('service', serviceId) : undefined;
    if (service === undefined) return [];
    const tasks = replicaTasks(view, serviceId).filter(
      ({ desiredState, nodeId }) =>
        isWanted(desiredState) && takesTraffic(view.get('node', nodeId)),
    );
    const current = tasks.filter((task) => isUpToDate(task, service));
    const isDown = !tasks.some(serves);
    const isStarting =
      isDown && current.some((task) => isStartingServer(task, action === 'create'));
    return [{ name, service, current, isDown, isStarting }];
  });
  return changed.flatMap(({ name, service, current, isDown }) => {
    // An application returns errors until its database is back.
    const isExcused = changed.some((other) => other.isStarting && other.name !== name);
    const isOutage = isDown && kindOf(release) !== 'undo';
    return current.flatMap((task): Fault[] => {
      const place = { service: name, taskId: task.id };
      const status = errorStatusOf(task);
      if (servingOf(task) === 'failing' && status !== undefined) {
        if (isExcused || status === MAINTENANCE_STATUS) return [];
        const limitMs = isOutage && !GATEWAY_STATUSES.has(status) ? OUTAGE_MS : ERROR_MS;
        return [{ ...place, text: task.status?.message ?? '', limitMs }];
      }
      if (isLateToListen(task) && !listensElsewhere(task)) {
        // A rollback must not interrupt an import, or a new image that converts the service's data.
        const canRestore = !task.status?.importing && fallbackVersion(view, service)?.version;
        if (isOutage && canRestore && !isExcused)
          return [{ ...place, text: task.status?.err ?? '', limitMs: NO_PORT_MS }];
      }
      const isKept = (task.meta?.createdAtMs ?? 0) < (release.meta?.createdAtMs ?? 0);
      if (!isKept || !task.status?.healthy) return [];
      const [awaited] = awaitedPortsOf(task, service);
      const isWrong = listensElsewhere(task) && hasComposeLifecycle(task.serviceLabels);
      if (awaited === undefined && !(isWrong && task.status.err)) return [];
      // A node of version 0.7.0 does not watch the awaited ports.
      const text = task.status.err || `the running tasks have not opened the new port ${awaited}`;
      return [{ ...place, text, limitMs: CLOSED_PORT_MS }];
    });
  });
}

/** Reports whether a task is not ready yet, and may be a server that other services need. */
function isStartingServer(task: Task, isNewService: boolean): boolean {
  const isBeforeRun = (task.status?.state ?? TaskState.NEW) < TaskState.RUNNING;
  const isUnready = isBeforeRun || servingOf(task) === 'starting';
  return isUnready && (isNewService || task.predecessor !== undefined);
}
