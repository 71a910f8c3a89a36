import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../shared/ids.ts';
import { slotName } from '../../../shared/model/service/task-name.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import {
  type LeaderDeps,
  type LoopBody,
  type Round,
  runLeaderLoop,
  type Unit,
} from '../../model/loop/loop.ts';
import { isJoining } from '../../model/nodes/node-state.ts';
import type { RebalancePolicy } from '../../model/services/rebalance-labels.ts';
import { MOVE_TIMEOUT_MS } from '../../model/volumes/move-timeouts.ts';
import { updateAction } from '../../store/tables.ts';
import type { Change, ChangeBatch } from '../../store/types.ts';
import type { Account } from '../scheduler/account.ts';
import type { Mirror } from '../scheduler/mirror.ts';
import { settledSizeOf } from '../scheduler/sizes.ts';
import { Clearances } from './clearances.ts';
import { decideRebalance, withMoves } from './decide.ts';
import { isNearlyFull } from './goals.ts';
import type { InspectTask } from './inspect.ts';
import { policyOf } from './policy.ts';

/** Interval for re-evaluating a service with a policy of its own, because other services may have freed capacity. */
const RECHECK_MS = 60_000;
/** Delay between a change of the nodes' use and the search for nearly full nodes. */
const SURVEY_DELAY_MS = 60_000;
const LOADING_MS = 1_000;
/** A round evaluates no further service after this time, so that the event loop stays responsive. */
const ROUND_MS = 20;
/** Maximum time for which one service's moves block other services. */
const TURN_MS = 60_000;
/**
 * Time for the scheduler to place the replacement of a service's last moved task, before the next service is
 * rebalanced.
 */
const PLACED_TIMEOUT_MS = 1_000;
/** Timer delays are limited to 32 bits of milliseconds. */
const MAX_SLEEP_MS = 86_400_000;
const NEVER = Number.POSITIVE_INFINITY;

export type RebalancerDeps = LeaderDeps &
  Readonly<{ account: Pick<Account, 'mirror'>; inspect: InspectTask }>;

/** Runs the leader loop that rebalances services automatically. Resolves when `signal` aborts. */
export function runRebalancer(deps: RebalancerDeps, signal: AbortSignal): Promise<void> {
  return runLeaderLoop(deps, new Rebalancer(deps, signal), signal);
}

type TrackedService = {
  policy: RebalancePolicy;
  quietSinceMs: number;
  /** When the service was last evaluated, and when to evaluate it again if nothing changes. */
  judgedAtMs: number;
  recheckAtMs: number;
  /** Exists from the first inspection of one of its tasks. */
  clearances?: Clearances;
};

/**
 * Tracks which services have been quiet for long enough. `decideRebalance` selects the moves. Under the default policy,
 * a balanced service is evaluated again only after a change. All times are monotonic.
 */
class Rebalancer implements LoopBody {
  readonly name = 'rebalancer';
  readonly #deps: RebalancerDeps;
  readonly #signal: AbortSignal;
  readonly #services = new Map<string, TrackedService>();
  #nodesQuietSinceMs = 0;
  /** The time since which each nearly full node has been so. */
  #fullSinceMs = new Map<string, number>();
  #surveyAtMs = NEVER;
  /** The time of the next round. A change that only postpones work needs no earlier one. */
  #roundAtMs = NEVER;
  /** Only one service moves at a time, because two could plan on the same free capacity. */
  #turn: { readonly serviceId: string; untilMs: number } | undefined;
  /** The service whose tasks the nodes are inspecting, or have just inspected. Other default moves wait for it. */
  #inspection: { readonly serviceId: string; isDone: boolean } | undefined;
  #wake: () => void = () => undefined;

  constructor(deps: RebalancerDeps, signal: AbortSignal) {
    this.#deps = deps;
    this.#signal = signal;
  }

