import { Backoff } from '../../../shared/async/backoff.ts';
import { Limiter } from '../../../shared/async/limiter.ts';
import { type Clock, sleepOrAbort, type Timer } from '../../../shared/clock.ts';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import { type TaskProcess, TaskStatus } from '../../../shared/gen/containerd/tasks.ts';
import type { Log } from '../../../shared/log.ts';
import { KILLED_EXIT_CODE } from '../../../shared/model/container/signal.ts';
import type { ContainerdClient } from '../../host/containerd/io/containerd.ts';
import { processStartMs } from '../../host/process/io/processes.ts';
import { Broadcast } from './broadcast.ts';
import type { CgroupFiles } from './cgroups/io/cgroup-files.ts';
import { cpuWeightWrite } from './cgroups/limit-change.ts';
import type { ContainerStore } from './containerd/io/container-store.ts';
import { type TaskEvent, taskEvents, toMs } from './containerd/io/task-events.ts';
import { OutageWatcher } from './containerd/outage-watcher.ts';
import { Entry } from './entry.ts';
import type { ContainerDirectories } from './io/container-directories.ts';
import type { OomCause, OomKill, RuntimeEvent } from './types.ts';

export type TableOptions = Readonly<{
  client: ContainerdClient;
  store: ContainerStore;
  folders: ContainerDirectories;
  cgroups: CgroupFiles;
  /** Returns the cgroup path for a new container, relative to each hierarchy. */
  cgroupOf: (id: string) => string;
  /** Maximum number of concurrent task deletions. */
  width: number;
  clock: Clock;
  log: Log;
}>;

const RECONNECT = { firstMs: 50, lastMs: 2_000 };
const ORPHANS_AFTER_MS = [0, 2_000];
const OOM_RECHECK_MS = 500;
/**
 * An exit within this time after an OOM kill is attributed to the kill. A shell passes on the status of its killed child,
 * also after a cleanup. Any other status is evidence only if it follows at once.
 */
const OOM_EXIT_MS = { killed: 30_000, other: 3_000 };
const REFRESH_RETRY_MS = 2_000;
const KILLED = 128 + 9;
/** Exit codes that containerd reports for a task whose shim has died. */
const DEAD_SHIM_CODES = [KILLED, 255];
const SHIM_DIED = 'the container was terminated because its containerd shim exited unexpectedly';

/**
 * Tracks the state of all containers on this host. It follows containerd's events and relists after every reconnection.
 * It also records exits and cleans up exited tasks.
 */
export class ContainerTable {
  readonly #options: TableOptions;
  readonly #entries = new Map<string, Entry>();
  readonly #events = new Broadcast<RuntimeEvent>({ kind: 'resync' });
  readonly #deletes: Limiter;
  readonly #closing = new AbortController();
  #following: Promise<void> | undefined;
  #sweeps: readonly Timer[] = [];
  /** Containers whose state containerd could not report, with their retry timers. */
  readonly #refreshRetries = new Map<Entry, Timer>();

  readonly #outageWatcher: OutageWatcher;

  constructor(options: TableOptions) {
    this.#options = options;
    this.#outageWatcher = new OutageWatcher({ ...options, cgroupOf: (id) => this.#cgroupOf(id) });
    this.#deletes = new Limiter(options.width);
  }

  /**
   * Call this before starting containerd. It preserves the exit codes of containers that exit before `open` lists them.
   */
  beginWithoutContainerd(): void {
    this.#outageWatcher.start();
  }

