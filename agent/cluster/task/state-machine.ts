import { ShoalError } from '../../../shared/errors.ts';
import { TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Reason, ReasonOf } from '../../../shared/reasons/codes.ts';
import { errorFields, messageFields } from '../../../shared/reasons/write.ts';
import { unreachable } from '../../../shared/unreachable.ts';
import type { Outcome } from '../../containers/common/stop-container.ts';
import type { Container } from '../../containers/runtime/types.ts';

export type Killed = ReasonOf<'stop-killed'>;

/** The circumstances of a stop, which the task's last status describes. */
type StopCause = Readonly<{
  /** The output of the failed health check, if that is why the task is being stopped. */
  unhealthyOutput?: string;
  /** The warning for a task that is stopped while it may be initializing its data. */
  incompleteData?: string;
}>;

/**
 * The progress of a task on this node. Each phase has one operation, which `TaskRunner` performs. A task moves down
 * this list, and can skip phases. Only a task that restarts in place returns to an earlier one, which is `restarting`.
 */
export type RunnerState = Readonly<
  /** Determines whether an earlier agent process left a container. */
  | { phase: 'assigned' }
  /** Pulls the image, attaches the networks, and creates the volumes and the container. */
  | { phase: 'preparing' }
  /** Attaches the networks of an adopted container that was never started, because they may be incomplete. */
  | { phase: 'reattaching' }
  /** Releases the resources of the last run, waits for the restart delay, and acquires those of the next run. */
  | { phase: 'restarting' }
  /** Waits until the desired state is RUNNING. */
  | { phase: 'ready' }
  /** Starts the process. */
  | { phase: 'starting' }
  /** Monitors the process. `isReported` is false until the task has been reported as RUNNING. */
  | { phase: 'running'; pid: number; isReported: boolean }
  /** Gives the nodes a short time to remove an unhealthy task from load balancing. */
  | { phase: 'withdrawing'; pid: number; unhealthyOutput: string }
  /** Waits until no node sends new connections to the task. */
  | ({ phase: 'draining'; pid: number } & StopCause)
  /** Runs the pre-stop command, sends the stop signal and waits for the exit. */
  | ({ phase: 'stopping' } & StopCause)
  /** Detaches the networks. The terminal state has been reported. */
  | { phase: 'detaching' }
  /** Keeps the container and its logs until the task is removed. */
  | { phase: 'retained' }
  /** Removes the container and its anonymous volumes. */
  | { phase: 'removing' }
  | { phase: 'removed' }
>;

/** The outcome of the work in one phase of a task's lifecycle. A result always ends its phase. */
export type Result = Readonly<
  | {
      kind: 'inspected';
      container: Pick<Container['state'], 'status' | 'pid'> | undefined;
      /** Whether the managers have already recorded a terminal state for the task. */
      isTerminal: boolean;
      /** Whether the task is a `pre_start` step whose container was created, and may have run. */
      mayHaveRun?: boolean;
      /** Whether the container's exit has been recorded, and another run follows. */
      isRestarting?: boolean;
    }
  | { kind: 'done' }
  | { kind: 'started'; pid: number }
  | { kind: 'stop-requested'; incompleteData?: string }
  | { kind: 'unhealthy'; output: string }
  /** `isRestart` is set if a user stopped the container with `docker restart`, and `killed` if its grace period ran out. */
  | { kind: 'exited'; outcome: Outcome; isRestart?: boolean; killed?: Killed | undefined }
  | { kind: 'failed'; error: Reason }
>;

/**
 * A progress event within one phase of a task's lifecycle. The event never changes the phase, and is ignored if it
 * arrives after that phase has ended.
 */
export type Progress = Readonly<
  | { kind: 'preparation-slow'; steps: string }
  /** The task has no health check, and has not listened or responded yet. */
  | { kind: 'not-ready'; message: Report['message'] }
  /** The health check has failed, but the task keeps running because it has data and has not been healthy yet. */
  | { kind: 'initializing'; output: string }
  | { kind: 'healthy' }
  /** The task has to stop, but keeps running until it listens on one of the ports. */
  | { kind: 'awaits-import'; ports: readonly string[]; limitMs: number }
  | { kind: 'drain-slow'; nodes: string }
>;

export type RunnerEvent = Result | Progress;

/** A status for the managers. The runner adds the time and the container's id, hostname and ports. */
export type Report = Readonly<{
  state: TaskState;
  /** Swarm's word for the task's phase, or a reason that is not an error. */
  message: string | Reason;
  /** The task's error. */
  error?: Reason;
  pid?: number;
  exitCode?: number;
  healthy?: boolean;
}>;

/** Returns the fields of a task's status that describe a report. */
export function statusTexts({ message, error }: Pick<Report, 'message' | 'error'>) {
  return {
    ...(typeof message === 'string' ? { message } : messageFields(message)),
    ...(error === undefined ? { err: '' } : errorFields(error)),
  };
}

export type Transition = Readonly<{ state: RunnerState; reports: readonly Report[] }>;

