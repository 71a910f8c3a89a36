import type { Clock } from '../../../shared/clock.ts';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import type { Mount } from '../../../shared/gen/containerd/types.ts';
import type { Log } from '../../../shared/log.ts';
import { isOutsideError } from '../../../shared/reasons/outside.ts';
import type { ContainerStore, TaskStreams } from './containerd/io/container-store.ts';
import { correctFirstProcess } from './containerd/io/crun-fixes.ts';
import type { Entry } from './entry.ts';
import type { ContainerDirectories } from './io/container-directories.ts';
import type { ImageMounts } from './mounts/io/image-mounts.ts';
import { labelledMounts } from './mounts/io/root-marker.ts';
import type { SharedMemory } from './mounts/io/shared-memory.ts';
import type { Subpaths } from './mounts/io/subpaths.ts';
import { startFailureCode } from './record.ts';
import type { SelinuxContexts } from './security/selinux.ts';
import { deferredFileSize } from './spec/file-size-limit.ts';
import { limitFileSize } from './spec/io/file-limits.ts';
import type { SpecBuilder } from './spec/spec-builder.ts';
import { startErrorMessage } from './start-errors.ts';
import type { LogSupervisor } from './streams/log-supervisor.ts';
import type { ContainerStreams } from './streams/streams.ts';
import { type ContainerTable, noSuchContainer } from './table.ts';
import type { ContainerConfig } from './types.ts';

export type StarterDeps = Readonly<{
  table: ContainerTable;
  store: ContainerStore;
  folders: ContainerDirectories;
  streams: ContainerStreams;
  logSupervisor: LogSupervisor;
  specifier: SpecBuilder;
  sharedMemory: SharedMemory;
  imageMounts: ImageMounts;
  subpaths: Subpaths;
  /** Returns the configuration with bind sources resolved to the host paths to mount. */
  withBoundSources: (config: ContainerConfig) => ContainerConfig;
  selinux: SelinuxContexts | undefined;
  /** Default size of /dev/shm. */
  shmBytes: number | undefined;
  clock: Clock;
  log: Log;
}>;

const START_TRIES = 3;

/** Starts containers. It builds the OCI spec, creates the task, and rolls back on failure. */
export class Starter {
  readonly #deps: StarterDeps;

  constructor(parts: StarterDeps) {
    this.#deps = parts;
  }

  /** Starts the container unless it is already running. Must be called inside `entry.serial`. */
  async start(entry: Entry, signal: AbortSignal): Promise<{ pid: number; startedAtMs: number }> {
    const { config } = entry;
    const { id } = config;
    if (!this.#deps.table.holds(entry)) throw noSuchContainer(id);
    if (entry.alive) return { pid: entry.state.pid, startedAtMs: entry.state.startedAtMs };
    // An earlier start that got no response may have succeeded. If so, use the running task.
    if (entry.taskLeft) await this.#refreshOrThrow(entry);
    if (entry.alive) return { pid: entry.state.pid, startedAtMs: entry.state.startedAtMs };
    if (entry.taskLeft) await this.#deps.table.dropTask(entry, 'kill');
    entry.mounts ??= await this.#deps.store.mounts(config);
    entry.oomSeen = false;
    entry.oomKills = 0;
    entry.lastOomKill = undefined;
    const release = await this.#buildSpec(entry, signal);
    try {
      entry.taskLeft = true;
      entry.isClean = false;
      const root = labelledMounts(entry.mounts, this.#deps.selinux, config);
      const pid = await this.#deps.streams.during(config, (streams) =>
        this.#createTask(entry, root, streams),
      );
      if (!entry.alive) this.#correct(pid, config);
      if (config.cpuWeight !== undefined) this.#deps.table.applyCpuWeight(entry);
      if (!entry.alive) await this.#deps.logSupervisor.supervise(id);
      entry.hasStreams = true;
      await this.#deps.streams.connectWaiting(entry);
      const size = entry.terminalSize;
      if (size !== undefined && config.tty) {
        await this.#deps.store.resizeTask(id, size.width, size.height);
      }
      if (entry.alive) return { pid, startedAtMs: entry.state.startedAtMs };
      const fileSize = deferredFileSize(config.ulimits);
      if (fileSize !== undefined) await limitFileSize(pid, fileSize);
      // A containerd call cannot be cancelled, so an aborted start waits for the call and then rolls back.
      signal.throwIfAborted();
      const startedAtMs = this.#deps.clock.now();
      await this.#deps.store.startTask(id);
      await this.#deps.table.recordStart(entry, pid, startedAtMs);
      return { pid, startedAtMs };
    } catch (error) {
      throw await this.#startFailed(entry, error, signal);
    } finally {
      await release();
      entry.hasStreams = false;
    }
  }

  /**
   * Rebuilds the OCI spec, because the container or the host may have changed. This is skipped for the first start
   * after creation. Returns a function that releases the temporary subpath mounts once the container has mounted them.
   */
  async #buildSpec(entry: Entry, signal: AbortSignal): Promise<() => Promise<void>> {
    if (entry.isSpecified) {
      entry.isSpecified = false;
      return async () => undefined;
    }
    const { config } = entry;
    this.#deps.folders.restore(config);
    if (config.namespaces?.ipc === 'shareable')
      await this.#deps.sharedMemory.mount(config, this.#deps.shmBytes);
    const processOf = (other: string) => this.#deps.table.running(other).state.pid;
    const mounts = await this.#deps.imageMounts.mount(config);
    const held = await this.#deps.subpaths.pin({ id: config.id, mounts }, signal);
    try {
      const bound = this.#deps.withBoundSources({ ...config, mounts: held.mounts });
      const spec = await this.#deps.specifier.build(entry, bound, processOf, signal);
      await this.#deps.store.configure(config, spec);
      entry.apparmorProfile = spec.process.apparmorProfile;
      return held.release;
    } catch (error) {
      await held.release();
      throw error;
    }
  }

