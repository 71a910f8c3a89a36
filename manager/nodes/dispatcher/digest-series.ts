// Short liveness digests. A manager with many sessions lists only those that changed or are late, and reports for all
// others with one summary. `SeriesWriter` runs on that manager, and `SeriesReader` on the leader.
import type { LivenessDigest, NodeSession } from '../../../shared/gen/shoal/v1/peer.ts';

/** Up to this number of sessions, every periodic digest lists all of them. */
const FULL_DIGEST_SESSIONS = 32;
/** Interval between digests that list all sessions. They refresh loads that changed too little to be listed. */
const SERIES_MS = 10_000;
/** A session that has been silent for more heartbeat periods than this is late. */
const LATE_PERIODS = 1.25;
/** Minimum change of a node's CPU or memory load for which its session is listed. */
const LOAD_STEP = 0.05;

export type SeriesContext = Readonly<{
  nowMs: number;
  periodMs: number;
  /** The manager's store index. */
  revision: number;
  /** Reports whether the node is marked as ready. The leader marks a node as ready only when a digest lists it. */
  isReady: (nodeId: string) => boolean;
}>;

/** A steady session as it was last listed. `isCurrent` is true if its node had applied all its assignments. */
type Listing = Readonly<{ listed: NodeSession; isCurrent: boolean }>;
/** `pass` identifies the last periodic digest for which the session was still open. */
type SteadySession = Listing & { heardAtMs: number; pass: number };

/** Removes the steady sessions from a manager's digests. */
export class SeriesWriter {
  readonly #steady = new Map<string, SteadySession>();
  #pass = 0;
  #sequence = 0;
  #startedAtMs = 0;
  #isContinued = false;

  /** Records whether the leader confirmed the last digest. Pass false if the call failed. */
  answered(continuesSeries: boolean): void {
    this.#isContinued = continuesSeries;
  }

  /** Returns the digest to send in place of a periodic digest that lists all sessions. */
  periodic(digest: LivenessDigest, context: SeriesContext): LivenessDigest {
    const { nowMs, periodMs, revision, isReady } = context;
    const isSmall = digest.sessions.length <= FULL_DIGEST_SESSIONS;
    const isStart = isSmall || !this.#isContinued || nowMs - this.#startedAtMs >= SERIES_MS;
    if (isStart) this.#startedAtMs = nowMs;
    const pass = ++this.#pass;
    const sessions: NodeSession[] = [];
    let silentMs = 0;
    for (const session of digest.sessions) {
      const { nodeId } = session;
      const isOnTime =
        !session.vouched && !session.probing && session.silentMs <= LATE_PERIODS * periodMs;
      if (isSmall || !isOnTime || !isReady(nodeId)) {
        this.#steady.delete(nodeId);
        sessions.push(session);
        continue;
      }
      silentMs = Math.max(silentMs, session.silentMs);
      const heardAtMs = nowMs - session.silentMs;
      const isCurrent = session.appliedRevision === revision;
      const known = isStart ? undefined : this.#steady.get(nodeId);
      if (known !== undefined && !hasChanged(known, session, isCurrent)) {
        known.heardAtMs = heardAtMs;
        known.pass = pass;
        continue;
      }
      this.#steady.set(nodeId, { listed: session, isCurrent, heardAtMs, pass });
      sessions.push({ ...session, steady: true });
    }
    for (const nodeId of digest.departed) {
      if (this.#steady.get(nodeId)?.pass !== pass) this.#steady.delete(nodeId);
    }
    sessions.push(...this.#endedSessions(nowMs));
    if (isSmall) return { ...digest, sessions };
    this.#sequence = isStart ? 0 : this.#sequence + 1;
    const steady = { silentMs, appliedRevision: revision };
    return { ...digest, sessions, series: { sequence: this.#sequence, steady } };
  }

  /** Returns the digest to send in place of one that lists only changed sessions. */
  partial(digest: LivenessDigest): LivenessDigest {
    for (const nodeId of digest.departed) this.#steady.delete(nodeId);
    for (const { nodeId } of digest.sessions) this.#steady.delete(nodeId);
    return this.#isContinued ? { ...digest, series: { sequence: ++this.#sequence } } : digest;
  }

  /** Lists the steady sessions that have ended a last time, so that the leader stops applying the summary to them. */
  #endedSessions(nowMs: number): NodeSession[] {
    const ended: NodeSession[] = [];
    for (const { listed, heardAtMs, pass } of this.#steady.values()) {
      if (pass === this.#pass) continue;
      this.#steady.delete(listed.nodeId);
      ended.push({ ...listed, description: undefined, silentMs: Math.round(nowMs - heardAtMs) });
    }
    return ended;
  }
}

function hasChanged(known: Listing, session: NodeSession, isCurrent: boolean): boolean {
  const { listed } = known;
  if (isCurrent !== known.isCurrent) return true;
  if (!isCurrent && session.appliedRevision !== listed.appliedRevision) return true;
  const loadChange = (key: 'cpu' | 'memory' | 'containersCpu') =>
    Math.abs((listed.load?.[key] ?? -1) - (session.load?.[key] ?? -1));
  return (
    session.description !== undefined ||
    session.address !== listed.address ||
    session.networkFault !== listed.networkFault ||
    (session.roundTripMs === undefined) !== (listed.roundTripMs === undefined) ||
    Math.max(loadChange('cpu'), loadChange('memory'), loadChange('containersCpu')) >= LOAD_STEP
  );
}

/** The state of a manager's steady sessions, as of its last periodic digest. */
export type SteadySummary = Readonly<{
  arrivedAtMs: number;
  /** Every steady agent has sent a message at or after this time. */
  heardAtMs: number;
  appliedRevision: number;
}>;

/** Tracks the steady sessions of one manager. The cost of a digest depends only on the sessions that it lists. */
export class SeriesReader {
  summary: SteadySummary = { arrivedAtMs: 0, heardAtMs: 0, appliedRevision: 0 };
  /** The steady sessions by node id. */
  readonly sessions = new Map<string, Listing>();
  #nextSequence: number | undefined;

  /** Whether every digest of the current series has arrived, in order. */
  get isIntact(): boolean {
    return this.#nextSequence !== undefined;
  }

  /** Reports whether the digest continues the series. If it does not, `read` forgets all steady sessions. */
  isContinuedBy({ series }: LivenessDigest): boolean {
    return this.isIntact && series?.sequence === this.#nextSequence;
  }

  read(digest: LivenessDigest, nowMs: number): void {
    const { series } = digest;
    if (!this.isContinuedBy(digest)) {
      this.sessions.clear();
      this.#nextSequence = series?.sequence === 0 ? 0 : undefined;
    }
    if (series === undefined || this.#nextSequence === undefined) return;
    this.#nextSequence++;
    for (const nodeId of digest.departed) this.sessions.delete(nodeId);
    for (const session of digest.sessions) {
      const isCurrent = session.appliedRevision === series.steady?.appliedRevision;
      if (session.steady) this.sessions.set(session.nodeId, { listed: session, isCurrent });
      else this.sessions.delete(session.nodeId);
    }
    if (series.steady === undefined) return;
    const { silentMs, appliedRevision } = series.steady;
    this.summary = { arrivedAtMs: nowMs, heardAtMs: nowMs - silentMs, appliedRevision };
  }
}
