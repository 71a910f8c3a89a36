import type { Clock, Timer } from '../../../shared/clock.ts';
import { isDiskFault } from '../../../shared/disk-errors.ts';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import { Limiter } from '../../../shared/limiter.ts';
import type { Log } from '../../../shared/log.ts';
import { SIGKILL, SIGTERM, signalNumber } from '../../../shared/model/container/signal.ts';
import { within } from '../../../shared/within.ts';
import { monitorHealth } from '../common/health.ts';
import type { HealthBook } from '../common/health-book.ts';
import { type Stop, stopContainer } from '../common/stop-container.ts';
import { containerEvent } from '../events/container-events.ts';
import type { EventBus } from '../events/events.ts';
import type { StandaloneRecord } from '../runtime/standalone-record.ts';
import type { Container, ContainerChange, ContainerConfig, Runtime } from '../runtime/types.ts';
import { countWithDaemon, pauseAfterRun, startsWithDaemon } from './restart-policy.ts';

/** Attaches a container to its networks while it runs. */
export interface Connections {
  /**
   * Attaches the networks before a start. Returns the change to the container's configuration, or undefined if there is
   * none.
   */
  connect(config: ContainerConfig): Promise<ContainerChange | undefined>;
  /** Detaches the networks after an exit. Does nothing if there are none. */
  disconnect(config: ContainerConfig): Promise<void>;
}

export type LifecycleDeps = Readonly<{
  /** A runtime that publishes an event for each operation. */
  runtime: Runtime;
  connections: Connections;
  health: HealthBook;
  events: EventBus;
  /** Removes an exited container and its anonymous volumes. */
  remove: (id: string) => Promise<void>;
  clock: Clock;
  log: Log;
}>;

export type StopOptions = Pick<Stop, 'graceMs'> & Readonly<{ signal?: number | undefined }>;

type RecordChange =
  | Partial<StandaloneRecord>
  | ((record: StandaloneRecord) => Partial<StandaloneRecord>);

/** The in-memory state of a container that is running or will be restarted. */
type Life = {
  /** Serializes starts and exit handling. */
  readonly turn: Limiter;
  readonly marks: Limiter;
  /** Serializes configuration changes by users, so that each sees the result of the previous one. */
  readonly changes: Limiter;
  /** Whether the container was started and its exit has not been handled yet. */
  isOpen: boolean;
  /** Number of restart or remove operations in progress. While it is positive, the restart policy is suspended. */
  holds: number;
  /** Number of calls that are using this object. */
  users: number;
  /** The timer for the next automatic restart. It stays set until the container is running. */
  pause: Timer | undefined;
  lastPauseMs: number;
  checks: AbortController;
};

const KILL_WAIT_MS = 10_000;
const SAVE_RETRY_MS = 2_000;
const FAILED_START = { exitCode: 128, ranMs: 0 };
/** A signal that never aborts. A start or stop must complete even if the client disconnects. */
const never = new AbortController().signal;

/**
 * Starts and stops containers and handles their exits. After an exit, it detaches the networks and then removes or
 * restarts the container as configured. It acts on a container's actual state instead of on events, so a crash loses
 * nothing.
 */
export class Lifecycle {
  readonly #deps: LifecycleDeps;
  readonly #lives = new Map<string, Life>();
  /** Containers that a user stopped while the disk could not record it, with the timer of the next attempt. */
  readonly #unsavedStops = new Map<string, Timer>();
  #closed = false;

  constructor(deps: LifecycleDeps) {
    this.#deps = deps;
  }

