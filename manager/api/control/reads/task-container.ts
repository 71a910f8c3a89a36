import type { Caller } from '../../../../shared/access/caller.ts';
import { can } from '../../../../shared/access/can.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import type {
  FindTaskContainerRequest,
  TaskContainer,
} from '../../../../shared/gen/shoal/v1/control.ts';
import type { Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { slotName, taskName } from '../../../../shared/model/service/task-name.ts';
import { serverOf } from '../../../model/nodes/node-server.ts';
import type { Consensus } from '../../../raft/client/consensus.ts';
import { toStoreObject } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import type { AuditTrail } from '../../audit/audit-log.ts';
import { checkPermission, nameless, subjectOf } from '../permissions/method-permissions.ts';
import { transferDenial } from '../permissions/transfers.ts';

/**
 * Matches a container id or its prefix. Docker prints 12 digits, and a shorter string could be part of an unrelated
 * name.
 */
const ID = /^[0-9a-f]{12,64}$/;
/** Matches the name of a task's container, such as `web.3.TASK_ID`. */
const NAME = /^.+\.([0-9a-z]{25})$/;

/**
 * Maximum length of a command in the audit log. A command can be a whole script, and the log is returned in one
 * message.
 */
const COMMAND_CHARACTERS = 500;

export type TaskContainerDeps = Readonly<{
  store: ReadView;
  consensus: Pick<Consensus, 'readBarrier' | 'status'>;
  audit: AuditTrail;
}>;

/**
 * Finds the node that runs a task's container. Requires the permission to use hosts, except for a summary of the files of
 * a task that the caller can change. Records the action in the audit log, even if it is denied. Throws ShoalError `not-found` or `permission-denied`.
 */
export async function findTaskContainer(
  { store, consensus, audit }: TaskContainerDeps,
  caller: Caller,
  { container, action, command, isSummary }: FindTaskContainerRequest,
  signal: AbortSignal,
): Promise<TaskContainer> {
  const reference = container.replace(/^\//, '');
  const isTaskReference = ID.test(reference) || NAME.test(reference);
  let task = taskWithContainer(store, reference);
  // The client may have read the task from a manager that is ahead of this replica. Catching up requires a leader.
  if (task === undefined && isTaskReference && consensus.status().leaderRaftId !== undefined) {
    await consensus.readBarrier(signal);
    task = taskWithContainer(store, reference);
  }
  const isLimited = isSummary && action === '' && !can(caller, 'use', nameless('host'));
  if (isLimited && task && can(caller, 'change', subjectOf(store, toStoreObject('task', task)))) {
    const targets = (task.spec?.container?.mounts ?? [])
      .filter((mount) => transferDenial(store, caller, [mount]) !== undefined)
      .map(({ target }) => target);
    return { ...placeOf(store, task), denied: { targets } };
  }
  const find = async () => {
    checkPermission(caller, 'use', nameless('host'));
    if (task !== undefined) return placeOf(store, task);
    throw new ShoalError('not-found', `no task found for container ${container}`);
  };
  if (task === undefined || action === '') return find();
  const subject = {
    action,
    kind: 'task',
    name: slotName(task),
    id: task.id,
    command: command.slice(0, COMMAND_CHARACTERS),
  };
  return audit.follow(caller, () => subject, find);
}

/**
 * Returns the task whose container has this id prefix or name. Throws ShoalError `invalid-argument` if the prefix is
 * ambiguous.
 */
function taskWithContainer(view: ReadView, reference: string): Task | undefined {
  const [, taskId = ''] = NAME.exec(reference) ?? [];
  const named = view.get('task', taskId);
  if (named !== undefined) return taskName(named) === reference ? named : undefined;
  if (!ID.test(reference)) return undefined;
  let found: Task | undefined;
  for (const task of view.all('task')) {
    // The records of a task's earlier runs have its container's id.
    if (task.exitOf !== undefined || !containerIdOf(task).startsWith(reference)) continue;
    if (found !== undefined) {
      throw new ShoalError(
        'invalid-argument',
        `multiple IDs found with provided prefix: ${reference}`,
      );
    }
    found = task;
  }
  return found;
}

/**
 * Returns the id of the task's container and the address of its node. Throws ShoalError `not-found` if there is no
 * container.
 */
function placeOf(view: ReadView, task: Task): TaskContainer {
  const containerId = containerIdOf(task);
  const node = view.get('node', task.nodeId);
  if (containerId === '' || node === undefined) {
    throw new ShoalError('not-found', `task ${task.id} has no container`);
  }
  return { containerId, ...serverOf(node) };
}

function containerIdOf({ status }: Task): string {
  return status?.container?.containerId ?? '';
}
