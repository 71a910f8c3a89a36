// The record of a task's container that is started again after each exit. `agent/cluster/task/task-runs.ts` writes it.
import { TaskStatus } from '../../../shared/gen/shoal/v1/objects.ts';

/** The inputs of the restart policy that earlier runs have left. */
export type RestartCounts = Readonly<{
  /** The number of restarts since a run last lasted long enough to reset the backoff. */
  backoffs: number;
  /** The number of consecutive runs that were short or never became ready. */
  failures: number;
  /** The number of restarts that the restart policy has made. */
  attempts: number;
  /** The times of the attempts within the policy's window. Empty unless the policy has a window and a limit. */
  attemptsAtMs: readonly number[];
}>;

export type RunRecord = Readonly<{
  /** The number of the current run, or of the next one if the container has exited. */
  restarts: number;
  /** The final statuses of the last runs, oldest first, as `encodeExit` returns them. */
  exits: readonly string[];
  counts: RestartCounts;
  /** 0 until the first start. The runtime syncs the container's files to disk before it stores another value. */
  firstStartedAtMs: number;
  firstReadyAtMs?: number;
  /** The delay after the last recorded exit. `afterStartMs` is the container's start time at that exit. */
  wait?: Readonly<{ afterStartMs: number; sinceMs: number; delayMs: number }>;
  /** The number of a held restart request that no longer applies, because the host has rebooted without a leader. */
  releasedHold?: number;
  /** Set once the task has reported a terminal state. `exhausted` means that it had no attempts left. */
  end?: 'final' | 'exhausted';
  /** Set if the task was replaced without a command, and the managers keep it for the files in its container. */
  hasLeftFiles?: true;
}>;

type Recorded = Readonly<{
  config: Readonly<{ runs?: RunRecord }>;
  state: Readonly<{ status: string; startedAtMs: number }>;
}>;

/** Reports whether a task's container has exited and is going to be started again. */
export function awaitsNextRun({ config: { runs }, state }: Recorded): boolean {
  return runs !== undefined && runs.end === undefined && state.status === 'exited';
}

/** Returns when a task's container was first started. For other containers, it returns the last start. */
export function firstStartMs({ config, state }: Recorded): number {
  return config.runs?.firstStartedAtMs || state.startedAtMs;
}

export function encodeExit(status: TaskStatus): string {
  return Buffer.from(TaskStatus.encode(status).finish()).toString('base64');
}

export function exitsOf(runs: RunRecord | undefined): TaskStatus[] {
  return (runs?.exits ?? []).map((text) => TaskStatus.decode(Buffer.from(text, 'base64')));
}
