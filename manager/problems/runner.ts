import type { Timer } from '../../shared/clock.ts';
import { ClockSteps } from '../../shared/clock-steps.ts';
import type { Task } from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { isHeartbeat } from '../../shared/model/cluster/alert-sink.ts';
import { isFailure } from '../../shared/model/replica/task.ts';
import { isProblemKind, PROBLEM_KINDS, type SubjectType } from '../../shared/problems/kinds.ts';
import { problemId, problemOf } from '../../shared/problems/problem.ts';
import {
  DEFAULT_PENDING_SECONDS,
  isSink,
  pendingSecondsOf,
} from '../integrations/events/settings.ts';
import type { TrafficMonitor } from '../integrations/traffic/monitor.ts';
import { proxyCheck } from '../integrations/traffic/route-status.ts';
import {
  type LeaderDeps,
  type LoopBody,
  type Round,
  runLeaderLoop,
  type Unit,
} from '../model/loop/loop.ts';
import { TURN_MS } from '../model/loop/turns.ts';
import { missingPaths } from '../model/nodes/paths.ts';
import { StoredTask } from '../model/services/replicas.ts';
import type { Consensus, MemberStatus } from '../raft/client/consensus.ts';
import { ANY_ROUTE } from '../store/route-keys.ts';
import type { Change, ChangeBatch } from '../store/types.ts';
import { evaluateCertificate } from './certificates.ts';
import { evaluateCluster, evaluateSink } from './cluster.ts';
import { evaluateVolume } from './data.ts';
import { type Evaluation, type Facts, UNCHANGED } from './finding.ts';
import { type ImageChecks, pollImages } from './image-checks.ts';
import { evaluateNode } from './nodes.ts';
import { stepOf } from './record.ts';
import { evaluateService, evaluateStack, isPreview } from './services.ts';
import { pollVolumeUsage, type VolumeUsageDeps } from './volume-usage.ts';
import { keyOf, type SubjectRef, WorkQueue } from './work-queue.ts';

export type ProblemDeps = LeaderDeps &
  VolumeUsageDeps &
  Readonly<{
    consensus: Pick<Consensus, 'onStatus'>;
    traffic: Facts['traffic'] & Pick<TrafficMonitor, 'onVisit'>;
  }>;

/** Each function returns undefined if the object does not exist. */
const RULES: Readonly<Record<SubjectType, (facts: Facts, id: string) => Evaluation | undefined>> = {
  service: evaluateService,
  stack: evaluateStack,
  node: evaluateNode,
  volume: evaluateVolume,
  certificate: evaluateCertificate,
  sink: evaluateSink,
  cluster: evaluateCluster,
};

const KINDS_BY_TYPE = Map.groupBy(
  Object.keys(PROBLEM_KINDS).filter(isProblemKind),
  (kind) => PROBLEM_KINDS[kind].subject,
);

/** Changes are batched for this long, because a rollout changes a service's tasks many times per second. */
const ROUND_INTERVAL_MS = 1_000;
/** A round takes no further object after this many objects and tasks, or after `TURN_MS`, so that a large cluster is evaluated in slices. */
const MAX_ROUND_COST = 5_000;
const TRAFFIC_POLL_MS = 30_000;
/** Time for a new leader to notice silent managers and proxies. */
const NEW_LEADER_MS = 15_000;
/** An expiry can be further away than the longest delay of a timer. */
const MAX_SLEEP_MS = 86_400_000;
const MAX_DELETED_FAILURES = 8;

/**
 * Runs the leader loop that keeps the `alert` table equal to the cluster's problems. The start and the end of a problem
 * are store changes, so each produces exactly one event, even across leader changes.
 */
export async function runProblems(deps: ProblemDeps, signal: AbortSignal): Promise<void> {
  const tracker = new ProblemTracker(deps);
  const unsubscribe = deps.consensus.onStatus(({ members }) => tracker.setMembers(members));
  const stopWatchingVisits = deps.traffic.onVisit((id) => tracker.addService(id));
  const ended = new AbortController();
  const within = AbortSignal.any([signal, ended.signal]);
  try {
    await Promise.all([
      runLeaderLoop(deps, tracker, within),
      pollVolumeUsage(deps, (usage) => tracker.setUsage(usage), within),
      pollImages(deps, (checks) => tracker.setImageChecks(checks), within),
    ]);
  } finally {
    ended.abort();
    unsubscribe();
    stopWatchingVisits();
    tracker.close();
  }
}

