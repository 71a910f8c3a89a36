import type { Clock } from '../../../shared/clock.ts';
import { messageOf, NotLeaderError } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import type { Random } from '../../../shared/random.ts';
import { EMPTY_CONF } from '../core/conf-change.ts';
import { RaftCore } from '../core/core.ts';
import { LostEntriesError } from '../core/invariant.ts';
import { MemoryLog } from '../core/memory-log.ts';
import type { Entry, Message, RaftId, Ready, SnapshotRequest } from '../core/types.ts';
import { deferLateTimers } from './defer-late-timers.ts';
import { LeaderHealthCheck } from './leader-health.ts';
import { MemberRegistry } from './members.ts';
import { NodeAdmin } from './node-admin.ts';
import { NodeApplying } from './node-applying.ts';
import { NodeInbox } from './node-inbox.ts';
import { NodeOutbox } from './node-outbox.ts';
import { NodePeers } from './node-peers.ts';
import { NodeProposals } from './node-proposals.ts';
import { NodeSender } from './node-sender.ts';
import { NodeSnapshots } from './node-snapshots.ts';
import {
  type NodeConfig,
  optionsOf,
  prepare,
  recordLostEntries,
  recordRemoval,
} from './node-start.ts';
import { hasStatusChanged, statusOf } from './node-status.ts';
import { persistReady } from './persist.ts';
import type { NodeStorage, PeerTransport, Pulse, SnapshotSink } from './ports.ts';
import {
  type FromNode,
  type NodeStatus,
  type PlainError,
  type ToNode,
  toPlain,
} from './protocol.ts';
import { TickTimer } from './tick-timer.ts';
import { TurnScheduler } from './turn-scheduler.ts';

export type NodePorts = Readonly<{
  storage: NodeStorage;
  transport: PeerTransport;
  clock: Clock;
  random: Random;
  log: Log;
  /** Runs `fn` after pending input has been read, so that all of the input forms one batch. */
  defer: (fn: () => void) => void;
  post: (batch: readonly FromNode[]) => void;
  pulse: Pulse;
}>;

/** Interval at which the status is checked for changes. Important changes are sent immediately. */
const STATUS_TICKS = 3;
/**
 * Runs one Raft member by driving the core, the storage and the transport. Each turn combines all pending input
 * (proposals, messages and ticks) into one append, one sync, one message per member and one batch for the state
 * machine.
 */
export class RaftNode {
  readonly #config: NodeConfig;
  readonly #ports: NodePorts;
  readonly #id: RaftId;
  readonly #view: MemoryLog;
  readonly #raft: RaftCore;
  readonly #members = new MemberRegistry();
  readonly #peers: NodePeers;
  readonly #sender: NodeSender;
  readonly #applying: NodeApplying;
  readonly #health: LeaderHealthCheck;
  readonly #inbox: NodeInbox;
  readonly #ticking: TickTimer;
  readonly #turns: TurnScheduler;
  readonly #proposals: NodeProposals;
  readonly #admin: NodeAdmin;
  readonly #snapshots: NodeSnapshots;
  readonly #outbox: NodeOutbox;
  #ticks = 0;
  #removed = false;
  #leaderFromIndex: number | undefined;
  #statusDue = true;
  #reportedStatus: NodeStatus | undefined;
  /** The `Ready` that could not be written because the disk is full. The node is paused while this is set. */
  #parked: Ready | undefined;

