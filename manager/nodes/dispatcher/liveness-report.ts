import { type Clock, sleepOrAbort, type Timer } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { ReportAck } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { type NodeDescription, NodeState } from '../../../shared/gen/shoal/v1/objects.ts';
import type {
  LivenessDigest,
  LivenessResponse,
  NodeSession,
} from '../../../shared/gen/shoal/v1/peer.ts';
import type { Log } from '../../../shared/log.ts';
import { RoundTrip } from '../../../shared/net/round-trip.ts';
import { stallAwareClock } from '../../../shared/stall-aware-clock.ts';
import { WakeSignal } from '../../model/loop/wake-signal.ts';
import type { Consensus } from '../../raft/client/consensus.ts';
import type { ReadView } from '../../store/types.ts';
import { BusyAgents, type Connections, frozenNodes } from './busy-agents.ts';
import { SeriesWriter } from './digest-series.ts';
import { LocalAgent } from './local-agent.ts';
import { MissingAgents } from './missing-agents.ts';
import type { DispatcherSession } from './session.ts';
import { ThreadLag } from './thread-lag.ts';

/**
 * Minimum interval between periodic liveness digests to the leader. An incoming heartbeat triggers the digest, which saves
 * a separate timer wake-up and reports the sending node without delay.
 */
const DIGEST_PERIOD_MS = 500;
/**
 * Maximum interval between liveness digests to the leader if the only session is the local agent's. It is just over the
 * 1 s heartbeat period.
 */
const SINGLE_NODE_PERIOD_MS = 1_100;
/** Minimum interval between digests that report changed sessions, so that several changes share one digest. */
const DIGEST_SOON_MS = 20;
/** Replaces `DIGEST_SOON_MS` during a surge of sessions, because each such digest causes a Raft entry. */
const DIGEST_SURGE_MS = 100;
const DIGEST_RETRY_MS = 100;

export type LivenessReportDeps = Readonly<{
  /** Id of this manager's node. */
  nodeId: string;
  store: Pick<ReadView, 'index' | 'get' | 'byKey'>;
  consensus: Pick<Consensus, 'status'>;
  leader: Readonly<{
    reportLiveness(digest: LivenessDigest, signal: AbortSignal): Promise<LivenessResponse>;
  }>;
  admission: Readonly<{ isSurging: boolean }>;
  sessions: () => Iterable<DispatcherSession>;
  sessionOf: (nodeId: string) => DispatcherSession | undefined;
  connections?: Connections;
  agentProcess?: () => string | undefined;
  heartbeatPeriodMs: () => number;
  clock: Clock;
  log: Log;
}>;

type DescribedTo = Readonly<{ leader: string; description: unknown }>;

/** Sends the leader periodic digests that list the nodes with a session on this manager, and their state. */
export class LivenessReport {
  readonly #deps: LivenessReportDeps;
  readonly #wakeup = new WakeSignal();
  readonly #busy: BusyAgents | undefined;
  /** Nodes whose agent announced its shutdown with a goodbye message that has not been reported to the leader yet. */
  readonly #departed = new Set<string>();
  /** The descriptions of the nodes that were refused as too old, and have not been reported to the leader yet. */
  readonly #refused = new Map<string, NodeDescription>();
  /** Sessions with changes to report before the next periodic digest. */
  readonly #changedSessions = new Set<DispatcherSession>();
  /** The node description that the current leader has already received, by session. */
  readonly #described = new WeakMap<DispatcherSession, DescribedTo>();
  readonly #toLeader = new RoundTrip();
  readonly #series = new SeriesWriter();
  readonly #lag: ThreadLag;
  readonly #localAgent: LocalAgent;
  readonly #missing = new MissingAgents();
  /** The nodes that the leader wants to have probed because their heartbeats are late. */
  #late: LivenessResponse['late'];
  #allAtMs = 0;
  /** Send time of the last periodic digest that the leader accepted. */
  #reportedAtMs = 0;
  #isAllDue = false;
  /** Timer for the next periodic liveness digest. It is set if an agent's heartbeat arrived too early to trigger one. */
  #behind: Timer | undefined;

  constructor(deps: LivenessReportDeps) {
    this.#deps = deps;
    this.#lag = new ThreadLag(deps.clock);
    this.#localAgent = new LocalAgent(() => deps.agentProcess?.());
    this.#busy = deps.connections && new BusyAgents(stallAwareClock(deps.clock), deps.connections);
  }

