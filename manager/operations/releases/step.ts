// Decides the next step of a release. All progress is in the release's record, so any leader can continue it.

import type { Release, ReleaseService } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Need, Wait } from '../../../shared/project/compose/stack.ts';
import { monitor, type Now, type Observations } from '../../../shared/project/wait/monitor.ts';
import {
  dependenciesOf,
  isSettled,
  optionalServices,
  satisfied,
  unblocked,
  uncheckedWarnings,
  unreadyWarnings,
  withEndlessWait,
} from '../../../shared/project/wait/order.ts';
import {
  type ServiceState,
  type ServiceStates,
  waitingState,
} from '../../../shared/project/wait/service-state.ts';
import { beginWait, checkWait, type WaitTimes } from '../../../shared/project/wait/wait.ts';
import { kindOf, stateOf } from '../../model/services/releases.ts';
import type { Handover } from '../../safety/writers.ts';
import type { Handovers } from './handovers.ts';

/** How long an undo keeps the services that it removes, so that the client can read the log of the failed task. */
const LOG_GRACE_MS = 3_000;
/** How long a global service without tasks counts as starting. Later it is assumed that no node is eligible. */
const NO_TASKS_MS = 2_000;
/** How long a change waits for a dependency that the release does not change. That covers the reboot of its node. */
const BYSTANDER_MS = 60_000;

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
export type Memory = Readonly<{ times: WaitTimes; observations: Observations }>;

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
  /** Removes a service that is yet to be updated, so that it is created again later. */
  | Readonly<{ kind: 'stop'; entry: ReleaseService; handover: Handover }>
  | Readonly<{ kind: 'report'; state: 'deploying' | 'paused'; message: string }>
  | Readonly<{ kind: 'finish'; warnings: readonly string[] }>
  | Failure;

export type Step = Readonly<{ memory: Memory; effect?: Effect | undefined }>;

export const firstMemory = (nowMs: number): Memory => ({
  times: beginWait(nowMs),
  observations: new Map(),
});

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
 * dependencies and after the former writers of its data, then the wait for all services, and then the deferred removals. After it has applied a change, the
 * caller must start again with `firstMemory`.
 */