class ProblemTracker implements LoopBody {
  readonly name = 'problems';
  readonly #deps: ProblemDeps;
  readonly #steps: ClockSteps;
  readonly #queue: WorkQueue;
  /** The monotonic times at which objects are evaluated again, by their keys. */
  readonly #rechecks = new Map<string, SubjectRef & Readonly<{ atMs: number }>>();
  /** The monotonic time since which each condition has held, by the id of its problem. */
  readonly #heldSinceMs = new Map<string, number>();
  /** With a task history limit of 1, a failed task is deleted before the next round. */
  readonly #deletedFailures = new Map<string, readonly Task[]>();
  readonly #startedMs: number;
  #polledMs: number;
  #pendingMs = 0;
  #members: readonly MemberStatus[] = [];
  #usage: ReadonlyMap<string, number | undefined> = new Map();
  #imageChecks: ImageChecks | undefined;
  #timer: Timer | undefined;
  #wake: () => void = () => undefined;

  constructor(deps: ProblemDeps) {
    this.#deps = deps;
    this.#steps = new ClockSteps(deps.clock);
    this.#queue = new WorkQueue(deps.store);
    this.#startedMs = deps.clock.monotonicMs();
    this.#polledMs = this.#startedMs;
  }

  start(wake: () => void): void {
    this.#wake = wake;
    this.#readSinks();
    this.#queue.addAll();
  }

  close(): void {
    this.#timer?.cancel();
  }

  onCommit({ changes }: ChangeBatch): boolean {
    for (const change of changes) {
      this.#queue.addChange(change);
      if (change.action === 'remove') this.#removed(change);
      if (change.table === 'config' && [change.object, change.previous].some(isSink))
        this.#readSinks();
    }
    this.#planRound();
    return false;
  }