  leaderSilentMs(): number {
    return Math.round(this.#deps.clock.monotonicMs() - this.#reportedAtMs);
  }

  reportSoon(session: DispatcherSession): void {
    this.#changedSessions.add(session);
    this.#wakeup.notify();
  }

  /** Handles an agent's heartbeat by sending or scheduling a periodic liveness digest to the leader. */
  beat(): void {
    const { clock } = this.#deps;
    const waitMs = this.#allAtMs - clock.monotonicMs();
    if (waitMs <= 0) this.#reportAll();
    else this.#behind ??= this.#lag.after(waitMs, () => this.#reportAll());
  }

  #reportAll(): void {
    this.#behind?.cancel();
    this.#behind = undefined;
    this.#isAllDue = true;
    this.#wakeup.notify();
  }

  /** Records that the node's agent has announced its shutdown with a goodbye message. */
  departed(nodeId: string): void {
    this.#departed.add(nodeId);
    this.#wakeup.notify();
  }

  /** Records that a node's session was refused because of the version in its description. */
  refused(nodeId: string, description: NodeDescription): void {
    this.#refused.set(nodeId, description);
  }

  forget(session: DispatcherSession): void {
    this.#changedSessions.delete(session);
  }

  /** Handles the end of a session that no newer session of the same node has replaced. */
  ended(session: DispatcherSession): void {
    const { nodeId, sessionOf, clock } = this.#deps;
    if (!session.hello) return;
    if (session.nodeId === nodeId) {
      this.#localAgent.disconnected(clock.monotonicMs(), session.isDeparting);
    } else if (!session.isDeparting) {
      this.#missing.disconnected(session.nodeId, clock.monotonicMs());
      sessionOf(nodeId)?.ask();
    }
  }

  opened(nodeId: string): void {
    this.#refused.delete(nodeId);
    this.#missing.connected(nodeId);
  }

  /** Returns the nodes whose hosts the agent of `nodeId` should probe. */
  toProbe(nodeId: string): Pick<ReportAck, 'missing' | 'late'> {
    if (nodeId !== this.#deps.nodeId) return {};
    const nodeIds = this.#missing.toProbe(this.#deps.clock.monotonicMs());
    return { missing: nodeIds.length > 0 ? { nodeIds } : undefined, late: this.#late };
  }

  /** Handles a stored description with frozen nodes. The leader learns at once that their TCP probes no longer count. */
  frozen(nodeIds: readonly string[]): void {
    for (const nodeId of nodeIds) {
      const session = this.#deps.sessionOf(nodeId);
      if (session !== undefined) this.reportSoon(session);
    }
  }

  /** Records the hosts that have answered the probes of a session's agent. */
  responded(session: DispatcherSession, nodeIds: readonly string[]): void {
    if (session.nodeId !== this.#deps.nodeId) return;
    for (const nodeId of nodeIds) this.#missing.answered(nodeId, this.#deps.clock.monotonicMs());
    this.#wakeup.notify();
  }

  /** Sends digests to the leader until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, admission, log } = this.#deps;
    let latestMs = clock.monotonicMs() + this.#periodMs();
    let partialAtMs = Number.NEGATIVE_INFINITY;
    while (!signal.aborted) {
      const waitMs = Math.max(0, latestMs - clock.monotonicMs());
      const timer = this.#lag.after(waitMs, () => this.#reportAll());
      await this.#wakeup.wait(signal);
      timer.cancel();
      const gapMs = admission.isSurging ? DIGEST_SURGE_MS : DIGEST_SOON_MS;
      const pauseMs = this.#isAllDue ? 0 : partialAtMs + gapMs - clock.monotonicMs();
      if (pauseMs > 0) await sleepOrAbort(clock, pauseMs, signal);
      if (signal.aborted) break;
      this.#wakeup.clear();
      const isAll = this.#isAllDue;
      this.#isAllDue = false;
      if (!isAll) partialAtMs = clock.monotonicMs();
      try {
        await this.#send(isAll, signal);
        if (!isAll) continue;
        this.#allAtMs = clock.monotonicMs() + DIGEST_PERIOD_MS;
        latestMs = clock.monotonicMs() + this.#periodMs();
      } catch (error) {
        this.#series.answered(false);
        this.#late = undefined;
        latestMs = clock.monotonicMs() + DIGEST_RETRY_MS;
        log.debug('failed to report node liveness to the leader', { error: messageOf(error) });
      }
    }
    this.#behind?.cancel();
    this.#lag.stop();
  }

  /** Sends one digest. It must wait for nothing but the leader, which treats a manager without digests as lost. */
  async #send(isAll: boolean, signal: AbortSignal): Promise<void> {
    const { clock, leader, sessions, sessionOf, nodeId } = this.#deps;
    if (isAll) {
      this.#lag.sample();
      void this.#checkSilentAgents();
    }
    const { digest, told } = this.#digest(isAll ? sessions() : this.#changedSessions);
    this.#changedSessions.clear();
    const sent = isAll ? this.#shortened(digest) : this.#series.partial(digest);
    const sentAtMs = clock.monotonicMs();
    const { continuesSeries = false, missing, late } = await leader.reportLiveness(sent, signal);
    const hasNewLate = late?.nodeIds.some((id) => !this.#late?.nodeIds.includes(id));
    this.#late = late;
    if (this.#missing.setManagers(missing?.nodeIds ?? []) || hasNewLate) sessionOf(nodeId)?.ask();
    this.#toLeader.add(clock.monotonicMs() - sentAtMs);
    this.#series.answered(continuesSeries);
    told();
    // A leader that has lost the series learns nothing about the omitted sessions.
    if (isAll && (continuesSeries || !sent.series?.sequence)) this.#reportedAtMs = sentAtMs;
  }

  #shortened(digest: LivenessDigest): LivenessDigest {
    const { store, clock, heartbeatPeriodMs } = this.#deps;
    return this.#series.periodic(digest, {
      nowMs: stallAwareClock(clock).monotonicMs(),
      periodMs: heartbeatPeriodMs(),
      revision: store.index,
      isReady: (nodeId) => store.get('node', nodeId)?.status?.state === NodeState.READY,
    });
  }

  #periodMs(): number {
    const { nodeId, sessions } = this.#deps;
    for (const session of sessions()) if (session.nodeId !== nodeId) return DIGEST_PERIOD_MS;
    return SINGLE_NODE_PERIOD_MS;
  }

