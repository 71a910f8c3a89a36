import { aborted } from '../../../shared/async/abort.ts';
import { sleepOrAbort } from '../../../shared/clock.ts';
import { type ErrorCode, isShoalError, ShoalError } from '../../../shared/errors.ts';
import { type Task, TaskState, type TaskStatus } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { isTerminal, isWanted } from '../../../shared/model/service/task-state.ts';
import type { Reason } from '../../../shared/reasons/codes.ts';
import { errorReason } from '../../../shared/reasons/error.ts';
import { unreachable } from '../../../shared/unreachable.ts';
import { survivesReboot } from '../../containers/runtime/record.ts';
import type { Container } from '../../containers/runtime/types.ts';
import { Drain } from './drain.ts';
import { NextImageDownload } from './next-image.ts';
import type { StoppingTask } from './predecessors.ts';
import type { RunEnd } from './restart-decision.ts';
import { exitOfRun, finalExit } from './run-exit.ts';
import {
  canRestartAfter,
  type Report,
  type Result,
  type RunnerEvent,
  type RunnerState,
  statusTexts,
  step,
} from './state-machine.ts';
import { TaskContainer, type TaskContainerDeps } from './task-container.ts';
import { TaskProcess, type TaskProcessDeps } from './task-process.ts';
import { TaskRuns } from './task-runs.ts';

/** The runner's dependencies on the rest of the agent. */
export type RunnerDeps = TaskContainerDeps &
  TaskProcessDeps &
  Readonly<{
    report(taskId: string, status: TaskStatus): void;
    /** Returns a promise for each container that has to exit before the task can write to its data. */
    formerWriters?(task: Task): readonly Promise<void>[];
    /** Returns a promise for each task that has to release a port before the task can publish it. */
    formerListeners?(task: Task): readonly Promise<void>[];
    /**
     * Reports whether a container has written data outside its mounts since `readyAtMs`. Returns undefined if the search was
     * incomplete. Never rejects.
     */
    hasFiles?(
      containerId: string,
      readyAtMs: number,
      signal: AbortSignal,
    ): Promise<boolean | undefined>;
    /**
     * Resolves when a task whose container last ran before the host's boot is allowed to start. `note` receives the reason
     * for the wait. Rejects if `signal` aborts. The result is `leaderless` if no leader has confirmed the assignment, and a
     * held restart request then does not keep the task stopped.
     */
    untilAdmitted?(
      task: () => Task,
      note: (why: Reason) => void,
      signal: AbortSignal,
    ): Promise<'confirmed' | 'leaderless'>;
  }>;

const DONE: Result = { kind: 'done' };
const WITH_PROCESS: readonly RunnerState['phase'][] = [
  'starting',
  'running',
  'withdrawing',
  'draining',
  'stopping',
];
/** The errors after which another attempt to create or start a container can succeed. */
const TEMPORARY: readonly ErrorCode[] = [
  'unavailable',
  'resource-exhausted',
  'deadline-exceeded',
  'unknown-outcome',
  'cancelled',
];
const WITHOUT_PROCESS: readonly RunnerState['phase'][] = ['restarting', 'ready'];
/** The exit code of a container that was running when its host lost power. */
const LOST_EXIT_CODE = 137;
const NOT_ON_DISK: Reason = {
  code: 'cannot-restart',
  why: 'the host went down before the container was written to disk',
};
const UNKNOWN_STATE_POLL_MS = 250;
const AWAITS_PORT = 'waiting for an earlier task to release its port or address';

/**
 * Runs one task from assignment to removal by executing the state machine in `state-machine.ts`. The runner performs the
 * operation of the current phase, passes the result to `step`, and sends the resulting reports. It never starts a
 * second container for a task, but it starts the same one again if the task restarts in place. If it is given a container from an earlier agent process, it resumes from that
 * container's state.
 */
