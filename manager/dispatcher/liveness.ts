import { AdaptiveTimeout } from '../../shared/adaptive-timeout.ts';
import type { NodeLoad } from '../../shared/gen/shoal/v1/dispatcher.ts';
import {
  type Node,
  type NodeDescription,
  NodeState,
  type NodeStatus,
} from '../../shared/gen/shoal/v1/objects.ts';
import type { LivenessDigest, NodeSession } from '../../shared/gen/shoal/v1/peer.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { retransmissionMs } from '../../shared/net/round-trip.ts';
import { DEFAULT_HEARTBEAT_MS, MISSED_HEARTBEATS, type SessionTiming } from '../model/heartbeat.ts';
import type { ReadView } from '../store/types.ts';
import { SeriesReader } from './digest-series.ts';
import { FailureDetector, type Overdue } from './failure-detector.ts';
import { type ClusterSize, Overload, reconnectMs } from './overload.ts';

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

type Heard = Readonly<{
  atMs: number;
  managerId: string;
  session: NodeSession;
  /** Arrival time of the last digest that reported the session. */
  reportedAtMs: number;
  appliedRevision: number;
  /** True if the session was steady. `atMs` is then only the earliest possible time of the last heartbeat. */
  isSteady: boolean;
}>;

type Reporter = {
  /** Arrival time of the manager's last digest, or the time since which its first digest is expected. */
  digestAtMs: number;
  isLagging: boolean;
  readonly series: SeriesReader;
};

type Seen = {
  /** Monotonic time at which the node was last granted a full timeout. Earlier silence does not count. */
  grantedAtMs: number;
  /** The node's last heartbeat, or undefined if no manager's liveness digest has listed the node. */
  heard: Heard | undefined;
  /** When the node's agent announced its shutdown with a goodbye message. Earlier heartbeats no longer count. */
  departedAtMs: number | undefined;
  description: NodeDescription | undefined;
  readonly rhythm: AdaptiveTimeout;
  /**
   * The node's last report of a slow round trip. The report is kept for a while, because a new session reports no round
   * trip until its first heartbeat.
   */
  slowLink: { roundTripMs: number; atMs: number } | undefined;
  /** True if the node's timeout was restarted after a stall of the leader, and the node has sent no heartbeat since. */
  isExcused: boolean;
};

/**
 * A manager's liveness digest is overdue after this time, and the state of the nodes connected to that manager is then
 * unknown.
 */
const DIGEST_LATE_MS = 650;
/** A manager that has missed two digests is considered gone. */
const MANAGER_SILENT_MS = 1_250;
/**
 * Heartbeat periods after which a node counts as missing. This is longer than a healthy node's silence and shorter than
 * the timeout, so nodes that fail together are detected together.
 */
const MISSING_PERIODS = 2;
/**
 * Number of consecutive packet losses that a heartbeat on a slow link is allowed. The resulting time also covers an
 * agent that reconnects instead of waiting for retransmissions.
 */
const TOLERATED_LOSSES = 4;
const SLOW_LINK_TTL_MS = 10_000;

/**
 * Decides on the leader which nodes are alive, based on the managers' digests.
 *
 * - A node's last heartbeat is `silentMs` before the arrival of the digest that lists it.
 * - A node is down after three heartbeat periods of silence, or up to six if its heartbeats have been late before.
 * - If a manager stops sending digests, the timeout of its nodes starts at its last digest and includes one more period
 *   to reconnect. This does not apply to the manager's own node.
 * - A node behind a slow link gets additional time for TCP retransmissions.
 * - A node that no manager can observe gets additional time while any manager is overloaded (`overload.ts`). A manager
 *   is overloaded if it reports so, or if it sends no digests although it is active in Raft.
 * - A doubtful decision is delayed and checked again (`failure-detector.ts`).
 * - A new leader gives every node the full timeout. Nodes that are down stay down until they send a heartbeat.
 * - A node that sends a goodbye is down immediately.
 *
 * Times count only the milliseconds in which the leader was running (`shared/stall-aware-clock.ts`), so a stall of the leader
 * does not count as silence of a node.
 */
