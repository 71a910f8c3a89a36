// The state of a replica, which is derived from the tasks of its slot.
import { type Cause, causeOf } from './cause.ts';
import { conditionOf, isEnded, isFailure, isRunning, type TaskFacts } from './task.ts';

export type ReplicaState =
  /** A task has passed its readiness check. A client cannot distinguish this state from `running`. */
  | 'ready'
  | 'running'
  /** The task has no node yet. */
  | 'pending'
  | 'starting'
  /** The task keeps running, although it has never passed its health check. */
  | 'unhealthy'
  | 'node-down'
  /** The task was kept while its node was down. Its status can date from before, even though the node has returned. */
  | 'unconfirmed'
  /** The task has ended, and is about to be replaced. */
  | 'restarting'
  /** The last task has done its work, and the next one waits for the restart delay. */
  | 'idle'
  /** The task has exited with 0, and is not meant to run again. */
  | 'finished'
  /** The task of a server has exited with 0, and its restart policy allows no replacement. */
  | 'exited'
  /** The task has failed, and its restart policy allows no further attempt. */
  | 'abandoned'
  /** The task was stopped, and has no replacement. */
  | 'stopped';

export type Failure<T> = Readonly<{
  task: T;
  cause: Cause;
  /** The number of failures in a row that the task history shows. */
  count: number;
  /** Whether the failure before this one had the same kind of cause. */
  isRepeated: boolean;
}>;

/** One replica of a service, or one slot in a run of a job. */
export type Replica<T extends TaskFacts = TaskFacts> = Readonly<{
  key: string;
  state: ReplicaState;
  /** Newest first. */
  tasks: readonly T[];
  newest: T;
  /** The newest task that should run and has not exited. A fallback for a kept task does not count. */
  live: T | undefined;
  /** Set if the last task to end has failed, even if its replacement runs. */
  failure: Failure<T> | undefined;
}>;

export type ReplicaOptions<T> = Readonly<{
  /** Orders the tasks of one slot. */
  newestFirst: (a: T, b: T) => number;
  /** Reports whether the service is a server. It is called only for a replica that has exited with 0. */
  isServer: () => boolean;
  /** Deleted tasks, which only extend the history of the replicas that still exist. */
  deleted?: readonly T[];
}>;

/** Failures that are further apart do not belong to one crash loop. */
const CRASH_LOOP_MS = 600_000;

/** Returns the replicas that a service's tasks belong to. A step or a one-off task belongs to none. */
export function replicasIn<T extends TaskFacts>(
  tasks: readonly T[],
  { newestFirst, isServer, deleted = [] }: ReplicaOptions<T>,
): Replica<T>[] {
  const counts = ({ isStep, isRemoved }: T) => !isStep && !isRemoved;
  const keyOf = (task: T) => `${task.jobIteration ?? ''}/${task.slot || task.nodeId}`;
  const groups = Map.groupBy(tasks.filter(counts), keyOf);
  for (const task of deleted.filter(counts)) groups.get(keyOf(task))?.push(task);
  return [...groups].flatMap(([key, own]) => {
    const [newest] = own.sort(newestFirst);
    if (newest === undefined) return [];
    const active = own.filter(isActive);
    const live = active.find(({ fallbackFor }) => fallbackFor === undefined) ?? active[0];
    const state = live ? liveState(live, own) : endedState(newest, isServer);
    return { key, state, tasks: own, newest, live, failure: lastFailure(own) };
  });
}

/** Reports whether a task makes its replica ready. */
export function isReadyTask(task: TaskFacts): boolean {
  return !task.isStep && conditionOf(task) === 'ready';
}

export function isUp({ state }: Replica): boolean {
  return state === 'ready' || state === 'running';
}

/** Reports whether a replica runs, or has done its work. */
export function isPresent(replica: Replica): boolean {
  return isUp(replica) || replica.state === 'idle' || replica.state === 'finished';
}

/** Reports whether a task should run and has not exited. */
const isActive = ({ isWanted, state }: TaskFacts) => isWanted && !isEnded(state);

function liveState<T extends TaskFacts>(live: T, tasks: readonly T[]): ReplicaState {
  const isKept = ({ id }: T) => tasks.some((task) => task.fallbackFor === id && isActive(task));
  const running = tasks.filter((task) => isRunning(task) && !isKept(task));
  if (running.length > 0) return running.some(isReadyTask) ? 'ready' : 'running';
  const previous = tasks.find((task) => task !== live);
  const hasSucceeded = previous?.state === 'complete' && !isFailure(previous);
  if (hasSucceeded && live.isHeldBack && live.state === 'ready') return 'idle';
  const condition = conditionOf(live);
  if (condition === 'node-down' || condition === 'pending') return condition;
  if (isKept(live)) return 'unconfirmed';
  return isUnhealthy(live) ? 'unhealthy' : 'starting';
}

/** Reports whether the restart policy allows no replacement of a failed task that is the newest of its replica. */
export function isAbandoned({ restart, isWanted }: TaskFacts): boolean {
  // The orchestrator creates a replacement in the transaction that shuts down the failed task.
  return restart.condition === 'none' || (restart.maxAttempts > 0 && !isWanted);
}

function endedState(newest: TaskFacts, isServer: () => boolean): ReplicaState {
  const { restart, isWanted } = newest;
  if (isFailure(newest)) {
    if (isAbandoned(newest)) return 'abandoned';
  } else if (newest.state === 'complete') {
    if (restart.condition === 'any' && isWanted) return 'idle';
    return isServer() ? 'exited' : 'finished';
  }
  return isWanted ? 'restarting' : 'stopped';
}

/** Reports whether a task keeps running although its health check fails, because it may be initializing its data. */
export function isUnhealthy(task: TaskFacts): boolean {
  return task.state === 'starting' && task.isWanted && task.error !== '';
}

function lastFailure<T extends TaskFacts>(tasks: readonly T[]): Failure<T> | undefined {
  const isStuck = (task: T) => isUnhealthy(task) && causeOf(task).kind === 'permanent';
  const [task, ...earlier] = tasks.filter((one) => isEnded(one.state) || isStuck(one));
  if (task === undefined || !(isFailure(task) || isStuck(task))) return undefined;
  const cause = causeOf(task);
  const isInLoop = (one: T) =>
    isFailure(one) &&
    task.statusAtMs - one.statusAtMs <= CRASH_LOOP_MS &&
    (causeOf(one).kind === 'early-exit') === (cause.kind === 'early-exit');
  const end = earlier.findIndex((one) => !isInLoop(one));
  const loop = end < 0 ? earlier : earlier.slice(0, end);
  const isRepeated = loop[0] !== undefined && causeOf(loop[0]).kind === cause.kind;
  return { task, cause, count: loop.length + 1, isRepeated };
}
