import { AdaptiveTimeout } from '../../../shared/adaptive-timeout.ts';
import type { NodeLoad } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import {
  type Node,
  type NodeDescription,
  NodeState,
  type NodeStatus,
  type Task,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { LivenessDigest, NodeSession } from '../../../shared/gen/shoal/v1/peer.ts';
import { allowedSilenceMs } from '../../../shared/maintenance/plan.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { nodeVersionProblem } from '../../../shared/upgrade-path.ts';
import {
  DEFAULT_HEARTBEAT_MS,
  MISSED_HEARTBEATS,
  type SessionTiming,
} from '../../model/nodes/heartbeat.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import type { ReadView } from '../../store/types.ts';
import { frozenNodes } from './busy-agents.ts';
import { type Contact, confirms, heardAt } from './contact.ts';
import { SeriesReader } from './digest-series.ts';
import { RESTART_MS } from './local-agent.ts';
import {
  type ClusterConditions,
  type DeadlineRule,
  MANAGER_SILENT_MS,
  type NodeEvidence,
  nodeDeadline,
  RECONNECT_SPREADS,
  type SessionReport,
} from './node-deadline.ts';
import { storableDescription } from './stored-description.ts';

/** An update to write to a node object. */
export type NodeChange = Readonly<{
  nodeId: string;
  status: NodeStatus;
  /** Undefined if the description is unchanged. */
  description: NodeDescription | undefined;
}>;

export type LivenessDecision = Readonly<{
  changes: readonly NodeChange[];
  /** Monotonic time at which the next node could go down if no heartbeat arrives. */
  nextCheckMs: number | undefined;
}>;

type Reporter = { id: string; digestAtMs: number; isLagging: boolean; series: SeriesReader };
type Heard = SessionReport & Readonly<{ session: NodeSession; appliedRevision: number }>;

type Seen = NodeEvidence & {
  heard: Heard | undefined;
  /** Unlike `heard`, it counts only the agent's own messages, and no TCP probe or report of its manager. */
  contact: Contact | undefined;
  /** When the node's agent announced its shutdown with a goodbye message. Earlier heartbeats no longer count. */
  departedAtMs: number | undefined;
  description: NodeDescription | undefined;
  /** True if the node's timeout was restarted after a stall of the leader, and the node has sent no heartbeat since. */
  isExcused: boolean;
  /** Time of the first stall that `postponedMs` includes. */
  postponedSinceMs: number;
};

/**
 * Heartbeat periods after which a node counts as missing. This is longer than a healthy node's silence and shorter than
 * the timeout, so nodes that fail together are detected together.
 */
const MISSING_PERIODS = 2;
const SLOW_LINK_TTL_MS = 10_000;
/** Interval for rechecking a node whose timeout has expired, but that is not marked as down yet. */
const RECHECK_MS = 250;
/** During a mass failure, at most 1/SLICE of the nodes are marked as down per heartbeat period. */
const SLICE = 10;
/**
 * If the leader's thread does not run for this long, the timeouts restart. Agents wait at least this long for their
 * manager.
 */
const RESTART_STALL_MS = 1_000;
/** A single stall counts as at most this long, because no node had a chance to send a heartbeat during it. */
const MAX_COUNTED_STALL_MS = 30_000;
/** More nodes than this are late together only if a manager or its network is overloaded. */
const MAX_LATE_NODES = 32;
const SILENT_HOST = { hostResponds: false, maintenanceMs: 0 };

/**
 * Collects the managers' digests on the leader, and decides which nodes are up. A node is down when it sends a goodbye or
 * reaches its deadline (`node-deadline.ts`), and stays down until it sends a heartbeat. Times count only the milliseconds
 * in which the leader was running (`shared/stall-aware-clock.ts`).
 */
export class Liveness {
  readonly #nodes = new Map<string, Seen>();
  readonly #managers = new Map<string, Reporter>();
  /** Nodes that `decideChanged` has to evaluate. */
  readonly #changed = new Set<string>();
  /** The nodes that have a responder and count as alive only because of TCP probes, with the time of that report. */
  readonly #late = new Map<string, number>();
  /** The conditions at the last `decide`, and the latest overload. */
  #cluster: ClusterConditions = {
    heartbeatPeriodMs: DEFAULT_HEARTBEAT_MS,
    reconnectSpreadMs: 0,
    nodeCount: 0,
    upCount: 0,
    isMassFailure: false,
    overload: { lastAtMs: Number.NEGATIVE_INFINITY, peakLagMs: 0 },
  };
  #slicedAtMs = Number.NEGATIVE_INFINITY;

  /**
   * Records a manager's liveness digest, which lists its connected agents. Returns true if `decideChanged` could now
   * return new changes.
   */
  digest(digest: LivenessDigest, view: ReadView, nowMs: number): boolean {
    const { managerId, lagMs = 0, surging } = digest;
    const manager = this.#manager(managerId, nowMs);
    manager.digestAtMs = nowMs;
    manager.isLagging = lagMs > 0;
    if (lagMs > 0 || surging) this.#overloaded(lagMs, nowMs);
    const { series } = manager;
    // Apply the last summary to the sessions that it covers before the series forgets them.
    if (!series.isContinuedBy(digest))
      for (const nodeId of series.sessions.keys()) this.#known(nodeId);
    let hasChanged = false;
    const frozen = frozenNodes(view);
    for (const session of digest.sessions) {
      if (!this.#named(session, manager, frozen.has(session.nodeId), view, nowMs)) continue;
      this.#changed.add(session.nodeId);
      hasChanged = true;
    }
    for (const [nodeId, description] of Object.entries(digest.refused?.descriptions ?? {})) {
      // A delayed report must not replace the description of a node that has been upgraded meanwhile.
      const node = view.get('node', nodeId);
      if (node?.status?.state === NodeState.READY && !nodeVersionProblem(node.description))
        continue;
      this.#seen(nodeId, nowMs).description = description;
      this.#changed.add(nodeId);
      hasChanged = true;
    }
    for (const nodeId of digest.departed) {
      this.#seen(nodeId, nowMs).departedAtMs = nowMs;
      this.#changed.add(nodeId);
      hasChanged = true;
    }
    series.read(digest, nowMs);
    return hasChanged;
  }

  /** Reports whether the manager's next digest is allowed to omit its steady sessions. */
  continuesSeries(managerId: string): boolean {
    return this.#managers.get(managerId)?.series.isIntact ?? false;
  }

  /** Returns the nodes whose manager has recently stopped sending digests. */
  missingManagers(nowMs: number): string[] {
    return [...this.#managers.values()]
      .filter(
        ({ digestAtMs }) =>
          nowMs - digestAtMs > MANAGER_SILENT_MS && nowMs - digestAtMs < RESTART_MS,
      )
      .map(({ id }) => id);
  }

  /** Returns the late nodes whose hosts the managers should probe, because a frozen host also acknowledges TCP data. */
  lateNodes(nowMs: number): string[] {
    for (const [nodeId, reportedAtMs] of this.#late)
      if (nowMs - reportedAtMs > MANAGER_SILENT_MS) this.#late.delete(nodeId);
    return this.#late.keys().take(MAX_LATE_NODES).toArray();
  }

  /** Records that a node was added to the store. Its timeout starts with the next decision. */
  added(nodeId: string): void {
    this.#changed.add(nodeId);
  }

  /**
   * Records that the leader's clock has skipped `lostMs` because of a stall. After a long stall, agents are looking for
   * another manager, so the timeout of every node restarts as after an election. A node gets only one restart until its
   * next heartbeat, because a leader that stalls repeatedly would otherwise never detect a dead node.
   */
  stalled(lostMs: number, nowMs: number): void {
    for (const nodeId of this.#nodes.keys()) {
      const seen = this.#seen(nodeId, nowMs);
      if (seen.postponedMs === 0) seen.postponedSinceMs = nowMs;
      seen.postponedMs += Math.min(lostMs, MAX_COUNTED_STALL_MS);
      if (seen.isExcused || lostMs < RESTART_STALL_MS) continue;
      seen.postponedMs += nowMs - lastSignMs(seen);
      seen.isExcused = true;
      seen.restartedAtMs = nowMs;
    }
  }

  /** Evaluates every node in the store. `answers` reports whether a silent node's host is known to be running. */
  decide(
    view: ReadView,
    timing: SessionTiming,
    nowMs: number,
    answers: (nodeId: string) => boolean = () => false,
  ): LivenessDecision {
    const periodMs = timing.heartbeatPeriodMs;
    this.#cluster = { ...this.#cluster, ...timing, nodeCount: view.count('node') };
    const nodes = Array.from(view.all('node'), (node) => {
      const seen = this.#seen(node.id, nowMs);
      return { node, seen, isUp: !isDown(node) && seen.departedAtMs === undefined };
    });
    const up = nodes.filter(({ isUp }) => isUp);
    const missing = up.filter(({ seen }) => nowMs - lastSignMs(seen) >= MISSING_PERIODS * periodMs);
    const isMassFailure = missing.length > 1 && missing.length * 2 > up.length;
    this.#cluster = { ...this.#cluster, upCount: up.length, isMassFailure };
    this.#changed.clear();
    const isAnyStuck = this.#findStuckManagers(view, nowMs, answers);
    const cluster = this.#cluster;
    let nextCheckMs = isAnyStuck ? nowMs + periodMs : Number.POSITIVE_INFINITY;
    const checkAt = (atMs: number) => {
      nextCheckMs = Math.min(nextCheckMs, atMs);
    };
    const changes: NodeChange[] = [];
    let lost: NodeChange[] = [];
    for (const { node, seen, isUp } of nodes) {
      const host = { hostResponds: answers(node.id), maintenanceMs: allowedSilenceMs(node) };
      const { atMs, rule, timeoutAtMs } = nodeDeadline(seen, host, cluster, nowMs);
      const change = evaluateNode(node, seen, {
        timeoutAtMs,
        periodMs,
        nowMs,
        format: view.format,
      });
      if (change !== undefined) changes.push(change);
      if (timeoutAtMs > nowMs) {
        if (seen.departedAtMs === undefined) checkAt(this.#checkAtMs(timeoutAtMs, nowMs));
      } else if (!isUp || change !== undefined) continue;
      else if (atMs <= nowMs) lost.push(heartbeatFailure(node, seen, rule, nowMs));
      else checkAt(Math.min(atMs, nowMs + (rule === 'last-node' ? periodMs : RECHECK_MS)));
    }
    if (isMassFailure && lost.length > 0) {
      // Mark a few nodes at a time, so that the remaining nodes do not receive all tasks at once.
      const isDue = nowMs >= this.#slicedAtMs + periodMs;
      if (isDue) this.#slicedAtMs = nowMs;
      const count = isDue ? Math.ceil(up.length / SLICE) : 0;
      if (count < lost.length) checkAt(this.#slicedAtMs + periodMs);
      lost = lost.slice(0, count);
    }
    changes.push(...lost);
    for (const nodeId of this.#nodes.keys()) {
      if (view.get('node', nodeId) === undefined) this.#nodes.delete(nodeId);
    }
    return { changes, nextCheckMs: Number.isFinite(nextCheckMs) ? nextCheckMs : undefined };
  }

  /**
   * Evaluates only the nodes that were added or changed since the last decision. It never marks a silent node as down,
   * so `decide` is still due at the earliest `nextCheckMs` of all decisions.
   */
  decideChanged(view: ReadView, nowMs: number): LivenessDecision {
    const changes: NodeChange[] = [];
    let nextCheckMs = Number.POSITIVE_INFINITY;
    for (const nodeId of this.#changed) {
      const node = view.get('node', nodeId);
      if (node === undefined) continue;
      const seen = this.#seen(nodeId, nowMs);
      const { timeoutAtMs } = nodeDeadline(seen, SILENT_HOST, this.#cluster, nowMs);
      const change = evaluateNode(node, seen, {
        timeoutAtMs,
        periodMs: this.#periodMs,
        nowMs,
        format: view.format,
      });
      if (change !== undefined) changes.push(change);
      if (timeoutAtMs > nowMs || !isDown(node)) {
        nextCheckMs = Math.min(nextCheckMs, this.#checkAtMs(timeoutAtMs, nowMs));
      }
    }
    this.#changed.clear();
    return { changes, nextCheckMs: Number.isFinite(nextCheckMs) ? nextCheckMs : undefined };
  }

  /** Returns the store index that the node has applied to its kernel, or undefined if it has not been heard from. */
  appliedRevision(nodeId: string): number | undefined {
    return this.#known(nodeId)?.heard?.appliedRevision;
  }

  /** Reports whether the stored status of a task is current, as far as the heartbeats of its node show. */
  confirms(task: Task, nowMs: number): boolean {
    return confirms(this.#known(task.nodeId)?.contact, task, nowMs, this.#periodMs);
  }

  /** Returns the node's last data plane error, or an empty string if none is known. */
  networkFault(nodeId: string): string {
    return this.#known(nodeId)?.heard?.session.networkFault ?? '';
  }

  /** Returns the resource usage of each node that has reported it, by node id. */
  loads(): { [nodeId: string]: NodeLoad } {
    const loads: { [nodeId: string]: NodeLoad } = {};
    for (const [nodeId, { heard, departedAtMs }] of this.#nodes) {
      const load = heard?.session.load;
      if (load !== undefined && departedAtMs === undefined) loads[nodeId] = load;
    }
    return loads;
  }

  #named(
    session: NodeSession,
    manager: Reporter,
    isFrozen: boolean,
    view: ReadView,
    nowMs: number,
  ): boolean {
    const node = view.get('node', session.nodeId);
    const atMs = nowMs - Math.max(0, session.silentMs);
    const seen = this.#seen(session.nodeId, nowMs);
    const known = seen.heard;
    // After a node switches managers, both list it until the old stream is detected as dead.
    if (known !== undefined && known.manager !== manager) {
      // A manager reports a node as alive (`vouched`) while its agent restarts. A real session on another
      // manager takes precedence for as long as it is reported, even if the vouched report is newer.
      if (session.vouched && nowMs - known.reportedAtMs <= MANAGER_SILENT_MS) return false;
      if (!known.session.vouched && atMs <= known.atMs) return false;
    }
    if (seen.departedAtMs !== undefined && (session.vouched || atMs <= seen.departedAtMs))
      return false;
    seen.departedAtMs = undefined;
    forgetStallsBefore(seen, atMs);
    const moment = { nowMs, periodMs: this.#periodMs, index: view.index };
    if (!session.vouched && !session.probing) seen.contact = heardAt(seen.contact, atMs, moment);
    // The probes that a frozen host has acknowledged no longer count.
    const isRetracted = known?.manager === manager && isFrozen;
    if (session.probing && session.hasResponder) this.#late.set(session.nodeId, nowMs);
    else this.#late.delete(session.nodeId);
    seen.heard = {
      atMs: isRetracted ? atMs : Math.max(atMs, known?.atMs ?? atMs),
      manager,
      session,
      reportedAtMs: nowMs,
      appliedRevision: session.appliedRevision,
      isSteady: false,
    };
    if (known?.isSteady && known.manager === manager)
      seen.rhythm.punctualUntil(seen.heard.atMs, this.#periodMs);
    // An acknowledged probe is no late heartbeat, and must not lengthen the timeout of a host that turns out to be frozen.
    if (!session.probing) seen.rhythm.heard(seen.heard.atMs, this.#periodMs);
    const { roundTripMs } = session;
    if (roundTripMs !== undefined) seen.slowLink = { roundTripMs, atMs };
    else if (atMs - (seen.slowLink?.atMs ?? atMs) > SLOW_LINK_TTL_MS) seen.slowLink = undefined;
    seen.description = session.description ?? seen.description;
    if (node === undefined) return false;
    return (
      node.status?.state !== NodeState.READY ||
      node.status.address !== session.address ||
      session.description !== undefined ||
      isRetracted ||
      // The probe has failed, which moves the deadline back.
      (known?.session.probing === true && !session.probing)
    );
  }

  /**
   * Records an overload if a manager has stopped sending digests while its process runs. Its agents may still be
   * connected to it, so the leader cannot expect them to appear on another manager. Returns true if there is such a
   * manager.
   */
  #findStuckManagers(view: ReadView, nowMs: number, answers: (nodeId: string) => boolean): boolean {
    let isFound = false;
    const stuckMs = Math.max(MANAGER_SILENT_MS, MISSED_HEARTBEATS * this.#periodMs);
    for (const { id } of view.byKey('node', 'raft', 'member')) {
      const ageMs = nowMs - this.#manager(id, nowMs).digestAtMs;
      if (ageMs < stuckMs || !answers(id)) continue;
      this.#overloaded(ageMs, nowMs);
      isFound = true;
    }
    return isFound;
  }

  /** Records an overload. `lagMs` is 0 for a surge of connections. An overload continues a recent one. */
  #overloaded(lagMs: number, nowMs: number): void {
    const { overload, reconnectSpreadMs } = this.#cluster;
    const recoveryMs =
      2 * MISSED_HEARTBEATS * this.#periodMs + RECONNECT_SPREADS * reconnectSpreadMs;
    const isContinued = nowMs - overload.lastAtMs <= recoveryMs;
    const peakLagMs = Math.max(lagMs, isContinued ? overload.peakLagMs : 0);
    this.#cluster = { ...this.#cluster, overload: { lastAtMs: nowMs, peakLagMs } };
  }

  get #periodMs(): number {
    return this.#cluster.heartbeatPeriodMs;
  }

  /** An extended timeout is checked earlier, because it moves back if a manager observes the node again. */
  #checkAtMs(timeoutAtMs: number, nowMs: number): number {
    return Math.min(timeoutAtMs, nowMs + MISSED_HEARTBEATS * this.#periodMs);
  }

  /** Returns the manager's record. The first digest of a manager without one is expected from now on. */
  #manager(id: string, nowMs: number): Reporter {
    let manager = this.#managers.get(id);
    manager ??= { id, digestAtMs: nowMs, isLagging: false, series: new SeriesReader() };
    this.#managers.set(id, manager);
    return manager;
  }

  /** Returns the node's record, after applying the summaries of the managers on which its session is steady. */
  #known(nodeId: string): Seen | undefined {
    const seen = this.#nodes.get(nodeId);
    if (seen === undefined || seen.departedAtMs !== undefined) return seen;
    for (const manager of this.#managers.values()) {
      const { series } = manager;
      const listing = series.sessions.get(nodeId);
      if (listing === undefined) continue;
      const { heard } = seen;
      const { heardAtMs, arrivedAtMs: reportedAtMs } = series.summary;
      const isNewer =
        heard === undefined ||
        (heard.manager === manager ? reportedAtMs >= heard.reportedAtMs : heardAtMs > heard.atMs);
      if (!isNewer) continue;
      const atMs = Math.max(heardAtMs, heard?.atMs ?? heardAtMs);
      const { listed: session, isCurrent } = listing;
      const { appliedRevision } = isCurrent ? series.summary : session;
      seen.heard = { atMs, manager, session, reportedAtMs, appliedRevision, isSteady: true };
      seen.contact &&= { ...seen.contact, atMs };
      seen.rhythm.punctualUntil(atMs, this.#periodMs);
      forgetStallsBefore(seen, atMs);
    }
    return seen;
  }

  #seen(nodeId: string, nowMs: number): Seen {
    const present = this.#known(nodeId);
    if (present !== undefined) return present;
    const created: Seen = {
      restartedAtMs: nowMs,
      heard: undefined,
      contact: undefined,
      departedAtMs: undefined,
      description: undefined,
      rhythm: new AdaptiveTimeout(),
      slowLink: undefined,
      isExcused: false,
      postponedMs: 0,
      postponedSinceMs: nowMs,
    };
    this.#nodes.set(nodeId, created);
    return created;
  }
}

function evaluateNode(
  node: Node,
  seen: Seen,
  at: { timeoutAtMs: number; periodMs: number; nowMs: number; format: number },
): NodeChange | undefined {
  // This also covers a node whose session a manager of the previous release has accepted.
  const problem = nodeVersionProblem(seen.description);
  if (problem !== undefined) {
    const change = { ...down(node, 'too-old', problem), description: seen.description };
    return sameValue(change.status, node.status) ? undefined : change;
  }
  if (seen.departedAtMs !== undefined) {
    return isDown(node) ? undefined : down(node, 'left', 'the node shut down gracefully');
  }
  if (at.nowMs >= at.timeoutAtMs || seen.heard === undefined) return undefined;
  // A down node needs a recent heartbeat to become ready. It is not enough that a new leader has restarted the node's
  // timeout.
  if (isDown(node) && at.nowMs - seen.heard.atMs >= MISSED_HEARTBEATS * at.periodMs)
    return undefined;
  const address = seen.heard.session.address;
  const status: NodeStatus = { state: NodeState.READY, message: '', address };
  const description = seen.description && storableDescription(seen.description, at.format);
  const hasChanged = description !== undefined && !sameValue(description, node.description);
  // Share the store's copy of an equal description, so that later evaluations compare only references.
  if (!hasChanged && description && description === seen.description)
    seen.description = node.description;
  if (!hasChanged && sameValue(status, node.status)) return undefined;
  return { nodeId: node.id, status, description: hasChanged ? description : undefined };
}

function forgetStallsBefore(seen: Seen, heartbeatAtMs: number): void {
  if (heartbeatAtMs > seen.restartedAtMs) seen.isExcused = false;
  if (heartbeatAtMs > seen.postponedSinceMs) seen.postponedMs = 0;
}

/** Returns the time from which the node's silence is measured. */
function lastSignMs(seen: Seen): number {
  return Math.max(seen.restartedAtMs, seen.heard?.atMs ?? seen.restartedAtMs);
}

function heartbeatFailure(node: Node, seen: Seen, rule: DeadlineRule, nowMs: number): NodeChange {
  const name = node.description?.hostname || node.id;
  const silentMs = Math.round(nowMs - (seen.heard?.atMs ?? seen.restartedAtMs));
  return down(node, rule, `heartbeat failure for node ${name}: no heartbeat for ${silentMs} ms`);
}

function down(
  node: Node,
  downRule: DeadlineRule | 'left' | 'too-old',
  message: string,
): NodeChange {
  const status = { state: NodeState.DOWN, message, address: node.status?.address ?? '', downRule };
  return { nodeId: node.id, status, description: undefined };
}
