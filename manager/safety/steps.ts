// A `pre_start` step, such as a migration, is never repeated. Planned stops therefore wait for the steps that may use a
// service, and a step waits for the planned stops that have already been granted. A one-off task counts as a step.

import { type Service, type Task, TaskState } from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { phaseOf, stopsAllTasks } from '../../shared/maintenance/plan.ts';
import { isOneOff } from '../../shared/model/service/one-off.ts';
import { isPreStart, preStartSteps } from '../../shared/model/service/pre-start.ts';
import type { Reason } from '../../shared/reasons/codes.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { replicaTasks } from '../model/services/replica-tasks.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { nameOf } from '../model/volumes/locations/bindings.ts';
import { isActive } from '../model/volumes/locations/volume-set.ts';
import type { ReadView } from '../store/types.ts';
import { isReady } from './availability.ts';
import { transferOfService } from './transfers.ts';

/** A service whose steps have not finished. `task` is absent between two steps. */
export type Step = Readonly<{ service: Service; task: Task | undefined; isRunning: boolean }>;

/** Returns the steps that are running or about to run. A step of a paused update is not about to run. */
export function outstandingSteps(view: ReadView): Step[] {
  const steps: Step[] = [];
  for (const service of view.all('service')) {
    const { spec, previousSpec, preStart, updateStatus, hold } = service;
    // The step of a superseded update can still be running.
    if (preStartSteps(spec).length + preStartSteps(previousSpec).length === 0) continue;
    const task = [...view.tasksOfService(service.id)].find(
      (one) => isPreStart(one) && !isOneOff(one) && isActive(one),
    );
    const isRunning = task?.desiredState === TaskState.RUNNING;
    const isDue =
      preStart !== undefined && updateStatus?.state === 'updating' && hold === undefined;
    if (isRunning || isDue) steps.push({ service, task, isRunning });
  }
  for (const task of view.byKey('task', 'kind', 'one-off').filter(isActive)) {
    const service = view.get('service', task.serviceId);
    if (service) steps.push({ service, task, isRunning: task.desiredState === TaskState.RUNNING });
  }
  return steps;
}

/** Reports whether the steps of `user` may connect to a service, because the two share a stack or a network. */
export function mayUse(user: Service, service: Service): boolean {
  const stack = user.spec?.labels[STACK_LABEL];
  const networks = new Set(user.spec?.task?.networks.map(({ target }) => target));
  return (
    user.id === service.id ||
    (stack !== undefined && stack === service.spec?.labels[STACK_LABEL]) ||
    (service.spec?.task?.networks ?? []).some(({ target }) => networks.has(target))
  );
}

/** Returns the refusal that an unfinished step causes. */
export function stepReason({ service, task }: Step): Reason {
  const oneOffTaskId = task !== undefined && isOneOff(task) ? task.id : undefined;
  return { code: 'step-unfinished', service: nameOf(service), oneOffTaskId };
}

/** Returns why a step of the service must not start yet, or undefined if it can start. */
export function stepObstacle(view: ReadView, user: Service): string | undefined {
  for (const service of view.all('service')) {
    const interruption = mayUse(user, service) ? interruptionOf(view, service, user) : undefined;
    if (interruption !== undefined) return `service ${nameOf(service)} ${interruption}`;
  }
  return undefined;
}

/** Describes a planned stop from which a service has not recovered yet. A node that has failed meanwhile ends the wait. */
function interruptionOf(view: ReadView, service: Service, user: Service): string | undefined {
  if (transferOfService(view, service)?.stopReason.code === 'volume-moving')
    return 'is moving to another node';
  const tasks = replicaTasks(view, service.id).filter(isActive);
  for (const task of tasks) {
    const node = view.get('node', task.nodeId);
    if (node === undefined || isDown(node) || node.maintenance?.error) continue;
    const { maintenance: record } = node;
    const isReturning = record?.kind === 'reboot' && phaseOf(record) === 'verifying';
    // The step can be what repairs its own service.
    if (stopsAllTasks(node) || (isReturning && service.id !== user.id && !isReady(view, task)))
      return `is interrupted by the reboot of ${hostnameOf(view, node.id)}`;
  }
  const isArriving = view
    .byKey('location', 'service', nameOf(service))
    .some(({ isArriving, nodeId }) => isArriving && !isDown(view.get('node', nodeId)));
  const isStarting = service.id !== user.id && tasks.some((task) => !isReady(view, task));
  return isArriving && isStarting ? 'is moving to another node' : undefined;
}
