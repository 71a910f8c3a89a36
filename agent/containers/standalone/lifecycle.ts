import { within } from '../../../shared/async/within.ts';
import type { Clock } from '../../../shared/clock.ts';
import { isShoalError, messageOf } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import { SIGKILL, SIGTERM, signalNumber } from '../../../shared/model/container/signal.ts';
import type { HealthStore } from '../common/health-store.ts';
import { type Stop, stopContainer } from '../common/stop-container.ts';
import { containerEvent } from '../events/container-events.ts';
import type { EventBus } from '../events/events.ts';
import type { Container, Runtime } from '../runtime/types.ts';
import { isUp, requireContainer } from './container-status.ts';
import { ContainerRecords, type RecordChange } from './records.ts';
import type { RemovalGuard } from './removal.ts';
import { type Connections, ContainerSupervisor, NEVER_ABORTED } from './supervisor.ts';

export type LifecycleDeps = Readonly<{
  /** A runtime that publishes an event for each operation. */
  runtime: Runtime;
  connections: Connections;
  health: HealthStore;
  events: EventBus;
  /** Removes an exited container and its anonymous volumes. */
  remove: (id: string, guard: RemovalGuard) => Promise<void>;
  clock: Clock;
  log: Log;
}>;

export type StopOptions = Pick<Stop, 'graceMs'> & Readonly<{ signal?: number | undefined }>;

const KILL_WAIT_MS = 10_000;

/**
 * Starts and stops containers and handles their exits. After an exit, it detaches the networks and then removes or
 * restarts the container as configured. `state-machine.ts` defines these transitions, and each active container has a
 * supervisor that executes them.
 */
export class Lifecycle implements RemovalGuard {
  readonly #deps: LifecycleDeps;
  readonly #records: ContainerRecords;
  readonly #supervisors = new Map<string, ContainerSupervisor>();
  #isClosed = false;

  constructor(deps: LifecycleDeps) {
    this.#deps = deps;
    this.#records = new ContainerRecords(deps);
  }

