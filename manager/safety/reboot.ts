// What the reboot of a node means for the services that run on it.
import type { ServiceInterruption } from '../../shared/gen/shoal/v1/maintenance.ts';
import type { Node, Service, Task } from '../../shared/gen/shoal/v1/objects.ts';
import { toleratesOverlap } from '../../shared/model/http/update-order.ts';
import { runsToCompletion } from '../../shared/model/jobs/jobs.ts';
import type { Reason } from '../../shared/reasons/codes.ts';
import type { Presence } from '../model/loop/presence.ts';
import { currentPolicyOf } from '../model/services/service-policy.ts';
import { nameOf } from '../model/volumes/locations/bindings.ts';
import { tyingCopies } from '../model/volumes/locations/volume-set.ts';
import { staysThroughReboot } from '../model/volumes/reboot.ts';
import type { ReadView } from '../store/types.ts';
import { isReady, StopBudget } from './availability.ts';
import { byBudget, type Grant, grantStop } from './grant.ts';
import { canStartFirst } from './slot-writers.ts';
import { isReplacedFirst } from './working-copy.ts';

/** Ready tasks of one service that are unavailable at the same time. */
type Stop = Readonly<{ service: Service; tasks: readonly Task[]; waitsForNode: boolean }>;

/** Returns the permission to stop the tasks that restart on the node. `pinnedIds` are the services that cannot move. */
export function grantReboot(
  view: ReadView,
  node: Node,
  pinnedIds: readonly string[],
  presence?: Presence,
): Grant {
  const stops = stopsOf(view, node, pinnedIds).filter(({ waitsForNode }) => waitsForNode);
  return grantStop(
    view,
    'reboot',
    stops.flatMap(({ tasks }) => tasks),
    presence,
  );
}

/** Returns why the availability rule does not let a reboot begin, or undefined if it does. */
export function rebootRefusal(
  view: ReadView,
  node: Node,
  pinnedIds: readonly string[],
): Reason | undefined {
  const stops = stopsOf(view, node, pinnedIds);
  const staying = stops.filter(({ waitsForNode }) => waitsForNode).flatMap(({ tasks }) => tasks);
  // The members of a group that move do so one at a time, and those that stay stop together.
  const moving = stops.filter(({ waitsForNode }) => !waitsForNode).map(({ tasks }) => tasks);
  return [staying, ...moving]
    .flatMap((tasks) => byBudget(view, tasks))
    .map(({ budget, tasks }) => budget.refusal('reboot', tasks))
    .find(Boolean);
}

/** Returns the services that have fewer ready replicas at some point of the reboot, sorted by name. */
export function rebootInterruptions(
  view: ReadView,
  node: Node,
  pinnedIds: readonly string[],
): ServiceInterruption[] {
  return stopsOf(view, node, pinnedIds)
    .map(({ service, tasks, waitsForNode }) => {
      const budget = new StopBudget(view, service);
      return {
        serviceName: nameOf(service),
        replicas: budget.replicas,
        stoppedTasks: tasks.length,
        remainingReplicas: budget.availableWithout(tasks),
        waitsForNode,
      };
    })
    .sort((a, b) => (a.serviceName < b.serviceName ? -1 : 1));
}

function stopsOf(view: ReadView, node: Node, pinnedIds: readonly string[]): Stop[] {
  const ready = [...view.tasksOfNode(node.id)].filter(
    (task) => !runsToCompletion(task) && isReady(view, task),
  );
  return [...Map.groupBy(ready, ({ serviceId }) => serviceId)].flatMap(([id, tasks]): Stop[] => {
    const service = view.get('service', id);
    if (service === undefined) return [];
    const staying = tasks.filter((task) => staysThroughReboot(service, task, node, pinnedIds));
    if (staying.length > 0) return [{ service, tasks: staying, waitsForNode: true }];
    const { order, parallelism } = currentPolicyOf(service);
    const startsFirst = (task: Task) =>
      task.volumes === undefined &&
      tyingCopies(view, task).length === 0 &&
      ((order === 'start-first' && canStartFirst(view, service.spec, task)) ||
        (order === 'automatic' && toleratesOverlap(task)) ||
        isReplacedFirst(view, service, task, 'move'));
    const moving = tasks.filter((task) => !startsFirst(task));
    const budget = new StopBudget(view, service);
    const isGuarded = moving.some((task) => budget.guards('reboot', task));
    const atOnce = isGuarded ? Math.max(1, budget.spare) : parallelism || moving.length;
    return moving.length === 0
      ? []
      : [{ service, tasks: moving.slice(0, atOnce), waitsForNode: false }];
  });
}
