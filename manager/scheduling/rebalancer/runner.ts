import { type Service, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../shared/ids.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import {
  type LeaderDeps,
  type LoopBody,
  type Round,
  runLeaderLoop,
  type Unit,
} from '../../model/loop/loop.ts';
import { TaskScan } from '../../model/loop/task-scan.ts';
import { isJoining } from '../../model/nodes/node-state.ts';
import { type RebalancePolicy, rebalancePolicyOf } from '../../model/services/rebalance-labels.ts';
import { MOVE_TIMEOUT_MS } from '../../model/volumes/move-timeouts.ts';
import { updateAction } from '../../store/tables.ts';
import type { Change, ChangeBatch } from '../../store/types.ts';
import { FailureHistory } from '../scheduler/failures.ts';
import { Mirror } from '../scheduler/mirror.ts';
import { decideRebalance, withMoves } from './decide.ts';

/** Interval for re-evaluating a service, because other services may have freed capacity. */
const RECHECK_MS = 60_000;
/** Maximum time for which one service's moves block other services. */
const TURN_MS = 60_000;
/**
 * Time for the scheduler to place the replacement of a service's last moved task, before the next service is
 * rebalanced.
 */
const PLACED_TIMEOUT_MS = 1_000;
/** Timer delays are limited to 32 bits of milliseconds. */
const MAX_SLEEP_MS = 86_400_000;

/** Runs the leader loop that rebalances services that opt in. Resolves when `signal` aborts. */
export function runRebalancer(deps: LeaderDeps, signal: AbortSignal): Promise<void> {
  return runLeaderLoop(deps, new Rebalancer(deps), signal);
}

type TrackedService = {
  policy: RebalancePolicy;
  quietSinceMs: number;
  /** When the service was last evaluated, and when to evaluate it again if nothing changes. */
  judgedAtMs: number;
  recheckAtMs: number;
};

/** Tracks which services have been quiet for long enough. `decideRebalance` selects the moves. All times are monotonic. */
class Rebalancer implements LoopBody {
  readonly name = 'rebalancer';
  readonly #deps: LeaderDeps;
  readonly #services = new Map<string, TrackedService>();
  /**
   * The same task failures that the scheduler records, even while no service is tracked. Otherwise the scheduler would
   * place moved tasks on their old nodes again.
   */
  readonly #failures = new FailureHistory();
  /** The tasks that `#failures` has yet to load. */
  #failureScan: TaskScan | undefined;
  /** A view of the cluster like the scheduler's own. It exists only while a service is tracked. */
  #cluster: Mirror | undefined;
  /** The tasks that `#cluster` has yet to load. */
  #clusterScan: TaskScan | undefined;
  #prunedAtMs = 0;
  #nodesQuietSinceMs = 0;
  /** Only one service moves at a time, because two could plan on the same free capacity. */
  #turn: { readonly serviceId: string; untilMs: number } | undefined;

  constructor(deps: LeaderDeps) {
    this.#deps = deps;
  }

  /** A new leader has no record of earlier activity, so every quiet period starts over. */
  start(): void {
    this.#failureScan = new TaskScan(this.#deps.store);
    this.#nodesQuietSinceMs = this.#deps.clock.monotonicMs();
    for (const service of this.#deps.store.all('service')) this.#follow(service);
  }

  onCommit(batch: ChangeBatch): boolean {
    const monotonicMs = this.#deps.clock.monotonicMs();
    const nowMs = this.#deps.clock.now();
    this.#forgetFailures();
    let needsRound = false;
    for (const change of batch.changes) {
      this.#failures.apply(change, nowMs);
      this.#cluster?.apply(change, nowMs);
      if (change.table === 'node' && isNodeChange(change)) {
        this.#nodesQuietSinceMs = monotonicMs;
        needsRound ||= this.#services.size > 0;
      } else if (change.table === 'service') {
        if (this.#endTurn(change)) needsRound = true;
        if (change.action === 'remove') this.#services.delete(change.object.id);
        else if (!isOwn(change)) needsRound = this.#follow(change.object) || needsRound;
      } else if (change.table === 'task' && isTaskChange(change)) {
        const tracked = this.#services.get(change.object.serviceId);
        if (tracked === undefined) continue;
        tracked.quietSinceMs = monotonicMs;
        needsRound = true;
      }
    }
    if (this.#services.size === 0) [this.#cluster, this.#clusterScan] = [undefined, undefined];
    return needsRound;
  }

  decide(): Round {
    if (!this.#loadFailures()) return { units: [], wakeInMs: 0 };
    if (this.#services.size === 0) return { units: [] };
    const cluster = this.#loadCluster();
    if (cluster === undefined) return { units: [], wakeInMs: 0 };
    const monotonicMs = this.#deps.clock.monotonicMs();
    const units: Unit[] = [];
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [id, tracked] of this.#services) {
      if (this.#dueMs(tracked) <= monotonicMs) units.push(...this.#evaluate(cluster, id, tracked));
      nextMs = Math.min(nextMs, this.#dueMs(tracked));
    }
    if (nextMs === Number.POSITIVE_INFINITY) return { units };
    return { units, wakeInMs: Math.min(Math.max(1, nextMs - monotonicMs), MAX_SLEEP_MS) };
  }

  /** Loads the next slice of the failure history, if any is left. Returns whether the history is complete. */
  #loadFailures(): boolean {
    if (this.#failureScan === undefined) return true;
    this.#failures.load(this.#failureScan.nextSlice(), this.#deps.clock.now());
    if (this.#failureScan.isDone) this.#failureScan = undefined;
    return this.#failureScan === undefined;
  }

  /** Loads the next slice of the cluster view, if any is left. Returns the view once it is complete. */
  #loadCluster(): Mirror | undefined {
    const { store, clock } = this.#deps;
    if (this.#cluster === undefined) {
      this.#cluster = new Mirror({ failures: this.#failures });
      this.#cluster.loadWithoutTasks(store);
      this.#clusterScan = new TaskScan(store);
    }
    if (this.#clusterScan !== undefined) {
      this.#cluster.loadTasks(this.#clusterScan.nextSlice(), clock.now());
      if (!this.#clusterScan.isDone) return undefined;
      this.#clusterScan = undefined;
    }
    return this.#cluster;
  }

  #evaluate(cluster: Mirror, id: string, tracked: TrackedService): Unit[] {
    const { store, clock, random, log } = this.#deps;
    const [nowMs, monotonicMs] = [clock.now(), clock.monotonicMs()];
    const service = store.get('service', id);
    if (service === undefined) return [];
    this.#forgetFailures();
    const view = { store, cluster, nowMs, newId: () => newId(random) };
    const decision = decideRebalance(view, service, tracked.policy);
    const waitMs = decision.kind === 'held' ? (decision.untilMs ?? nowMs) - nowMs : 0;
    tracked.judgedAtMs = monotonicMs;
    tracked.recheckAtMs = monotonicMs + Math.max(waitMs, RECHECK_MS);
    if (decision.kind === 'held' || decision.moves.length === 0) return [];
    const { moves } = decision;
    this.#turn = { serviceId: id, untilMs: monotonicMs + TURN_MS };
    log.info('moving tasks to rebalance service', {
      service: service.spec?.name,
      tasks: moves.length,
    });
    return [[updateAction('service', withMoves(service, moves, nowMs, nowMs + MOVE_TIMEOUT_MS))]];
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

  #forgetFailures(): void {
    const { clock } = this.#deps;
    if (clock.monotonicMs() - this.#prunedAtMs < RECHECK_MS) return;
    this.#prunedAtMs = clock.monotonicMs();
    this.#failures.prune(clock.now());
  }

  failed(): void {
    this.#turn = undefined;
    for (const tracked of this.#services.values()) tracked.judgedAtMs = Number.NEGATIVE_INFINITY;
  }

  #dueMs({ policy, quietSinceMs, judgedAtMs, recheckAtMs }: TrackedService): number {
    const changedAtMs = Math.max(quietSinceMs, this.#nodesQuietSinceMs);
    const ownMs = changedAtMs < judgedAtMs ? recheckAtMs : changedAtMs + policy.afterMs;
    return Math.max(ownMs, this.#turn?.untilMs ?? ownMs);
  }

  /** Starts or resets tracking of a service. Returns false if the service has no rebalancing policy. */
  #follow({ id, spec }: Service): boolean {
    const policy = rebalancePolicyOf(spec?.labels ?? {});
    if (policy === undefined) {
      this.#services.delete(id);
      return false;
    }
    const quietSinceMs = this.#deps.clock.monotonicMs();
    const judgedAtMs = Number.NEGATIVE_INFINITY;
    this.#services.set(id, { policy, quietSinceMs, judgedAtMs, recheckAtMs: 0 });
    return true;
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
