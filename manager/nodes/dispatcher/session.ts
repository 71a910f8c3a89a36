import type { Clock, Timer } from '../../../shared/clock.ts';
import type { ShoalError } from '../../../shared/errors.ts';
import type {
  Heartbeat,
  LogSubscriptionChange,
  NodeLoad,
  ReportAck,
  SessionUpdate,
  TopicsHello,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { NodeDescription } from '../../../shared/gen/shoal/v1/objects.ts';
import { stallAwareClock } from '../../../shared/stall-aware-clock.ts';
import { WakeSignal } from '../../model/loop/wake-signal.ts';
import type { Outbox } from './outbox.ts';
import { encodeMessage } from './wire.ts';

/**
 * A heartbeat triggers the sending of deferred changes only if the session has had no assignments for this long. While
 * a task drains, agents answer each update with a heartbeat, which would otherwise trigger the next update.
 */
const DEFERRED_INTERVAL_MS = 500;
/** How long a departing session waits for its node to be marked as down. The agent waits for 1 s when it shuts down. */
const DEPARTURE_TIMEOUT_MS = 800;

export type SessionDeps = Readonly<{
  id: string;
  nodeId: string;
  /** The agent's `address:port`, or undefined for the local Unix socket. */
  peer: string | undefined;
  clock: Clock;
  /** Returns the current node and cluster settings to send to the agent. */
  update: () => SessionUpdate;
  /** Returns the time since this manager last reached the leader. */
  leaderSilentMs?: () => number;
  /** Returns the nodes whose hosts the agent should probe. */
  toProbe?: () => Pick<ReportAck, 'missing' | 'late'>;
  /** Returns the next encoded message about the images that services need, if there is one. */
  nextImages?: () => Uint8Array | undefined;
}>;

/**
 * The manager's side of one agent's stream. It holds the agent's last reported state and the messages still to send.
 * Pending messages of the same kind are coalesced, so memory stays bounded if the agent stops reading.
 */
export class DispatcherSession {
  readonly id: string;
  readonly nodeId: string;
  readonly peer: string | undefined;
  /** Arrival time of the last message of any kind, on the `stallAwareClock` clock. */
  lastHeardMs: number;
  /** The contents of the agent's hello, or undefined until it arrives. */
  hello: { address: string; description: NodeDescription | undefined } | undefined;
  /** The node's last reported resource usage. */
  load: NodeLoad | undefined;
  /** The round-trip time that the agent has measured. Undefined on a fast local network. */
  roundTripMs: number | undefined;
  /** Whether the last heartbeat has reported a running `shoal-responder`. */
  hasResponder = false;
  readonly #clock: Clock;
  readonly #update: () => SessionUpdate;
  readonly #leaderSilentMs: () => number;
  readonly #toProbe: SessionDeps['toProbe'];
  readonly #nextImages: SessionDeps['nextImages'];
  readonly #wakeup = new WakeSignal();
  readonly #up = Promise.withResolvers<void>();
  /** The topics that the agent holds from an earlier session. */
  #topics: TopicsHello | undefined;
  #openOutbox: ((topics: TopicsHello | undefined) => Outbox) | undefined;
  #outbox: Outbox | undefined;
  /** Time of the last message with assignments. */
  #assignedAtMs = 0;
  #appliedRevision = 0;
  #networkFault: string | undefined;
  #acknowledged = 0;
  #isAckPending = false;
  #isUpdatePending = false;
  readonly #logs = new Map<string, LogSubscriptionChange>();
  #departure: Timer | undefined;
  #isDeparting = false;
  #isDue = false;
  #end: { error: ShoalError | undefined } | undefined;

  constructor(deps: SessionDeps) {
    this.id = deps.id;
    this.nodeId = deps.nodeId;
    this.peer = deps.peer;
    this.#clock = deps.clock;
    this.#update = deps.update;
    this.#leaderSilentMs = deps.leaderSilentMs ?? (() => 0);
    this.#toProbe = deps.toProbe;
    this.#nextImages = deps.nextImages;
    this.lastHeardMs = stallAwareClock(deps.clock).monotonicMs();
  }

  // ---- Incoming messages: record the agent's hello, heartbeats and goodbye ----

  /** Resolves when the node is marked as up in the store, or when the session closes. */
  get up(): Promise<void> {
    return this.#up.promise;
  }

  isUp(): void {
    this.#up.resolve();
  }

  /** Records the topics that the agent holds. Only the first hello of a session counts. */
  requestTopics(topics: TopicsHello | undefined): void {
    if (this.hello === undefined) this.#topics = topics;
  }

  receiveHello(address: string, description: NodeDescription | undefined): void {
    this.hello = { address, description };
    this.#wakeup.notify();
  }

  /**
   * Records a heartbeat and acknowledges it immediately, which shows the agent that its manager is alive. Returns true
   * if the applied revision or the network fault changed.
   */
  beat({ appliedRevision, networkFault, load, roundTripMs, hasResponder }: Heartbeat): boolean {
    const hasChanged =
      appliedRevision !== this.#appliedRevision || networkFault !== this.#networkFault;
    // The revision can decrease, because a restored cluster continues from an earlier store index.
    this.#appliedRevision = appliedRevision;
    this.#networkFault = networkFault;
    this.load = load;
    this.roundTripMs = roundTripMs;
    this.hasResponder = hasResponder ?? false;
    this.#isDue ||= this.#clock.monotonicMs() - this.#assignedAtMs >= DEFERRED_INTERVAL_MS;
    this.#isAckPending = true;
    this.#wakeup.notify();
    return hasChanged;
  }

  /** Sends an ack now. It also serves as a probe, because the agent's kernel must acknowledge it at the TCP level. */
  ask(): void {
    this.#isAckPending = true;
    this.#wakeup.notify();
  }

  /** Acknowledges to the agent that all task status reports up to this sequence number are committed. */
  acknowledge(sequence: number): void {
    this.#acknowledged = Math.max(this.#acknowledged, sequence);
    this.#isAckPending = true;
    this.#wakeup.notify();
  }

  /**
   * Handles the goodbye message of an agent that shuts down. Closing the stream confirms to the agent that the cluster
   * has recorded the shutdown, so the stream stays open until the node is down in the store. Otherwise the goodbye
   * could be lost if this manager stops next. If there is no leader, the stream closes after a timeout.
   */
  beginDeparture(isKnown: boolean): void {
    this.#isDeparting = true;
    if (isKnown) this.close();
    else this.#departure ??= this.#clock.after(DEPARTURE_TIMEOUT_MS, () => this.close());
  }

  get isDeparting(): boolean {
    return this.#isDeparting;
  }

  // ---- Outgoing messages: queue and send assignments, updates and log subscriptions to the agent ----

  /** Starts sending assignments. `open` is called once the agent's hello has arrived. */
  feed(open: (topics: TopicsHello | undefined) => Outbox): void {
    this.#openOutbox = open;
    this.flush();
  }

  /** The session's unsent assignments, or undefined until the session receives assignments. */
  get outbox(): Outbox | undefined {
    return this.#outbox;
  }

  /** Sends the pending assignments as soon as the agent reads. */
  flush(): void {
    this.#isDue = true;
    this.#wakeup.notify();
  }

  /** Sends the changes of the services' images now. Otherwise they follow the next message, such as a heartbeat's ack. */
  flushImages(): void {
    this.#wakeup.notify();
  }

  scheduleUpdate(): void {
    this.#isUpdatePending = true;
    this.#wakeup.notify();
  }

  sendLogs(change: LogSubscriptionChange): void {
    const id = change.subscription?.id ?? '';
    // A replaced entry moves to the end of the queue, which is fine because subscriptions are unordered.
    this.#logs.delete(id);
    this.#logs.set(id, change);
    this.#wakeup.notify();
  }

  /** Closes the stream, and sends `error` to the agent if given. Only the first call sets the outcome. */
  close(error?: ShoalError): void {
    this.#end ??= { error };
    this.#departure?.cancel();
    this.#up.resolve();
    this.#wakeup.notify();
  }

  /** The node's last reported data plane error. */
  get networkFault(): string | undefined {
    return this.#networkFault;
  }

  get isClosed(): boolean {
    return this.#end !== undefined;
  }

  /**
   * Returns the store index that the node has applied to its kernel. An agent that has applied everything it was sent
   * is current as of `index`, because later commits did not affect its node, or only in ways that no drain depends on.
   */
  appliedRevision(index: number): number {
    const outbox = this.#outbox;
    const isCurrent =
      outbox !== undefined && !outbox.pending && this.#appliedRevision >= outbox.sentRevision;
    return isCurrent ? index : this.#appliedRevision;
  }

  /**
   * Yields encoded messages as they become due, until the session closes. Each message is built only when it is
   * requested.
   */
  async *messages(welcome: { heartbeatPeriodMs: () => number }): AsyncGenerator<Uint8Array> {
    while (this.hello === undefined && this.#end === undefined) await this.#wakeup.wait();
    if (this.#end === undefined) {
      yield encodeMessage({
        $case: 'welcome',
        value: {
          sessionId: this.id,
          heartbeatPeriodMs: welcome.heartbeatPeriodMs(),
          update: this.#update(),
          topics: true,
        },
      });
    }
    while (this.#end === undefined) {
      const message = this.#next();
      if (message === undefined) await this.#wakeup.wait();
      else yield message;
    }
    if (this.#end.error !== undefined) throw this.#end.error;
  }

  #next(): Uint8Array | undefined {
    if (this.#isAckPending) {
      this.#isAckPending = false;
      const leaderSilentMs = this.#leaderSilentMs();
      return encodeMessage({
        $case: 'ack',
        value: { sequence: this.#acknowledged, leaderSilentMs, ...this.#toProbe?.() },
      });
    }
    if (this.#isUpdatePending) {
      this.#isUpdatePending = false;
      return encodeMessage({ $case: 'update', value: this.#update() });
    }
    for (const [id, change] of this.#logs) {
      this.#logs.delete(id);
      return encodeMessage({ $case: 'logs', value: change });
    }
    return this.#nextAssignments() ?? (this.#receivesImages() ? this.#nextImages?.() : undefined);
  }

  /** The outbox exists once the replica is current. An outdated list would make the agent release images. */
  #receivesImages(): boolean {
    return this.#outbox !== undefined && this.hello?.description?.images !== undefined;
  }

  #nextAssignments(): Uint8Array | undefined {
    this.#outbox ??= this.#openOutbox?.(this.#topics);
    const outbox = this.#outbox;
    if (outbox === undefined) return undefined;
    if (!outbox.isSending) {
      if (!this.#isDue) return undefined;
      this.#isDue = false;
    }
    const message = outbox.next(this.#appliedRevision);
    if (message !== undefined) this.#assignedAtMs = this.#clock.monotonicMs();
    return message;
  }
}
