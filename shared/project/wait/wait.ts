import { isOpen, MAX_MONITOR_MS, type ServiceState, type ServiceStates } from './service-state.ts';

/** How long a task may listen only on other ports than its routed or published ones. Some servers open a management port first. */
const WRONG_PORT_MS = 60_000;

export type WaitRules = Readonly<{
  withinMs: number;
  /** The services that were just updated. A rollback of one of them counts as a failure. */
  updated: ReadonlySet<string>;
  /** The services whose failure does not stop the wait. */
  optional?: ReadonlySet<string>;
}>;

/** The monotonic times at which a wait began, and since when each service has listened on a wrong port. */
export type WaitTimes = Readonly<{
  sinceMs: number;
  wrongPortSinceMs: ReadonlyMap<string, number>;
}>;

export type WaitFailure = Readonly<{
  kind: 'failed';
  message: string;
  service: string;
  /** The task whose exit caused the failure. */
  task?: ServiceState['failedTask'];
}>;

export type WaitResult =
  | Readonly<{ kind: 'over' }>
  | Readonly<{ kind: 'open'; times: WaitTimes }>
  | WaitFailure;

export function beginWait(nowMs: number): WaitTimes {
  return { sinceMs: nowMs, wrongPortSinceMs: new Map() };
}

/** Evaluates one observation of the services. `isOver` is whether they have reached the state that the caller waits for. */
export function checkWait(
  states: ServiceStates,
  isOver: boolean,
  { withinMs, updated, optional }: WaitRules,
  times: WaitTimes,
  nowMs: number,
): WaitResult {
  const all = [...states.values()];
  const back = all.find(({ name, rollbackReason }) => rollbackReason && updated.has(name));
  if (back) return failure(back, `the update was rolled back: ${back.rollbackReason}`);
  if (isOver) return { kind: 'over' };
  const open = all.filter(isOpen);
  const failed = open.find(({ name, failure }) => failure !== undefined && !optional?.has(name));
  if (failed?.failure) return failure(failed, failed.failure);
  const wrongPortSinceMs = new Map<string, number>();
  for (const state of all) {
    const { name, wrongPort } = state;
    if (wrongPort === undefined) continue;
    const sinceMs = times.wrongPortSinceMs.get(name) ?? nowMs;
    if (nowMs - sinceMs >= WRONG_PORT_MS) return failure(state, wrongPort);
    wrongPortSinceMs.set(name, sinceMs);
  }
  // A service that was ready in time gets the rest of its monitor period.
  const isMonitoring =
    open.length > 0 && open.every((state) => !isOpen({ ...state, isStable: true }));
  if (nowMs - times.sinceMs <= withinMs + (isMonitoring ? MAX_MONITOR_MS : 0))
    return { kind: 'open', times: { ...times, wrongPortSinceMs } };
  const why = open.map((state) =>
    [state.name, state.text, pendingReason(state)].filter(Boolean).join(': '),
  );
  const message = `services not ready after ${withinMs / 1000} s:\n${why.join('\n')}`;
  const cause = open.find(({ failedTask }) => failedTask) ?? open[0];
  return { kind: 'failed', service: cause?.name ?? '', message, task: cause?.failedTask };
}

/** Returns why a service is not ready, if its number of running tasks may not explain that. */
function pendingReason(state: ServiceState): string | undefined {
  const { lastError, running, isListening, isUpdating, reached, monitorMs } = state;
  if (lastError || running.length === 0) return lastError;
  if (!isListening) return 'a task is not listening on its routed or published port yet';
  if (isUpdating) return 'the update is still replacing or monitoring tasks';
  return reached.healthy ? `a task has not stayed up for ${monitorMs / 1000} s yet` : undefined;
}

function failure({ name, failedTask }: ServiceState, reason: string): WaitFailure {
  return { kind: 'failed', service: name, message: `${name}: ${reason}`, task: failedTask };
}