  /** Resolves once all existing containers are loaded. */
  async open(signal: AbortSignal): Promise<void> {
    const listed = Promise.withResolvers<void>();
    const onAbort = () => listed.reject(signal.reason);
    signal.addEventListener('abort', onAbort, { once: true });
    this.#following = this.#follow(listed.resolve);
    try {
      await listed.promise;
    } finally {
      signal.removeEventListener('abort', onAbort);
    }
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#outageWatcher.stop();
    for (const timer of [...this.#sweeps, ...this.#refreshRetries.values()]) timer.cancel();
    await this.#following;
  }

  listen(signal: AbortSignal): AsyncIterable<RuntimeEvent> {
    return this.#events.listen(signal);
  }

  all(): Entry[] {
    return [...this.#entries.values()];
  }

  get(id: string): Entry | undefined {
    return this.#entries.get(id);
  }

  /** Returns a container's in-memory state, or throws `not-found`. */
  need(id: string): Entry {
    const entry = this.#entries.get(id);
    if (entry === undefined) throw noSuchContainer(id);
    return entry;
  }

  /**
   * Returns the in-memory state of a running container. Throws `not-found`, or `failed-precondition` if the container
   * is not running.
   */
  running(id: string): Entry {
    const entry = this.need(id);
    if (entry.state.status === 'running') return entry;
    const why =
      entry.state.status === 'paused' ? 'is paused, unpause the container first' : 'is not running';
    throw new ShoalError('failed-precondition', `container ${id} ${why}`);
  }

  holds(entry: Entry): boolean {
    return this.#entries.get(entry.config.id) === entry;
  }

  add(entry: Entry): void {
    this.#entries.set(entry.config.id, entry);
  }

  drop(entry: Entry): void {
    const { id } = entry.config;
    if (this.holds(entry)) this.#entries.delete(id);
    entry.markRemoved(noSuchContainer(id));
  }

  /**
   * Subscribes to events, lists all containers, and then handles events. Repeats after each disconnection until
   * `close`.
   */
  async #follow(onListed: () => void): Promise<void> {
    const { client, clock, log } = this.#options;
    const { signal } = this.#closing;
    const backoff = new Backoff(RECONNECT);
    while (!signal.aborted) {
      try {
        for await (const event of taskEvents(client, signal)) {
          if (event.kind !== 'subscribed') {
            this.#onEvent(event);
            continue;
          }
          await this.#resync();
          this.#outageWatcher.stop();
          backoff.reset();
          onListed();
          this.#events.emit({ kind: 'resync' });
        }
      } catch (error) {
        if (signal.aborted) return;
        log.warn('lost connection to containerd, reconnecting', { error: messageOf(error) });
      }
      if (!signal.aborted) this.#outageWatcher.start();
      await sleepOrAbort(clock, backoff.next(), signal);
    }
  }

  /** Looks for new OOM kills in all running containers. On cgroup v1, a kill for lack of host memory causes no event. */
  findOomKills(): void {
    for (const entry of this.#entries.values()) if (entry.alive) this.#readOomKills(entry);
  }

  /**
   * On cgroup v1, the event precedes the kill, and every container below an exhausted cgroup receives it. Only the
   * container's own counter shows whether it has lost a process.
   */
  #onOomEvent(entry: Entry): void {
    const { cgroups, clock } = this.#options;
    const { config } = entry;
    if (config.resources.oomKillDisable && cgroups.version === 1) {
      entry.markOomKilled();
      this.#events.emit({ kind: 'oom', id: config.id, config });
    } else if (cgroups.oomState(entry.cgroup, 0) === undefined) {
      const cause = config.resources.memoryBytes > 0 ? 'limit' : 'node';
      if (entry.oomKills === 0) this.#recordOomKill(entry, { count: 1, cause, peakBytes: 0 });
    } else if (!this.#readOomKills(entry)) {
      clock.after(OOM_RECHECK_MS, () => entry.alive && this.#readOomKills(entry));
    }
  }

  /** Records the OOM kills since the last call, and reports whether there were any. */
  #readOomKills(entry: Entry): boolean {
    const { cgroups } = this.#options;
    if (cgroups.oomKills(entry.cgroup) <= entry.oomKills) return false;
    const state = cgroups.oomState(entry.cgroup, entry.config.resources.memoryBytes);
    if (state) this.#recordOomKill(entry, { ...state, count: state.count - entry.oomKills });
    return state !== undefined;
  }

  #recordOomKill(entry: Entry, kill: OomKill): void {
    entry.markOomKilled();
    entry.oomKills += kill.count;
    entry.lastOomKill = { cause: kill.cause, atMs: this.#options.clock.monotonicMs() };
    this.#events.emit({ kind: 'oom', id: entry.config.id, config: entry.config, kill });
  }

  #oomCauseOf({ lastOomKill, oomKills }: Entry, exitCode: number): OomCause | undefined {
    const ageMs = this.#options.clock.monotonicMs() - (lastOomKill?.atMs ?? 0);
    const limitMs = OOM_EXIT_MS[exitCode === KILLED_EXIT_CODE ? 'killed' : 'other'];
    if (lastOomKill !== undefined && ageMs < limitMs) return lastOomKill.cause;
    return oomKills > 0 ? 'earlier' : undefined;
  }

  /** Writes a container's CPU weight to its cgroup. A host without the CPU controller runs the container without it. */
  applyCpuWeight({ config, cgroup }: Entry): void {
    const { cgroups, log } = this.#options;
    try {
      cgroups.write(cgroup, [cpuWeightWrite(config.cpuWeight, cgroups.version)]);
    } catch (error) {
      log.warn('cannot set the CPU weight of a container', {
        id: config.id,
        error: messageOf(error),
      });
    }
  }

  #onEvent(event: Exclude<TaskEvent, { kind: 'subscribed' }>): void {
    const entry = this.#entries.get(event.containerId);
    if (entry === undefined) return;
    if (event.kind === 'oom') {
      this.#onOomEvent(entry);
      return;
    }
    if (event.id !== event.containerId) return;
    const { pid, exitCode, atMs } = event;
    // Queue the exit event behind the container's current operation, because a short-lived container often exits before
    // its start call returns.
    this.#enqueue(entry, async () => {
      if (!entry.alive) return;
      // PID 0 means that the shim died and containerd could not query it.
      if (pid === 0) await this.refresh(entry);
      else if ([pid, 0].includes(entry.state.pid)) {
        const error = (await this.#isShimDead(entry, exitCode)) ? SHIM_DIED : '';
        await this.#finish(entry, exitCode, atMs, error);
      }
    });
  }

  /** containerd lists an exited task until Shoal deletes it. It drops the task earlier only when the shim has died. */
  async #isShimDead(entry: Entry, exitCode: number): Promise<boolean> {
    if (entry.wasKilled || !DEAD_SHIM_CODES.includes(exitCode)) return false;
    const { store, log } = this.#options;
    const { id } = entry.config;
    try {
      return (await store.task(id)) === undefined;
    } catch (error) {
      log.debug('failed to check the shim of a container', { id, error: messageOf(error) });
      return false;
    }
  }

  async #resync(): Promise<void> {
    const { store, log } = this.#options;
    const first = this.#entries.size === 0;
    // Skip containers with an operation in progress, because containerd may not list one that is still being created.
    const before = this.all().filter(({ serial }) => !serial.busy);
    const records = await store.records();
    const tasks = await store.tasks(records.keys());
    for (const entry of before) {
      const { id } = entry.config;
      // Forget a container that was removed from containerd externally.
      if (!records.has(id) && !entry.serial.busy && !(await store.exists(id))) this.drop(entry);
    }
    const known = new Set([...records.keys(), ...this.#entries.keys()]);
    for (const id of await this.#options.folders.removeOthers(known)) {
      log.warn('ignoring a running container that containerd has no record of', { id });
    }
    const pending: Promise<void>[] = [];
    for (const [id, record] of records) {
      if (record === undefined) continue;
      const known = this.#entries.get(id);
      // containerd listed a container that shoald does not track, so check that it still exists. It was either removed
      // during the listing, or left by a create call that got no response.
      if (known === undefined && !first && !(await store.exists(id))) continue;
      const { config, cgroup = this.#options.cgroupOf(id) } = record;
      const entry = known ?? new Entry(config, this.#options.folders.readStatus(config), cgroup);
      if (known === undefined) {
        entry.apparmorProfile = record.apparmorProfile;
        this.add(entry);
      }
      const { busy } = entry.serial;
      const queued = this.#enqueue(entry, async () => {
        const listed = tasks.get(id);
        // containerd's task list omits tasks whose shims responded slowly, and it is stale if the container started or
        // exited in the meantime. Query the task again in both cases.
        const isCurrent =
          known === undefined
            ? listed !== undefined || !entry.unresolved
            : !busy && matchesState(entry, listed);
        if (isCurrent) await this.#reconcile(entry, listed);
        else await this.refresh(entry);
      });
      // Do not wait for a container with an operation in progress, because that operation may itself be waiting for
      // this resynchronization with containerd.
      if (!busy) pending.push(queued);
    }
    await Promise.all(pending);
    // Sweep orphaned tasks in the background. The sweep runs twice, because a task that was being created when
    // containerd died can appear a moment later.
    for (const timer of this.#sweeps) timer.cancel();
    this.#sweeps = ORPHANS_AFTER_MS.map((delayMs) =>
      this.#options.clock.after(delayMs, () => {
        this.#killOrphans().catch((error) => {
          this.#options.log.warn('failed to stop orphaned containerd tasks', {
            error: messageOf(error),
          });
        });
      }),
    );
  }

  /**
   * Kills tasks that were being created when containerd died. containerd does not list or kill them, and they block a
   * new task with the same ID.
   */
  async #killOrphans(): Promise<void> {
    if (this.#closing.signal.aborted) return;
    const { store, log } = this.#options;
    const bundles = store.bundles();
    if (bundles.length > 0) {
      const tasks = await store.tasks(bundles.map(({ id }) => id));
      const lost = bundles.filter(({ id }) => !tasks.has(id));
      const pending = lost.map(({ id }) => {
        const entry = this.#entries.get(id);
        return entry === undefined
          ? this.killOrphan(id)
          : this.#enqueue(entry, () => this.killOrphan(id));
      });
      await Promise.all(pending);
    }
    for (const { pid, why } of await store.stopIdleShims()) {
      log.warn('cannot safely stop an orphaned shim, leaving it running', { pid, why });
    }
  }

  /**
   * Kills a task that containerd lost. It checks again first, because the task may have been started or deleted since.
   */
  async killOrphan(id: string): Promise<void> {
    const { store, cgroups, log } = this.#options;
    if ((await store.task(id)) !== undefined) return;
    const bundle = store.bundles().find((each) => each.id === id);
    if (bundle === undefined) return;
    try {
      await store.cleanUpLostTask(bundle);
    } catch (error) {
      if (!isShoalError(error, 'failed-precondition')) throw error;
      const why = error.message;
      log.warn('cannot safely stop an orphaned containerd task, leaving it running', { id, why });
      return;
    }
    log.warn('stopped an orphaned containerd task', { id });
    await cgroups.remove(this.#cgroupOf(id));
  }

  /**
   * Updates a container's in-memory state from containerd. Returns false if containerd reports the state of its task as
   * unknown.
   */
  async refresh(entry: Entry): Promise<boolean> {
    const task = await this.#options.store.task(entry.config.id);
    await this.#reconcile(entry, task);
    return task?.status !== TaskStatus.UNKNOWN;
  }

  async #reconcile(entry: Entry, task: TaskProcess | undefined): Promise<void> {
    if (!this.holds(entry)) return;
    const { clock, log } = this.#options;
    switch (task?.status) {
      case TaskStatus.RUNNING:
      case TaskStatus.PAUSED:
      case TaskStatus.PAUSING: {
        // containerd does not repeat the OOM events that occurred while shoald was not subscribed.
        // The kills from before this process started have an unknown time, and may have been reported already.
        if (entry.alive) this.#readOomKills(entry);
        else entry.oomKills = this.#options.cgroups.oomKills(entry.cgroup);
        if (entry.oomKills > 0) entry.markOomKilled();
        if (entry.alive && entry.state.pid === task.pid) {
          entry.paused(task.status !== TaskStatus.RUNNING);
          return;
        }
        const startedAtMs = entry.unresolved
          ? entry.life.startedAtMs
          : processStartMs(task.pid, clock.now());
        entry.markStarted(task.pid, startedAtMs, task.status !== TaskStatus.RUNNING);
        await this.saveStatus(entry);
        return;
      }
      case TaskStatus.STOPPED:
        entry.taskLeft = true;
        if (entry.life.finishedAtMs === 0) {
          await this.#finish(entry, task.exitStatus, toMs(task.exitedAt) || clock.now());
        } else await this.dropTask(entry);
        return;
      case undefined:
        // containerd has no task for the container, because its shim was killed or the host went down.
        entry.taskLeft = false;
        if (entry.unresolved) {
          const watched = this.#outageWatcher.exitOf(entry.config.id);
          entry.oomSeen ||= watched?.oomKilled === true;
          const end = watched ?? entry.life.shutdownExit;
          // If this shoald process saw the container running, the host has not rebooted since, so the shim must have
          // died.
          const error = end === undefined && entry.alive ? SHIM_DIED : '';
          if (end === undefined && !entry.alive) {
            log.warn(
              'container was lost while shoald was down, because the host rebooted or the shim exited',
              {
                id: entry.config.id,
              },
            );
          }
          await this.#finish(entry, end?.exitCode ?? KILLED, end?.atMs || clock.now(), error);
        }
        return;
      case TaskStatus.CREATED:
        // The containerd task is left over from an interrupted container start and never ran.
        await this.#options.store.killAndDeleteTask(entry.config.id);
        entry.taskLeft = false;
        return;
      default:
        // The shim did not respond to containerd within two seconds. Assume that the container is running, and retry.
        if (entry.unresolved && !entry.alive) entry.markStarted(0, entry.life.startedAtMs);
        this.#refreshLater(entry);
    }
  }

  #cgroupOf(id: string): string {
    return this.#entries.get(id)?.cgroup ?? this.#options.cgroupOf(id);
  }

  #refreshLater(entry: Entry): void {
    if (this.#closing.signal.aborted || this.#refreshRetries.has(entry)) return;
    const check = () => {
      this.#refreshRetries.delete(entry);
      if (this.holds(entry)) void this.#enqueue(entry, () => this.refresh(entry));
    };
    this.#refreshRetries.set(entry, this.#options.clock.after(REFRESH_RETRY_MS, check));
  }

  /** Records a start. Must be called inside `entry.serial`, so that the start event precedes the exit event. */
  async recordStart(entry: Entry, pid: number, startedAtMs: number): Promise<void> {
    const { config } = entry;
    entry.markStarted(pid, startedAtMs);
    this.#events.emit({ kind: 'start', id: config.id, config });
    // The shim watches for OOM kills only after it has started the process, and can miss an early one.
    if (config.resources.memoryBytes > 0) this.#readOomKills(entry);
    await this.saveStatus(entry);
  }

  /**
   * Saves a container's status to disk after a start attempt. A failed write is only logged, because it does not change
   * the outcome of the start.
   */
  async saveStatus({ config, life }: Entry): Promise<void> {
    await this.#options.folders.storeStatus(config, life).catch((error: unknown) => {
      const facts = { id: config.id, error: messageOf(error) };
      this.#options.log.error('failed to save container state', facts);
    });
  }

  /** Saves that the host's shutdown stops a container. The exit is recorded when shoald next starts. */
  async saveShutdownExit(entry: Entry, exitCode = KILLED): Promise<void> {
    entry.life = { ...entry.life, shutdownExit: { exitCode, atMs: this.#options.clock.now() } };
    await this.saveStatus(entry);
  }

  /** Records an exit. It saves the exit status and emits the event before it deletes the task from containerd. */
  async #finish(entry: Entry, exitCode: number, atMs: number, error = ''): Promise<void> {
    const { id } = entry.config;
    if (error !== '') this.#options.log.warn(error, { id, exitCode });
    this.#readOomKills(entry);
    const oomKilled = entry.oomSeen;
    const oomCause = this.#oomCauseOf(entry, exitCode);
    const startedAtMs = entry.life.startedAtMs || atMs;
    const status = {
      ...entry.life,
      startedAtMs,
      finishedAtMs: atMs,
      exitCode,
      oomKilled,
      ...(oomCause && { oomCause }),
      error,
    };
    this.#options.cgroups.forget(entry.cgroup);
    this.#options.log.debug('container exited', { id, exitCode, oomKilled });
    let stored = true;
    if (!entry.removing) {
      try {
        // If a task exits by itself, its exit code decides whether the task is run again, so the code must be durable.
        const mustSync = entry.config.bootId !== undefined && !entry.wasStopped;
        await this.#options.folders.storeStatus(entry.config, status, mustSync);
      } catch (error) {
        stored = false;
        this.#options.log.error(
          'failed to save container exit status, keeping the containerd task',
          {
            id,
            error: messageOf(error),
          },
        );
      }
    }
    entry.markExited(status);
    const { config } = entry;
    this.#events.emit({ kind: 'exit', id, exitCode, oomKilled, startedAtMs, atMs, config });
    if (stored) await this.dropTask(entry);
    else entry.logsDone = true;
  }

  /**
   * Deletes the containerd task, which frees the shim's memory and waits for the log helper to flush. Pass `kill` if a
   * start call got no response and may have left the task running.
   */
  async dropTask(entry: Entry, mode: 'ended' | 'kill' = 'ended'): Promise<void> {
    const { id } = entry.config;
    const drop = () =>
      mode === 'kill'
        ? this.#options.store.killAndDeleteTask(id)
        : this.#options.store.deleteTask(id);
    try {
      if (entry.taskLeft) entry.isClean = await this.#deletes.run(drop);
      entry.taskLeft = false;
    } finally {
      entry.logsDone = true;
    }
  }

  /** Queues background work in `entry.serial`. A failure is logged and schedules a refresh of the container. */
  #enqueue(entry: Entry, work: () => Promise<unknown>): Promise<void> {
    const done = entry.serial.run(work).then(() => undefined);
    return done.catch((error) => {
      const { id } = entry.config;
      this.#options.log.warn('failed to update container state', {
        id,
        error: messageOf(error),
      });
      this.#refreshLater(entry);
    });
  }
}

export function noSuchContainer(id: string): ShoalError {
  return new ShoalError('not-found', `No such container: ${id}`);
}

/** Reports whether a task in containerd's list matches the container's in-memory state. */
function matchesState(entry: Entry, task: TaskProcess | undefined): boolean {
  return task?.status === TaskStatus.RUNNING || task?.status === TaskStatus.PAUSED
    ? entry.alive && entry.state.pid === task.pid
    : task === undefined && !entry.unresolved;
}