  #correct(pid: number, { id, oomScoreAdj }: ContainerConfig): void {
    try {
      correctFirstProcess(pid, oomScoreAdj);
    } catch (error) {
      this.#deps.log.debug(
        'failed to set the OOM score or the owner of /dev/null for a container',
        {
          id,
          error: messageOf(error),
        },
      );
    }
  }

  /**
   * Creates the container's containerd task and returns its PID. If a task is already running, it is adopted and the
   * container is marked as running.
   */
  async #createTask(entry: Entry, mounts: readonly Mount[], streams: TaskStreams): Promise<number> {
    const { id } = entry.config;
    for (let tries = 1; ; tries += 1) {
      try {
        return await this.#deps.store.createTask(id, mounts, streams);
      } catch (error) {
        const leftover = isShoalError(error, 'already-exists');
        const shimGone =
          isShoalError(error, 'internal') && isOutsideError('shim-gone', error.message);
        if (tries === START_TRIES || !(leftover || shimGone)) throw error;
        this.#deps.log.debug('retrying container start', { id, error: error.message });
        if (leftover) await this.#refreshOrThrow(entry);
        if (entry.alive) return entry.state.pid;
        // Remove any containerd task left over from a start that was interrupted by a crash of shoald or containerd.
        await this.#deps.store.killAndDeleteTask(id);
        await this.#deps.table.killOrphan(id);
      }
    }
  }

  /** Refreshes the container's state before a leftover task is killed, because that task may be running. */
  async #refreshOrThrow(entry: Entry): Promise<void> {
    if (await this.#deps.table.refresh(entry)) return;
    throw new ShoalError(
      'unavailable',
      `cannot start container ${entry.config.id}: failed to get its state from the shim; try again later`,
    );
  }

  async #startFailed(entry: Entry, error: unknown, signal: AbortSignal): Promise<unknown> {
    // containerd is down. When it is back, its tasks are listed again, which shows whether the container is running.
    if (isShoalError(error, 'unavailable')) return error;
    // Delete the containerd task of the failed start. The shim may have failed or not responded while containerd was
    // down, in which case the container's next start or removal retries this cleanup.
    entry.taskLeft = await this.#deps.store.killAndDeleteTask(entry.config.id).then(
      () => false,
      () => true,
    );
    entry.closeWaitingClients();
    if (signal.aborted) return error;
    const [program = ''] = [...entry.config.entrypoint, ...entry.config.cmd];
    const refused = isShoalError(error) && isOutsideError('start-failed', error.message);
    const failure = refused
      ? new ShoalError(
          'invalid-argument',
          `failed to create task for container: ${startErrorMessage(error.message, program)}`,
          { cause: error },
        )
      : error;
    entry.failedToStart(messageOf(failure), startFailureCode(messageOf(failure)));
    await this.#deps.table.saveStatus(entry);
    return failure;
  }
}
