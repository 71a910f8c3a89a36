// Decides what a single observation of a service cannot show: whether its tasks stay up, and whether it keeps failing.

import { withRemedy } from './causes.ts';
import { isOpen, type Obstacle, type ServiceState, type ServiceStates } from './service-state.ts';
import type { SlotFailure } from './slots.ts';

/** How long a service can crash after another one has become ready. A database may still be creating its files. */
const WARM_UP_MS = 25_000;
/** How long an obstacle must last. Capacity and disk space can be freed without an operator. */
const OBSTACLE_MS = { permanent: 2_000, lasting: 30_000 };
/** The search for an obstacle evaluates every node. */
const OBSTACLE_CHECK_MS = 1_000;
/** The scheduler avoids a node after five failures, so a sixth one shows that no other node can run the replica. */
const LAST_NODE_FAILURES = 6;
const NEVER = Number.NEGATIVE_INFINITY;

export type Now = Readonly<{ monotonicMs: number; wallMs: number }>;

/** A failure and when it appeared. A failure that precedes the wait appeared at `NEVER`. */
type SeenFailure = Readonly<{
  taskId: string;
  atMs: number;
  count: number;
  /** The number of the replica's failures that were observed, by node id. */
  countByNode: ReadonlyMap<string | undefined, number>;
}>;

/** What a wait has observed of one service. All times are monotonic. */
type Observed = Readonly<{
  /** By task id. */
  runningSinceMs: ReadonlyMap<string, number>;
  /** By slot. */
  failures: ReadonlyMap<string, SeenFailure>;
  /** When the service was last starting or in its monitor period. */
  startingAtMs: number;
  blocked: Readonly<{ obstacle?: Obstacle; sinceMs: number; checkedAtMs: number }> | undefined;
}>;

export type Observations = ReadonlyMap<string, Observed>;

/**
 * Returns the states with `isStable` and with the failures that take time to show. Only a failure that happens during the
 * wait counts, so a deployment succeeds once the cause of earlier failures has gone.
 */
export function monitor(
  given: ServiceStates,
  before: Observations,
  now: Now,
): Readonly<{ states: ServiceStates; observations: Observations }> {
  const all = [...given.values()].map((state) => observe(state, before.get(state.name), now));
  const warmAtMs = all
    .filter(({ state, seen }) => !state.failure && !seen.blocked?.obstacle && !isCrashing(state))
    .reduce((latest, { seen }) => Math.max(latest, seen.startingAtMs + WARM_UP_MS), NEVER);
  const states = all.map(({ state, seen }): ServiceState => {
    if (state.failure !== undefined || state.reached.healthy) return state;
    return { ...state, ...(crashLoop(state, seen, warmAtMs) ?? blockage(seen)) };
  });
  return {
    states: new Map(states.map((state) => [state.name, state])),
    observations: new Map(all.map(({ state, seen }) => [state.name, seen])),
  };
}

function observe(given: ServiceState, before: Observed | undefined, now: Now) {
  const { monotonicMs: nowMs, wallMs } = now;
  // Clocks can differ, so a node's time is used only for a task that was running when the wait began.
  const runningSinceMs = new Map(
    given.running.map(({ id, sinceMs }) => {
      const ageMs = before === undefined ? Math.max(0, wallMs - sinceMs) : 0;
      return [id, before?.runningSinceMs.get(id) ?? nowMs - ageMs];
    }),
  );
  const stableAtMs =
    [...runningSinceMs.values()].reduce((a, b) => Math.max(a, b), NEVER) + given.monitorMs;
  const state = { ...given, isStable: stableAtMs <= nowMs };
  const failures = given.slotFailures.map(({ slot, task, count }): [string, SeenFailure] => {
    const known = before?.failures.get(slot);
    if (known?.taskId === task.ID) return [slot, known];
    // The task history can be shorter than the crash loop.
    const total = Math.max(count, (known?.count ?? 0) + 1);
    const countByNode = new Map(known?.countByNode);
    countByNode.set(task.NodeID, (countByNode.get(task.NodeID) ?? 0) + 1);
    const atMs = before === undefined ? NEVER : nowMs;
    return [slot, { taskId: task.ID, atMs, count: total, countByNode }];
  });
  const seen: Observed = {
    runningSinceMs,
    failures: new Map(failures),
    startingAtMs:
      isOpen(state) && !state.isRepeating ? nowMs : (before?.startingAtMs ?? stableAtMs),
    blocked: blockedOf(state, before?.blocked, nowMs),
  };
  return { state, seen };
}

function blockedOf(
  { findObstacle }: ServiceState,
  before: Observed['blocked'],
  nowMs: number,
): Observed['blocked'] {
  if (findObstacle === undefined) return undefined;
  if (before !== undefined && nowMs - before.checkedAtMs < OBSTACLE_CHECK_MS) return before;
  const obstacle = findObstacle();
  const sinceMs =
    before?.obstacle && before.obstacle.kind === obstacle?.kind ? before.sinceMs : nowMs;
  return { ...(obstacle && { obstacle }), sinceMs, checkedAtMs: nowMs };
}

/** A service that crashes itself does not excuse the crashes of another one. */
function isCrashing(state: ServiceState): boolean {
  return isOpen(state) && state.slotFailures.some(({ cause }) => cause.kind !== 'temporary');
}

type Verdict = Pick<ServiceState, 'failure' | 'failedTask'>;

function crashLoop(state: ServiceState, seen: Observed, warmAtMs: number): Verdict | undefined {
  // The failure action of an update in progress comes first.
  if (state.isUpdating) return undefined;
  const isFinal = ({ slot, task, cause, isDown }: SlotFailure) => {
    const { atMs = NEVER, count = 0, countByNode } = seen.failures.get(slot) ?? {};
    if (!isDown || atMs === NEVER || cause.kind === 'temporary') return false;
    // The task of a global service has no slot, and cannot move.
    const canMove = task.Slot && (countByNode?.get(task.NodeID) ?? 0) < LAST_NODE_FAILURES;
    if (cause.kind === 'node' && canMove) return false;
    return cause.kind === 'permanent' || (count >= state.maxCrashes && atMs >= warmAtMs);
  };
  const final = state.slotFailures.find(isFinal);
  if (final === undefined) return undefined;
  const { slot, cause, task } = final;
  const summary =
    cause.kind === 'crash'
      ? `a task failed ${seen.failures.get(slot)?.count} times in a row`
      : 'a task cannot start';
  return {
    failure: withRemedy(`${summary}: ${cause.reason}`, cause.remedy),
    failedTask: cause.kind === 'crash' ? task : undefined,
  };
}

function blockage({ blocked }: Observed): Verdict | undefined {
  if (blocked?.obstacle === undefined) return undefined;
  const { kind, reason, remedy } = blocked.obstacle;
  const isDue = blocked.checkedAtMs - blocked.sinceMs >= OBSTACLE_MS[kind];
  return isDue ? { failure: withRemedy(reason, remedy), failedTask: undefined } : undefined;
}
