// Interprets the status of the task of `shoal run`.

import type { TaskJson } from '../../shared/docker/api/swarm.ts';
import { isEnded } from '../../shared/model/replica/task.ts';
import { taskJsonReason } from '../../shared/reasons/read.ts';

/** `exited` means that the command has run to its end. `cause` is set if something else than the command caused the exit. */
export type OneOffResult =
  | Readonly<{ kind: 'exited'; exitCode: number; cause: string | undefined }>
  | Readonly<{ kind: 'failed'; reason: string }>;

/** Returns the result of a one-off task, or undefined while it has none. `task` is undefined if it was removed. */
export function oneOffResult(task: TaskJson | undefined): OneOffResult | undefined {
  if (task === undefined) {
    const reason = 'it was removed, by a request, with its service, or after losing its client';
    return { kind: 'failed', reason };
  }
  const { State, Err = '', Message = '' } = task.Status;
  if (State === 'complete') return { kind: 'exited', exitCode: 0, cause: undefined };
  const reason = State === 'failed' ? taskJsonReason(task.Status) : undefined;
  if (reason?.code === 'exited')
    return { kind: 'exited', exitCode: reason.exitCode, cause: reason.error };
  if (reason?.code === 'out-of-memory')
    return { kind: 'exited', exitCode: reason.exitCode, cause: 'out of memory' };
  if (isEnded(State)) return { kind: 'failed', reason: Err || `it was stopped: ${Message}` };
  // The managers stop a task that has lost its node or its volume, and the node may never report the end.
  return task.DesiredState === 'shutdown' ? { kind: 'failed', reason: Err } : undefined;
}