export class TaskRunner {
  readonly #deps: RunnerDeps;
  readonly #container: TaskContainer;
  readonly #drain: Drain;
  readonly #runs: TaskRuns;
  readonly #nextImage = new NextImageDownload(
    (request, signal) =>
      this.#container.pull(request, AbortSignal.any([signal, this.#stop.signal])),
    () => this.#reportNextImage(),
  );
  readonly #stop = new AbortController();
  readonly #removal = new AbortController();
  readonly #released = Promise.withResolvers<void>();
  #state: RunnerState = { phase: 'assigned' };
  #task: Task;
  #existing: Container | undefined;
  #process: TaskProcess | undefined;
  /** Whether a user is stopping the process with `docker restart`. */
  #isRestart = false;
  /** Aborts when the process has to stop for a restart request of the managers. */
  #restartRequest = new AbortController();
  /** The result of the search for written files while the task has no process, or while its host shuts down. */
  #hasFiles: boolean | undefined;
  #isClosed = false;
  #lastReport: Readonly<{ report: Report; portProblem: string; status: TaskStatus }> | undefined;
  #onUpdate: () => void = () => undefined;
  /** Resolves when the task has been removed and its resources have been released. */
  readonly done: Promise<void>;

  constructor(
    deps: RunnerDeps,
    task: Task,
    existing: Container | undefined,
    drainWaitsFor?: string,
  ) {
    this.#deps = deps;
    this.#task = task;
    this.#existing = existing;
    this.#container = new TaskContainer(deps, () => this.#task, existing, this.#stop.signal);
    this.#drain = new Drain(deps);
    this.#runs = new TaskRuns(
      deps,
      () => this.#task,
      () => this.#container.id,
      existing,
    );
    this.update(task, drainWaitsFor);
    this.done = this.#run();
  }

  get task(): Task {
    return this.#task;
  }

  get containerId(): string | undefined {
    return this.#container.id;
  }

  /** Whether the task's container is being created or started. */
  get isStarting(): boolean {
    return this.#state.phase === 'preparing' || this.#state.phase === 'starting';
  }

  /** Whether the task's process has started and is not being stopped. */
  get isStarted(): boolean {
    return this.#state.phase === 'running';
  }

  /** Describes the task from the request to stop it until its process has exited and its networks are detached. */
  get stopping(): StoppingTask | undefined {
    const { phase } = this.#state;
    const isActive = phase === 'restarting' || WITH_PROCESS.includes(phase);
    if (phase !== 'detaching' && !(this.#stop.signal.aborted && isActive)) return undefined;
    return {
      task: this.#task,
      isRemoved: this.#removal.signal.aborted,
      released: this.#released.promise,
    };
  }

  /**
   * Applies a newer version of the task, of which only the desired state, the restart fields and some labels matter. If `drainWaitsFor` is set, some hosts
   * may still send the task new connections. A stop then waits, for a limited time, for an update that clears it.
   */
  update(task: Task, drainWaitsFor?: string): void {
    const isGivenUp = task.wasGivenUp && !this.#task.wasGivenUp;
    this.#task = task;
    if (isGivenUp && this.#state.phase === 'retained') void this.#reportLeftFiles();
    this.#drain.set(drainWaitsFor);
    this.#process?.taskChanged();
    if (this.isStarted) void this.#container.updatePriority();
    if (!isWanted(task.desiredState)) {
      this.#stop.abort(new ShoalError('cancelled', 'the task is being stopped'));
    }
    if (task.desiredState === TaskState.REMOVE) this.#removal.abort();
    this.#nextImage.follow(this.#stop.signal.aborted ? undefined : task.nextImage);
    this.#followRequest();
    this.#runs.taskChanged();
    this.#onUpdate();
  }

  /**
   * Records that a user is about to stop the container in order to restart it, so that the task restarts or is replaced.
   * Throws ShoalError `failed-precondition` if neither would happen.
   */
  expectRestart(): void {
    const refuse = (why: string) =>
      new ShoalError(
        'failed-precondition',
        `cannot restart container ${this.containerId}: ${why}: use "shoal service restart ${this.#task.serviceName}"`,
      );
    if (this.#state.phase !== 'running' || this.#stop.signal.aborted)
      throw refuse('its task is not running');
    if (this.#task.spec?.restart?.condition === 'none' && !this.#task.restartsInPlace)
      throw refuse('its service has the restart condition "none"');
    this.#isRestart = true;
  }

  /** Keeps the anonymous volumes to which the task's process has written so far. */
  async keepVolumes(): Promise<void> {
    if (WITH_PROCESS.includes(this.#state.phase)) await this.#container.keepVolumes();
  }

  /** Whether the task has a process, and would start again after a reboot. */
  get restartsAfterReboot(): boolean {
    return this.isStarted && !this.#stop.signal.aborted && this.#runs.allowsRestart('host');
  }

  /** Reports that the host is shutting down, if the task has files that a replacement would lack. Returns whether it has. */
  async reportHostShutdown(signal: AbortSignal): Promise<boolean> {
    const process = this.#process;
    if (!this.restartsAfterReboot || !(await this.#searchFiles(signal))) return false;
    if (this.#process !== process || !this.restartsAfterReboot || !this.#lastReport) return false;
    this.#hasFiles = true;
    this.#report(this.#lastReport.report);
    return true;
  }

  /** Keeps the runner from restarting its container, because the agent is stopping and the next one adopts it. */
  close(): void {
    this.#isClosed = true;
  }

  /** Stops the task and removes its container, because it is no longer assigned to this node. */
  remove(): void {
    this.#drain.cancel();
    this.#stop.abort(new ShoalError('cancelled', 'the task was removed'));
    this.#removal.abort();
    this.#onUpdate();
  }

  async #run(): Promise<void> {
    // The runtime lists a container whose shim has not responded as running, without a process ID. The ports of such a
    // task would appear closed, so the task keeps its last status until the state is known.
    while (this.#existing?.state.status === 'running' && this.#existing.state.pid === 0) {
      await sleepOrAbort(this.#deps.clock, UNKNOWN_STATE_POLL_MS, this.#stop.signal);
      const current = await this.#deps.runtime.get(this.#existing.config.id);
      this.#existing = current ?? this.#existing;
      if (current === undefined || this.#stop.signal.aborted) break;
    }
    while (this.#state.phase !== 'removed') {
      const state = this.#state;
      const result =
        state.phase === 'assigned'
          ? this.#inspect()
          : await this.#perform(state).catch(failedResult);
      // The last writes are kept before the exit is reported, because the managers then start the next task.
      const hasEnded = result.kind === 'exited' || result.kind === 'failed';
      if (hasEnded && this.#process && this.#deps.slotVolumes) await this.#container.keepVolumes();
      if (this.#isClosed && this.#task.restartsInPlace && !this.#stop.signal.aborted) return;
      this.#dispatch(result);
    }
  }

  #dispatch(event: RunnerEvent): void {
    const before = this.#state;
    const isStopping = event.kind === 'failed' ? this.#stop.signal.aborted : this.#isStopping;
    const { state, reports } = step(before, event, isStopping);
    this.#state = state;
    const last = reports.at(-1);
    if (last && canRestartAfter(before, event)) this.#endRun(last, event);
    else for (const report of reports) this.#report(report);
    const { phase } = this.#state;
    if (phase === 'detaching' || phase === 'retained') this.#runs.end();
    if (phase === 'retained') this.#released.resolve();
  }

  /** Whether the process is being stopped, for good or for a restart request. */
  get #isStopping(): boolean {
    return this.#stop.signal.aborted || this.#restartRequest.signal.aborted;
  }

  /** Begins the next run if the restart policy calls for one. Otherwise, it reports the terminal status `last`. */
  #endRun(last: Report, event: RunnerEvent): void {
    const runs = this.#runs;
    const cause = this.#causeOf(last, event);
    const isWanted = !this.#stop.signal.aborted && !isTerminal(this.#task.status?.state ?? 0);
    const exit = exitOfRun(last, cause, this.#process?.hasLostNetwork === true);
    const adopted = this.#existing;
    const canBeDamaged =
      adopted !== undefined &&
      this.#container.isFromEarlierBoot &&
      !survivesReboot(adopted.config) &&
      !adopted.state.isHostShutdown;
    if (isWanted && canBeDamaged && runs.allowsRestart(cause)) {
      this.#report({ ...last, state: TaskState.FAILED, error: NOT_ON_DISK });
    } else if (isWanted && runs.endRun(this.#statusOf(exit), cause)) {
      this.#state = { phase: 'restarting' };
      this.#existing = undefined;
      this.#process = undefined;
      this.#isRestart = false;
      this.#restartRequest = new AbortController();
    } else this.#report(this.#task.restartsInPlace ? finalExit(last, cause) : last);
  }

  #causeOf(last: Report, event: RunnerEvent): RunEnd['cause'] {
    if (event.kind !== 'exited') return 'failure';
    if (this.#isRestart || this.#restartRequest.signal.aborted || this.#runs.mustStop)
      return 'request';
    if (this.#process?.hasLostNetwork) return 'request';
    const { exitCode, isHostShutdown } = event.outcome;
    const isPowerLoss = this.#container.isFromEarlierBoot && exitCode === LOST_EXIT_CODE;
    if (isHostShutdown || isPowerLoss) return 'host';
    return last.state === TaskState.COMPLETE ? 'success' : 'failure';
  }

  /** Applies the managers' restart request, and repeats the last status if its run number or its reason is outdated. */
  #followRequest(): void {
    const [runs, last, { phase }] = [this.#runs, this.#lastReport, this.#state];
    if (phase === 'running' && runs.mustStop && this.#existing?.state.status !== 'exited')
      this.#restartRequest.abort(new ShoalError('cancelled', 'the task is being restarted'));
    if (WITHOUT_PROCESS.includes(phase)) runs.acceptRequest();
    if (last === undefined) return;
    const { report, status } = last;
    const isWaiting = phase === 'restarting' && report.state === TaskState.READY;
    const message = isWaiting ? runs.waitReason : report.message;
    if ((status.restarts ?? 0) !== runs.restarts || !sameValue(message, report.message))
      this.#report({ ...report, message });
  }

  /** Reports the end of the last run, and prepares the next one. */
  async #awaitRestart(): Promise<void> {
    const [runs, container, { signal }] = [this.#runs, this.#container, this.#stop];
    const report = (error?: Reason) =>
      this.#report({ state: TaskState.READY, message: runs.waitReason, ...(error && { error }) });
    const onSlow = (steps: string) => report({ code: 'preparation-slow', steps });
    this.#existing = undefined;
    runs.acceptRequest();
    this.#hasFiles = runs.keepsFailing && runs.firstReadyAtMs === undefined ? false : undefined;
    report();
    await container.releaseRun();
    if (runs.keepsFailing && this.#hasFiles === undefined) {
      this.#hasFiles = await this.#searchFiles(signal);
      if (this.#hasFiles !== undefined) report();
    }
    if (container.isFromEarlierBoot) {
      const admission = await this.#deps.untilAdmitted?.(() => this.#task, report, signal);
      if (admission === 'leaderless') runs.releaseHold();
      if (this.#lastReport?.report.error) report();
    }
    await this.#waitForFormerListeners(onSlow);
    await Promise.all([container.attachEarly(), runs.untilDue(signal)]);
    signal.throwIfAborted();
    await container.prepareRestart(onSlow);
  }

  /** Reports the files of a task that the managers have replaced without a command. */
  async #reportLeftFiles(): Promise<void> {
    const last = this.#lastReport?.status ?? this.#task.status;
    if (!this.#task.wasGivenUp || !last || last.hasFiles || this.#container.id === undefined)
      return;
    if (!(await this.#searchFiles(this.#removal.signal))) return;
    this.#runs.keepFiles();
    this.#deps.report(this.#task.id, { ...last, hasFiles: true });
  }

  /** A task that has never been ready has written nothing that a new container would not write again. */
  async #searchFiles(signal: AbortSignal): Promise<boolean | undefined> {
    const readyAtMs = this.#runs.firstReadyAtMs;
    if (readyAtMs === undefined) return false;
    return this.#deps.hasFiles?.(required(this.#container.id), readyAtMs, signal);
  }

  /**
   * Returns the state of the task's existing container, if any. This method is synchronous, so that a task is accepted
   * before the runner's constructor returns.
   */
  #inspect(): Result {
    const observed = this.#task.status?.state ?? TaskState.NEW;
    return {
      kind: 'inspected',
      container: this.#existing?.state,
      isTerminal: isTerminal(observed),
      isRestarting: this.#runs.wasWaiting,
      // The managers let a step run only after it was reported as READY.
      mayHaveRun: isPreStart(this.#task) && this.#task.desiredState === TaskState.RUNNING,
    };
  }

  /** Performs the work of the task's current lifecycle phase, such as preparing, starting or stopping its container. */
  async #perform(state: Exclude<RunnerState, { phase: 'assigned' | 'removed' }>): Promise<Result> {
    const container = this.#container;
    switch (state.phase) {
      case 'preparing': {
        const onSlow = (steps: string) => this.#dispatch({ kind: 'preparation-slow', steps });
        await this.#waitForFormerListeners(onSlow);
        await container.prepare(onSlow);
        return DONE;
      }
      case 'restarting':
        await this.#awaitRestart();
        return DONE;
      case 'reattaching':
        await container.reattach();
        return DONE;
      case 'ready':
        this.#followRequest();
        await this.#waitForStartOrStop();
        await this.#waitForFormerWriters();
        this.#hasFiles = undefined;
        return DONE;
      case 'starting': {
        this.#runs.inherit(container.inheritedReadyAtMs);
        await this.#runs.save();
        const { pid, startedAtMs } = await container.start(
          required(container.id),
          this.#runs.record,
        );
        this.#runs.started(startedAtMs);
        return { kind: 'started', pid };
      }
      case 'running': {
        void container.updatePriority();
        void container.keepVolumes();
        const result = await this.#monitor(state.pid);
        return result.kind === 'exited' ? { ...result, isRestart: this.#isRestart } : result;
      }
      case 'withdrawing':
        await required(this.#process).withdraw();
        return DONE;
      case 'draining':
        return required(this.#process).drain();
      case 'stopping':
        return required(this.#process).stop();
      case 'detaching':
        await container.detach();
        return DONE;
      case 'retained':
        void this.#reportLeftFiles();
        await aborted(this.#removal.signal);
        return DONE;
      case 'removing':
        await container.remove();
        return DONE;
      default:
        return unreachable(state);
    }
  }

  async #waitForStartOrStop(): Promise<void> {
    const mustWait = () => this.#task.desiredState < TaskState.RUNNING || this.#runs.isHeld;
    while (mustWait() && !this.#stop.signal.aborted) {
      await new Promise<void>((resolve) => {
        this.#onUpdate = resolve;
      });
    }
  }

  async #waitForFormerListeners(onSlow: (steps: string) => void): Promise<void> {
    const listeners = this.#deps.formerListeners?.(this.#task) ?? [];
    if (listeners.length === 0) return;
    onSlow(AWAITS_PORT);
    await this.#waitForAll(listeners);
    this.#stop.signal.throwIfAborted();
  }

  async #waitForFormerWriters(): Promise<void> {
    const exits = this.#deps.formerWriters?.(this.#task) ?? [];
    if (exits.length === 0 || this.#stop.signal.aborted) return;
    this.#report({ state: TaskState.READY, message: 'ready', error: { code: 'awaits-writer' } });
    await this.#waitForAll(exits);
  }

  async #waitForAll(promises: readonly Promise<void>[]): Promise<void> {
    await Promise.race([Promise.all(promises), aborted(this.#stop.signal)]);
  }

  #monitor(pid: number): Promise<Result> {
    const adopted = this.#existing?.state;
    const wasStarted = adopted !== undefined && adopted.status !== 'created';
    const uptimeMs = wasStarted ? Math.max(0, this.#deps.clock.now() - adopted.startedAtMs) : 0;
    if (wasStarted) this.#runs.started(adopted.startedAtMs);
    this.#drain.beginRun();
    this.#followRequest();
    const process: TaskProcess = new TaskProcess(this.#deps, {
      containerId: required(this.#container.id),
      pid,
      task: () => this.#task,
      restarts: this.#runs.restarts,
      wasReady: this.#runs.firstReadyAtMs !== undefined,
      drain: this.#drain,
      onProgress: (event) => {
        if (this.#process !== process) return;
        if (event.kind === 'healthy') this.#runs.becameReady();
        this.#dispatch(event);
      },
      onPortsChanged: () => this.#reportPorts(),
      onListenersChanged: () => this.#reportListeners(),
      onDiagnosis: () => this.#reportDiagnosis(),
      onImportEnded: () => this.#reportImportEnd(),
      onSlowStop: (reason) => this.#reportSlowStop(reason),
      removal: this.#removal.signal,
    });
    this.#process = process;
    const stop = AbortSignal.any([this.#stop.signal, this.#restartRequest.signal]);
    return process.monitor(uptimeMs, stop);
  }

  /** Repeats the last status with the new ports. A task that is just opening its ports soon reports that it is healthy. */
  #reportPorts(): void {
    const last = this.#lastReport;
    if (this.#state.phase !== 'running' || last?.report.state !== TaskState.RUNNING) return;
    const problem = this.#process?.portFinding?.problem ?? '';
    if (last.report.healthy || problem !== last.portProblem) this.#report(last.report);
  }

  /** Repeats the status of a ready task with its new listeners. */
  #reportListeners(): void {
    const last = this.#lastReport?.report;
    if (this.#state.phase === 'running' && last?.healthy) this.#report(last);
  }

  /** Repeats the last status with the result of the download. A task without a status yet includes it in its first. */
  #reportNextImage(): void {
    if (this.#lastReport && !this.#isClosed && !this.#stop.signal.aborted)
      this.#report(this.#lastReport.report);
  }

  /** Repeats the last status with the new diagnosis, unless the error of that status cannot include it. */
  #reportDiagnosis(): void {
    const last = this.#lastReport?.report;
    if (last === undefined || !this.isStarted || this.#isStopping) return;
    if (last.error === undefined || last.error.code === 'initializing') this.#report(last);
  }

  /** Adds what is known about a task that does not become ready or does not exit. */
  #diagnosed(report: Report): Report {
    const { error } = report;
    if (error?.code === 'unhealthy' || error?.code === 'initializing')
      return { ...report, error: { ...error, diagnosis: this.#process?.checkFault } };
    const isServing = this.#state.phase === 'running' && report.healthy;
    const cause =
      this.#process?.diagnosis ?? (isServing ? this.#process?.missingResponse : undefined);
    const diagnosis = this.isStarted && error === undefined && cause;
    return diagnosis ? { ...report, message: diagnosis } : report;
  }

  /** Repeats a status that has reported an import. A task that is being stopped soon reports its end instead. */
  #reportImportEnd(): void {
    const last = this.#lastReport;
    if (last?.status.importing && this.isStarted && !this.#isStopping) this.#report(last.report);
  }

  /** Repeats the last status of a task that the managers wait for, with the reason for the wait. */
  #reportSlowStop(message: Reason): void {
    if (this.#lastReport === undefined || !this.#isStopping) return;
    const { error: _, ...last } = this.#lastReport.report;
    this.#report({ ...last, message });
  }

  /**
   * Returns the time for a status. The managers ignore a status that is older than a stored one with the same state, so
   * the time must not go back with the clock.
   */
  #reportTime(state: TaskState): number {
    const [last, stored] = [this.#lastReport, this.#task.status];
    const previousMs = Math.max(
      last?.report.state === state ? last.status.atMs : 0,
      stored?.state === state ? stored.atMs : 0,
    );
    const nowMs = this.#deps.clock.now();
    return nowMs < previousMs ? previousMs + 1 : nowMs;
  }

  #report(report: Report): void {
    const status = this.#statusOf(report);
    this.#lastReport = { report, portProblem: this.#portProblem(status.state), status };
    this.#deps.report(this.#task.id, { ...status, ...this.#filesFields(status.state) });
  }

  /** A task with a process reports its files only when the host shuts down. */
  #filesFields(state: TaskState): Partial<TaskStatus> {
    const hasFiles = this.#hasFiles;
    if (hasFiles === undefined || isTerminal(state)) return {};
    if (state === TaskState.READY) return { hasFiles };
    return { hasFiles, ...statusTexts({ message: { code: 'host-shutdown' } }) };
  }

  #portProblem(state: TaskState): string {
    return state === TaskState.RUNNING ? (this.#process?.portFinding?.problem ?? '') : '';
  }

  #statusOf(report: Report): TaskStatus {
    const {
      state,
      message,
      error: own,
      pid = 0,
      exitCode = 0,
      healthy = false,
    } = this.#diagnosed(report);
    const finding = this.#process?.portFinding;
    const portProblem = this.#portProblem(state);
    const error: Reason | undefined =
      own ?? (portProblem ? { code: 'port-closed', text: portProblem } : undefined);
    const atMs = this.#reportTime(state);
    const importing = !isTerminal(state) && this.#process?.isImporting === true;
    const interrupted = this.#process?.interruptedWrites ?? [];
    const listeners = this.#process?.listeners;
    const { id, hostname, ports, keptFiles } = this.#container;
    return {
      atMs,
      state,
      ...this.#runs.statusFields,
      ...statusTexts({ message, ...(error && { error }) }),
      container: id === undefined ? undefined : { containerId: id, pid, exitCode, hostname },
      ports: [...ports],
      healthy,
      ...(importing && { importing }),
      ...(state === TaskState.STARTING &&
        this.#process?.listensUnhealthy && { listensUnhealthy: true }),
      ...(this.#nextImage.result && { nextImage: this.#nextImage.result }),
      ...(interrupted.length > 0 && { incompleteData: { paths: [...interrupted] } }),
      ...(keptFiles.length > 0 && { keptFiles: { files: [...keptFiles] } }),
      ...(state === TaskState.RUNNING && this.#process?.isUnchecked && { unchecked: true }),
      ...(healthy && this.#process?.isSilent && { silent: true }),
      ...(listeners && { listeners }),
      ...(finding?.kind === 'route' && { closedPorts: finding.closed }),
      ...(finding?.kind === 'published' &&
        state === TaskState.RUNNING && { closedTargets: finding.closed }),
    };
  }
}

function failedResult(error: unknown): Result {
  const reason = errorReason(error);
  const isTemporary =
    reason.code === 'other' && TEMPORARY.some((code) => isShoalError(error, code));
  return { kind: 'failed', error: isTemporary ? { ...reason, code: 'setup-delayed' } : reason };
}

/** Returns a task's container id or process. Throws if no earlier phase of the task's lifecycle has set the value. */
function required<T>(value: T | undefined): T {
  if (value === undefined) throw new ShoalError('internal', 'the task has no container');
  return value;
}
