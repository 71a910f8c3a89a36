// Reads the recent failures of each replica from the tasks of a service.

import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import type { TaskJson } from '../../docker/api/swarm.ts';
import { taskJsonReason } from '../../reasons/read.ts';
import { printable } from '../../text/text.ts';
import { type Cause, taskCause } from './causes.ts';

/** The latest failure of a replica. */
export type SlotFailure = Readonly<{
  slot: string;
  task: Pick<TaskJson, 'ID' | 'Spec' | 'Slot' | 'NodeID'>;
  cause: Cause;
  /** The number of failures in a row that the task history shows. */
  count: number;
  /** Whether no task of the replica is running. */
  isDown: boolean;
  /** Whether the restart policy allows no further attempt. */
  isAbandoned: boolean;
}>;

/** Failures that are further apart do not belong to one crash loop. */
const CRASH_LOOP_MS = 600_000;
const ENDED = ['complete', 'shutdown', 'failed', 'rejected', 'remove', 'orphaned'];

export const hasEnded = ({ Status }: TaskJson): boolean => ENDED.includes(Status.State);
const hasFailed = ({ Status }: TaskJson): boolean =>
  Status.State === 'failed' || Status.State === 'rejected';
export const isWanted = ({ DesiredState }: TaskJson): boolean =>
  DesiredState !== 'shutdown' && DesiredState !== 'remove';
export const statusTimeMs = ({ Status }: TaskJson): number => Date.parse(Status.Timestamp) || 0;
export const newestFirst = (a: TaskJson, b: TaskJson): number => statusTimeMs(b) - statusTimeMs(a);

/** Explains the error of a task, or its exit with status 0. The reason is one line, whatever the user's command contains. */
export function causeOf(task: TaskJson, { TaskTemplate }: ServiceSpecJson): Cause {
  const { State, Err = '' } = task.Status;
  if (State === 'complete') {
    return {
      reason: 'its process exited with status 0, but a service must keep running',
      remedy: 'Run the server in the foreground, not as a daemon.',
      kind: 'crash',
    };
  }
  const targets = (TaskTemplate.ContainerSpec?.Mounts ?? []).flatMap(({ Target }) => Target || []);
  return taskCause(printable(Err), taskJsonReason(task.Status), State === 'rejected', targets);
}

/**
 * Returns the failure of each replica whose last task to end has failed, newest first. Tasks that were stopped on purpose
 * are no failures. With `mustKeepRunning`, an exit with status 0 is one.
 */
export function slotFailures(
  spec: ServiceSpecJson,
  tasks: readonly TaskJson[],
  mustKeepRunning: boolean,
): SlotFailure[] {
  const isFailure = (task: TaskJson) =>
    hasFailed(task) || (mustKeepRunning && task.Status.State === 'complete');
  // A task that may be initializing its data keeps running although its health check cannot succeed.
  const isStuck = (task: TaskJson) =>
    task.Status.State === 'starting' && isWanted(task) && causeOf(task, spec).kind === 'permanent';
  const kept = tasks.filter(({ DesiredState }) => DesiredState !== 'remove').sort(newestFirst);
  const slots = Map.groupBy(kept, ({ Slot, NodeID }) => String(Slot || NodeID));
  return [...slots].flatMap(([slot, own]) => {
    const ended = own.filter((task) => hasEnded(task) || isStuck(task));
    const [task] = ended;
    if (task === undefined || !(isFailure(task) || isStuck(task))) return [];
    const earlier = ended.findIndex(
      (one) =>
        one !== task && (!isFailure(one) || statusTimeMs(task) - statusTimeMs(one) > CRASH_LOOP_MS),
    );
    return {
      slot,
      task,
      cause: causeOf(task, spec),
      count: earlier < 0 ? ended.length : earlier,
      isDown: !own.some((one) => one.Status.State === 'running' && isWanted(one)),
      // The orchestrator creates a replacement in the transaction that shuts down the failed task.
      isAbandoned: own.every((one) => hasEnded(one) && !isWanted(one)),
    };
  });
}
