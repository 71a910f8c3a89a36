// A task that restarts in place keeps its id. Each of its earlier runs becomes a task of its own in the slot's history,
// so that readers see the same as if the leader had replaced the task.

import { type Task, TaskState, type TaskStatus } from '../../shared/gen/shoal/v1/objects.ts';
import { ID_LENGTH } from '../../shared/ids.ts';
import { awaitsRestart, MAX_EXITS, restartsOf } from '../../shared/model/service/restart-policy.ts';
import { isTerminal, isWanted } from '../../shared/model/service/task-state.ts';
import { shortHash } from '../../shared/text/short-hash.ts';
import { statusMovesForward } from './task-rules.ts';

/** The store index and the time of a transaction. */
type Commit = Readonly<{ index: number; atMs: number }>;

/**
 * Returns the tasks that a reported status writes, which is none if the status is outdated. The records of earlier runs
 * come first, oldest first, and `task` is last. With each run, `task` gets the creation time that a replacement would have.
 */
export function tasksAfterStatus(task: Task, report: TaskStatus, { index, atMs }: Commit): Task[] {
  const status = storedForm(task, report);
  if (!statusMovesForward(task.status, status)) return [];
  const createdAtMs = task.meta?.createdAtMs ?? atMs;
  const meta = { version: index, createdAtMs, updatedAtMs: atMs };
  const [before, after] = [restartsOf(task.status), restartsOf(status)];
  if (after === before) return [{ ...task, status, meta }];
  const exits = (report.exits?.statuses ?? [])
    .slice(-MAX_EXITS)
    .filter((exit) => isTerminal(exit.state))
    .filter((exit) => restartsOf(exit) >= before && restartsOf(exit) < after);
  // Docker's client orders a slot's tasks by their creation times, so those must differ. A task that was replaced
  // before its node could report these runs stays older than its replacement.
  const lastMs = isWanted(task.desiredState) ? atMs : createdAtMs + exits.length;
  const records = exits.map((exit, at) =>
    recordOf(
      {
        ...task,
        meta: { ...meta, createdAtMs: at === 0 ? createdAtMs : lastMs - exits.length + at },
      },
      exit,
    ),
  );
  const delayMs = status.state === TaskState.READY ? (status.restartDelayMs ?? 0) : 0;
  const startNotBeforeMs = delayMs > 0 ? atMs + delayMs : 0;
  return [
    ...records,
    { ...task, status, startNotBeforeMs, meta: { ...meta, createdAtMs: lastMs } },
  ];
}

function storedForm(task: Task, report: TaskStatus): TaskStatus {
  let status = report.exits === undefined ? report : { ...report, exits: undefined };
  // The end of a task counts whatever its run is, because a node can have lost the number together with the container.
  if (isTerminal(status.state) && restartsOf(status) < restartsOf(task.status))
    status = { ...status, restarts: restartsOf(task.status) };
  // The process is about to stop.
  if (status.healthy && awaitsRestart({ ...task, status })) status = { ...status, healthy: false };
  return status;
}

/** The addresses, volumes and resources stay with the task that restarts. */
function recordOf(task: Task, exit: TaskStatus): Task {
  return {
    ...task,
    id: derivedId(`${task.id} ${restartsOf(exit)}`),
    exitOf: task.id,
    desiredState: task.desiredState === TaskState.REMOVE ? TaskState.REMOVE : TaskState.SHUTDOWN,
    status: { ...exit, exits: undefined },
    networks: [],
    assignedResources: [],
    volumes: undefined,
    localVolumes: undefined,
    fallbackFor: undefined,
    restartRequest: undefined,
    nextImage: undefined,
    wasGivenUp: undefined,
    stopReason: undefined,
    stopCode: undefined,
  };
}

/** Returns an ID that depends only on `seed`, because every replica of the store creates the record by itself. */
function derivedId(seed: string): string {
  const hex = [1, 2, 3, 4].map((part) => shortHash(`${part} ${seed} ${part}`)).join('');
  return BigInt(`0x${hex}`).toString(36).padStart(ID_LENGTH, '0');
}