export function step(
  release: Release,
  observe: Observe,
  handovers: Handovers,
  memory: Memory,
  now: Now,
): Step {
  const nowMs = now.monotonicMs;
  const { waiting, deferred, next, needs, order } = agendaOf(release, handovers);
  const elapsedMs = nowMs - memory.times.sinceMs;
  const isInLogGrace = kindOf(release) === 'undo' && elapsedMs < LOG_GRACE_MS;
  const isClear = ({ name }: ReleaseService) => handovers.formerWriter(name) === undefined;
  // The node of a former writer can have failed just before the release was accepted. An undo has no alternative.
  const obstacle = kindOf(release) === 'undo' ? undefined : handovers.obstacle();
  if (obstacle?.lostReason !== undefined) {
    const { service, lostReason } = obstacle;
    const message = `${service}: ${lostReason}`;
    return {
      memory,
      effect: { kind: 'fail', message, service, taskId: '', undoes: release.atomic },
    };
  }
  if (obstacle !== undefined && elapsedMs < release.timeoutMs) return { memory };
  const removal = waiting.find(({ action }) => action === 'remove');
  if (removal?.isDeferred && isInLogGrace && !release.services.some(({ applied }) => applied))
    return { memory };
  const free = removal ?? satisfied(next, needs, NONE).find(isClear);
  if (free !== undefined) return { memory, effect: { kind: 'apply', entry: free } };
  const stop = next.length === 0 ? stopInCycle(waiting, order, handovers.open) : undefined;
  if (stop !== undefined) return { memory, effect: stop };

  const { awaited, blocked } = waitOf(release, handovers);
  const optional = optionalServices(needs);
  // A job holds up the end of the release too, but another service holds up only the changes that depend on it.
  const openNeeds = needs.filter(({ service }) => next.some(({ name }) => name === service));
  const found = new Map<string, ServiceState>();
  // The old service has already given up the data, so a timeout would leave the stack with neither service.
  const unconfirmed = next.flatMap(({ name }) => {
    const writer = handovers.formerWriter(name);
    const contact = handovers.contactWith(writer?.task);
    return writer && contact ? [{ contact, text: `${name}: ${writer.reason}` }] : [];
  });
  let held = unconfirmed.find(({ contact }) => contact === 'lost')?.text;
  for (const entry of awaited) {
    const { name } = entry;
    const state = observe(entry);
    if (state === undefined) return { memory, effect: removedFailure(name) };
    if (isBystander(entry)) {
      const isOverdue = elapsedMs >= Math.min(BYSTANDER_MS, release.timeoutMs / 2);
      const reached = isOverdue
        ? { ...state.reached, started: true, healthy: true }
        : state.reached;
      found.set(name, { ...waitingState(name, state.text), reached });
      continue;
    }
    const isHeld = state.isHeld && !optional.has(name);
    if (isHeld) held ??= `${name}: ${state.failure}`;
    const isStarting = state.lacksTasks && elapsedMs < NO_TASKS_MS;
    found.set(name, {
      ...withEndlessWait(state, state.running.length > 0 ? openNeeds : needs),
      ...(isHeld && { failure: undefined, findObstacle: undefined }),
      ...((isStarting || isHeld) && {
        hasReadyTasks: false,
        reached: { started: isHeld && state.reached.started, healthy: false, completed: false },
      }),
    });
  }
  // An awaited service can crash because it needs another new service that is still starting.
  const others = release.services.filter(
    (one) => one.isWatched && one.applied && !found.has(one.name),
  );
  const beside = others
    .flatMap((entry) => observe(entry) ?? [])
    .map((one) => [one.name, one] as const);
  const { states: all, observations } = monitor(
    new Map([...found, ...beside]),
    memory.observations,
    now,
  );
  const states = new Map([
    ...blocked.map((state) => [state.name, state] as const),
    ...[...all].filter(([name]) => found.has(name)),
  ]);
  const ready = satisfied(next, needs, states).find(isClear);
  const isOver = waiting.length > 0 ? ready !== undefined : isSettled(states, optional);
  const rules = { withinMs: release.timeoutMs, updated: updatedServices(release), optional };
  // No timeout applies while an operator has to decide.
  const times =
    held === undefined && unconfirmed.length === 0
      ? memory.times
      : { ...memory.times, sinceMs: nowMs };
  const result = checkWait(states, isOver, rules, times, nowMs);
  if (result.kind === 'failed') {
    const { message, service, task } = result;
    const undoes = release.atomic;
    return { memory, effect: { kind: 'fail', message, service, taskId: task?.id ?? '', undoes } };
  }
  if (result.kind === 'open') {
    const [state, message] = held ? (['paused', held] as const) : (['deploying', ''] as const);
    const isKnown = stateOf(release) === state && release.message === message;
    return {
      memory: { times: result.times, observations },
      effect: isKnown ? undefined : { kind: 'report', state, message },
    };
  }
  if (ready !== undefined) return { memory, effect: { kind: 'apply', entry: ready } };

  const settled = { ...memory, observations };
  // A removal that a handover has brought forward is followed by other changes.
  const last = Math.max(...release.services.map(({ applied }) => applied));
  const hasBegunRemoving = release.services.some(
    ({ isDeferred, applied }) => isDeferred && applied > 0 && applied === last,
  );
  if (isInLogGrace && deferred.length > 0 && !hasBegunRemoving) return { memory: settled };
  const [entry] = deferred;
  return {
    memory: settled,
    effect: entry ? { kind: 'apply', entry } : endOf(release, states, observe),
  };
}

/** Returns the last effect of a release whose services are ready. An undo fails if it had to omit a service. */
function endOf(release: Release, states: ServiceStates, observe: Observe): Effect {
  const { failedService: service, omission: message = '' } = release;
  if (service === '') {
    const unchecked = uncheckedWarnings(states, needsOf(release));
    const others = kindOf(release) === 'deploy' ? bystanderWarnings(release, observe) : [];
    return { kind: 'finish', warnings: [...unreadyWarnings(states), ...unchecked, ...others] };
  }
  return { kind: 'fail', message, service, taskId: '', undoes: false };
}