  /**
   * Resumes managing running containers and starts those whose restart policy requires it. Call it at startup, after
   * the runtime has loaded its containers. `isColdStart` means that containerd was not running.
   */
  async open(isColdStart = false): Promise<void> {
    const all = (await this.#deps.runtime.list()).filter(isStandalone);
    const running = all.filter(isUp);
    for (const { config } of running) {
      const life = this.#life(config.id);
      life.isOpen = true;
      this.#check(life, config);
    }
    for (const { config } of running) {
      // The container is still running, so any recorded stop did not complete.
      await this.#markStopped(config.id, false);
      this.#settleSoon(config.id);
    }
    // After a power loss, a `--rm` container can look as if it never started, because its files are not synced.
    const resting = all.filter(
      ({ state, config }) =>
        state.status === 'exited' ||
        (isColdStart && state.status === 'created' && config.standalone?.autoRemove),
    );
    await Promise.all(resting.map((one) => this.#wakeWithDaemon(one)));
  }

  /** Handles container exits until the signal aborts. */
  async follow(signal: AbortSignal): Promise<void> {
    for await (const event of this.#deps.runtime.events(signal)) {
      if (event.kind === 'exit') this.#settleSoon(event.id);
      if (event.kind === 'resync') await this.#lookAtAll();
    }
  }

  close(): void {
    this.#closed = true;
    for (const timer of this.#unsavedStops.values()) timer.cancel();
    for (const life of this.#lives.values()) {
      life.pause?.cancel();
      life.checks.abort();
    }
  }

  /** Reports whether a container has exited and is waiting for an automatic restart. */
  isRestarting(id: string): boolean {
    return this.#lives.get(id)?.pause !== undefined;
  }

  async start(id: string): Promise<void> {
    try {
      await this.#use(id, (life) => life.turn.run(() => this.#startFor(id, life)));
    } catch (error) {
      const container = await this.#deps.runtime.get(id);
      if (container?.config.standalone?.autoRemove && !isUp(container)) await this.#remove(id);
      throw error;
    }
  }

  /** Stops a container. Returns false if it was neither running nor waiting for a restart. */
  stop(id: string, options: StopOptions = {}): Promise<boolean> {
    return this.#use(id, async (life) => {
      await afterStart(life);
      const container = await this.#need(id);
      if (!isUp(container) && life.pause === undefined) return false;
      await this.#markStopped(id, true);
      await this.#quiet(life);
      await this.#halt(id, options);
      await this.settle(id);
      this.#deps.events.publish(containerEvent(container.config, 'stop'));
      return true;
    });
  }

  restart(id: string, options: StopOptions = {}): Promise<void> {
    return this.#use(id, async (life) => {
      const { config } = await this.#need(id);
      life.holds += 1;
      try {
        await this.#quiet(life);
        const wasUp = isUp(await this.#need(id));
        await this.#halt(id, options);
        await this.settle(id);
        if (wasUp) this.#deps.events.publish(containerEvent(config, 'stop'));
      } finally {
        life.holds -= 1;
      }
      await this.start(id);
      this.#deps.events.publish(containerEvent(config, 'restart'));
    });
  }

  /**
   * Sends a signal, or returns false if the container is not running. As in Docker, SIGKILL or the stop signal also
   * suppresses automatic restarts.
   */
  kill(id: string, signal: number): Promise<boolean> {
    return this.#use(id, async (life) => {
      await afterStart(life);
      const container = await this.#need(id);
      if (!isUp(container)) return false;
      const { config } = container;
      const isLast = signal === SIGKILL || signal === (signalNumber(config.stopSignal) ?? SIGTERM);
      if (isLast) await this.#markStopped(id, true);
      if (signal === SIGKILL) await this.#killNow(id);
      else await this.#deps.runtime.kill(id, signal);
      return true;
    });
  }

  /** Runs a configuration change, serialized with other changes to the same container. */
  change<T>(id: string, work: () => Promise<T>): Promise<T> {
    return this.#use(id, (life) => life.changes.run(work));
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
    return this.#use(id, async (life) => {
      life.holds += 1;
      try {
        await this.#quiet(life);
        if (force && isUp(await this.#need(id))) await this.#killNow(id);
        await life.turn.run(async () => {
          if (life.isOpen) await this.#close(id, life);
          await remove();
        });
        this.#deps.health.forget(id);
      } finally {
        life.holds -= 1;
      }
    });
  }

  /** Handles a container's exit and resolves when that is done. Does nothing if the container is running. */
  settle(id: string): Promise<void> {
    return this.#use(id, async (life) => {
      const shallGo = await life.turn.run(async () => {
        if (!life.isOpen || !(await this.#close(id, life))) return false;
        const container = await this.#deps.runtime.get(id);
        const record = container?.config.standalone;
        if (container === undefined || record === undefined) return false;
        if (this.#closed || life.holds > 0) return false;
        if (record.autoRemove) return true;
        const { exitCode, startedAtMs, finishedAtMs } = container.state;
        this.#plan(id, life, record, { exitCode, ranMs: finishedAtMs - startedAtMs });
        return false;
      });
      if (shallGo) await this.#remove(id);
    });
  }

  async #startFor(id: string, life: Life): Promise<void> {
    const container = await this.#need(id);
    if (container.state.status === 'paused') {
      throw new ShoalError(
        'failed-precondition',
        'cannot start a paused container, try unpause instead',
      );
    }
    if (isUp(container)) return;
    this.#cancel(life);
    life.lastPauseMs = 0;
    this.#forgetUnsavedStop(id);
    await this.mark(id, { stopped: false, restartCount: 0 });
    await this.#begin(id, life);
  }

  async #killNow(id: string): Promise<void> {
    const { runtime, clock } = this.#deps;
    await runtime.kill(id, SIGKILL);
    await within(clock, KILL_WAIT_MS, runtime.wait(id, never));
    await this.settle(id);
  }

  /**
   * Reconciles all containers. While containerd was unavailable, events may have been missed and removals may have
   * failed.
   */
  async #lookAtAll(): Promise<void> {
    for (const id of this.#lives.keys()) this.#settleSoon(id);
    for (const { config, state } of await this.#deps.runtime.list()) {
      const isLeft = state.status === 'exited' && !this.#lives.has(config.id);
      if (isLeft && config.standalone?.autoRemove) void this.#remove(config.id);
    }
  }

  #settleSoon(id: string): void {
    this.settle(id).catch((error: unknown) => {
      this.#deps.log.error('container: cannot do what its end asks for', {
        id,
        error: messageOf(error),
      });
    });
  }

  /** Stops the health checks and detaches the networks of an exited container. Returns false if it is still running. */
  async #close(id: string, life: Life): Promise<boolean> {
    const container = await this.#deps.runtime.get(id);
    if (container !== undefined && isUp(container)) return false;
    life.checks.abort();
    if (container !== undefined) await this.#deps.connections.disconnect(container.config);
    life.isOpen = false;
    return true;
  }

  #plan(
    id: string,
    life: Life,
    record: StandaloneRecord,
    run: Readonly<{ exitCode: number; ranMs: number }>,
  ): void {
    const pauseMs = pauseAfterRun(record, { ...run, lastPauseMs: life.lastPauseMs });
    if (pauseMs === undefined || this.#unsavedStops.has(id)) return;
    life.lastPauseMs = pauseMs;
    this.#againAfter(id, life, pauseMs);
  }

  #againAfter(id: string, life: Life, pauseMs: number, withDaemon = false): void {
    const pause = this.#deps.clock.after(pauseMs, () => {
      this.#use(id, () => this.#again(id, life, pause, withDaemon)).catch((error: unknown) => {
        if (life.pause === pause) life.pause = undefined;
        if (isShoalError(error, 'not-found')) return;
        this.#deps.log.error('container: its restart broke', { id, error: messageOf(error) });
      });
    });
    life.pause = pause;
  }

  /** Restarts a container under its restart policy. A failed start is treated like a run that failed immediately. */
  #again(id: string, life: Life, pause: Timer, withDaemon: boolean): Promise<void> {
    return life.turn.run(async () => {
      // A user operation has cancelled this restart.
      if (life.pause !== pause || this.#closed) return;
      const record = (await this.#need(id)).config.standalone;
      if (record === undefined) return;
      const restartCount = withDaemon ? countWithDaemon(record) : record.restartCount + 1;
      try {
        await this.mark(id, { restartCount });
        await this.#begin(id, life);
        if (life.pause === pause) life.pause = undefined;
      } catch (error) {
        this.#deps.log.warn('container: cannot start it again', { id, error: messageOf(error) });
        if (life.pause !== pause) return;
        life.pause = undefined;
        this.#plan(id, life, { ...record, restartCount }, FAILED_START);
      }
    });
  }

  /** Attaches the networks, starts the process and begins health checks. */
  async #begin(id: string, life: Life): Promise<void> {
    const { runtime, connections } = this.#deps;
    if (life.isOpen) await this.#close(id, life);
    await this.mark(id, ({ isOffNetworks }) => (isOffNetworks ? { isOffNetworks: false } : {}));
    const { config } = await this.#need(id);
    try {
      const change = await connections.connect(config);
      await runtime.start(id, never, change);
    } catch (error) {
      // If containerd is unavailable, the container may be running. Keep its networks until its state is known.
      if (isShoalError(error, 'unavailable')) life.isOpen = true;
      else await connections.disconnect(config);
      throw error;
    }
    life.isOpen = true;
    this.#check(life, config);
  }

  async #halt(id: string, { signal, graceMs }: StopOptions): Promise<void> {
    const { runtime } = this.#deps;
    if (!isUp(await this.#need(id))) return;
    const exit = runtime.wait(id, never);
    exit.catch(() => undefined);
    const stopSignal = signal === undefined ? '' : String(signal);
    const stop = { containerId: id, stopSignal, exit, ...(graceMs !== undefined && { graceMs }) };
    await stopContainer(this.#deps, stop);
  }

  #check(life: Life, config: ContainerConfig): void {
    const { runtime, clock, health, log } = this.#deps;
    const { id, standalone } = config;
    life.checks = new AbortController();
    if (standalone?.healthcheck === undefined) return;
    const { signal } = life.checks;
    const verdicts = monitorHealth({
      runtime,
      clock,
      containerId: id,
      check: standalone.healthcheck,
      up: async () => undefined,
      goesOn: true,
      book: health,
      signal,
    });
    const run = async () => {
      for await (const { healthy } of verdicts) log.debug('container: health', { id, healthy });
    };
    run().catch((error: unknown) =>
      log.error('container: its health checks broke', { id, error: messageOf(error) }),
    );
  }

  async #wakeWithDaemon({ config, state }: Container): Promise<void> {
    const { id, standalone } = config;
    if (standalone === undefined) return;
    if (standalone.autoRemove) return this.#remove(id);
    if (!startsWithDaemon(standalone, state.exitCode)) return;
    // With the `always` policy, a manual stop only lasts until the daemon restarts.
    await this.#markStopped(id, false);
    this.#againAfter(id, this.#life(id), 0, true);
  }

  async #remove(id: string): Promise<void> {
    try {
      await this.#deps.remove(id);
    } catch (error) {
      if (isShoalError(error, 'not-found')) return;
      this.#deps.log.error('container: cannot remove it after its end', {
        id,
        error: messageOf(error),
      });
    }
  }

  #cancel(life: Life): void {
    life.pause?.cancel();
    life.pause = undefined;
  }

  /** Cancels a scheduled restart and waits for one that is in progress. */
  async #quiet(life: Life): Promise<void> {
    this.#cancel(life);
    await life.turn.run(async () => this.#cancel(life));
  }

  /** Records whether a user stopped the container. A full or read-only disk must not prevent a stop, or the start of shoald. */
  async #markStopped(id: string, stopped: boolean): Promise<void> {
    try {
      await this.mark(id, { stopped });
    } catch (error) {
      if (!isDiskFault(error)) throw error;
      this.#deps.log.warn('cannot save the state of a container', { id, error: messageOf(error) });
      if (stopped) this.#saveStopLater(id);
    }
  }

  #saveStopLater(id: string): void {
    this.#forgetUnsavedStop(id);
    if (this.#closed) return;
    const timer = this.#deps.clock.after(SAVE_RETRY_MS, async () => {
      const [outcome] = await Promise.allSettled([this.mark(id, { stopped: true })]);
      if (this.#unsavedStops.get(id) !== timer) return;
      if (outcome.status === 'rejected') this.#saveStopLater(id);
      else this.#unsavedStops.delete(id);
    });
    this.#unsavedStops.set(id, timer);
  }

  #forgetUnsavedStop(id: string): void {
    this.#unsavedStops.get(id)?.cancel();
    this.#unsavedStops.delete(id);
  }

  /** Updates the container's stored record, based on its current value. Does nothing for a task's container. */
  async mark(id: string, changed: RecordChange): Promise<void> {
    const { runtime } = this.#deps;
    await this.#use(id, (life) =>
      life.marks.run(async () => {
        const record = (await runtime.get(id))?.config.standalone;
        if (record === undefined) return;
        const change = typeof changed === 'function' ? changed(record) : changed;
        const isNew = Object.entries(change).some(
          ([key, value]) => record[key as keyof StandaloneRecord] !== value,
        );
        if (isNew) await runtime.configure(id, { standalone: { ...record, ...change } });
      }),
    );
  }

  async #need(id: string): Promise<Container> {
    const container = await this.#deps.runtime.get(id);
    if (container !== undefined) return container;
    throw new ShoalError('not-found', `No such container: ${id}`);
  }

  /** Runs `work` with the container's state, and drops that state afterwards if the container is idle. */
  async #use<T>(id: string, work: (life: Life) => Promise<T>): Promise<T> {
    const life = this.#life(id);
    life.users += 1;
    try {
      return await work(life);
    } finally {
      life.users -= 1;
      const isIdle = life.users === 0 && !life.isOpen && life.pause === undefined;
      if (isIdle && this.#lives.get(id) === life) this.#lives.delete(id);
    }
  }

  #life(id: string): Life {
    const known = this.#lives.get(id);
    if (known !== undefined) return known;
    const life: Life = {
      turn: new Limiter(1),
      marks: new Limiter(1),
      changes: new Limiter(1),
      isOpen: false,
      holds: 0,
      users: 0,
      pause: undefined,
      lastPauseMs: 0,
      checks: new AbortController(),
    };
    this.#lives.set(id, life);
    return life;
  }
}

/**
 * Waits for a start in progress. A client can see a container's output and send a signal before the start has returned.
 */
async function afterStart(life: Life): Promise<void> {
  await life.turn.run(async () => undefined);
}

const isStandalone = ({ config }: Container) => config.standalone !== undefined;

export function isUp({ state }: Container): boolean {
  return state.status === 'running' || state.status === 'paused';
}