  /**
   * Resumes managing running containers and starts those whose restart policy requires it. Call it at startup, after
   * the runtime has loaded its containers. `isColdStart` means that containerd was not running.
   */
  async open(isColdStart = false): Promise<void> {
    const all = (await this.#deps.runtime.list()).filter(isStandalone);
    const running = all.filter(isUp);
    for (const { config } of running) this.#supervisor(config.id).adoptRunning(config);
    for (const { config } of running) {
      // The container is still running, so an earlier `docker stop` did not complete. Clear its `stopped` flag.
      await this.#records.setStopped(config.id, false);
      this.#handleExitInBackground(config.id);
    }
    // After a power loss, a `--rm` container can look as if it never started, because its files are not synced.
    const stopped = all.filter(
      ({ state, config }) =>
        state.status === 'exited' ||
        (isColdStart && state.status === 'created' && config.standalone?.autoRemove),
    );
    await Promise.all(stopped.map((container) => this.#adoptStopped(container)));
  }

  /** Handles container exits until the signal aborts. */
  async follow(signal: AbortSignal): Promise<void> {
    for await (const event of this.#deps.runtime.events(signal)) {
      if (event.kind === 'exit') this.#handleExitInBackground(event.id);
      if (event.kind === 'resync') await this.#reconcile();
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#records.close();
    for (const supervisor of this.#supervisors.values()) supervisor.close();
  }

  /** Reports whether a container has exited and is waiting for an automatic restart. */
  isRestarting(id: string): boolean {
    return this.#supervisors.get(id)?.isRestarting ?? false;
  }

  isStarting(id: string): boolean {
    return this.#supervisors.get(id)?.isStarting ?? false;
  }

  async start(id: string): Promise<void> {
    try {
      await this.#use(id, (supervisor) => supervisor.start());
    } catch (error) {
      const container = await this.#deps.runtime.get(id);
      if (container?.config.standalone?.autoRemove && !isUp(container)) await this.#autoRemove(id);
      throw error;
    }
  }

  /** Stops a container. Returns false if it was neither running nor waiting for a restart. */
  stop(id: string, options: StopOptions = {}): Promise<boolean> {
    return this.#use(id, async (supervisor) => {
      await supervisor.waitForStart();
      const container = await requireContainer(this.#deps.runtime, id);
      if (!isUp(container) && !supervisor.isRestarting) return false;
      await this.#records.setStopped(id, true);
      await supervisor.cancelRestart();
      await this.#stopProcess(id, options);
      await this.handleExit(id);
      this.#deps.events.publish(containerEvent(container.config, 'stop'));
      return true;
    });
  }

  restart(id: string, options: StopOptions = {}): Promise<void> {
    return this.#use(id, async (supervisor) => {
      const { config } = await requireContainer(this.#deps.runtime, id);
      await supervisor.withPolicySuspended(async () => {
        const wasUp = isUp(await requireContainer(this.#deps.runtime, id));
        await this.#stopProcess(id, options);
        await this.handleExit(id);
        if (wasUp) this.#deps.events.publish(containerEvent(config, 'stop'));
      });
      await this.start(id);
      this.#deps.events.publish(containerEvent(config, 'restart'));
    });
  }

  /**
   * Sends a signal, or returns false if the container is not running. As in Docker, SIGKILL or the stop signal also
   * suppresses automatic restarts.
   */
  kill(id: string, signal: number): Promise<boolean> {
    return this.#use(id, async (supervisor) => {
      await supervisor.waitForStart();
      const container = await requireContainer(this.#deps.runtime, id);
      if (!isUp(container)) return false;
      const { config } = container;
      const isStop = signal === SIGKILL || signal === (signalNumber(config.stopSignal) ?? SIGTERM);
      if (isStop) await this.#records.setStopped(id, true);
      if (signal === SIGKILL) await this.#killNow(id);
      else await this.#deps.runtime.kill(id, signal);
      return true;
    });
  }

  /** Runs a configuration change, serialized with other changes to the same container. */
  change<T>(id: string, work: () => Promise<T>): Promise<T> {
    return this.#use(id, (supervisor) => supervisor.changes.run(work));
  }

  /**
   * Updates a standalone container's stored settings, such as its restart policy, based on their current values. Does
   * nothing for the container of a service task.
   */
  updateRecord(id: string, change: RecordChange): Promise<void> {
    return this.#records.update(id, change);
  }

  async pause(id: string): Promise<void> {
    await this.#deps.runtime.pause(id);
  }

  async unpause(id: string): Promise<void> {
    await this.#deps.runtime.unpause(id);
  }

  /**
   * Prepares a container for removal and calls `remove` once its resources are released. The container cannot be
   * started in the meantime. Without `force`, a running container is not killed, and `remove` must reject it.
   */
  endFor(id: string, force: boolean, remove: () => Promise<void>): Promise<void> {
    return this.#use(id, (supervisor) =>
      supervisor.withPolicySuspended(async () => {
        if (force && isUp(await requireContainer(this.#deps.runtime, id))) await this.#killNow(id);
        await supervisor.releaseAndRemove(remove);
        this.#deps.health.forget(id);
      }),
    );
  }

  /** Handles a container's exit and resolves when that is done. Does nothing if the container is running. */
  handleExit(id: string): Promise<void> {
    return this.#use(id, (supervisor) => supervisor.handleExit());
  }

  async #stopProcess(id: string, { signal, graceMs }: StopOptions): Promise<void> {
    const { runtime } = this.#deps;
    if (!isUp(await requireContainer(this.#deps.runtime, id))) return;
    const exit = runtime.wait(id, NEVER_ABORTED);
    exit.catch(() => undefined);
    const stopSignal = signal === undefined ? '' : String(signal);
    const stop = { containerId: id, stopSignal, exit, ...(graceMs !== undefined && { graceMs }) };
    await stopContainer(this.#deps, stop);
  }

  async #killNow(id: string): Promise<void> {
    const { runtime, clock } = this.#deps;
    await runtime.kill(id, SIGKILL);
    await within(clock, KILL_WAIT_MS, runtime.wait(id, NEVER_ABORTED));
    await this.handleExit(id);
  }

  /**
   * Reconciles all containers. While containerd was unavailable, events may have been missed and removals may have
   * failed.
   */
  async #reconcile(): Promise<void> {
    for (const id of this.#supervisors.keys()) this.#handleExitInBackground(id);
    for (const { config, state } of await this.#deps.runtime.list()) {
      const isLeftOver = state.status === 'exited' && !this.#supervisors.has(config.id);
      if (isLeftOver && config.standalone?.autoRemove) void this.#autoRemove(config.id);
    }
  }

  #handleExitInBackground(id: string): void {
    this.handleExit(id).catch((error: unknown) => {
      this.#deps.log.error('failed to handle the exit of a container', {
        id,
        error: messageOf(error),
      });
    });
  }

  async #adoptStopped({ config: { id, standalone }, state }: Container): Promise<void> {
    if (standalone === undefined) return;
    // A container that the host's shutdown interrupted has not completed, so `on-failure` restarts it with any exit code.
    const exitCode = state.isHostShutdown ? 1 : state.exitCode;
    await this.#use(id, (supervisor) => supervisor.adoptStopped(standalone, exitCode));
  }

  async #autoRemove(id: string): Promise<void> {
    try {
      await this.#deps.remove(id, this);
    } catch (error) {
      if (isShoalError(error, 'not-found')) return;
      this.#deps.log.error('failed to remove an exited container (--rm)', {
        id,
        error: messageOf(error),
      });
    }
  }

  /** Runs `work` with the container's supervisor, which is dropped afterwards if the container is idle. */
  #use<T>(id: string, work: (supervisor: ContainerSupervisor) => Promise<T>): Promise<T> {
    const supervisor = this.#supervisor(id);
    return supervisor.use(() => work(supervisor));
  }

  #supervisor(id: string): ContainerSupervisor {
    const known = this.#supervisors.get(id);
    if (known !== undefined) return known;
    const onIdle = () => {
      if (this.#supervisors.get(id) === supervisor) this.#supervisors.delete(id);
    };
    const autoRemove = () => this.#autoRemove(id);
    const supervisor = new ContainerSupervisor(
      { ...this.#deps, records: this.#records, autoRemove, onIdle },
      id,
    );
    if (this.#isClosed) supervisor.close();
    this.#supervisors.set(id, supervisor);
    return supervisor;
  }
}

const isStandalone = ({ config }: Container) => config.standalone !== undefined;
