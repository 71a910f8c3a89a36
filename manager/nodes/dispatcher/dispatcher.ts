import { within } from '../../../shared/async/within.ts';
import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { isShoalError, messageOf, NodeRemovedError, ShoalError } from '../../../shared/errors.ts';
import type {
  AgentMessage,
  CheckInRequest,
  CheckInResponse,
  LogSubscriptionChange,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type {
  AwaitAppliedRequest,
  AwaitAppliedResponse,
  LivenessDigest,
  LivenessResponse,
  SampleBatch,
  TaskStatusBatch,
} from '../../../shared/gen/shoal/v1/peer.ts';
import { newId } from '../../../shared/ids.ts';
import type { Log } from '../../../shared/log.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import type { Random } from '../../../shared/random.ts';
import { stallAwareClock } from '../../../shared/stall-aware-clock.ts';
import { keyOf } from '../../../shared/topics/keys.ts';
import { unreachable } from '../../../shared/unreachable.ts';
import { nodeVersionProblem, UPGRADE_NODE } from '../../../shared/upgrade-path.ts';
import { VERSION_GATES } from '../../../shared/version-gates/table.ts';
import {
  type AgentClusterInfo,
  affectsAgentClusterInfo,
  agentClusterInfo,
  sameForAgent,
  updateFor,
} from '../../model/nodes/agent-cluster-info.ts';
import { MISSED_HEARTBEATS } from '../../model/nodes/heartbeat.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import { unknownNode } from '../../model/nodes/unknown-node.ts';
import { unsupportedFeatureInUse } from '../../model/version-gates.ts';
import type { Consensus } from '../../raft/client/consensus.ts';
import type { ChangeBatch, WatchableStore } from '../../store/types.ts';
import { Admission } from './admission.ts';
import type { Connections } from './busy-agents.ts';
import { DrainRelease } from './drain-release.ts';
import { EAGER_MAX_NODES, FanOut } from './fan-out.ts';
import { Incarnations } from './incarnations.ts';
import { LivenessReport } from './liveness-report.ts';
import { SampleRelay } from './sample-relay.ts';
import { ServiceImageFeed } from './service-images.ts';
import { DispatcherSession } from './session.ts';
import { StatusRelay } from './status-relay.ts';

/** Connection to the current leader, which can be this manager. Every call has its own deadline. */
export interface LeaderLink {
  /** Resolves when the task statuses are committed. Retrying is safe, because task states only move forward. */
  reportTaskStatuses(batch: TaskStatusBatch, signal: AbortSignal): Promise<void>;
  reportLiveness(digest: LivenessDigest, signal: AbortSignal): Promise<LivenessResponse>;
  reportSamples(batch: SampleBatch, signal: AbortSignal): Promise<void>;
  /**
   * Resolves when all live nodes that use the networks have applied the store revision, or when the request times out.
   */
  awaitApplied(request: AwaitAppliedRequest, signal: AbortSignal): Promise<AwaitAppliedResponse>;
}

export type DispatcherDeps = Readonly<{
  /** Id of this manager's node. */
  nodeId: string;
  store: WatchableStore;
  consensus: Pick<Consensus, 'status' | 'readBarrier'>;
  leader: LeaderLink;
  /** Used to detect busy agents. If omitted, a busy agent is treated as lost. */
  connections?: Connections;
  /** Identifies the shoald process that is running on this host, even if it is still starting and has no session. */
  agentProcess?: () => string | undefined;
  clock: Clock;
  random: Random;
  log: Log;
}>;

/** After this long without a leader, the manager closes its sessions so that agents connect to another manager. */
export const LEADER_LEASE_MS = 3_000;
/** Minimum interval between checks of the sessions. A check runs when the leader lease could have expired. */
const SUPERVISE_MS = 500;
const HELLO_TIMEOUT_MS = 5_000;
const BARRIER_RETRY_MS = 200;
/** How long a new session waits for its node to be marked as up. The leader normally learns of it within 0.5 s. */
const UP_TIMEOUT_MS = 3_000;
/** A session is closed as abandoned after being silent for this multiple of the node-down timeout. */
const ABANDONED_WINDOWS = 3;

/**
 * Serves the agent sessions of this manager. Sends assignments from the local replica, and relays task statuses and
 * liveness to the leader. Each node has at most one session, and a new session closes the previous one.
 */
export class Dispatcher {
  readonly #deps: DispatcherDeps;
  readonly #fanOut: FanOut;
  readonly #images: ServiceImageFeed;
  readonly #relay: StatusRelay;
  readonly #samples: SampleRelay;
  readonly #sessions = new Map<string, DispatcherSession>();
  readonly #sessionListeners = new Set<(nodeId: string, isOpen: boolean) => void>();
  readonly #admission: Admission;
  readonly #incarnations: Incarnations;
  readonly #liveness: LivenessReport;
  readonly #drains: DrainRelease;
  readonly #unsubscribe: () => void;
  #facts: AgentClusterInfo;
  #leaderSeenMs: number;

  constructor(deps: DispatcherDeps) {
    this.#deps = deps;
    const { store, clock } = deps;
    this.#leaderSeenMs = stallAwareClock(clock).monotonicMs();
    this.#drains = new DrainRelease({
      hasSession: (nodeId) => this.#sessions.has(nodeId),
      changed: (nodeId, taskId) => this.#fanOut.touch(nodeId, keyOf.task(taskId)),
      nameOf: (nodeId) => store.get('node', nodeId)?.description?.hostname || nodeId,
      awaitApplied: (request, signal) => deps.leader.awaitApplied(request, signal),
      clock,
      log: deps.log,
    });
    this.#drains.resume(store);
    this.#fanOut = new FanOut({ store, clock, sessions: this.#sessions, drains: this.#drains });
    this.#images = new ServiceImageFeed(store);
    this.#admission = new Admission(clock);
    this.#incarnations = new Incarnations(store);
    this.#liveness = new LivenessReport({
      ...deps,
      admission: this.#admission,
      sessions: () => this.#sessions.values(),
      heartbeatPeriodMs: () => this.#facts.heartbeatPeriodMs,
      sessionOf: (nodeId) => this.#sessions.get(nodeId),
    });
    this.#facts = agentClusterInfo(store);
    this.#relay = new StatusRelay({
      view: store,
      barrier: (signal) => deps.consensus.readBarrier(signal),
      send: (batch, signal) => deps.leader.reportTaskStatuses(batch, signal),
      clock,
      random: deps.random,
      log: deps.log,
    });
    this.#samples = new SampleRelay({
      send: (batch, signal) => deps.leader.reportSamples(batch, signal),
      clock,
      log: deps.log,
    });
    this.#unsubscribe = store.onCommit((batch) => this.#committed(batch));
  }

  /**
   * Serves the session of an agent that the caller has authenticated. Consumes the incoming messages and yields the
   * encoded outgoing ones. `peer` is the remote address, or undefined for the local agent. If the session fails, throws
   * the error to send to the agent.
   */
  async *session(
    nodeId: string,
    requests: AsyncIterable<AgentMessage>,
    signal: AbortSignal,
    peer?: string,
  ): AsyncGenerator<Uint8Array> {
    if (!this.#hasLeader()) throw leaderless();
    await this.#requireNode(nodeId, signal);
    const session = this.#open(nodeId, peer);
    const onAbort = () => session.close();
    signal.addEventListener('abort', onAbort, { once: true });
    void this.#read(session, requests);
    void this.#feedWhenCurrent(session, signal);
    try {
      const heartbeatPeriodMs = () => this.#facts.heartbeatPeriodMs;
      yield* session.messages({ heartbeatPeriodMs });
    } finally {
      signal.removeEventListener('abort', onAbort);
      this.#ended(session);
    }
  }

  /** Handles a node's check-in, and returns information about its other incarnations. */
  checkIn(nodeId: string, request: CheckInRequest): Omit<CheckInResponse, 'callerAddress'> {
    const session = this.#sessions.get(nodeId);
    const bootId = session?.hello?.description?.incarnation?.bootId ?? request.bootId;
    const silentMs = stallAwareClock(this.#deps.clock).monotonicMs() - (session?.lastHeardMs ?? 0);
    const isAlive = silentMs < MISSED_HEARTBEATS * this.#facts.heartbeatPeriodMs;
    return {
      highest: this.#incarnations.checkIn(nodeId, request),
      rivalHeardMs:
        session && bootId !== request.bootId && isAlive
          ? Math.round(session.lastHeardMs)
          : undefined,
      hasLeader: this.#deps.consensus.status().leaderRaftId !== undefined,
    };
  }

  /** Records a new connection from the network. Many of them indicate that agents are trying to open sessions. */
  connectionAccepted(): void {
    this.#admission.arrived();
  }

  /** Sends a log subscription to the node's agent. Returns false if the node has no session on this manager. */
  sendLogs(nodeId: string, change: LogSubscriptionChange): boolean {
    const session = this.#sessions.get(nodeId);
    if (session?.hello === undefined) return false;
    session.sendLogs(change);
    return true;
  }

  /** Returns the ids of the nodes that have a session on this manager. */
  nodes(): readonly string[] {
    return [...this.#sessions.keys()];
  }

  /**
   * Calls the listener when a session opens (after its hello) and when it closes. Returns a function that unsubscribes.
   */
  onSession(listener: (nodeId: string, isOpen: boolean) => void): () => void {
    this.#sessionListeners.add(listener);
    return () => this.#sessionListeners.delete(listener);
  }

  /** Returns the nodes that receive the endpoints of any of the networks. */
  followers(networkIds: readonly string[]): ReadonlySet<string> {
    return this.#fanOut.followers(networkIds);
  }

  /** Runs the background loops until the signal aborts, and then closes all sessions. */
  async run(signal: AbortSignal): Promise<void> {
    try {
      await Promise.all([
        this.#relay.run(signal),
        this.#samples.run(signal),
        this.#liveness.run(signal),
        this.#superviseSessions(signal),
        this.#drains.run(signal),
      ]);
    } finally {
      this.#unsubscribe();
      this.#fanOut.close();
      this.#closeAll(
        new ShoalError('unavailable', 'this manager is shutting down: use another manager'),
      );
    }
  }

  // ---- Agent sessions: open one session and handle its messages ----

  /**
   * Throws if the node is not in the cluster. Catches up first, because that error makes the node leave permanently.
   */
  async #requireNode(nodeId: string, signal: AbortSignal): Promise<void> {
    const { store, consensus } = this.#deps;
    if (store.get('node', nodeId) === undefined) await consensus.readBarrier(signal);
    if (store.get('node', nodeId) === undefined) throw unknownNode(store, nodeId);
  }

  #open(nodeId: string, peer: string | undefined): DispatcherSession {
    const { clock, random, store, log } = this.#deps;
    const node = store.get('node', nodeId);
    if (node === undefined) throw unknownNode(store, nodeId);
    const session = new DispatcherSession({
      id: newId(random),
      nodeId,
      peer,
      clock,
      update: () => updateFor(store.get('node', nodeId) ?? node, this.#facts),
      leaderSilentMs: () => this.#liveness.leaderSilentMs(),
      toProbe: () => this.#liveness.toProbe(nodeId),
      nextImages: this.#images.reader(),
    });
    const replaced = this.#sessions.get(nodeId);
    replaced?.close(new ShoalError('cancelled', 'the node has opened another session'));
    this.#sessions.set(nodeId, session);
    log.debug('session opened', { nodeId, session: session.id });
    return session;
  }

  #ended(session: DispatcherSession): void {
    session.close();
    this.#relay.forget(session);
    this.#liveness.forget(session);
    if (this.#sessions.get(session.nodeId) !== session) return;
    this.#sessions.delete(session.nodeId);
    this.#liveness.ended(session);
    this.#deps.log.debug('session ended', { nodeId: session.nodeId, session: session.id });
    this.#notifySessionListeners(session.nodeId, false);
  }

  async #read(session: DispatcherSession, requests: AsyncIterable<AgentMessage>): Promise<void> {
    const clock = stallAwareClock(this.#deps.clock);
    const helloTimer = clock.after(HELLO_TIMEOUT_MS, () =>
      session.close(
        new ShoalError('deadline-exceeded', "timed out waiting for the agent's hello message"),
      ),
    );
    try {
      for await (const { message } of requests) {
        session.lastHeardMs = clock.monotonicMs();
        if (message === undefined) continue; // An unknown message type from a newer version still proves liveness.
        if (message.$case === 'hello') helloTimer.cancel();
        this.#received(session, message);
        if (session.isClosed) return;
      }
      session.close();
    } catch (error) {
      const known = isShoalError(error) ? error : undefined;
      session.close(known ?? new ShoalError('internal', messageOf(error), { cause: error }));
    } finally {
      helloTimer.cancel();
    }
  }

  /** Returns why a node cannot connect, if it lacks a feature that is in use and that all nodes must support. */
  #versionProblem(features: readonly string[] = []): string | undefined {
    const feature = unsupportedFeatureInUse(this.#deps.store, features, 'worker');
    if (feature === undefined) return undefined;
    const { title, since } = VERSION_GATES[feature];
    return `this cluster uses ${title}, for which Shoal ${since} is required: upgrade this node`;
  }

  #received(session: DispatcherSession, message: NonNullable<AgentMessage['message']>): void {
    if (session.hello === undefined && message.$case !== 'hello') {
      session.close(
        new ShoalError('failed-precondition', 'the first message of a session must be a hello'),
      );
      return;
    }
    switch (message.$case) {
      case 'hello': {
        const { description } = message.value;
        const tooOld = nodeVersionProblem(description);
        if (description !== undefined && tooOld !== undefined) {
          this.#liveness.refused(session.nodeId, description);
          // Agents of every release keep their containers and their identity after this code, and try again.
          session.close(new ShoalError('failed-precondition', `${tooOld}: ${UPGRADE_NODE}`));
          return;
        }
        const why = this.#versionProblem(description?.features);
        if (why !== undefined) {
          session.close(new ShoalError('failed-precondition', why));
          return;
        }
        if (
          this.#incarnations.isSuperseded(session.nodeId, message.value.description?.incarnation)
        ) {
          session.close(superseded());
          return;
        }
        session.requestTopics(message.value.topics);
        session.receiveHello(message.value.address, message.value.description);
        this.#notifySessionListeners(session.nodeId, true);
        this.#liveness.opened(session.nodeId);
        this.#liveness.reportSoon(session);
        return;
      }
      case 'heartbeat':
        // Report the node's applied revision promptly. The leader may be waiting for this node, because any manager may
        // be draining a task.
        if (session.beat(message.value) && this.#drains.isAnyDraining) {
          this.#liveness.reportSoon(session);
        }
        if (message.value.responding)
          this.#liveness.responded(session, message.value.responding.nodeIds);
        this.#liveness.beat();
        return;
      case 'report':
        this.#relay.add(session, message.value);
        return;
      case 'description':
        if (session.hello !== undefined) session.receiveHello(session.hello.address, message.value);
        this.#relay.recheck(session);
        this.#liveness.reportSoon(session);
        return;
      case 'samples':
        this.#samples.add(session.nodeId, message.value);
        return;
      case 'goodbye':
        this.#liveness.departed(session.nodeId);
        session.beginDeparture(isDown(this.#deps.store.get('node', session.nodeId)));
        return;
      default:
        unreachable(message);
    }
  }

  /**
   * Starts sending assignments once the replica is current, the node is marked as up and the session is admitted.
   *
   * The agent treats the complete set of assignments as authoritative. A set from a lagging replica would make the
   * agent stop valid tasks. A set that is built while the node is marked as down does not list the node's running tasks
   * as load balancer backends, so a service without other backends would refuse connections.
   */
  async #feedWhenCurrent(session: DispatcherSession, signal: AbortSignal): Promise<void> {
    const { consensus, store, clock } = this.#deps;
    while (!session.isClosed) {
      try {
        await consensus.readBarrier(signal);
        break;
      } catch (error) {
        if (signal.aborted) return;
        this.#deps.log.debug('failed to catch up with the leader, retrying', {
          error: messageOf(error),
        });
        await sleepOrAbort(clock, BARRIER_RETRY_MS, signal);
      }
    }
    const { nodeId } = session;
    if (isDown(store.get('node', nodeId))) await within(clock, UP_TIMEOUT_MS, session.up);
    await this.#admission.admit(session);
    if (session.isClosed) return;
    session.feed((topics) => this.#fanOut.openOutbox(nodeId, topics));
  }

  // ---- Session supervision: apply commits to all sessions and close those that must end ----

  #committed(batch: ChangeBatch): void {
    this.#fanOut.committed(batch);
    this.#drains.committed(batch, this.#deps.store);
    if (this.#images.committed(batch)) this.#flushImages();
    for (const change of batch.changes) {
      if (change.table !== 'node') continue;
      const session = this.#sessions.get(change.object.id);
      if (!isDown(change.object)) session?.isUp();
      if (session) this.#relay.recheck(session);
      this.#liveness.frozen(change.object.description?.frozenNodes?.nodeIds ?? []);
      if (change.action === 'remove') this.#incarnations.forget(change.object.id);
      const own = session?.hello?.description?.incarnation;
      if (change.action === 'remove') session?.close(new NodeRemovedError(change.object.id));
      else if (this.#incarnations.isSuperseded(change.object.id, own)) session?.close(superseded());
      else if (session?.isDeparting && isDown(change.object)) session.close();
      else if (!sameForAgent(change.previous, change.object)) session?.scheduleUpdate();
    }
    if (!affectsAgentClusterInfo(batch)) return;
    const facts = agentClusterInfo(this.#deps.store);
    if (sameValue(facts, this.#facts)) return;
    this.#facts = facts;
    for (const session of this.#sessions.values()) session.scheduleUpdate();
  }

  /** In a large cluster, only this manager's own agent receives the change before its next heartbeat. */
  #flushImages(): void {
    const { store, nodeId } = this.#deps;
    const nodeIds = store.count('node') <= EAGER_MAX_NODES ? this.#sessions.keys() : [nodeId];
    for (const id of nodeIds) this.#sessions.get(id)?.flushImages();
  }

  async #superviseSessions(signal: AbortSignal): Promise<void> {
    const { log } = this.#deps;
    const clock = stallAwareClock(this.#deps.clock);
    while (!signal.aborted) {
      const leaseMs = this.#leaderSeenMs + this.#leaderLeaseMs() - clock.monotonicMs();
      await sleepOrAbort(clock, Math.max(SUPERVISE_MS, leaseMs + 1), signal);
      if (!this.#hasLeader() && this.#sessions.size > 0) {
        log.warn('no leader: closing agent sessions', { sessions: this.#sessions.size });
        this.#closeAll(leaderless());
      }
      const silentMaxMs =
        ABANDONED_WINDOWS * MISSED_HEARTBEATS * Math.max(1_000, this.#facts.heartbeatPeriodMs);
      for (const session of this.#sessions.values()) {
        if (clock.monotonicMs() - session.lastHeardMs < silentMaxMs) continue;
        session.close(new ShoalError('deadline-exceeded', 'timed out waiting for a heartbeat'));
        this.#ended(session);
      }
    }
  }

  #hasLeader(): boolean {
    const { clock, consensus } = this.#deps;
    const nowMs = stallAwareClock(clock).monotonicMs();
    const status = consensus.status();
    const silentMs = status.isLeader ? 0 : clock.monotonicMs() - status.leaderHeardAtMs;
    this.#leaderSeenMs = Math.max(this.#leaderSeenMs, nowMs - silentMs);
    return nowMs - this.#leaderSeenMs <= this.#leaderLeaseMs();
  }

  /** A large cluster waits longer for an election, because reopening all sessions is expensive. */
  #leaderLeaseMs(): number {
    return LEADER_LEASE_MS + 2 * this.#facts.reconnectSpreadMs;
  }

  #closeAll(error: ShoalError): void {
    for (const session of [...this.#sessions.values()]) {
      session.close(error);
      this.#ended(session);
    }
  }

  #notifySessionListeners(nodeId: string, isOpen: boolean): void {
    for (const listener of this.#sessionListeners) listener(nodeId, isOpen);
  }
}

/** No other failure of a session has this code. */
function superseded(): ShoalError {
  return new ShoalError(
    'already-exists',
    "another server with this node's identity has taken its place",
  );
}

function leaderless(): ShoalError {
  return new ShoalError(
    'unavailable',
    'this manager has lost contact with the cluster leader: use another manager',
  );
}
