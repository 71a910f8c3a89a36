import { Limiter } from '../../../shared/async/limiter.ts';
import type { Clock, Timer } from '../../../shared/clock.ts';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import { unreachable } from '../../../shared/unreachable.ts';
import { monitorHealth } from '../common/health.ts';
import type { HealthStore } from '../common/health-store.ts';
import type { ContainerChange, ContainerConfig, Runtime } from '../runtime/types.ts';
import { isUp, requireContainer } from './container-status.ts';
import type { ContainerRecords } from './records.ts';
import { countWithDaemon } from './restart-policy.ts';
import {
  type Effect,
  type ExitPolicy,
  INITIAL_STATE,
  isIdle,
  type LifecycleEvent,
  type Operation,
  type Restart,
  step,
} from './state-machine.ts';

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

type SupervisorDeps = Readonly<{
  runtime: Runtime;
  connections: Connections;
  health: HealthStore;
  records: ContainerRecords;
  /** Removes the container because of `--rm`. Never rejects. */
  autoRemove: (id: string) => Promise<void>;
  /** Called when no call is using the container's supervisor and it has no state to keep, so that it can be dropped. */
  onIdle: () => void;
  clock: Clock;
  log: Log;
}>;

/** A signal that never aborts. A start or stop must complete even if the client disconnects. */
export const NEVER_ABORTED = new AbortController().signal;

/** Executes the state machine in `state-machine.ts` for one container. Its state changes only in `#dispatch`. */
export class ContainerSupervisor {
  readonly #deps: SupervisorDeps;
  readonly #id: string;
  /** Serializes starts, exit handling and removal. */
  readonly #lock = new Limiter(1);
  /** Serializes configuration changes by users, so that each sees the result of the previous one. */
  readonly changes = new Limiter(1);
  #state = INITIAL_STATE;
  #timer: Timer | undefined;
  #healthChecks: AbortController | undefined;
  #users = 0;
  #isStarting = false;

  constructor(deps: SupervisorDeps, id: string) {
    this.#deps = deps;
    this.#id = id;
  }

  /** Whether an automatic restart is scheduled or in progress. */
  get isRestarting(): boolean {
    return this.#state.restart !== undefined;
  }

  /** Whether a start is in progress, which can wait for a hung file system. */
  get isStarting(): boolean {
    return this.#isStarting;
  }

  /** Runs `work`, and keeps this supervisor from being dropped in the meantime. */
  async use<T>(work: () => Promise<T>): Promise<T> {
    this.#users += 1;
    try {
      return await work();
    } finally {
      this.#users -= 1;
      if (this.#users === 0 && isIdle(this.#state)) this.#deps.onIdle();
    }
  }

  /** Resumes supervising a container that kept running while the daemon was down. */
  adoptRunning(config: ContainerConfig): void {
    this.#dispatch({ kind: 'found-running', config });
  }

  /** Applies `--rm` or the restart policy to a container that is not running when the daemon starts. */
  adoptStopped(policy: ExitPolicy, exitCode: number): Promise<void> {
    return this.#handle({ kind: 'found-stopped', policy, exitCode });
  }

  close(): void {
    this.#dispatch({ kind: 'daemon-stopping' });
  }

  /** Starts the container at a user's request. Does nothing if it is running. */
  start(): Promise<void> {
    return this.#lock.run(async () => {
      const container = await requireContainer(this.#deps.runtime, this.#id);
      if (container.state.status === 'paused') {
        throw new ShoalError(
          'failed-precondition',
          'cannot start a paused container, try unpause instead',
        );
      }
      if (!isUp(container)) await this.#handle({ kind: 'start-requested' });
    });
  }

  /**
   * Waits for a start in progress. A client can see a container's output and send a signal before the start has returned.
   */
  waitForStart(): Promise<void> {
    return this.#lock.run(async () => undefined);
  }

  /** Releases the resources of the container if it has exited, and then applies `--rm` or the restart policy. */
  async handleExit(): Promise<void> {
    const { runtime, records } = this.#deps;
    const operation = await this.#lock.run(async () => {
      if (!(await this.#releaseIfExited())) return undefined;
      const container = await runtime.get(this.#id);
      const record = container?.config.standalone;
      if (container === undefined || record === undefined) return undefined;
      const { exitCode, startedAtMs, finishedAtMs } = container.state;
      const policy = records.withUnsavedStop(this.#id, record);
      return this.#dispatch({
        kind: 'run-finished',
        policy,
        exitCode,
        ranMs: finishedAtMs - startedAtMs,
      });
    });
    // Run the action that follows the exit outside the lock, because removing a `--rm` container acquires the lock
    // again.
    if (operation !== undefined) await this.#perform(operation);
  }

  /** Cancels a scheduled restart and waits for one that is in progress. */
  async cancelRestart(): Promise<void> {
    this.#dispatch({ kind: 'restart-cancelled' });
    // Cancel the automatic restart again under the lock, because an exit handler that was holding the lock may have
    // scheduled another one.
    await this.#lock.run(() => this.#handle({ kind: 'restart-cancelled' }));
  }

