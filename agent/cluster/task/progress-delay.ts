import type { Clock, Timer } from '../../../shared/clock.ts';
import { type Task, TaskState, type TaskStatus } from '../../../shared/gen/shoal/v1/objects.ts';

/** Maximum time for which the status of a starting task is held back. Most tasks are running by then. */
const DELAY_MS = 500;
/**
 * While at least this many more tasks of its service are starting on this node, a task's status RUNNING waits for up to
 * `delayMs`, so that several tasks share a Raft entry. The last tasks of such a burst are reported immediately.
 */
const BURST = { minTasks: 3, delayMs: 250 };

type Report = (taskId: string, status: TaskStatus) => void;

/**
 * Holds back the statuses that a task passes through before it runs, so that a fast start costs the managers one Raft
 * write instead of several. The status RUNNING then does not have to wait for the commit of an earlier status either.
 */
export class ProgressDelay {
  readonly #clock: Clock;
  readonly #send: Report;
  /** The latest status of each starting task, unless it has been sent. */
  readonly #held = new Map<string, TaskStatus>();
  #timer: Timer | undefined;
  readonly #startingTasks: (serviceId: string) => number;
  /** The statuses RUNNING that wait for more tasks of a burst. */
  readonly #running = new Map<string, TaskStatus>();
  #runningTimer: Timer | undefined;

  /** `startingTasks` returns the number of a service's tasks whose containers are being created or started. */
  constructor(clock: Clock, send: Report, startingTasks: (serviceId: string) => number) {
    this.#startingTasks = startingTasks;
    this.#clock = clock;
    this.#send = send;
  }

  report(task: Task, status: TaskStatus): void {
    const taskId = task.id;
    if (canWait(task, status)) {
      this.#held.set(taskId, status);
      this.#timer ??= this.#clock.after(DELAY_MS, () => this.#flush());
      return;
    }
    this.#held.delete(taskId);
    if (this.#held.size === 0) {
      this.#timer?.cancel();
      this.#timer = undefined;
    }
    if (this.#isInBurst(task, status)) {
      this.#running.set(taskId, status);
      this.#runningTimer ??= this.#clock.after(BURST.delayMs, () => this.#flushRunning());
      return;
    }
    this.#flushRunning();
    this.#send(taskId, status);
  }

  #isInBurst({ serviceId }: Task, { state, healthy, hasFiles }: TaskStatus): boolean {
    if (hasFiles) return false;
    return (
      state === TaskState.RUNNING && healthy && this.#startingTasks(serviceId) >= BURST.minTasks
    );
  }

  #flushRunning(): void {
    this.#runningTimer?.cancel();
    this.#runningTimer = undefined;
    for (const [taskId, status] of this.#running) this.#send(taskId, status);
    this.#running.clear();
  }

  #flush(): void {
    this.#flushRunning();
    const held = [...this.#held];
    this.#held.clear();
    this.#timer = undefined;
    for (const [taskId, status] of held) this.#send(taskId, status);
  }
}

/**
 * Reports whether a status only shows progress. For some tasks, the managers act on STARTING. They keep a slot on the
 * node where its volumes were used, and they do not cancel a surplus job task that has started. In a later run,
 * READY reports the exit of the previous one.
 */
function canWait(task: Task, { state, err, restarts = 0 }: TaskStatus): boolean {
  if (err !== '' || state > TaskState.STARTING) return false;
  if (restarts > 0) return state === TaskState.STARTING;
  if (state < TaskState.STARTING) return true;
  return task.jobIteration === undefined && !task.spec?.container?.mounts.length;
}