  /** Loads the log. Throws `failed-precondition` if it is corrupt or belongs to another member. */
  constructor(config: NodeConfig, ports: NodePorts) {
    this.#config = config;
    this.#ports = ports;
    const { storage, transport, clock, random } = ports;
    const { electionTicks, heartbeatTicks, tickMs } = config.timing;
    this.#outbox = new NodeOutbox({
      clock,
      post: ports.post,
      isLeader: () => this.#leaderFromIndex !== undefined,
    });
    const loaded = prepare(config, storage);
    this.#id = loaded.id;
    this.#view = new MemoryLog(loaded.state);
    const { snapshot, hardState, entries } = loaded.state;
    this.#raft = new RaftCore({
      options: optionsOf(config, this.#id),
      random,
      log: this.#view,
      hardState,
      confState: snapshot?.confState ?? EMPTY_CONF,
      applied: snapshot?.index ?? 0,
    });
    this.#peers = new NodePeers({
      id: this.#id,
      raft: this.#raft,
      view: this.#view,
      registry: this.#members,
      transport,
      joinedWith: loaded.directory.members,
      // An idle member answers only every second heartbeat.
      activeTicks: electionTicks + heartbeatTicks,
    });
    this.#proposals = new NodeProposals({
      raft: this.#raft,
      post: (event) => this.#post(event),
      notLeader: () => this.#notLeader(),
    });
    this.#admin = new NodeAdmin({
      raft: this.#raft,
      registry: this.#members,
      post: (event) => this.#post(event),
      notLeader: () => this.#notLeader(),
      isActive: (id) => this.#peers.isActive(id),
      electionTicks,
    });
    this.#snapshots = new NodeSnapshots(
      {
        storage,
        view: this.#view,
        registry: this.#members,
        neededFrom: () => this.#peers.neededFrom(),
        ask: () => this.#post({ kind: 'take-snapshot' }),
        fatal: (error) => this.#fail(error),
      },
      config.compaction,
    );
    this.#applying = new NodeApplying({
      storage,
      registry: this.#members,
      proposals: this.#proposals,
      snapshots: this.#snapshots,
      post: (event) => this.#post(event),
      applyChange: (entry) => this.#applyChange(entry),
    });
    this.#sender = new NodeSender({
      clock,
      transport,
      storage,
      heartbeatMs: heartbeatTicks * tickMs,
      confState: () => this.#members.confState,
      snapshotEnded: (to, ok) => this.#turns.guard(() => this.#raft.reportSnapshot(to, ok)),
      snapshotDamaged: ({ index }) => this.#turns.guard(() => this.#snapshots.renew(index)),
      // A newer snapshot has replaced the one to send, so report a failed transfer. The next heartbeat reply then
      // triggers sending the newer snapshot.
      snapshotGone: (to) =>
        ports.defer(() => this.#turns.guard(() => this.#raft.reportSnapshot(to, false))),
    });
    this.#health = new LeaderHealthCheck(electionTicks);
    this.#inbox = new NodeInbox({
      raft: this.#raft,
      storage,
      transport: ports.transport,
      proposals: this.#proposals,
      admin: this.#admin,
      snapshots: this.#snapshots,
      applying: this.#applying,
      isParked: () => this.#parked !== undefined,
      post: (event) => this.#post(event),
      close: () => void this.close().then(() => ports.post([{ kind: 'closed' }])),
    });
    this.#ticking = new TickTimer(deferLateTimers(clock, ports.defer), tickMs, heartbeatTicks, {
      tick: () => this.#turns.guard(() => this.#tick()),
      stalled: () => this.#raft.stalled(),
      dueTick: () => {
        const isWaiting = this.#parked !== undefined || this.#admin.isWaiting;
        return isWaiting ? 1 : this.#raft.dueTick();
      },
    });
    this.#turns = new TurnScheduler({
      defer: ports.defer,
      enter: () => this.#ticking.catchUp(),
      turn: () => this.#turn(),
      fail: (error) => this.#fail(error),
    });
    if (snapshot === undefined) this.#members.reset(0, EMPTY_CONF, loaded.directory);
    else this.#applying.restore(snapshot);
    // Post `started` only after the snapshot is restored, so that a failed restore fails the start.
    this.#post({ kind: 'started', raftId: this.#id });
    this.#applying.acknowledge(snapshot?.index ?? 0);
    this.#peers.link(entries);
  }

  get raftId(): RaftId {
    return this.#id;
  }

  start(): void {
    const { transport } = this.#ports;
    transport.start(this.#id, {
      message: (message) => this.#step(message),
      unreachable: (id) => this.#turns.guard(() => this.#raft.reportUnreachable(id)),
      reachable: (id) => this.#turns.guard(() => this.#raft.reportReachable(id)),
      snapshotSent: (id, ok) => this.#sender.snapshotSent(id, ok),
      receiveSnapshot: (message) => this.#receiveSnapshot(message),
      removed: () =>
        this.#turns.guard(() => this.#becomeRemoved('another member reported the removal')),
      wasRemoved: (id) => this.#members.wasRemoved(id),
    });
    this.#ticking.start();
    const { voters } = this.#raft.status().confState;
    // The only voter does not need to wait for an election timeout.
    if (voters.length === 1 && voters[0] === this.#id) this.#raft.campaign();
    this.#turns.schedule();
  }

  /** Processes a batch of messages from the state machine's thread. */
  take(batch: readonly ToNode[]): void {
    this.#turns.guard(() => {
      for (const message of batch) this.#inbox.take(message);
    });
  }

  close(): Promise<void> {
    if (this.#turns.stopped) return Promise.resolve();
    this.#turns.stop();
    this.#ticking.stop();
    this.#sender.stop();
    this.#snapshots.close();
    this.#proposals.close();
    this.#ports.storage.close();
    this.#outbox.flush();
    return this.#ports.transport.close();
  }

  // ---- Inputs: peer messages, incoming snapshots and ticks ----

  #step(message: Message): void {
    this.#peers.heard(message);
    if (this.#parked !== undefined) return; // while the disk is full, treat the message as lost
    if (message.type === 'heartbeat-reply') this.#sender.heartbeatReplied(message);
    this.#turns.guard(() => {
      try {
        this.#raft.step(message);
      } catch (error) {
        if (error instanceof LostEntriesError)
          recordLostEntries(this.#ports.storage, this.#raft.status().confState);
        throw error;
      }
    });
  }

  #receiveSnapshot(message: SnapshotRequest): SnapshotSink {
    return this.#ports.storage.beginSnapshot(message.snapshot);
  }

  #tick(): void {
    this.#ticks++;
    this.#peers.tick();
    if (this.#ports.storage.idle()) this.#snapshots.replaceAll();
    if (this.#parked !== undefined) {
      this.#retryParked(this.#parked);
      return;
    }
    this.#raft.tick();
    this.#admin.tick();
    if (this.#ticks % STATUS_TICKS === 0) this.#statusDue = true;
    this.#checkHealth();
  }

  /** Transfers leadership if this leader is unable to serve requests. */
  #checkHealth(): void {
    const { handedOut, applied, restored } = this.#applying;
    const leads = this.#leaderFromIndex !== undefined;
    const diskFull = this.#ports.storage.full;
    const why = this.#health.tick({ leads, diskFull, handedOut, applied, restored });
    if (why === undefined) return;
    this.#ports.log.error(`${why}: transferring leadership`, { handedOut, applied });
    this.#admin.transfer(0, undefined);
  }

  // ---- Processing: persist each `Ready`, send its messages and deliver its committed entries ----

  #turn(): void {
    while (this.#parked === undefined && this.#raft.hasReady()) {
      const ready = this.#raft.ready();
      this.#sender.send(ready.messages);
      this.#handOutEarly(ready);
      if (persistReady(ready, this.#ports.storage, this.#applying)) this.#processReady(ready);
      else this.#park(ready);
    }
    if (this.#statusDue) {
      this.#statusDue = false;
      const status = statusOf({
        raft: this.#raft.status(),
        registry: this.#members,
        isActive: (id) => this.#peers.isActive(id),
        leaderFromIndex: this.#leaderFromIndex,
        tickMs: this.#config.timing.tickMs,
        removed: this.#removed,
        parked: this.#parked !== undefined,
      });
      if (status.leaderSilentMs !== undefined) this.#ports.pulse.heard(status.leaderSilentMs);
      if (hasStatusChanged(status, this.#reportedStatus)) {
        this.#reportedStatus = status;
        this.#post({ kind: 'status', status });
      }
    }
    this.#outbox.release();
    this.#ticking.settle();
  }

  /**
   * Delivers committed entries before the sync, so that applying them overlaps with the disk write. They are already
   * durable. Batches with a membership change, role change or snapshot keep the normal order.
   */
  #handOutEarly({ softState, snapshot, entries, committedEntries }: Ready): void {
    if (entries.length === 0 || committedEntries.length === 0) return;
    if (softState !== undefined || snapshot !== undefined) return;
    if (committedEntries.some(({ type }) => type === 'conf-change')) return;
    this.#applying.handOut(committedEntries);
    this.#outbox.release();
  }

  /**
   * Pauses the node while the disk is full. As in a suspended process, it handles no messages and no ticks, which Raft
   * tolerates. The other members elect a new leader.
   */
  #park(ready: Ready): void {
    this.#parked = ready;
    this.#statusDue = true;
    this.#ports.log.error('the disk is full: this manager has suspended Raft until space is freed');
    this.#proposals.close();
  }

  #retryParked(ready: Ready): void {
    if (!persistReady(ready, this.#ports.storage, this.#applying)) return;
    this.#parked = undefined;
    // Time passed without ticks, so another member may be the leader by now.
    this.#raft.stalled();
    this.#ports.log.info('disk space is available again: resuming Raft');
    this.#processReady(ready);
    this.#statusDue = true;
  }

  /** Completes a `Ready` after it has been persisted. Raft's safety depends on this order (see `Ready`). */
  #processReady(ready: Ready): void {
    const { snapshot, entries } = ready;
    if (snapshot !== undefined) this.#view.install(snapshot);
    this.#view.append(entries);
    if (entries.some(({ type }) => type === 'conf-change')) {
      this.#peers.update();
    }
    this.#sender.send(ready.messagesAfterSync);
    this.#raft.advance();
    if (snapshot !== undefined) {
      this.#applying.restore(snapshot);
      this.#statusDue = true;
      this.#peers.update();
    }
    if (ready.softState !== undefined) this.#trackRole(ready, entries);
    this.#applying.handOut(ready.committedEntries);
    if (ready.softState !== undefined) {
      this.#proposals.roleChanged();
      this.#admin.roleChanged();
    }
    for (const { context, index } of ready.readStates) {
      this.#post({ kind: 'read-ready', context, index });
    }
    for (const { context, reason } of ready.droppedReads) {
      this.#ports.log.debug('Raft read request was dropped', { reason });
      this.#post({ kind: 'read-dropped', context });
    }
  }

  /**
   * Records a role change. A new leader appends its no-op immediately, so the first entry of its term is in the same
   * `Ready` as the role change.
   */
  #trackRole(ready: Ready, entries: readonly Entry[]): void {
    const soft = ready.softState;
    if (soft === undefined) return;
    this.#statusDue = true;
    if (soft.role !== 'leader') {
      this.#leaderFromIndex = undefined;
      this.#sender.unseated();
      return;
    }
    const first = entries.find(({ term }) => term === soft.term);
    this.#leaderFromIndex = first?.index ?? this.#leaderFromIndex ?? this.#view.lastIndex();
    this.#ports.log.info('this manager is now the leader', { term: soft.term });
  }

  #applyChange(entry: Entry): void {
    const confState = this.#raft.applyConfChange(entry);
    const removed = this.#members.apply(entry, confState);
    this.#statusDue = true;
    for (const id of removed) {
      if (id === this.#id) this.#becomeRemoved('the membership change was committed');
      else this.#ports.transport.notifyRemoved(id);
    }
    this.#peers.update();
    this.#admin.applied(entry);
  }

  #becomeRemoved(why: string): void {
    if (this.#removed) return;
    this.#removed = true;
    this.#statusDue = true;
    recordRemoval(this.#ports.storage, why);
    this.#ports.log.warn('this manager was removed from the Raft group', { why });
  }

  // ---- Outputs: post events and errors to the state machine's thread ----

  #notLeader(): PlainError {
    const { leader, transferringTo, role } = this.#raft.status();
    const id = role === 'leader' ? transferringTo : leader;
    const nodeId = id === undefined ? undefined : this.#members.get(id)?.nodeId;
    const error = new NotLeaderError(nodeId);
    return { code: 'not-leader', message: error.message, leader: nodeId };
  }

  #post(event: FromNode): void {
    this.#outbox.add(event);
  }

  /** Stops the node after a violated Raft invariant or a disk failure. Nothing is retried. */
  #fail(error: unknown): void {
    if (this.#turns.stopped) return;
    this.#turns.stop();
    this.#ticking.stop();
    this.#sender.stop();
    this.#ports.log.error('stopping Raft after a fatal error', { error: messageOf(error) });
    this.#post({ kind: 'fatal', error: toPlain(error) });
    this.#outbox.flush();
    void this.#ports.transport.close();
  }
}