  async #checkSilentAgents(): Promise<void> {
    const { sessions, heartbeatPeriodMs, clock } = this.#deps;
    const nowMs = stallAwareClock(clock).monotonicMs();
    const silentMs = (session: DispatcherSession) => nowMs - session.lastHeardMs;
    const probed = await this.#busy?.look(sessions(), silentMs, heartbeatPeriodMs());
    for (const session of probed ?? []) this.reportSoon(session);
  }

  #digest(of: Iterable<DispatcherSession>): { digest: LivenessDigest; told: () => void } {
    const { store, consensus, nodeId, admission, clock } = this.#deps;
    const nowMs = stallAwareClock(clock).monotonicMs();
    const toLeaderMs = this.#toLeader.slowMs ?? 0;
    const { term, leaderRaftId } = consensus.status();
    const leader = `${term}/${leaderRaftId ?? ''}`;
    const departed = [...this.#departed];
    const refused = [...this.#refused];
    const frozen = frozenNodes(store);
    const sessions: NodeSession[] = [];
    const descriptions: [DispatcherSession, DescribedTo][] = [];
    for (const session of of) {
      if (session.hello === undefined || session.isClosed || session.isDeparting) continue;
      const { address, description } = session.hello;
      const known = this.#described.get(session);
      const hasChanged = known?.leader !== leader || known.description !== description;
      if (hasChanged) descriptions.push([session, { leader, description }]);
      const busy = frozen.has(session.nodeId) ? undefined : this.#busy;
      const probing = busy?.isProbing(session) || undefined;
      sessions.push({
        nodeId: session.nodeId,
        address,
        description: hasChanged ? description : undefined,
        silentMs: Math.round(
          Math.min(
            nowMs - session.lastHeardMs,
            busy?.silentMs(session) ?? Number.POSITIVE_INFINITY,
          ),
        ),
        appliedRevision: session.appliedRevision(store.index),
        vouched: false,
        probing,
        ...(probing && session.hasResponder && { hasResponder: true }),
        networkFault: session.networkFault,
        load: session.load,
        roundTripMs: Math.max(session.roundTripMs ?? 0, toLeaderMs) || undefined,
      });
    }
    sessions.push(...this.#restartingAgents());
    const told = () => {
      for (const id of departed) this.#departed.delete(id);
      for (const [id] of refused) this.#refused.delete(id);
      for (const [session, to] of descriptions) this.#described.set(session, to);
    };
    const digest: LivenessDigest = { managerId: nodeId, sessions, departed };
    if (refused.length > 0) digest.refused = { descriptions: Object.fromEntries(refused) };
    const lagMs = Math.round(this.#lag.lagMs);
    if (lagMs > 0) digest.lagMs = lagMs;
    if (admission.isSurging) digest.surging = true;
    return { digest, told };
  }

  /** Returns the reports that keep nodes up while their agents restart. */
  #restartingAgents(): NodeSession[] {
    const { nodeId: own, sessionOf, store, clock } = this.#deps;
    const silences = this.#missing.silences(clock.monotonicMs());
    if (!sessionOf(own) && this.#localAgent.isRestarting(clock.monotonicMs()))
      silences.push([own, 0]);
    return silences.flatMap(([nodeId, silentMs]) => {
      const status = store.get('node', nodeId)?.status;
      if (status?.state !== NodeState.READY) return [];
      const vouched = { silentMs, appliedRevision: 0, vouched: true };
      return { nodeId, address: status.address, description: undefined, ...vouched };
    });
  }
}
