import type { NodeLoad } from '../../shared/gen/shoal/v1/dispatcher.ts';
import {
  type Node,
  type NodeDescription,
  NodeState,
  type NodeStatus,
} from '../../shared/gen/shoal/v1/objects.ts';
import type { LivenessDigest, NodeSession } from '../../shared/gen/shoal/v1/peer.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { Rhythm } from '../../shared/rhythm.ts';
import { retransmissionMs } from '../../shared/round-trip.ts';
import { DEFAULT_HEARTBEAT_MS, MISSED_HEARTBEATS } from '../model/heartbeat.ts';
import type { ReadView } from '../store/types.ts';
import { type Overdue, Verdicts } from './verdicts.ts';

/** What shall stand in a node's object, because it differs from what does. */
export type NodeChange = Readonly<{
  nodeId: string;
  status: NodeStatus;
  /** Undefined: as it is. */
  description: NodeDescription | undefined;
}>;

export type LivenessDecision = Readonly<{
  changes: readonly NodeChange[];
  /** Monotonic time at which the next node may go down if nothing is heard until then. */
  nextCheckMs: number | undefined;
}>;

type Seen = {
  /** Monotonic: silence counts from here on at the earliest. */
  grantedAtMs: number;
  /** The last sign of the node; undefined: no digest has named it. */
  heard: { atMs: number; managerId: string; session: NodeSession } | undefined;
  /** It said goodbye then: what was heard before does not count any more. */
  departedAtMs: number | undefined;
  description: NodeDescription | undefined;
  readonly rhythm: Rhythm;
  /** The last report of a slow link. A new session has none until its first heartbeat, so it is kept for a while. */
  slowLink: { roundTripMs: number; atMs: number } | undefined;
  /** Not heard since this leader did not run for a while. */
  isExcused: boolean;
};

/** The next digest of a manager is overdue: what became of its nodes since the last one is not known. */
const DIGEST_LATE_MS = 650;
/** A manager that has left out two digests counts as gone. */
const MANAGER_SILENT_MS = 1_250;
/** Longer than a regular node is ever silent, and before it is down: who is lost at the same time is seen together. */
const MISSING_PERIODS = 2;
/** On a slow link, a heartbeat can be lost this many times in a row. The time also covers an agent that reconnects instead. */
const TOLERATED_LOSSES = 4;
const SLOW_LINK_KEPT_MS = 10_000;

/**
 * Who is alive, as the leader concludes from the managers' digests.
 *
 * - A node is heard of when a digest names it, `silentMs` before the digest came.
 * - It is down when nothing was heard for three periods, or for up to six when its signs came late before. A node
 *   whose manager fell silent has time from that manager's last digest on, and one period more to find another. Not
 *   so the manager's own host: that one fell silent itself.
 * - A node behind a slow link gets additional time for TCP retransmissions.
 * - A verdict that may be wrong waits for a second look (`verdicts.ts`).
 * - A leader that has just begun knows nothing, so every node has the full time from then on. Nodes that
 *   are down stay so until they are heard.
 * - Who says goodbye is down at once.
 *
 * Times are milliseconds in which this leader ran (`shared/own-time.ts`): what it did not read is nobody's silence.
 */
export class Liveness {
  readonly #nodes = new Map<string, Seen>();
  readonly #digestAtMs = new Map<string, number>();
  readonly #verdicts = new Verdicts();
  #periodMs = DEFAULT_HEARTBEAT_MS;

  /** True when `decide` may have something to say that it did not before. */
  digest(digest: LivenessDigest, view: ReadView, nowMs: number): boolean {
    this.#digestAtMs.set(digest.managerId, nowMs);
    let isNews = false;
    for (const session of digest.sessions) {
      if (this.#named(session, digest.managerId, view.get('node', session.nodeId), nowMs)) {
        isNews = true;
      }
    }
    for (const nodeId of digest.departed) {
      this.#seen(nodeId, nowMs).departedAtMs = nowMs;
      isNews = true;
    }
    return isNews;
  }

  /**
   * This leader did not run for longer than agents wait for a manager: those of this one, and of others that fell
   * silent, are looking for another. Like after an election, every node has the full time from now on; but only once
   * until it is heard, or a leader that is stalled again and again would find nobody dead.
   */
  returned(nowMs: number): void {
    for (const seen of this.#nodes.values()) {
      if (seen.isExcused) continue;
      seen.isExcused = true;
      seen.grantedAtMs = nowMs;
    }
  }

  /** Looks at every node of the store. `answers`: the host of a node is known to run, though the node is silent. */
  decide(
    view: ReadView,
    periodMs: number,
    nowMs: number,
    answers: (nodeId: string) => boolean = () => false,
  ): LivenessDecision {
    this.#periodMs = periodMs;
    const changes: NodeChange[] = [];
    const overdue: Overdue[] = [];
    let nextCheckMs = Number.POSITIVE_INFINITY;
    let upCount = 0;
    let missingCount = 0;
    for (const node of view.all('node')) {
      const seen = this.#seen(node.id, nowMs);
      const deadlineMs = this.#deadlineMs(node.id, seen, periodMs, nowMs);
      const isJudged = node.status?.state !== NodeState.DOWN && seen.departedAtMs === undefined;
      if (isJudged) upCount++;
      if (isJudged && nowMs - lastSignMs(seen) >= MISSING_PERIODS * periodMs) missingCount++;
      if (isJudged && deadlineMs <= nowMs) {
        overdue.push({ node, deadlineMs, answers: answers(node.id) });
        continue;
      }
      const change = judge(node, seen, { deadlineMs, periodMs, nowMs });
      if (change !== undefined) changes.push(change);
      if (deadlineMs > nowMs && seen.departedAtMs === undefined) {
        nextCheckMs = Math.min(nextCheckMs, deadlineMs);
      }
    }
    const verdict = this.#verdicts.judge(overdue, { upCount, missingCount, periodMs, nowMs });
    for (const node of verdict.lost) {
      const { heard, grantedAtMs } = this.#seen(node.id, nowMs);
      changes.push(lost(node, nowMs - (heard?.atMs ?? grantedAtMs)));
    }
    nextCheckMs = Math.min(nextCheckMs, verdict.nextCheckMs);
    for (const nodeId of this.#nodes.keys()) {
      if (view.get('node', nodeId) === undefined) this.#nodes.delete(nodeId);
    }
    return { changes, nextCheckMs: Number.isFinite(nextCheckMs) ? nextCheckMs : undefined };
  }