  /** A new leader has no record of earlier activity, so every quiet period starts over. */
  start(wake: () => void): void {
    this.#wake = wake;
    this.#nodesQuietSinceMs = this.#deps.clock.monotonicMs();
    for (const service of this.#deps.store.all('service')) this.#follow(service);
  }

  onCommit(batch: ChangeBatch): boolean {
    const monotonicMs = this.#deps.clock.monotonicMs();
    let dueMs = NEVER;
    for (const change of batch.changes) {
      if (change.table === 'node' && isNodeChange(change)) {
        this.#nodesQuietSinceMs = monotonicMs;
        if (this.#services.size > 0) dueMs = monotonicMs;
      } else if (change.table === 'service') {
        const { id } = change.object;
        if (this.#endTurn(change)) dueMs = monotonicMs;
        if (change.action === 'remove') this.#services.delete(id);
        else if (!isOwn(change)) dueMs = Math.min(dueMs, this.#follow(change.object));
      } else if (change.table === 'task' && isTaskChange(change)) {
        const tracked = this.#services.get(change.object.serviceId);
        if (tracked !== undefined) {
          tracked.quietSinceMs = monotonicMs;
          dueMs = Math.min(dueMs, this.#dueMs(tracked));
        }
      }
      if (this.#surveyAtMs === NEVER && this.#services.size > 0 && changesRoom(change))
        this.#surveyAtMs = monotonicMs + SURVEY_DELAY_MS;
    }
    return Math.min(dueMs, this.#surveyAtMs) < this.#roundAtMs;
  }

  decide(): Round {
    const { account, clock } = this.#deps;
    const monotonicMs = clock.monotonicMs();
    const { mirror } = account;
    const units = mirror === undefined ? [] : this.#evaluateDue(mirror, monotonicMs);
    let nextMs = this.#surveyAtMs;
    for (const tracked of this.#services.values()) nextMs = Math.min(nextMs, this.#dueMs(tracked));
    this.#roundAtMs = nextMs;
    if (nextMs === NEVER) return { units };
    const minMs = mirror === undefined ? LOADING_MS : 1;
    return { units, wakeInMs: Math.min(Math.max(minMs, nextMs - monotonicMs), MAX_SLEEP_MS) };
  }

  failed(): void {
    this.#turn = undefined;
    for (const tracked of this.#services.values()) tracked.judgedAtMs = Number.NEGATIVE_INFINITY;
  }

  #evaluateDue(mirror: Mirror, monotonicMs: number): Unit[] {
    const { clock } = this.#deps;
    if (this.#surveyAtMs <= monotonicMs) this.#survey(mirror, monotonicMs);
    const inspected = this.#inspection?.isDone ? this.#inspection.serviceId : undefined;
    if (inspected !== undefined) this.#inspection = undefined;
    // A large task relieves a node with fewer moves.
    const rankOf = (id: string) =>
      id === inspected ? Number.MAX_SAFE_INTEGER : mirror.sizes.learnedOf(id);
    const due = [...this.#services]
      .filter(([, tracked]) => this.#dueMs(tracked) <= monotonicMs)
      .sort(([a], [b]) => rankOf(b) - rankOf(a));
    if (due.length > 0) mirror.forgetFailures(clock.now());
    for (const [id, tracked] of due) {
      const units = this.#dueMs(tracked) <= monotonicMs ? this.#evaluate(mirror, id, tracked) : [];
      if (units.length > 0 || clock.monotonicMs() - monotonicMs > ROUND_MS) return units;
    }
    return [];
  }

  /** Finds the nearly full nodes, and schedules an evaluation of each service, because the room has changed. */
  #survey(mirror: Mirror, monotonicMs: number): void {
    this.#surveyAtMs = NEVER;
    const before = this.#fullSinceMs;
    this.#fullSinceMs = new Map();
    for (const node of mirror.nodes())
      if (isNearlyFull({ node, usage: mirror.usage(node.id) }))
        this.#fullSinceMs.set(node.id, before.get(node.id) ?? monotonicMs);
    for (const tracked of this.#services.values())
      tracked.recheckAtMs = Math.min(tracked.recheckAtMs, monotonicMs + tracked.policy.afterMs);
  }

  #evaluate(cluster: Mirror, id: string, tracked: TrackedService): Unit[] {
    const { store, clock, random, log } = this.#deps;
    const [nowMs, monotonicMs] = [clock.now(), clock.monotonicMs()];
    const { policy, clearances } = tracked;
    tracked.judgedAtMs = monotonicMs;
    tracked.recheckAtMs = policy.isDefault ? NEVER : monotonicMs + RECHECK_MS;
    const service = store.get('service', id);
    if (service === undefined) return [];
    const recheckAt = (atMs: number) => {
      tracked.recheckAtMs = Math.min(tracked.recheckAtMs, atMs);
    };
    const isStable = (nodeId: string) => {
      const stableAtMs = (this.#fullSinceMs.get(nodeId) ?? NEVER) + policy.afterMs;
      if (stableAtMs > monotonicMs) recheckAt(stableAtMs);
      return stableAtMs <= monotonicMs;
    };
    clearances?.expire(monotonicMs);
    recheckAt(clearances?.retryAtMs ?? NEVER);
    const view = { store, cluster, nowMs, newId: () => newId(random) };
    const stays = policy.isDefault ? clearances?.refusals() : undefined;
    const decision = decideRebalance(view, service, policy, { relieves: isStable, stays });
    if (decision.kind === 'held') {
      const waitMs = (decision.untilMs ?? nowMs) - nowMs;
      const minMs = policy.isDefault ? policy.afterMs : RECHECK_MS;
      tracked.recheckAtMs = monotonicMs + Math.max(waitMs, minMs);
      return [];
    }
    const { moves } = decision;
    if (moves.length === 0) return [];
    const tasks = moves.map(({ task }) => task);
    if (policy.isDefault && !tasks.every((task) => clearances?.isCleared(task))) {
      void this.#inspect(id, tracked, tasks);
      return [];
    }
    this.#turn = { serviceId: id, untilMs: monotonicMs + TURN_MS };
    recheckAt(monotonicMs + MOVE_TIMEOUT_MS);
    log.info('moving tasks to rebalance service', {
      service: service.spec?.name,
      tasks: moves.length,
    });
    return [[updateAction('service', withMoves(service, moves, nowMs, nowMs + MOVE_TIMEOUT_MS))]];
  }

  /** Has the nodes inspect the tasks, and then requests another evaluation of the service. */
  async #inspect(serviceId: string, tracked: TrackedService, tasks: readonly Task[]) {
    const { inspect, clock, log } = this.#deps;
    const inspection = { serviceId, isDone: false };
    this.#inspection = inspection;
    const obstacles = await Promise.all(tasks.map((task) => inspect(task, this.#signal)));
    if (this.#signal.aborted) return;
    tracked.clearances ??= new Clearances();
    for (const [index, task] of tasks.entries()) {
      const reason = obstacles[index];
      tracked.clearances.record(task, reason === undefined, clock.monotonicMs());
      if (reason !== undefined) log.info('not rebalancing task', { task: slotName(task), reason });
    }
    tracked.recheckAtMs = clock.monotonicMs();
    inspection.isDone = true;
    this.#wake();
  }

  /**
   * Lets the next service rebalance shortly after this service's tasks have moved. Returns true if this change finished
   * the moves.
   */
  #endTurn({ object, previous, action }: Extract<Change, { table: 'service' }>): boolean {
    if (object.id !== this.#turn?.serviceId || previous?.moves === undefined) return false;
    if (action !== 'remove' && object.moves !== undefined) return false;
    this.#turn.untilMs = this.#deps.clock.monotonicMs() + PLACED_TIMEOUT_MS;
    return true;
  }

  #dueMs({ policy, quietSinceMs, judgedAtMs, recheckAtMs }: TrackedService): number {
    if (policy.isDefault && this.#inspection?.isDone === false) return NEVER;
    const changedAtMs = Math.max(quietSinceMs, this.#nodesQuietSinceMs);
    const ownMs = changedAtMs < judgedAtMs ? recheckAtMs : changedAtMs + policy.afterMs;
    return Math.max(ownMs, this.#turn?.untilMs ?? ownMs);
  }

  /** Starts or resets the tracking of a service, and returns when it is due. A service without a policy never is. */
  #follow(service: Service): number {
    const policy = policyOf(service);
    if (policy === undefined) {
      this.#services.delete(service.id);
      return NEVER;
    }
    const quietSinceMs = this.#deps.clock.monotonicMs();
    const judgedAtMs = Number.NEGATIVE_INFINITY;
    const tracked = { policy, quietSinceMs, judgedAtMs, recheckAtMs: NEVER };
    this.#services.set(service.id, tracked);
    this.#surveyAtMs = Math.min(this.#surveyAtMs, quietSinceMs + SURVEY_DELAY_MS);
    return this.#dueMs(tracked);
  }
}

/** Reports whether a node change restarts the quiet period. Heartbeats and resource reports do not. */
function isNodeChange({ action, object, previous }: Extract<Change, { table: 'node' }>): boolean {
  return (
    action === 'remove' ||
    previous === undefined ||
    previous.spec !== object.spec ||
    isJoining(previous) !== isJoining(object) ||
    previous.status?.state !== object.status?.state
  );
}

/** Reports whether a change can fill a node, or let a node take a task. */
function changesRoom(change: Change): boolean {
  switch (change.table) {
    case 'task':
      return isTaskChange(change);
    case 'autoscaling':
      return settledSizeOf(change.previous?.size) !== settledSizeOf(change.object.size);
    case 'node':
      return change.previous?.description !== change.object.description;
    default:
      return false;
  }
}

/**
 * Reports whether a service update is only bookkeeping, such as removing finished task moves from the service. Such an
 * update does not restart the quiet period before rebalancing.
 */
function isOwn({ object, previous }: Extract<Change, { table: 'service' }>): boolean {
  return previous?.spec === object.spec && previous?.updateStatus === object.updateStatus;
}

function isTaskChange({ object, previous }: Extract<Change, { table: 'task' }>): boolean {
  if (previous === undefined) return true;
  const wasRunning = previous.status?.state === TaskState.RUNNING;
  return (
    wasRunning !== (object.status?.state === TaskState.RUNNING) ||
    isWanted(previous.desiredState) !== isWanted(object.desiredState)
  );
}
