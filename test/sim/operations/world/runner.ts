// A model of the agent's runner for one task, and of its container. The record of the runs is production code.

import type { RunEnd } from '../../../../agent/cluster/task/restart-decision.ts';
import type { TaskRuns } from '../../../../agent/cluster/task/task-runs.ts';
import type { Timer } from '../../../../shared/clock.ts';
import { type Task, TaskState, TaskStatus } from '../../../../shared/gen/shoal/v1/objects.ts';
import { restartsOf } from '../../../../shared/model/service/restart-policy.ts';
import { isTerminal, isWanted } from '../../../../shared/model/service/task-state.ts';
import { messageFields } from '../../../../shared/reasons/write.ts';
import type { Environment, Machine } from './environment.ts';
import { sourcesOf } from './mounts.ts';

/** The record counts as stored at once, because the agent writes it before the managers can react to a status. */
const NO_RUNTIME = { configure: () => Promise.reject(new Error('the model stores no record')) };

export class Runner {
  /** The last version that the node has received, or after a boot the one that it had saved. */
  task: Task;
  readonly #world: Environment;
  readonly #host: Machine;
  readonly #awaitsWriter: (task: Task) => boolean;
  readonly #runs: TaskRuns;
  #state: TaskState = TaskState.ASSIGNED;
  #healthy = false;
  #err = '';
  /** Whether the container was created. */
  #isPrepared = false;
  /** Whether the process is being stopped for good, or for a restart request. */
  #stopsFor: 'end' | 'request' | undefined;
  /** The part of a restart delay that the task is in. It is undefined before the first exit, and while a process runs. */
  #restart: 'delayed' | 'due' | undefined;
  /** False from a power loss until the task is allowed to start again. */
  #isAdmitted = true;
  /** Whether the running task reports that its host is shutting down. */
  #reportsShutdown = false;
  #timers: Timer[] = [];
  /** The managers' last request for the image of the task's successor, and its result. */
  #download: { requestedAtMs: number; err?: string } | undefined;