const ACCEPTED: Report = { state: TaskState.ACCEPTED, message: 'accepted' };
const PREPARING: Report = { state: TaskState.PREPARING, message: 'preparing' };
const READY: Report = { state: TaskState.READY, message: 'ready' };
const STARTING: Report = { state: TaskState.STARTING, message: 'starting' };
const RUNNING: Report = { state: TaskState.RUNNING, message: 'started' };
const COMPLETE: Report = { state: TaskState.COMPLETE, message: 'finished' };
const SHUTDOWN: Report = { state: TaskState.SHUTDOWN, message: 'shutdown' };
const FAILED: Report = { state: TaskState.FAILED, message: 'started' };
const REJECTED: Report = { state: TaskState.REJECTED, message: 'preparing' };

const MAX_SUMMARY_CHARS = 300;

/**
 * Returns a task's next state and the statuses to report, in order. `isStopRequested` is true from the moment that the
 * desired state is past RUNNING, the task is unassigned, or its process has to stop for a restart request.
 * Throws if the phase's operation cannot have the given result.
 */
export function step(state: RunnerState, event: RunnerEvent, isStopRequested: boolean): Transition {
  // A stop cancels the operation in progress, so an error after a stop request is not a failure of the task.
  const fail = (report: Report, error: Reason) =>
    finish(isStopRequested ? SHUTDOWN : { ...report, error });

  switch (state.phase) {
    case 'assigned': {
      if (event.kind !== 'inspected') break;
      const { container, isTerminal } = event;
      // After a long outage, the managers may regard a task as terminal while it still runs here. It must be stopped.
      const hasProcess = container?.status === 'running' || container?.status === 'paused';
      if (isTerminal && !hasProcess) return transitionTo({ phase: 'retained' });
      if (event.isRestarting) return transitionTo({ phase: 'restarting' });
      if (container?.status === 'created') return transitionTo({ phase: 'reattaching' });
      if (container)
        return transitionTo({ phase: 'running', pid: container.pid, isReported: false });
      if (isStopRequested) return finish(ACCEPTED, SHUTDOWN);
      if (event.mayHaveRun) return fail(FAILED, { code: 'container-lost' });
      return transitionTo({ phase: 'preparing' }, ACCEPTED, PREPARING);
    }

    case 'preparing':
      if (event.kind === 'preparation-slow')
        return transitionTo(state, {
          ...PREPARING,
          error: { code: 'preparation-slow', steps: event.steps },
        });
      if (event.kind === 'done') return transitionTo({ phase: 'ready' }, READY);
      if (event.kind === 'failed') return fail(REJECTED, event.error);
      break;

    case 'reattaching':
      if (event.kind === 'done') return transitionTo({ phase: 'ready' }, READY);
      if (event.kind === 'failed') return fail(REJECTED, event.error);
      break;

    case 'restarting':
      if (event.kind === 'done') return transitionTo({ phase: 'ready' });
      if (event.kind === 'failed') return fail(FAILED, event.error);
      break;

    case 'ready':
      if (event.kind !== 'done') break;
      return isStopRequested ? finish(SHUTDOWN) : transitionTo({ phase: 'starting' }, STARTING);

    case 'starting':
      if (event.kind === 'started')
        return transitionTo({ phase: 'running', pid: event.pid, isReported: false });
      if (event.kind === 'failed') return fail(FAILED, event.error);
      break;

    case 'running': {
      const { pid } = state;
      const reported = { ...state, isReported: true };
      if (event.kind === 'healthy')
        return transitionTo(reported, { ...RUNNING, pid, healthy: true });
      if (event.kind === 'not-ready')
        return transitionTo(reported, { ...RUNNING, pid, message: event.message });
      if (event.kind === 'initializing')
        return transitionTo(state, initializing(pid, event.output));
      if (event.kind === 'awaits-import')
        return transitionTo(state, awaitsImport(pid, state.isReported, event));
      if (event.kind === 'stop-requested') {
        const { kind: _, ...cause } = event;
        return transitionTo({ phase: 'draining', pid, ...cause });
      }
      if (event.kind === 'unhealthy') {
        const unhealthyOutput = event.output;
        if (!state.isReported) return stopUnhealthy(pid, unhealthyOutput, isStopRequested);
        // Take the task out of load balancing first, even though the managers did not request this stop.
        return transitionTo({ phase: 'withdrawing', pid, unhealthyOutput }, { ...RUNNING, pid });
      }
      if (event.kind === 'exited') {
        return finish(
          isStopRequested
            ? stopReport({}, event.outcome)
            : exitReport(event.outcome, event.isRestart),
        );
      }
      if (event.kind === 'failed') return fail(FAILED, event.error);
      break;
    }

    case 'withdrawing':
      if (event.kind !== 'done') break;
      return stopUnhealthy(state.pid, state.unhealthyOutput, isStopRequested);

    case 'draining': {
      const { phase: _, pid, ...cause } = state;
      if (event.kind === 'drain-slow') return transitionTo(state, drainSlow(pid, event.nodes));
      if (event.kind === 'done') return transitionTo({ phase: 'stopping', ...cause });
      if (event.kind === 'exited') return finish(stopReport(cause, event.outcome));
      if (event.kind === 'failed') return fail(FAILED, event.error);
      break;
    }

    case 'stopping':
      if (event.kind === 'exited') return finish(stopReport(state, event.outcome, event.killed));
      if (event.kind === 'failed') return fail(FAILED, event.error);
      break;

    case 'detaching':
      if (event.kind === 'done') return transitionTo({ phase: 'retained' });
      break;

    case 'retained':
      if (event.kind === 'done') return transitionTo({ phase: 'removing' });
      break;

    case 'removing':
      if (event.kind === 'done') return transitionTo({ phase: 'removed' });
      break;

    case 'removed':
      break;

    default:
      return unreachable(state);
  }
  if (isProgress(event)) return transitionTo(state);
  throw new ShoalError(
    'internal',
    `unexpected event ${JSON.stringify(event)} in task phase "${state.phase}"`,
  );
}

