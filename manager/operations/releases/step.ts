// Decides the next step of a release. All progress is in the release's record, so any leader can continue it.
import type { Need, Wait } from '../../../shared/compose/stack.ts';
import {
  dependenciesOf,
  isSettled,
  optionalServices,
  satisfied,
  unblocked,
  unreadyWarnings,
} from '../../../shared/deploy/order.ts';
import type { ServiceState, ServiceStates } from '../../../shared/deploy/service-state.ts';
import { beginWait, checkWait, type WaitTimes } from '../../../shared/deploy/wait.ts';
import type { Release, ReleaseService } from '../../../shared/gen/shoal/v1/objects.ts';

/** How long the services of an atomic release must stay ready if it has created one. Updates have their monitor period. */
const STABLE_MS = 5_000;
/** How long an undo keeps the services that it removes, so that the client can read the log of the failed task. */
const LOG_GRACE_MS = 3_000;
/** How long a global service without tasks counts as starting. Later it is assumed that no node is eligible. */
const NO_TASKS_MS = 2_000;

export type ObservedService = ServiceState &
  Readonly<{
    /** Whether the update waits for an operator, after a canary or a pause. */
    isHeld: boolean;
    /** Whether the service is global and has no task of its current spec. */
    lacksTasks: boolean;
  }>;

/** Returns the state of one of the release's services, or undefined if the service does not exist. */
export type Observe = (entry: ReleaseService) => ObservedService | undefined;

/** The monotonic times that a leader remembers. A new leader starts every wait again. */
export type Memory = Readonly<{ times: WaitTimes; settledSinceMs?: number | undefined }>;

export type Failure = Readonly<{
  kind: 'fail';
  message: string;
  service: string;
  taskId: string;
  /** Whether the changes of the release are rolled back. */
  undoes: boolean;
}>;

export type Effect =
  | Readonly<{ kind: 'apply'; entry: ReleaseService }>
  | Readonly<{ kind: 'report'; state: 'deploying' | 'paused'; message: string }>
  | Readonly<{ kind: 'finish'; warnings: readonly string[] }>
  | Failure;

export type Step = Readonly<{ memory: Memory; effect?: Effect | undefined }>;

export const firstMemory = (nowMs: number): Memory => ({ times: beginWait(nowMs) });

export function needsOf({ needs }: Pick<Release, 'needs'>): Need[] {
  return needs.map(({ service, on, until, isOptional }) => ({
    service,
    on,
    until: until as Wait,
    ...(isOptional && { isOptional }),
  }));
}

/**
 * Returns the next effect of a release in progress, if any. Removals come first, then each service after its
 * dependencies, then the wait for all services, and then the deferred removals. After it has applied a change, the
 * caller must start again with `firstMemory`.
 */
export function step(release: Release, observe: Observe, memory: Memory, nowMs: number): Step {
  const pending = release.services.filter(({ action, applied }) => action !== 'keep' && !applied);
  const waiting = pending.filter(({ isDeferred }) => !isDeferred);
  const deferred = pending.filter(({ isDeferred }) => isDeferred);
  const needs = needsOf(release);
  const next = unblocked(waiting, needs);
  const free = waiting.find(({ action }) => action === 'remove') ?? satisfied(next, needs, NONE)[0];
  if (free !== undefined) return { memory, effect: { kind: 'apply', entry: free } };

  const elapsedMs = nowMs - memory.times.sinceMs;
  const optional = optionalServices(needs);
  const states = new Map<string, ServiceState>();
  let held: string | undefined;
  for (const entry of awaitedServices(release)) {
    const { name } = entry;
    const state = observe(entry);
    if (state === undefined) return { memory, effect: removedFailure(name) };
    const isHeld = state.isHeld && !optional.has(name);
    if (isHeld) held ??= `${name}: ${state.failure}`;
    const isStarting = state.lacksTasks && elapsedMs < NO_TASKS_MS;
    states.set(name, {
      ...state,
      ...(isHeld && { failure: undefined }),
      ...((isStarting || isHeld) && {
        reached: { started: isHeld && state.reached.started, healthy: false, completed: false },
      }),
    });
  }
  const [ready] = satisfied(next, needs, states);
  const isOver = waiting.length > 0 ? ready !== undefined : isSettled(states, optional);
  const rules = { withinMs: release.timeoutMs, updated: updatedServices(release), optional };
  // No timeout applies while an operator has to decide.
  const times = held === undefined ? memory.times : { ...memory.times, sinceMs: nowMs };
  const result = checkWait(states, isOver, rules, times, nowMs);
  if (result.kind === 'failed') {
    const { message, service, task } = result;
    const undoes = release.atomic;
    return { memory, effect: { kind: 'fail', message, service, taskId: task?.ID ?? '', undoes } };
  }
  if (result.kind === 'open') {
    const [state, message] = held ? (['paused', held] as const) : (['deploying', ''] as const);
    const isKnown = release.state === state && release.message === message;
    return {
      memory: { times: result.times },
      effect: isKnown ? undefined : { kind: 'report', state, message },
    };
  }
  if (ready !== undefined) return { memory, effect: { kind: 'apply', entry: ready } };

  const settledSinceMs = memory.settledSinceMs ?? nowMs;
  const settled = { ...memory, settledSinceMs };
  const hasBegunRemoving = release.services.some(
    ({ isDeferred, applied }) => isDeferred && applied,
  );
  const isProving = release.atomic && release.services.some(({ action }) => action === 'create');
  const isEarly =
    (isProving && nowMs - settledSinceMs < STABLE_MS) ||
    (release.kind === 'undo' && deferred.length > 0 && elapsedMs < LOG_GRACE_MS);
  if (isEarly && !hasBegunRemoving) return { memory: settled };
  const [entry] = deferred;
  return {
    memory: settled,
    effect: entry
      ? { kind: 'apply', entry }
      : { kind: 'finish', warnings: unreadyWarnings(states) },
  };
}

const NONE: ServiceStates = new Map();

/**
 * Returns the services whose state decides the next step. These are the dependencies of the next changes, or all
 * watched services once the changes are applied. An atomic release also stops as soon as any changed service fails.
 */
export function awaitedServices(release: Release): ReleaseService[] {
  const { services, atomic } = release;
  const waiting = services.filter(
    (one) => one.action !== 'keep' && !one.applied && !one.isDeferred,
  );
  if (waiting.length === 0) return services.filter(({ isWatched }) => isWatched);
  const needs = needsOf(release);
  const names = new Set(dependenciesOf(unblocked(waiting, needs), needs));
  return services.filter((one) => names.has(one.name) || (atomic && one.isWatched && one.applied));
}

/** Returns the services for which a rollback is a failure, including those that a superseded release has updated. */
function updatedServices({ kind, services }: Release): Set<string> {
  const updated = services.filter(
    ({ action, baseSpecId, undoSpecId }) => action === 'update' || baseSpecId !== undoSpecId,
  );
  return new Set(kind === 'deploy' ? updated.map(({ name }) => name) : []);
}

/** Somebody is removing the stack or a part of it, so an undo must not bring services back. */
export function removedFailure(service: string): Failure {
  const message = `service ${service} was removed while waiting for its tasks`;
  return { kind: 'fail', message, service, taskId: '', undoes: false };
}