/** Reports whether a release neither changes a service nor needs its result, so that the service cannot fail the release. */
function isBystander({ action, isWatched, runsOnce }: ReleaseService): boolean {
  return action === 'keep' && !isWatched && !runsOnce;
}

function bystanderWarnings({ services }: Release, observe: Observe): string[] {
  return services.filter(isBystander).flatMap((entry) => {
    const state = observe(entry);
    if (state === undefined || state.reached.healthy || state.isRepeating) return [];
    const why = [state.text, state.lastError].filter(Boolean).join(': ');
    return `${entry.name} is unchanged, and was not ready when the release ended (${why}): run "shoal service explain ${entry.name}"`;
  });
}

/** Sorts the pending changes. A removal is not deferred if another service needs the data. */
function agendaOf(release: Release, { open }: Handovers) {
  const pending = release.services.filter(({ action, applied }) => action !== 'keep' && !applied);
  const isLast = ({ name, isDeferred }: ReleaseService) =>
    isDeferred && !open.some(({ from }) => from === name);
  const waiting = pending.filter((entry) => !isLast(entry));
  const needs = needsOf(release);
  const order = [
    ...needs,
    ...open.map(({ from, to }): Need => ({ service: to, on: from, until: 'started' })),
  ];
  const next = unblocked(waiting, order);
  return { waiting, deferred: pending.filter(isLast), next, needs, order };
}

/**
 * Returns the stop of a service that has to give up its data before a change that it waits for. That happens if two
 * services exchange their volumes, or if a service depends on the one that gets its volume.
 */
function stopInCycle(
  waiting: readonly ReleaseService[],
  order: readonly Need[],
  open: readonly Handover[],
): Effect | undefined {
  const entries = new Map(waiting.map((entry) => [entry.name, entry]));
  for (const handover of open) {
    const entry = entries.get(handover.from);
    const before = new Set([handover.from]);
    // The iteration also visits the names that it adds.
    for (const name of before)
      for (const { service, on } of order) if (service === name && entries.has(on)) before.add(on);
    if (entry && before.has(handover.to)) return { kind: 'stop', entry, handover };
  }
  return undefined;
}

const NONE: ServiceStates = new Map();

/**
 * Returns the services whose state decides the next step. These are the dependencies and the former writers of the next
 * changes, or all watched services once the changes are applied. An atomic release also stops as soon as any changed
 * service fails. `blocked` has a state for each change that waits for a former writer.
 */
export function waitOf(
  release: Release,
  handovers: Handovers,
): Readonly<{ awaited: ReleaseService[]; blocked: ServiceState[] }> {
  const { services, atomic } = release;
  const { waiting, next, needs } = agendaOf(release, handovers);
  if (waiting.length === 0)
    return { awaited: services.filter((one) => one.isWatched), blocked: [] };
  const names = new Set(dependenciesOf(next, needs));
  const blocked = next.flatMap(({ name }) => {
    const writer = handovers.formerWriter(name);
    if (writer === undefined) return [];
    const entry = services.find((one) => one.name === writer.service);
    if (entry?.isWatched && !waiting.includes(entry)) names.add(entry.name);
    return [waitingState(name, writer.reason)];
  });
  const awaited = services.filter(
    (one) => names.has(one.name) || (atomic && one.isWatched && one.applied),
  );
  return { awaited, blocked };
}

/** Returns the services for which a rollback is a failure, including those that a superseded release has updated. */
function updatedServices(release: Release): Set<string> {
  const updated = release.services.filter(
    ({ action, baseSpecId, undoSpecId }) => action === 'update' || baseSpecId !== undoSpecId,
  );
  return new Set(kindOf(release) === 'deploy' ? updated.map(({ name }) => name) : []);
}

/** Returns the failure for a removed service. A user is removing the stack or a part of it, so an undo must not recreate services. */
export function removedFailure(service: string): Failure {
  const message = `service ${service} was removed while waiting for its tasks`;
  return { kind: 'fail', message, service, taskId: '', undoes: false };
}