/**
 * Reports whether the restart policy applies to the terminal status that `step` returns for this event. It does not if the
 * process can still be running, or if the container can never start again.
 */
export function canRestartAfter({ phase }: RunnerState, event: RunnerEvent): boolean {
  if (event.kind !== 'failed') return event.kind === 'exited';
  return (phase === 'restarting' || phase === 'starting') && event.error.code !== 'cannot-restart';
}

function transitionTo(state: RunnerState, ...reports: Report[]): Transition {
  return { state, reports };
}

/** Reports a terminal state. The networks are always detached afterwards. */
function finish(...reports: Report[]): Transition {
  return transitionTo({ phase: 'detaching' }, ...reports);
}

/**
 * Stops an unhealthy task. The task is drained first only if the managers requested the stop, because they coordinate
 * the drain.
 */
function stopUnhealthy(pid: number, unhealthyOutput: string, isStopRequested: boolean): Transition {
  if (isStopRequested) return transitionTo({ phase: 'draining', pid, unhealthyOutput });
  return transitionTo({ phase: 'stopping', unhealthyOutput });
}

function isProgress({ kind }: RunnerEvent): boolean {
  return [
    'preparation-slow',
    'not-ready',
    'initializing',
    'healthy',
    'awaits-import',
    'drain-slow',
  ].includes(kind);
}

function initializing(pid: number, output: string): Report {
  return { ...STARTING, pid, error: { code: 'initializing', output: summary(output) } };
}

function awaitsImport(
  pid: number,
  isReported: boolean,
  { ports, limitMs }: Readonly<{ ports: readonly string[]; limitMs: number }>,
): Report {
  const error: Reason = {
    code: 'awaits-import',
    ports: ports.join(' or '),
    minutes: limitMs / 60_000,
  };
  return { ...(isReported ? RUNNING : STARTING), message: 'stopping', error, pid };
}

function drainSlow(pid: number, nodes: string): Report {
  const error: Reason = { code: 'drain-slow', nodes };
  return { ...RUNNING, message: 'stopping', error, pid, healthy: true };
}

/** Returns the status of a process that exited although its task was not being stopped. */
function exitReport(
  { exitCode, oomKilled, oomCause, error, isHostShutdown }: Outcome,
  isRestart = false,
): Report {
  // The managers replace the task without counting a failure. A job's task is not complete, even with exit code 0.
  if (isHostShutdown) return { ...SHUTDOWN, message: { code: 'host-shutdown' }, exitCode };
  // A failure lets the restart condition `on-failure` replace the task, whatever the exit code is.
  if (isRestart) return { ...FAILED, error: { code: 'restarted' }, exitCode };
  // A process can outlive the OOM kill of a child, which the node reports separately.
  if (exitCode === 0) return { ...COMPLETE, exitCode };
  const reason: Reason =
    oomKilled && oomCause !== 'earlier'
      ? { code: 'out-of-memory', exitCode, ...(oomCause && { isNodeFull: oomCause === 'node' }) }
      : { code: 'exited', exitCode, ...(error !== undefined && { error }) };
  return { ...FAILED, error: reason, exitCode };
}

/** Returns the status of a process that exited during a stop. */
function stopReport(
  { unhealthyOutput, incompleteData }: StopCause,
  { exitCode }: Outcome,
  killed?: Killed,
): Report {
  if (unhealthyOutput === undefined)
    return {
      ...SHUTDOWN,
      exitCode,
      // A program that ignores its stop signal is killed at every stop, so that kill is not shown as an error.
      ...(killed && (killed.isIgnored ? { message: killed } : { error: killed })),
      ...(incompleteData && { error: { code: 'data-incomplete', text: incompleteData } }),
    };
  const error: Reason = { code: 'unhealthy', output: summary(unhealthyOutput) };
  return { ...FAILED, message: 'unhealthy', error, exitCode };
}

/** Shortens output to one line for the `docker service ps` table. `docker inspect` on the container shows all of it. */
function summary(output: string): string {
  const line = output.trim().replace(/\s+/g, ' ');
  return line.length > MAX_SUMMARY_CHARS ? `${line.slice(0, MAX_SUMMARY_CHARS)}…` : line;
}
