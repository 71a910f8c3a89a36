// When the tasks of a volume set can stop for the final pass of its move.
import { TaskState } from '../../shared/gen/shoal/v1/objects.ts';
import { hasComposeLifecycle } from '../../shared/model/service/lifecycle.ts';
import type { Presence } from '../model/loop/presence.ts';
import { isUpdating } from '../model/services/service-policy.ts';
import { nameOf } from '../model/volumes/locations/bindings.ts';
import { activeTasks, type Member, type VolumeSet } from '../model/volumes/locations/volume-set.ts';
import { hasWrittenData } from '../model/volumes/task-data.ts';
import type { ReadView } from '../store/types.ts';
import { isReady } from './availability.ts';
import { CAUSES } from './causes.ts';
import { type Grant, grantOfSteps } from './grant.ts';
import { grantTransfer } from './transfer-stop.ts';
import type { Transfer } from './transfers.ts';

/** Returns the actions that stop the tasks of a set, or the first reason against that. */
export function grantMove(
  view: ReadView,
  set: VolumeSet,
  transfer: Transfer,
  presence?: Presence,
): Grant {
  const initializing = set.members.find((member) => isInitializing(view, member));
  if (initializing !== undefined)
    return { refusal: { code: 'service-initializing', service: nameOf(initializing.service) } };
  const steps = grantOfSteps(view, activeTasks(set));
  if (steps.refusal !== undefined) return steps;
  const grant = grantTransfer(view, transfer, { cause: 'volume-move' }, presence);
  if (grant.refusal !== undefined) return grant;
  // The replacement of an outdated task would get the new version, whose image the destination has not fetched.
  const updated = set.members.find(
    ({ service, tasks }) =>
      isUpdating(service) &&
      tasks.some(
        (task) =>
          isReady(view, task) &&
          task.spec?.container?.image !== service.spec?.task?.container?.image &&
          !CAUSES['volume-move'].isExempt(view, service, task),
      ),
  );
  if (updated === undefined) return { actions: [...grant.actions, ...steps.actions] };
  return { refusal: { code: 'service-updating', service: nameOf(updated.service) } };
}

/** Reports whether a stop could interrupt an import, which official database images do not repeat at their next start. */
function isInitializing(view: ReadView, member: Member): boolean {
  return activeTasks({ members: [member] }).some(
    (task) =>
      task.status?.state === TaskState.STARTING &&
      hasComposeLifecycle(task.serviceLabels) &&
      hasWrittenData(member.service, task, view.get('node', task.nodeId)),
  );
}

/** Returns the images that the destination needs before the ready tasks of a set can stop. */
export function servingImages(
  view: ReadView,
  set: VolumeSet,
): Readonly<{ taskId: string; nodeId: string; image: string }>[] {
  return activeTasks(set)
    .filter((task) => isReady(view, task))
    .map(({ id, nodeId, spec }) => ({ taskId: id, nodeId, image: spec?.container?.image ?? '' }));
}
