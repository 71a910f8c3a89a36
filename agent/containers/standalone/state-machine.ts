import { unreachable } from '../../../shared/unreachable.ts';
import type { StandaloneRecord } from '../runtime/standalone-record.ts';
import type { ContainerConfig } from '../runtime/types.ts';
import { restartDelayMs, startsWithDaemon } from './restart-policy.ts';

/** Describes which resources a container holds. In every phase except `stopped`, an exit remains to be handled. */
export type Phase =
  /** No networks are attached and no health checks run. */
  | 'stopped'
  /** The process was started, and its exit has not been seen yet. */
  | 'running'
  /** containerd became unavailable during a start. The process may be running, so the networks stay attached. */
  | 'unknown'
  /** The process has exited and the networks are being detached. If that fails, the next `exited` event retries it. */
  | 'detaching';

/** An automatic restart. Its id distinguishes it from earlier restarts that were cancelled or replaced. */
export type Restart = Readonly<{ id: number; isDaemonStart: boolean }>;

/**
 * The in-memory lifecycle state of a container. The container runtime holds its process state, and `StandaloneRecord`
 * holds its persistent state.
 */
export type LifecycleState = Readonly<{
  phase: Phase;
  /**
   * The automatic restart that is scheduled or in progress. It is tracked separately from `phase` for two reasons. A
   * user can cancel it in any phase, and a restart that got no response from containerd is followed by another restart.
   */
  restart: Restart | undefined;
  lastRestartId: number;
  /** The delay before the latest automatic restart, or 0 after a start by a user. */
  lastDelayMs: number;
  /** Number of `docker restart` and `docker rm` calls in progress. They suspend the restart policy and `--rm`. */
  suspensions: number;
  isDaemonStopping: boolean;
}>;

/** The stored fields of a container that determine whether it is restarted or removed after it exits. */
export type ExitPolicy = Pick<
  StandaloneRecord,
  'autoRemove' | 'restartPolicy' | 'restartCount' | 'stopped'
>;

export type LifecycleEvent = Readonly<
  | { kind: 'found-running'; config: ContainerConfig }
  | { kind: 'found-stopped'; policy: ExitPolicy; exitCode: number }
  | { kind: 'stop-cleared' }
  | { kind: 'daemon-stopping' }
  | { kind: 'start-requested' }
  | { kind: 'started'; config: ContainerConfig }
  | { kind: 'start-failed'; config: ContainerConfig; mayBeRunning: boolean }
  /** The container's process has exited. `config` is undefined if the container no longer exists. */
  | { kind: 'exited'; config: ContainerConfig | undefined }
  | { kind: 'detached' }
  /**
   * Sent after `detached` to apply `--rm` or the restart policy. It is not sent if the exit was handled in order to
   * start or remove the container.
   */
  | { kind: 'run-finished'; policy: ExitPolicy; exitCode: number; ranMs: number }
  | { kind: 'restart-due'; id: number }
  | { kind: 'restart-failed'; id: number; policy: ExitPolicy }
  /** The automatic restart succeeded, or it was abandoned because the container's state could not be read. */
  | { kind: 'restart-finished'; id: number }
  | { kind: 'restart-cancelled' }
  | { kind: 'policy-suspended' }
  | { kind: 'policy-resumed' }
>;

/**
 * A synchronous action of a state transition. It is applied together with the state change, so no other event can come
 * between them.
 */
export type Effect = Readonly<
  | { kind: 'set-timer'; id: number; delayMs: number }
  | { kind: 'cancel-timer' }
  | { kind: 'start-health-checks'; config: ContainerConfig }
  | { kind: 'stop-health-checks' }
>;

/**
 * An asynchronous action of a state transition. It runs after the synchronous effects. The comment on each kind names
 * the lifecycle events that it causes.
 */
export type Operation = Readonly<
  /** Clears the container's `stopped` flag and restart count, and starts it. Causes `started` or `start-failed`. */
  | { kind: 'start' }
  /**
   * Updates the restart count and starts the container. Causes the same events as `start`, followed by
   * `restart-finished` or `restart-failed`.
   */
  | { kind: 'restart'; restart: Restart }
  /** Detaches the networks. Causes `detached`. */
  | { kind: 'detach'; config: ContainerConfig | undefined }
  /** Clears the container's stored `stopped` flag. Causes the `stop-cleared` event. */
  | { kind: 'clear-stop' }
  /** Removes the container and its anonymous volumes. */
  | { kind: 'remove' }
>;

export type Transition = Readonly<{
  state: LifecycleState;
  effects?: readonly Effect[];
  operation?: Operation;
}>;