  /** Store index that the node's kernel is known to be at; undefined when nothing was heard of it. */
  appliedRevision(nodeId: string): number | undefined {
    return this.#nodes.get(nodeId)?.heard?.session.appliedRevision;
  }

  /** What the node's data plane last failed at; empty: nothing that is known. */
  networkFault(nodeId: string): string {
    return this.#nodes.get(nodeId)?.heard?.session.networkFault ?? '';
  }

  /** What nodes use, by id: those that are heard and say it. */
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
    // Two managers name a node for a while, when it changed sides and its old stream is not known dead.
    if (known !== undefined && known.managerId !== managerId) {
      // A session counts for more than the word of a manager that has lost it, however new that is.
      if (session.vouched) return false;
      if (!known.session.vouched && atMs <= known.atMs) return false;
    }
    if (seen.departedAtMs !== undefined && atMs <= seen.departedAtMs) return false;
    seen.departedAtMs = undefined;
    if (atMs > seen.grantedAtMs) seen.isExcused = false;
    seen.heard = { atMs: Math.max(atMs, known?.atMs ?? atMs), managerId, session };
    seen.rhythm.heard(seen.heard.atMs, this.#periodMs);
    const { roundTripMs } = session;
    if (roundTripMs !== undefined) seen.slowLink = { roundTripMs, atMs };
    else if (atMs - (seen.slowLink?.atMs ?? atMs) > SLOW_LINK_KEPT_MS) seen.slowLink = undefined;
    seen.description = session.description ?? seen.description;
    if (node === undefined) return false;
    return (
      node.status?.state !== NodeState.READY ||
      node.status.address !== session.address ||
      session.description !== undefined
    );
  }

  #deadlineMs(nodeId: string, seen: Seen, periodMs: number, nowMs: number): number {
    const windowMs =
      seen.rhythm.patienceMs(MISSED_HEARTBEATS * periodMs, periodMs) +
      retransmissionMs(seen.slowLink?.roundTripMs, TOLERATED_LOSSES);
    const ownMs = lastSignMs(seen) + windowMs;
    if (seen.heard === undefined || seen.heard.managerId === nodeId) return ownMs;
    const digestAtMs = this.#digestAtMs.get(seen.heard.managerId) ?? nowMs;
    const digestAgeMs = nowMs - digestAtMs;
    if (digestAgeMs <= DIGEST_LATE_MS) return ownMs;
    if (digestAgeMs <= MANAGER_SILENT_MS)
      return Math.max(ownMs, digestAtMs + MANAGER_SILENT_MS + 1);
    return Math.max(ownMs, digestAtMs + windowMs + periodMs);
  }

  #seen(nodeId: string, nowMs: number): Seen {
    const present = this.#nodes.get(nodeId);
    if (present !== undefined) return present;
    const made: Seen = {
      grantedAtMs: nowMs,
      heard: undefined,
      departedAtMs: undefined,
      description: undefined,
      rhythm: new Rhythm(),
      slowLink: undefined,
      isExcused: false,
    };
    this.#nodes.set(nodeId, made);
    return made;
  }
}

function judge(
  node: Node,
  seen: Seen,
  at: { deadlineMs: number; periodMs: number; nowMs: number },
): NodeChange | undefined {
  const isDown = node.status?.state === NodeState.DOWN;
  if (seen.departedAtMs !== undefined) {
    return isDown ? undefined : down(node, 'the node said goodbye');
  }
  if (at.nowMs >= at.deadlineMs || seen.heard === undefined) return undefined;
  // A leader that has just begun gives every node time; that alone brings no node back to life.
  if (isDown && at.nowMs - seen.heard.atMs >= MISSED_HEARTBEATS * at.periodMs) return undefined;
  const address = seen.heard.session.address;
  const status: NodeStatus = { state: NodeState.READY, message: '', address };
  const isNews = seen.description !== undefined && !sameValue(seen.description, node.description);
  if (!isNews && sameValue(status, node.status)) return undefined;
  return { nodeId: node.id, status, description: isNews ? seen.description : undefined };
}

/** Silence counts from here on. */
function lastSignMs(seen: Seen): number {
  return Math.max(seen.grantedAtMs, seen.heard?.atMs ?? seen.grantedAtMs);
}

function lost(node: Node, silentMs: number): NodeChange {
  const name = node.description?.hostname || node.id;
  const heard = `not heard for ${Math.round(silentMs)} ms`;
  return down(node, `heartbeat failure for node ${name}: ${heard}`);
}

function down(node: Node, message: string): NodeChange {
  const address = node.status?.address ?? '';
  const status = { state: NodeState.DOWN, message, address };
  return { nodeId: node.id, status, description: undefined };
}