  constructor(
    world: Environment,
    host: Machine,
    task: Task,
    awaitsWriter: (task: Task) => boolean,
  ) {
    this.#world = world;
    this.#host = host;
    this.#awaitsWriter = awaitsWriter;
    this.task = task;
    this.#runs = new world.code.TaskRuns(
      { runtime: NO_RUNTIME, clock: world.clock, log: world.log },
      () => this.task,
      () => undefined,
      undefined,
    );
  }

  get hasProcess(): boolean {
    return this.#state === TaskState.STARTING || this.#state === TaskState.RUNNING;
  }

  get hasEnded(): boolean {
    return isTerminal(this.#state);
  }

  get isStopping(): boolean {
    return this.#stopsFor === 'end' && this.hasProcess;
  }

  /** Whether the task would start again after a boot, but is not allowed to yet. */
  get awaitsAdmission(): boolean {
    return !this.#isAdmitted && this.#restart !== undefined;
  }

  /** Applies the version of the task that the leader has sent. */
  update(task: Task): void {
    this.task = task;
    this.#followDownload();
    if (!isWanted(task.desiredState)) this.stop();
    else if (this.hasProcess) this.#followRequest();
    else if (this.#restart !== undefined) this.resume();
    else if (this.#state === TaskState.ASSIGNED && this.#timers.length === 0) this.#prepare();
    else if (this.#state === TaskState.READY && task.desiredState >= TaskState.RUNNING)
      this.#startFirstRun();
  }

  /** Returns the task's status, unless the store has it or a later one. */
  report(): TaskStatus | undefined {
    const [state, healthy, runs] = [this.#state, this.#healthy, this.#runs];
    const { status: stored } = this.task;
    const isSearched = this.#reportsShutdown || (this.#restart !== undefined && runs.keepsFailing);
    const hasFiles = isSearched ? this.#hasFiles() : undefined;
    const progress = runs.restarts - restartsOf(stored) || state - (stored?.state ?? TaskState.NEW);
    const isSame =
      healthy === stored?.healthy &&
      hasFiles === stored.hasFiles &&
      this.#nextImage?.requestedAtMs === stored.nextImage?.requestedAtMs;
    if (progress < 0 || (progress === 0 && isSame)) return undefined;
    // Like the agent, the model keeps a task's reports in order after a step of the clock.
    return this.#status(progress === 0 ? (stored?.atMs ?? 0) : 0, hasFiles);
  }

  stop(): void {
    if (this.hasEnded || this.#stopsFor === 'end') return;
    const isStopping = this.#stopsFor !== undefined;
    this.#stopsFor = 'end';
    if (!this.hasProcess) this.#exit(TaskState.SHUTDOWN);
    else if (!isStopping) this.#stopProcess();
  }

  kill(cause: RunEnd['cause'] = 'failure'): void {
    if (this.hasProcess) this.#exit(TaskState.FAILED, 'the container was killed', cause);
  }

  announceShutdown(): void {
    const canRestart = this.#stopsFor === undefined && this.#runs.allowsRestart('host');
    this.#reportsShutdown = this.hasProcess && canRestart && this.#hasFiles();
  }

  /** Ends the process, and forgets all changes of the task that are newer than `saved`. */
  losePower(saved: Task | undefined): void {
    this.#isAdmitted = !this.hasProcess && this.#restart === undefined;
    if (saved?.restartsInPlace && isWanted(saved.desiredState)) {
      this.task = saved;
      this.#stopsFor = undefined;
    }
    this.kill('host');
  }

  /** Lets the task start after a boot. Without a leader, a hold no longer applies. */
  admit(isLeaderless: boolean): void {
    this.#isAdmitted = true;
    if (isLeaderless) this.#runs.releaseHold();
    this.resume();
  }

  /** Starts the next run if nothing keeps the task waiting. That needs the daemon, but no connection. */
  resume(): void {
    const [world, host, runs, { task }] = [this.#world, this.#host, this.#runs, this];
    if (this.#restart === undefined || !host.hasDaemon) return;
    const { restarts } = runs;
    runs.acceptRequest();
    if (runs.restarts > restarts) this.#awaitNextRun();
    if (this.#restart !== 'due' || !this.#isAdmitted || runs.isHeld) return;
    if (!world.storage.isPublished(task) || this.#awaitsWriter(task)) return;
    const problem = sourcesOf(task, 'volume')
      .map((name) => host.disk.restartProblem(name, task.localVolumes?.uses))
      .find(Boolean);
    if (problem) this.#exit(TaskState.FAILED, `cannot restart the container: ${problem}`);
    else this.#start();
  }

  #prepare(): void {
    const [world, host, { task }] = [this.#world, this.#host, this];
    if (!world.storage.isPublished(task)) return;
    const image = task.spec?.container?.image ?? '';
    const delayMs = host.disk.images.has(image) ? world.delayMs() : world.behaviorOf(task).pullMs;
    this.#after(delayMs, () => {
      this.#timers = [];
      if (!host.isConnected) return;
      const missing = task.spec?.container?.mounts.find(({ source }) =>
        host.disk.missingPaths.has(source),
      );
      if (missing)
        this.#exit(TaskState.REJECTED, `bind source path does not exist: ${missing.source}`);
      else if (!host.pull(image))
        this.#exit(TaskState.REJECTED, `No such image: ${image} (connection refused)`);
      else if (this.#hasVolumes()) {
        this.#state = TaskState.READY;
        this.#isPrepared = true;
      }
    });
  }

  /** A download that ends while the host is disconnected starts again with the next assignment. */
  #followDownload(): void {
    const [world, host, { task }] = [this.#world, this.#host, this];
    const request = task.nextImage;
    if (request?.requestedAtMs === this.#download?.requestedAtMs) return;
    const download = request && { requestedAtMs: request.requestedAtMs };
    this.#download = download;
    if (request === undefined) return;
    const { image, requestedAtMs } = request;
    const delayMs = host.disk.images.has(image) ? world.delayMs() : world.behaviorOf(task).pullMs;
    world.clock.after(delayMs, () => {
      if (this.#download !== download) return;
      const err = () => (host.pull(image) ? '' : `No such image: ${image} (connection refused)`);
      this.#download = host.isConnected ? { requestedAtMs, err: err() } : undefined;
      host.wake();
    });
  }

  get #nextImage() {
    return this.#download?.err === undefined ? undefined : this.#download;
  }

  #hasVolumes(): boolean {
    const { disk } = this.#host;
    const hasAll = (this.task.localVolumes?.uses ?? []).every((use) => disk.prepare(use));
    if (!hasAll) this.#exit(TaskState.REJECTED, 'the node has another copy of the volume');
    return hasAll;
  }

  #startFirstRun(): void {
    const { disk } = this.#host;
    if (this.#awaitsWriter(this.task) || !this.#hasVolumes()) return;
    for (const name of sourcesOf(this.task, 'volume'))
      if (disk.volumes.get(name)?.movedTo !== '') disk.put(name, 0);
    this.#start();
  }

  #start(): void {
    const [world, host, { task }] = [this.#world, this.#host, this];
    for (const observer of world.observers) observer.starting?.(host, task);
    const { readyMs, end } = world.behaviorOf(task);
    // A task with a health check is starting until the check passes.
    this.#state = task.spec?.container?.healthcheck ? TaskState.STARTING : TaskState.RUNNING;
    this.#restart = undefined;
    this.#runs.started(world.clock.now());
    world.ledger.write(host, task);
    if (end !== undefined) {
      const isSuccess = end.state === TaskState.COMPLETE;
      const err = end.state === TaskState.FAILED ? 'exit 1' : '';
      this.#after(end.afterMs, () => this.#exit(end.state, err, isSuccess ? 'success' : 'failure'));
    }
    if (end?.state === TaskState.FAILED) return;
    this.#after(readyMs, () => {
      if (this.#stopsFor === 'request') return;
      this.#state = TaskState.RUNNING;
      this.#healthy = true;
      this.#runs.becameReady();
    });
  }

  #followRequest(): void {
    if (this.#stopsFor !== undefined || !this.#runs.mustStop) return;
    this.#stopsFor = 'request';
    this.#healthy = false;
    this.#stopProcess();
  }

  #stopProcess(): void {
    const { stopMs } = this.#world.behaviorOf(this.task);
    this.#after(stopMs, () => this.#exit(TaskState.SHUTDOWN, '', 'request'));
  }

  /** Ends the run. Without a `cause`, the restart policy does not apply. */
  #exit(state: TaskState, err = '', cause?: RunEnd['cause']): void {
    const [world, host, runs] = [this.#world, this.#host, this.#runs];
    if (this.hasProcess) world.ledger.write(host, this.task);
    this.#state = state;
    this.#err = err;
    this.#healthy = false;
    this.#reportsShutdown = false;
    this.#restart = undefined;
    this.#cancelTimers();
    const run = runs.restarts;
    const canRestart = cause && this.task.restartsInPlace && this.#stopsFor !== 'end';
    if (canRestart && runs.endRun(this.#status(), runs.mustStop ? 'request' : cause)) {
      for (const observer of world.observers) observer.exited?.(host, this.task, run);
      this.#state = TaskState.READY;
      this.#err = '';
      this.#stopsFor = undefined;
      this.#awaitNextRun();
    } else runs.end();
    host.wake();
  }

  #awaitNextRun(): void {
    this.#cancelTimers();
    this.#restart = 'delayed';
    this.#after((this.#runs.record.wait?.delayMs ?? 0) + this.#world.delayMs(), () => {
      this.#restart = 'due';
      this.resume();
    });
  }

  #hasFiles(): boolean {
    const hasBeenReady = this.#runs.firstReadyAtMs !== undefined;
    return hasBeenReady && this.#world.behaviorOf(this.task).hasFiles === true;
  }

  #status(minAtMs = 0, hasFiles?: boolean): TaskStatus {
    const [state, { task }] = [this.#state, this];
    const hasContainer = this.#isPrepared && state !== TaskState.REJECTED;
    return TaskStatus.fromPartial({
      ...this.#runs.statusFields,
      state,
      healthy: this.#healthy,
      err: this.#err,
      atMs: Math.max(this.#world.clock.now(), minAtMs),
      container: hasContainer ? { containerId: task.id } : undefined,
      keptFiles: this.#world.behaviorOf(task).keptFiles,
      hasFiles,
      nextImage: this.#nextImage,
      ...(this.#reportsShutdown && messageFields({ code: 'host-shutdown' })),
    });
  }

  #cancelTimers(): void {
    for (const timer of this.#timers) timer.cancel();
    this.#timers = [];
  }

  #after(delayMs: number, change: () => void): void {
    const timer = this.#world.clock.after(delayMs, () => {
      change();
      this.#host.wake();
    });
    this.#timers.push(timer);
  }
}
