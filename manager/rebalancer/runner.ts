import { type Service, TaskState } from '../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../shared/ids.ts';
import { type RebalancePolicy, rebalancePolicyOf } from '../../shared/model/rebalance-labels.ts';
import { isWanted } from '../../shared/model/task-state.ts';
import {
  type LeaderDeps,
  type LoopBody,
  type Round,
  runLeaderLoop,
  type Unit,
} from '../model/loop.ts';
import { Mirror } from '../scheduler/mirror.ts';
import { updateAction } from '../store/tables.ts';
import type { Change, ChangeBatch } from '../store/types.ts';
import { judge, withMoves } from './judge.ts';

/** Tasks that found no place elsewhere by then stay where they are. */
export const MOVE_WITHIN_MS = 600_000;
/** Others may have left room on a node meanwhile. */
const LOOK_AGAIN_MS = 60_000;
/** A service whose moves take longer holds up the others no more. */
const TURN_MS = 60_000;
/** For the scheduler to place the last successor. */
const PLACED_WITHIN_MS = 1_000;
/** Timers count in 32 bits of milliseconds. */
const LONGEST_SLEEP_MS = 86_400_000;

/** The leader's rebalancing of services that ask for it; resolves when `signal` aborts. */
export function runRebalancer(deps: LeaderDeps, signal: AbortSignal): Promise<void> {
  return runLeaderLoop(deps, new Rebalancer(deps), signal);
}

type Followed = {
  policy: RebalancePolicy;
  quietSinceMs: number;
  /** When it was looked at, and when it is again if nothing changes. */
  judgedAtMs: number;
  againAtMs: number;
};

/** Knows which services are quiet for long enough; which tasks move is `judge`'s. All times are monotonic. */
class Rebalancer implements LoopBody {
  readonly name = 'rebalancer';
  readonly #deps: LeaderDeps;
  readonly #services = new Map<string, Followed>();
  /** Follows each commit, as the scheduler's does: both must remember the same failures, or moved tasks come back. */
  readonly #cluster = new Mirror();
  #forgotAtMs = 0;
  #nodesQuietSinceMs = 0;
  /** One service moves at a time: two would count on the same free room. */
  #turn: { readonly serviceId: string; untilMs: number } | undefined;

  constructor(deps: LeaderDeps) {
    this.#deps = deps;
  }

  /** What was before is not known to a new leader: all have to be quiet anew. */
  start(): void {
    this.#cluster.load(this.#deps.store, this.#deps.clock.now());
    this.#nodesQuietSinceMs = this.#deps.clock.monotonicMs();
    for (const service of this.#deps.store.all('service')) this.#follow(service);
  }

  onCommit(batch: ChangeBatch): boolean {
    const monotonicMs = this.#deps.clock.monotonicMs();
    const nowMs = this.#deps.clock.now();
    this.#forgetFailures();
    let isWorthARound = false;
    for (const change of batch.changes) {
      this.#cluster.apply(change, nowMs);
      if (change.table === 'node' && isNodeChange(change)) {
        this.#nodesQuietSinceMs = monotonicMs;
        isWorthARound ||= this.#services.size > 0;
      } else if (change.table === 'service') {
        if (this.#endTurn(change)) isWorthARound = true;
        if (change.action === 'remove') this.#services.delete(change.object.id);
        else if (!isOwn(change)) isWorthARound = this.#follow(change.object) || isWorthARound;
      } else if (change.table === 'task' && isTaskChange(change)) {
        const followed = this.#services.get(change.object.serviceId);
        if (followed === undefined) continue;
        followed.quietSinceMs = monotonicMs;
        isWorthARound = true;
      }
    }
    return isWorthARound;
  }

  decide(): Round {
    const monotonicMs = this.#deps.clock.monotonicMs();
    const units: Unit[] = [];
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [id, followed] of this.#services) {
      if (this.#dueMs(followed) <= monotonicMs) units.push(...this.#look(id, followed));
      nextMs = Math.min(nextMs, this.#dueMs(followed));
    }
    if (nextMs === Number.POSITIVE_INFINITY) return { units };
    return { units, wakeInMs: Math.min(Math.max(1, nextMs - monotonicMs), LONGEST_SLEEP_MS) };
  }

  #look(id: string, followed: Followed): Unit[] {
    const { store, clock, random, log } = this.#deps;
    const [nowMs, monotonicMs] = [clock.now(), clock.monotonicMs()];
    const service = store.get('service', id);
    if (service === undefined) return [];
    this.#forgetFailures();
    const view = { store, cluster: this.#cluster, nowMs, newId: () => newId(random) };
    const verdict = judge(view, service, followed.policy);
    const waitMs = verdict.kind === 'held' ? (verdict.untilMs ?? nowMs) - nowMs : 0;
    followed.judgedAtMs = monotonicMs;
    followed.againAtMs = monotonicMs + Math.max(waitMs, LOOK_AGAIN_MS);
    if (verdict.kind === 'held' || verdict.moves.length === 0) return [];
    const { moves } = verdict;
    this.#turn = { serviceId: id, untilMs: monotonicMs + TURN_MS };
    log.info('tasks move', { service: service.spec?.name, tasks: moves.length });
    return [[updateAction('service', withMoves(service, moves, nowMs, nowMs + MOVE_WITHIN_MS))]];
  }

  /** Ends the turn soon after the last task was stopped. Returns whether it did. */
  #endTurn({ object, previous, action }: Extract<Change, { table: 'service' }>): boolean {
    if (object.id !== this.#turn?.serviceId || previous?.moves === undefined) return false;
    if (action !== 'remove' && object.moves !== undefined) return false;
    this.#turn.untilMs = this.#deps.clock.monotonicMs() + PLACED_WITHIN_MS;
    return true;
  }

  #forgetFailures(): void {
    const { clock } = this.#deps;
    if (clock.monotonicMs() - this.#forgotAtMs < LOOK_AGAIN_MS) return;
    this.#forgotAtMs = clock.monotonicMs();
    this.#cluster.forgetFailures(clock.now());
  }

  failed(): void {
    this.#turn = undefined;
    for (const followed of this.#services.values()) followed.judgedAtMs = Number.NEGATIVE_INFINITY;
  }

  #dueMs({ policy, quietSinceMs, judgedAtMs, againAtMs }: Followed): number {
    const changedAtMs = Math.max(quietSinceMs, this.#nodesQuietSinceMs);
    const ownMs = changedAtMs < judgedAtMs ? againAtMs : changedAtMs + policy.afterMs;
    return Math.max(ownMs, this.#turn?.untilMs ?? ownMs);
  }

  /** Returns whether the service asks for it. */
  #follow({ id, spec }: Service): boolean {
    const policy = rebalancePolicyOf(spec?.labels ?? {});
    if (policy === undefined) {
      this.#services.delete(id);
      return false;
    }
    const quietSinceMs = this.#deps.clock.monotonicMs();
    const judgedAtMs = Number.NEGATIVE_INFINITY;
    this.#services.set(id, { policy, quietSinceMs, judgedAtMs, againAtMs: 0 });
    return true;
  }
}

/** Heartbeats and reports of what a node has are none. */
function isNodeChange({ action, object, previous }: Extract<Change, { table: 'node' }>): boolean {
  return (
    action === 'remove' ||
    previous === undefined ||
    previous.spec !== object.spec ||
    previous.status?.state !== object.status?.state
  );
}

/** An end of moves is no reason to wait: what their tasks did is. */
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