export class Liveness {
  readonly #nodes = new Map<string, Seen>();
  readonly #managers = new Map<string, Reporter>();
  /** Nodes that `decideChanged` has to evaluate. */
  readonly #changed = new Set<string>();
  readonly #overload = new Overload();
  readonly #failureDetector = new FailureDetector();
  #periodMs = DEFAULT_HEARTBEAT_MS;
  #size: ClusterSize = { nodes: 0, reconnectSpreadMs: 0 };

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
    for (const session of digest.sessions) {
      if (!this.#named(session, managerId, view.get('node', session.nodeId), nowMs)) continue;
      this.#changed.add(session.nodeId);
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

  /** Records that a node was added to the store. Its timeout starts with the next decision. */
  added(nodeId: string): void {
    this.#changed.add(nodeId);
  }

  /**
   * Restarts the timeout of every node, as after an election. Called when the leader has stalled for so long that
   * agents are looking for another manager. A node gets only one restart until its next heartbeat, because a leader
   * that stalls repeatedly would otherwise never detect a dead node.
   */
  returned(nowMs: number): void {
    for (const nodeId of this.#nodes.keys()) {
      const seen = this.#seen(nodeId, nowMs);
      if (seen.isExcused) continue;
      seen.isExcused = true;
      seen.grantedAtMs = nowMs;
    }
  }

  /** Evaluates every node in the store. `answers` reports whether a silent node's host is known to be running. */
  decide(
    view: ReadView,
    { heartbeatPeriodMs: periodMs, reconnectSpreadMs }: SessionTiming,
    nowMs: number,
    answers: (nodeId: string) => boolean = () => false,
  ): LivenessDecision {
    this.#periodMs = periodMs;
    this.#size = { nodes: view.count('node'), reconnectSpreadMs };
    this.#changed.clear();
    const isAnyStuck = this.#findStuckManagers(view, nowMs, answers);
    const changes: NodeChange[] = [];
    const overdue: Overdue[] = [];
    let nextCheckMs = isAnyStuck ? nowMs + periodMs : Number.POSITIVE_INFINITY;
    let upCount = 0;
    let missingCount = 0;
    for (const node of view.all('node')) {
      const seen = this.#seen(node.id, nowMs);
      const deadlineMs = this.#deadlineMs(node.id, seen, nowMs);
      const isMonitored = node.status?.state !== NodeState.DOWN && seen.departedAtMs === undefined;
      if (isMonitored) upCount++;
      if (isMonitored && nowMs - lastSignMs(seen) >= MISSING_PERIODS * periodMs) missingCount++;
      if (isMonitored && deadlineMs <= nowMs) {
        overdue.push({ node, deadlineMs, answers: answers(node.id) });
        continue;
      }
      const change = evaluateNode(node, seen, { deadlineMs, periodMs, nowMs });
      if (change !== undefined) changes.push(change);
      if (deadlineMs > nowMs && seen.departedAtMs === undefined) {
        nextCheckMs = Math.min(nextCheckMs, this.#checkAtMs(deadlineMs, nowMs));
      }
    }
    const evaluation = this.#failureDetector.evaluate(overdue, {
      upCount,
      missingCount,
      periodMs,
      nowMs,
    });
    for (const node of evaluation.lost) {
      const { heard, grantedAtMs } = this.#seen(node.id, nowMs);
      changes.push(lost(node, nowMs - (heard?.atMs ?? grantedAtMs)));
    }
    nextCheckMs = Math.min(nextCheckMs, evaluation.nextCheckMs);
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
      const deadlineMs = this.#deadlineMs(nodeId, seen, nowMs);
      const change = evaluateNode(node, seen, { deadlineMs, periodMs: this.#periodMs, nowMs });
      if (change !== undefined) changes.push(change);
      if (deadlineMs > nowMs || node.status?.state !== NodeState.DOWN) {
        nextCheckMs = Math.min(nextCheckMs, this.#checkAtMs(deadlineMs, nowMs));
      }
    }
    this.#changed.clear();
    return { changes, nextCheckMs: Number.isFinite(nextCheckMs) ? nextCheckMs : undefined };
  }

  /** Returns the store index that the node has applied to its kernel, or undefined if it has not been heard from. */
  appliedRevision(nodeId: string): number | undefined {
    return this.#known(nodeId)?.heard?.appliedRevision;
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

  #named(session: NodeSession, managerId: string, node: Node | undefined, nowMs: number): boolean {
    const atMs = nowMs - Math.max(0, session.silentMs);
    const seen = this.#seen(session.nodeId, nowMs);
    const known = seen.heard;
    // After a node switches managers, both list it until the old stream is detected as dead.
    if (known !== undefined && known.managerId !== managerId) {
      // A manager reports its own node as alive (`vouched`) while the local agent restarts. A real session on another
      // manager takes precedence for as long as it is reported, even if the vouched report is newer.
      if (session.vouched && nowMs - known.reportedAtMs <= MANAGER_SILENT_MS) return false;
      if (!known.session.vouched && atMs <= known.atMs) return false;
    }
    if (seen.departedAtMs !== undefined && (session.vouched || atMs <= seen.departedAtMs))
      return false;
    seen.departedAtMs = undefined;
    if (atMs > seen.grantedAtMs) seen.isExcused = false;
    seen.heard = {
      atMs: Math.max(atMs, known?.atMs ?? atMs),
      managerId,
      session,
      reportedAtMs: nowMs,
      appliedRevision: session.appliedRevision,
      isSteady: false,
    };
    if (known?.isSteady && known.managerId === managerId)
      seen.rhythm.punctualUntil(seen.heard.atMs, this.#periodMs);
    seen.rhythm.heard(seen.heard.atMs, this.#periodMs);
    const { roundTripMs } = session;
    if (roundTripMs !== undefined) seen.slowLink = { roundTripMs, atMs };
    else if (atMs - (seen.slowLink?.atMs ?? atMs) > SLOW_LINK_TTL_MS) seen.slowLink = undefined;
    seen.description = session.description ?? seen.description;
    if (node === undefined) return false;
    return (
      node.status?.state !== NodeState.READY ||
      node.status.address !== session.address ||
      session.description !== undefined ||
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

  #overloaded(lagMs: number, nowMs: number): void {
    const recoveryMs = 2 * MISSED_HEARTBEATS * this.#periodMs + reconnectMs(this.#size);
    this.#overload.record(lagMs, nowMs, recoveryMs);
  }

  /** An extended deadline is checked earlier, because it moves back if a manager observes the node again. */
  #checkAtMs(deadlineMs: number, nowMs: number): number {
    return Math.min(deadlineMs, nowMs + MISSED_HEARTBEATS * this.#periodMs);
  }

  #deadlineMs(nodeId: string, seen: Seen, nowMs: number): number {
    const periodMs = this.#periodMs;
    const { heard } = seen;
    const windowMs =
      seen.rhythm.timeoutMs(MISSED_HEARTBEATS * periodMs, periodMs) +
      retransmissionMs(seen.slowLink?.roundTripMs, TOLERATED_LOSSES);
    let deadlineMs = lastSignMs(seen) + windowMs;
    if (heard === undefined) return this.#overload.extend(deadlineMs, windowMs, this.#size);
    const { digestAtMs, isLagging } = this.#manager(heard.managerId, nowMs);
    const digestAgeMs = heard.managerId === nodeId ? 0 : nowMs - digestAtMs;
    if (digestAgeMs > MANAGER_SILENT_MS) {
      deadlineMs = Math.max(deadlineMs, digestAtMs + windowMs + periodMs);
    } else if (digestAgeMs > DIGEST_LATE_MS) {
      deadlineMs = Math.max(deadlineMs, digestAtMs + MANAGER_SILENT_MS + 1);
    }
    const observedUntilMs = heard.reportedAtMs + MANAGER_SILENT_MS;
    // A session that is steady or still being probed has not been reported as lost.
    if (heard.isSteady || heard.session.probing)
      deadlineMs = Math.max(deadlineMs, observedUntilMs + 1);
    const isObserved = nowMs <= observedUntilMs && !isLagging;
    return isObserved ? deadlineMs : this.#overload.extend(deadlineMs, windowMs, this.#size);
  }

  #manager(managerId: string, nowMs: number): Reporter {
    const manager = this.#managers.get(managerId) ?? {
      digestAtMs: nowMs,
      isLagging: false,
      series: new SeriesReader(),
    };
    this.#managers.set(managerId, manager);
    return manager;
  }

  /** Returns the node's record, after applying the summaries of the managers on which its session is steady. */
  #known(nodeId: string): Seen | undefined {
    const seen = this.#nodes.get(nodeId);
    if (seen === undefined || seen.departedAtMs !== undefined) return seen;
    for (const [managerId, { series }] of this.#managers) {
      const listing = series.sessions.get(nodeId);
      if (listing === undefined) continue;
      const { heard } = seen;
      const { heardAtMs, arrivedAtMs: reportedAtMs } = series.summary;
      const isNewer =
        heard === undefined ||
        (heard.managerId === managerId
          ? reportedAtMs >= heard.reportedAtMs
          : heardAtMs > heard.atMs);
      if (!isNewer) continue;
      const atMs = Math.max(heardAtMs, heard?.atMs ?? heardAtMs);
      const { listed: session, isCurrent } = listing;
      const { appliedRevision } = isCurrent ? series.summary : session;
      seen.heard = { atMs, managerId, session, reportedAtMs, appliedRevision, isSteady: true };
      seen.rhythm.punctualUntil(atMs, this.#periodMs);
      if (atMs > seen.grantedAtMs) seen.isExcused = false;
    }
    return seen;
  }

  #seen(nodeId: string, nowMs: number): Seen {
    const present = this.#known(nodeId);
    if (present !== undefined) return present;
    const created: Seen = {
      grantedAtMs: nowMs,
      heard: undefined,
      departedAtMs: undefined,
      description: undefined,
      rhythm: new AdaptiveTimeout(),
      slowLink: undefined,
      isExcused: false,
    };
    this.#nodes.set(nodeId, created);
    return created;
  }
}

function evaluateNode(
  node: Node,
  seen: Seen,
  at: { deadlineMs: number; periodMs: number; nowMs: number },
): NodeChange | undefined {
  const isDown = node.status?.state === NodeState.DOWN;
  if (seen.departedAtMs !== undefined) {
    return isDown ? undefined : down(node, 'the node shut down gracefully');
  }
  if (at.nowMs >= at.deadlineMs || seen.heard === undefined) return undefined;
  // A down node needs a recent heartbeat to become ready. It is not enough that a new leader has restarted the node's
  // timeout.
  if (isDown && at.nowMs - seen.heard.atMs >= MISSED_HEARTBEATS * at.periodMs) return undefined;
  const address = seen.heard.session.address;
  const status: NodeStatus = { state: NodeState.READY, message: '', address };
  const hasChanged =
    seen.description !== undefined && !sameValue(seen.description, node.description);
  // Share the store's copy of an equal description, so that later evaluations compare only references.
  if (!hasChanged && seen.description !== undefined) seen.description = node.description;
  if (!hasChanged && sameValue(status, node.status)) return undefined;
  return { nodeId: node.id, status, description: hasChanged ? seen.description : undefined };
}

/** Returns the time from which the node's silence is measured. */
function lastSignMs(seen: Seen): number {
  return Math.max(seen.grantedAtMs, seen.heard?.atMs ?? seen.grantedAtMs);
}

function lost(node: Node, silentMs: number): NodeChange {
  const name = node.description?.hostname || node.id;
  const silence = `no heartbeat for ${Math.round(silentMs)} ms`;
  return down(node, `heartbeat failure for node ${name}: ${silence}`);
}

function down(node: Node, message: string): NodeChange {
  const address = node.status?.address ?? '';
  const status = { state: NodeState.DOWN, message, address };
  return { nodeId: node.id, status, description: undefined };
}
