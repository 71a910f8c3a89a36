// Passes the files of a task that its restart policy has left stopped to the task that a forced update creates.

import {
  NodeAvailability,
  type Service,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { isTerminal } from '../../../shared/model/service/task-state.ts';
import { taskReason } from '../../../shared/reasons/read.ts';
import { supports } from '../../../shared/version-gates/support.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import { hasStarted } from '../../model/volumes/locations/volume-set.ts';
import { isDirty, nodeOf, type ServiceContext } from './context.ts';
import { type Entry, observed, type ServiceDraft, type Slot } from './draft.ts';
import { evictionReasonOf } from './eviction-reason.ts';
import { withVersionOf } from './in-place.ts';
import { exitedOnItsOwn } from './restart.ts';

/**
 * Assigns each task that this round has created for a forced update to the node of the slot's ended task, and sets its `files_of`.
 * If that node cannot run it, the ended task's files are reported as left behind.
 */
export function inheritFiles(draft: ServiceDraft, service: Service, context: ServiceContext): void {
  if (service.recreateSpecVersion === service.specVersion) return;
  for (const slot of draft.slots.values()) {
    const created = slot.wanted.find(({ stored }) => stored === undefined);
    const ended = created && endedIn(slot, service, context);
    if (created === undefined || ended === undefined) continue;
    const { nodeId, status } = ended.task;
    if (canStay(service, ended.task, context))
      created.task = { ...created.task, nodeId, filesOf: status?.container?.containerId };
    else ended.task = { ...ended.task, wasGivenUp: true };
  }
}

/** Reports whether a task that has yet to start needs the container of an ended task. */
export function isInherited(slot: Slot, { status }: Task): boolean {
  const id = status?.container?.containerId;
  return (
    id !== undefined &&
    slot.wanted.some((entry) => entry.task.filesOf === id && observed(entry) < TaskState.STARTING)
  );
}

/** Returns the slot's last task that has run, if the managers have not stopped it and it lacks only a forced update. */
function endedIn(slot: Slot, service: Service, context: ServiceContext): Entry | undefined {
  const entry = slot.entries.find(({ task }) => task.exitOf === undefined && hasStarted(task));
  if (entry === undefined || entry.removed) return undefined;
  const { task } = entry;
  if (!task.restartsInPlace || task.wasGivenUp || !isTerminal(observed(entry))) return undefined;
  if (!exitedOnItsOwn(task) && taskReason(task.status)?.code !== 'host-shutdown') return undefined;
  const forced = withVersionOf(service, task, task.specVersion);
  return isDirty(context, task) && !isDirty(context, forced) ? entry : undefined;
}

function canStay(service: Service, task: Task, context: ServiceContext): boolean {
  const node = nodeOf(context, task);
  if (node?.spec?.availability !== NodeAvailability.ACTIVE || isDown(node)) return false;
  return (
    supports(node.description?.features, 'restart-in-place') &&
    evictionReasonOf(context, service, task) === undefined &&
    context.leaving(task) === undefined
  );
}