  setMembers(members: readonly MemberStatus[]): void {
    const summary = (all: readonly MemberStatus[]) =>
      all.map(({ member, learner, active }) => `${member.nodeId} ${learner} ${active}`).join();
    if (summary(members) === summary(this.#members)) return;
    this.#members = members;
    this.#queue.addManagers();
    this.#planRound();
  }

  addService(id: string): void {
    this.#queue.add('service', id);
    this.#planRound();
  }

  setUsage(usage: ReadonlyMap<string, number | undefined>): void {
    for (const [id, percent] of usage)
      if (percent !== this.#usage.get(id)) this.#queue.add('volume', id);
    this.#usage = usage;
    this.#planRound();
  }

  setImageChecks(checks: ImageChecks): void {
    this.#imageChecks = checks;
    for (const { spec } of this.#deps.store.all('service'))
      this.#queue.add('stack', spec?.labels[STACK_LABEL] ?? '');
    this.#planRound();
  }

  decide(): Round {
    const { store, clock } = this.#deps;
    const nowMs = clock.monotonicMs();
    if (this.#steps.take() !== 0) this.#queue.addAll();
    for (const { type, id, atMs } of this.#rechecks.values())
      if (atMs <= nowMs) this.#queue.add(type, id);
    const hasRoutes = store.countByKey('service', 'route', ANY_ROUTE) > 0;
    if (hasRoutes && nowMs >= this.#polledMs + TRAFFIC_POLL_MS) {
      this.#polledMs = nowMs;
      this.#queue.addProxies();
    }
    const facts = this.#facts();
    const units: Unit[] = [];
    let cost = 0;
    for (const subject of this.#queue.take()) {
      units.push(...this.#evaluate(facts, subject));
      cost += 1 + (subject.type === 'service' ? store.taskCounts(subject.id, undefined).wanted : 0);
      if (cost >= MAX_ROUND_COST || clock.monotonicMs() - nowMs >= TURN_MS) break;
    }
    if (!this.#queue.isEmpty) return { units, wakeInMs: 0 };
    let nextMs = hasRoutes ? this.#polledMs + TRAFFIC_POLL_MS : Infinity;
    for (const { atMs } of this.#rechecks.values()) nextMs = Math.min(nextMs, atMs);
    if (nextMs === Infinity) return { units };
    return { units, wakeInMs: Math.min(MAX_SLEEP_MS, Math.max(ROUND_INTERVAL_MS, nextMs - nowMs)) };
  }

  failed(): void {
    this.#queue.addAll();
  }

  #evaluate(facts: Facts, ref: SubjectRef): Unit[] {
    const { store, clock } = this.#deps;
    const { type, id } = ref;
    const { name = '', stack = '', findings } = RULES[type](facts, id) ?? {};
    const nowMs = clock.monotonicMs();
    const units: Unit[] = [];
    let waitMs = Infinity;
    for (const kind of KINDS_BY_TYPE.get(type) ?? []) {
      const key = problemId(kind, id);
      const finding = findings?.[kind] ?? {};
      const stored = store.get('alert', key);
      const sinceMs = this.#heldSinceMs.get(key) ?? nowMs;
      if (finding.cause === undefined) this.#heldSinceMs.delete(key);
      else this.#heldSinceMs.set(key, sinceMs);
      // A finding that only keeps a problem needs no timer while there is none.
      if (stored !== undefined || finding !== facts.ifConfirmed)
        waitMs = Math.min(waitMs, (finding.recheckAtMs ?? Infinity) - facts.nowMs);
      if (stored === undefined && finding.cause === undefined) continue;
      const subject = { type, id, name, stack };
      const observation = {
        kind,
        subject,
        finding,
        isPreview: isPreview(store, stack),
        heldMs: nowMs - sinceMs,
      };
      const { action, retryInMs = Infinity } = stepOf(stored, observation, facts.nowMs);
      if (action !== undefined) units.push([action]);
      waitMs = Math.min(waitMs, retryInMs);
      // The removal of the last route changes no node.
      if (kind === 'proxy-failing') waitMs = Math.min(waitMs, TRAFFIC_POLL_MS);
    }
    if (waitMs === Infinity) this.#rechecks.delete(keyOf(ref));
    else this.#rechecks.set(keyOf(ref), { type, id, atMs: nowMs + waitMs });
    return units;
  }

  #facts(): Facts {
    const { store, clock, traffic } = this.#deps;
    const nowMs = clock.now();
    const newForMs = this.#startedMs + NEW_LEADER_MS - clock.monotonicMs();
    let paths: ReadonlyMap<string, number> | undefined;
    return {
      view: store,
      nowMs,
      adjust: this.#steps.adjust,
      pendingMs: this.#pendingMs,
      members: this.#members,
      traffic,
      ifConfirmed: newForMs > 0 ? { ...UNCHANGED, recheckAtMs: nowMs + newForMs } : {},
      active: (kind, subjectId) => {
        const stored = store.get('alert', problemId(kind, subjectId));
        return stored && problemOf(stored);
      },
      proxyProblem: proxyCheck(store, traffic),
      missingPaths: () => {
        paths ??= missingPaths(store);
        return paths;
      },
      usedPercent: (volumeId) => this.#usage.get(volumeId),
      imageChecks: this.#imageChecks,
      deletedFailures: (serviceId) => this.#deletedFailures.get(serviceId) ?? [],
    };
  }

  #removed({ table, object }: Change): void {
    if (table === 'service') this.#deletedFailures.delete(object.id);
    if (
      table !== 'task' ||
      !isFailure(new StoredTask(this.#deps.store, object)) ||
      !this.#deps.store.get('service', object.serviceId)
    )
      return;
    const earlier = this.#deletedFailures.get(object.serviceId) ?? [];
    this.#deletedFailures.set(
      object.serviceId,
      [object, ...earlier].slice(0, MAX_DELETED_FAILURES),
    );
  }

  #readSinks(): void {
    const seconds = [...this.#deps.store.all('config')]
      .filter((config) => isSink(config) && !isHeartbeat(config))
      .map(pendingSecondsOf);
    this.#pendingMs =
      1000 * (seconds.length === 0 ? DEFAULT_PENDING_SECONDS : Math.min(...seconds));
  }

  #planRound(): void {
    if (this.#timer !== undefined || this.#queue.isEmpty) return;
    this.#timer = this.#deps.clock.after(ROUND_INTERVAL_MS, () => {
      this.#timer = undefined;
      this.#wake();
    });
  }
}