export const INITIAL_STATE: LifecycleState = {
  phase: 'stopped',
  restart: undefined,
  lastRestartId: 0,
  lastDelayMs: 0,
  suspensions: 0,
  isDaemonStopping: false,
};

const CANCEL_TIMER: Effect = { kind: 'cancel-timer' };
const STOP_HEALTH_CHECKS: Effect = { kind: 'stop-health-checks' };
/** A failed restart is treated like a run that failed immediately. */
const FAILED_START = { exitCode: 128, ranMs: 0 };

/** Returns a container's next state and the actions that `ContainerSupervisor` performs for the transition. */
export function step(state: LifecycleState, event: LifecycleEvent): Transition {
  switch (event.kind) {
    // Events for the daemon's startup and shutdown.
    case 'found-running':
      return run(state, event.config);
    case 'found-stopped':
      if (event.policy.autoRemove) return { state, operation: { kind: 'remove' } };
      if (!startsWithDaemon(event.policy, event.exitCode)) return { state };
      // With the `always` policy, a manual stop only lasts until the daemon restarts.
      return { state, operation: { kind: 'clear-stop' } };
    case 'stop-cleared':
      return schedule(state, 0, true);
    case 'daemon-stopping':
      return {
        state: { ...state, isDaemonStopping: true },
        effects: [CANCEL_TIMER, STOP_HEALTH_CHECKS],
      };

    // Events for starting the container.
    case 'start-requested':
      return { ...cancelRestart({ ...state, lastDelayMs: 0 }), operation: { kind: 'start' } };
    case 'started':
      return run(state, event.config);
    case 'start-failed':
      if (event.mayBeRunning) return { state: { ...state, phase: 'unknown' } };
      return { state, operation: { kind: 'detach', config: event.config } };

    // Events for the container's exit.
    case 'exited':
      if (state.phase === 'stopped') return { state };
      return {
        state: { ...state, phase: 'detaching' },
        effects: [STOP_HEALTH_CHECKS],
        operation: { kind: 'detach', config: event.config },
      };
    case 'detached':
      return { state: state.phase === 'detaching' ? { ...state, phase: 'stopped' } : state };
    case 'run-finished':
      if (state.isDaemonStopping || state.suspensions > 0) return { state };
      if (event.policy.autoRemove) return { state, operation: { kind: 'remove' } };
      return applyRestartPolicy(state, event.policy, event);

    // Automatic restarts. An event is ignored if its restart was cancelled or replaced.
    case 'restart-due':
      if (state.restart?.id !== event.id || state.isDaemonStopping) return { state };
      return { state, operation: { kind: 'restart', restart: state.restart } };
    case 'restart-failed':
      if (state.restart?.id !== event.id) return { state };
      return applyRestartPolicy({ ...state, restart: undefined }, event.policy, FAILED_START);
    case 'restart-finished':
      if (state.restart?.id !== event.id) return { state };
      return { state: { ...state, restart: undefined } };

    // A user stops, restarts or removes the container.
    case 'restart-cancelled':
      return cancelRestart(state);
    case 'policy-suspended':
      return cancelRestart({ ...state, suspensions: state.suspensions + 1 });
    case 'policy-resumed':
      return { state: { ...state, suspensions: state.suspensions - 1 } };

    default:
      return unreachable(event);
  }
}

/** Reports whether a container holds no resources and has no restart pending, so that its state can be dropped. */
export function isIdle({ phase, restart }: LifecycleState): boolean {
  return phase === 'stopped' && restart === undefined;
}

function run(state: LifecycleState, config: ContainerConfig): Transition {
  return {
    state: { ...state, phase: 'running' },
    effects: [{ kind: 'start-health-checks', config }],
  };
}

function applyRestartPolicy(
  state: LifecycleState,
  policy: ExitPolicy,
  { exitCode, ranMs }: Readonly<{ exitCode: number; ranMs: number }>,
): Transition {
  const delayMs = restartDelayMs(policy, { exitCode, ranMs, lastPauseMs: state.lastDelayMs });
  if (delayMs === undefined) return { state };
  return schedule({ ...state, lastDelayMs: delayMs }, delayMs, false);
}

function schedule(state: LifecycleState, delayMs: number, isDaemonStart: boolean): Transition {
  const id = state.lastRestartId + 1;
  return {
    state: { ...state, restart: { id, isDaemonStart }, lastRestartId: id },
    effects: [{ kind: 'set-timer', id, delayMs }],
  };
}

function cancelRestart(state: LifecycleState): Transition {
  return { state: { ...state, restart: undefined }, effects: [CANCEL_TIMER] };
}