  /** Runs `work` while an exit causes neither a restart nor a removal. */
  async withPolicySuspended(work: () => Promise<void>): Promise<void> {
    this.#dispatch({ kind: 'policy-suspended' });
    try {
      await this.cancelRestart();
      await work();
    } finally {
      this.#dispatch({ kind: 'policy-resumed' });
    }
  }

  /** Releases the resources of the container if it has exited, and calls `remove`. No start can come between the two. */
  releaseAndRemove(remove: () => Promise<void>): Promise<void> {
    return this.#lock.run(async () => {
      await this.#releaseIfExited();
      await remove();
    });
  }

  /** Passes an event to the container's state machine and performs the resulting asynchronous operation, if any. */
  async #handle(event: LifecycleEvent): Promise<void> {
    const operation = this.#dispatch(event);
    if (operation !== undefined) await this.#perform(operation);
  }

  /**
   * Passes an event to the container's state machine and applies the synchronous effects. Returns the asynchronous
   * operation that remains to be performed, if any.
   */
  #dispatch(event: LifecycleEvent): Operation | undefined {
    const { state, effects = [], operation } = step(this.#state, event);
    this.#state = state;
    for (const effect of effects) this.#apply(effect);
    return operation;
  }

  #apply(effect: Effect): void {
    switch (effect.kind) {
      case 'set-timer':
        this.#timer?.cancel();
        this.#timer = this.#deps.clock.after(effect.delayMs, () => void this.#onTimer(effect.id));
        break;
      case 'cancel-timer':
        this.#timer?.cancel();
        break;
      case 'start-health-checks':
        this.#startHealthChecks(effect.config);
        break;
      case 'stop-health-checks':
        this.#healthChecks?.abort();
        break;
      default:
        unreachable(effect);
    }
  }

  async #perform(operation: Operation): Promise<void> {
    const { records, connections, autoRemove } = this.#deps;
    switch (operation.kind) {
      case 'start':
        await records.reset(this.#id);
        return this.#launch();
      case 'restart':
        return this.#restart(operation.restart);
      case 'detach':
        if (operation.config !== undefined) await connections.disconnect(operation.config);
        return this.#handle({ kind: 'detached' });
      case 'clear-stop':
        await records.setStopped(this.#id, false);
        return this.#handle({ kind: 'stop-cleared' });
      case 'remove':
        return autoRemove(this.#id);
      default:
        return unreachable(operation);
    }
  }

  /**
   * Releases the container's resources if it has exited, and reports whether it did so. This checks the container's
   * actual state, so it also works if the exit event was missed.
   */
  async #releaseIfExited(): Promise<boolean> {
    if (this.#state.phase === 'stopped') return false;
    const container = await this.#deps.runtime.get(this.#id);
    if (container !== undefined && isUp(container)) return false;
    await this.#handle({ kind: 'exited', config: container?.config });
    return true;
  }

  /** Attaches the networks and starts the process. */
  async #launch(): Promise<void> {
    const { runtime, connections, records } = this.#deps;
    const id = this.#id;
    await this.#releaseIfExited();
    await records.update(id, ({ isOffNetworks }) =>
      isOffNetworks ? { isOffNetworks: false } : {},
    );
    const { config } = await requireContainer(runtime, id);
    this.#isStarting = true;
    try {
      const change = await connections.connect(config);
      await runtime.start(id, NEVER_ABORTED, change);
    } catch (error) {
      await this.#handle({
        kind: 'start-failed',
        config,
        mayBeRunning: isShoalError(error, 'unavailable'),
      });
      throw error;
    } finally {
      this.#isStarting = false;
    }
    await this.#handle({ kind: 'started', config });
  }

  #onTimer(restartId: number): Promise<void> {
    return this.use(async () => {
      try {
        await this.#lock.run(() => this.#handle({ kind: 'restart-due', id: restartId }));
      } catch (error) {
        this.#dispatch({ kind: 'restart-finished', id: restartId });
        if (isShoalError(error, 'not-found')) return;
        this.#deps.log.error('failed to apply the restart policy of a container', {
          id: this.#id,
          error: messageOf(error),
        });
      }
    });
  }

  async #restart(restart: Restart): Promise<void> {
    const { runtime, records, log } = this.#deps;
    const id = this.#id;
    const record = (await requireContainer(runtime, id)).config.standalone;
    if (record === undefined) return;
    const restartCount = restart.isDaemonStart ? countWithDaemon(record) : record.restartCount + 1;
    try {
      await records.update(id, { restartCount });
      await this.#launch();
      await this.#handle({ kind: 'restart-finished', id: restart.id });
    } catch (error) {
      log.warn('failed to restart a container', { id, error: messageOf(error) });
      const policy = records.withUnsavedStop(id, { ...record, restartCount });
      await this.#handle({ kind: 'restart-failed', id: restart.id, policy });
    }
  }

  #startHealthChecks(config: ContainerConfig): void {
    const { runtime, clock, health, log } = this.#deps;
    const { id, standalone } = config;
    if (standalone?.healthcheck === undefined) return;
    this.#healthChecks = new AbortController();
    const { signal } = this.#healthChecks;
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
      for await (const { healthy } of verdicts)
        log.debug('container health changed', { id, healthy });
    };
    run().catch((error: unknown) =>
      log.error('failed to run the health checks of a container', { id, error: messageOf(error) }),
    );
  }
}
