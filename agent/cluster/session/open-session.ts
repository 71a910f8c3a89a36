import { AdaptiveTimeout } from '../../../shared/adaptive-timeout.ts';
import type { Clock, Timer } from '../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { TaskSamples } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type {
  AgentMessage,
  Assignments,
  Heartbeat,
  ManagerMessage,
  Welcome,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { NodeDescription } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import { type RoundTrip, retransmissionMs } from '../../../shared/net/round-trip.ts';
import { stallAwareClock } from '../../../shared/stall-aware-clock.ts';
import { AssignmentAssembler } from './assignment-assembler.ts';
import type { ManagerLink, SessionStream } from './link.ts';
import type { ManagerDirectory } from './managers.ts';
import type { ReportQueue } from './reports.ts';
import { newest } from './samples.ts';
import type { TopicDecoder } from './topic-decoder.ts';
import type { SessionHandler } from './types.ts';

export type OpenSessionDeps = Readonly<{
  link: ManagerLink;
  managers: ManagerDirectory;
  handler: SessionHandler;
  clock: Clock;
  log: Log;
  /** IP address of this node. */
  address: string;
}>;

const WELCOME_TIMEOUT_MS = 2_000;
/**
 * Number of failed rounds over all managers after which the timeout for a manager's welcome message grows. Without a
 * longer timeout, overloaded managers would never complete a session. The first rounds use the short timeout, so that a
 * powered-off manager does not delay trying the next one.
 */
const ROUNDS_BEFORE_LONGER_TIMEOUT = 3;
const MAX_WELCOME_MS = 5_000;
/**
 * In a large cluster, a connection can wait behind those of other agents for this many reconnect spreads. The number
 * doubles with each attempt that times out, because every new attempt adds a handshake to the managers' load.
 */
const WELCOME_SPREADS = 2;
const MAX_WELCOME_SPREADS = 16;
/**
 * Number of heartbeat periods without a message after which the manager is considered dead. Managers answer every
 * heartbeat. The leader marks a node as down after three periods, so a limit of two leaves time to reach another
 * manager. If the manager has answered late before, the timeout is extended up to twofold, and the leader grants nodes
 * the same extension.
 */
const SILENT_PERIODS = 2;
/** Minimum silence timeout, so that a busy manager does not look dead when the heartbeat period is very short. */
const MIN_SILENT_MS = 1_500;
/**
 * Number of TCP retransmissions that the agent waits for on a slow link. After more packet losses, opening a new
 * connection is faster.
 */
const TOLERATED_LOSSES = 2;
/**
 * Delay before the agent reports that it has applied a revision of the cluster's network state. The report does not
 * wait for the next regular heartbeat, because rolling updates depend on the report. This delay applies only to managers
 * without topic frames, which do not say when they need the report.
 */
const APPLIED_HEARTBEAT_DELAY_MS = 50;

/** One session with one manager, from the hello message until the stream ends. */
export class OpenSession {
  readonly target: string;
  wasWelcome = false;
  /** True if the manager neither accepted nor refused the session in time. */
  hasTimedOut = false;
  readonly #deps: OpenSessionDeps;
  readonly #reports: ReportQueue;
  readonly #progress: () => Heartbeat;
  readonly #stream: SessionStream;
  readonly #assembler = new AssignmentAssembler();
  readonly #topics: TopicDecoder;
  /** The last revision that the manager asked to be reported as soon as it is applied. */
  #awaitedRevision = 0;
  #reportedRevision = 0;
  #outgoing: AgentMessage[] = [];
  #samples: TaskSamples | undefined;
  #isSampling = false;
  #sending: Promise<void> = Promise.resolve();
  #heartbeatTimer: Timer | undefined;
  #earlyHeartbeatTimer: Timer | undefined;
  #watchdog: Timer | undefined;
  #periodMs = 1_000;
  readonly #ownTime: Clock;
  readonly #adaptiveTimeout = new AdaptiveTimeout();
  readonly #roundTrip: RoundTrip;
  /**
   * Time of the last message from the manager, measured with `#ownTime`, a clock that advances only while this process
   * runs.
   */
  #lastMessageMs: number;
  /** Send time of the oldest heartbeat that the manager has not answered. */
  #unansweredSinceMs: number | undefined;
  /**
   * Send time of the oldest unacknowledged heartbeat on the host's clock, which also advances while this process is
   * paused.
   */
  #beatMs: number | undefined;
  #isOver = false;
  #failure: ShoalError | undefined;

  constructor(
    deps: OpenSessionDeps,
    target: string,
    reports: ReportQueue,
    progress: () => Heartbeat,
    roundTrip: RoundTrip,
    topics: TopicDecoder,
  ) {
    this.#topics = topics;
    this.#roundTrip = roundTrip;
    this.#deps = deps;
    this.target = target;
    this.#reports = reports;
    this.#progress = progress;
    this.#ownTime = stallAwareClock(deps.clock);
    this.#lastMessageMs = this.#ownTime.monotonicMs();
    this.#stream = deps.link.open(target);
  }

  /**
   * Runs the session until it fails. `failures` is the number of consecutive rounds in which no manager sent a welcome,
   * and `timeouts` is the number of attempts that have timed out since the last welcome.
   */
  async run(description: NodeDescription, failures = 0, timeouts = 0): Promise<void> {
    this.#reports.restart();
    const hello = { description, address: this.#deps.address, topics: this.#topics.hello() };
    this.send({ message: { $case: 'hello', value: hello } });
    const spareMs = 1_000 * Math.max(0, failures - ROUNDS_BEFORE_LONGER_TIMEOUT);
    const spreads = Math.min(MAX_WELCOME_SPREADS, WELCOME_SPREADS * 2 ** timeouts);
    const queuedMs = spreads * this.#deps.managers.reconnectSpreadMs;
    const welcomeMs =
      Math.min(MAX_WELCOME_MS, WELCOME_TIMEOUT_MS + spareMs) + queuedMs + this.#slowLinkMs();
    this.#watchdog = this.#ownTime.after(welcomeMs, () => {
      this.hasTimedOut = true;
      this.#fail('timed out waiting for the manager to accept the session');
    });
    try {
      for await (const { message } of this.#stream.messages) {
        this.#onMessage();
        if (message !== undefined) this.#handleMessage(message);
      }
      throw this.#failure ?? new ShoalError('unavailable', 'the manager closed the session');
    } catch (error) {
      throw this.#failure ?? error;
    } finally {
      this.#isOver = true;
      this.#heartbeatTimer?.cancel();
      this.#earlyHeartbeatTimer?.cancel();
      this.#watchdog?.cancel();
      this.#stream.cancel();
      this.#reports.restart();
    }
  }

  get periodMs(): number {
    return this.#periodMs;
  }

  /** Sends the queued task statuses, unless a batch is in flight. */
  wake(): void {
    if (!this.wasWelcome) return;
    const value = this.#reports.next();
    if (value !== undefined) this.send({ message: { $case: 'report', value } });
  }

  /** Sends samples, one message at a time. A slow manager receives fewer samples rather than stale ones. */
  sample(samples: TaskSamples): void {
    if (!this.wasWelcome || this.#isOver) return;
    this.#samples = newest(this.#samples, samples);
    if (!this.#isSampling) void this.#sendSamples();
  }

  async #sendSamples(): Promise<void> {
    this.#isSampling = true;
    try {
      while (this.#samples !== undefined) {
        const value = this.#samples;
        this.#samples = undefined;
        await this.sendNow({ message: { $case: 'samples', value } });
      }
    } catch (error) {
      this.#fail(messageOf(error));
    } finally {
      this.#isSampling = false;
    }
  }

  send(message: AgentMessage): void {
    this.sendNow(message).catch((error) => this.#fail(messageOf(error)));
  }

  /** Sends a message after all earlier ones. Resolves when the transport has accepted it. */
  sendNow(message: AgentMessage): Promise<void> {
    this.#outgoing.push(message);
    this.#sending = this.#sending.then(async () => {
      const next = this.#outgoing.shift();
      if (next !== undefined) await this.#stream.send(next);
    });
    return this.#sending;
  }

  cancel(): void {
    this.#stream.cancel();
  }

  #handleMessage(message: NonNullable<ManagerMessage['message']>): void {
    const { handler } = this.#deps;
    switch (message.$case) {
      case 'welcome':
        this.#welcome(message.value);
        return;
      case 'assignments': {
        const whole = this.#assembler.take(message.value);
        if (whole !== undefined) this.#assignments(whole);
        return;
      }
      case 'ack':
        this.#onAcknowledgement(message.value.leaderSilentMs ?? 0);
        this.#reports.acknowledge(message.value.sequence);
        handler.probe?.({
          missing: message.value.missing?.nodeIds ?? [],
          late: message.value.late?.nodeIds ?? [],
        });
        this.wake();
        return;
      case 'update':
        this.#update(message.value);
        return;
      case 'images':
        handler.images?.(message.value);
        return;
      case 'logs':
        handler.logs(message.value);
        return;
    }
  }

  #assignments(update: Assignments): void {
    const { revision, topics } = update;
    if (topics?.reportApplied) this.#awaitedRevision = revision;
    this.#deps.handler.assignments(this.#topics.decode(update));
    // An earlier session may have delivered the same revision, in which case the data plane does not report it again.
    if (topics?.reportApplied && this.#progress().appliedRevision >= revision) this.applied();
  }

  /** Reports a newly applied revision before the next regular heartbeat, if a draining task may be waiting for it. */
  applied(): void {
    if (!this.#isOver && this.#reportedRevision < this.#awaitedRevision) this.#sendHeartbeat();
  }

  /** Handles an acknowledgement, which confirms at least the oldest outstanding heartbeat. */
  #onAcknowledgement(leaderSilentMs: number): void {
    if (this.#beatMs === undefined) return;
    this.#roundTrip.add(this.#deps.clock.monotonicMs() - this.#beatMs);
    this.#deps.handler.seen?.(this.#beatMs - leaderSilentMs);
    this.#beatMs = undefined;
  }

  #welcome(welcome: Welcome): void {
    const { handler, log } = this.#deps;
    this.wasWelcome = true;
    this.#watchdog?.cancel();
    this.#periodMs = welcome.heartbeatPeriodMs || this.#periodMs;
    log.info('session opened', { manager: this.target, session: welcome.sessionId });
    handler.connected(true);
    if (welcome.update !== undefined) this.#update(welcome.update);
    this.#scheduleHeartbeat();
    this.#watch();
    this.wake();
  }

  #update(update: NonNullable<Welcome['update']>): void {
    this.#deps.managers.learn(update.managers);
    this.#deps.managers.reconnectSpreadMs = update.reconnectSpreadMs ?? 0;
    const previousMs = this.#periodMs;
    this.#periodMs = update.heartbeatPeriodMs || previousMs;
    // The leader already applies the shorter timeout, so the next regular heartbeat could be too late.
    if (this.#periodMs < previousMs) {
      this.#sendHeartbeat();
      this.#scheduleHeartbeat();
    }
    this.#deps.handler.update(update);
  }

  /** Schedules an early heartbeat. Multiple requests are coalesced. */
  beatSoon(): void {
    if (!this.wasWelcome || this.#isOver || this.#earlyHeartbeatTimer !== undefined) return;
    this.#earlyHeartbeatTimer = this.#deps.clock.after(APPLIED_HEARTBEAT_DELAY_MS, () => {
      this.#earlyHeartbeatTimer = undefined;
      this.#sendHeartbeat();
    });
  }

  #scheduleHeartbeat(): void {
    this.#heartbeatTimer?.cancel();
    this.#heartbeatTimer = this.#deps.clock.after(this.#periodMs, () => {
      this.#sendHeartbeat();
      this.#scheduleHeartbeat();
      // Rearm the watchdog on each heartbeat, so that its timer causes no extra wake-ups while the manager responds.
      this.#watchdog?.cancel();
      this.#watch();
    });
  }

  #onMessage(): void {
    this.#lastMessageMs = this.#ownTime.monotonicMs();
    this.#unansweredSinceMs = undefined;
    this.#adaptiveTimeout.heard(this.#lastMessageMs, this.#periodMs);
  }

  /** Reports the hosts that have answered the probes that the manager asked for. */
  responding(nodeIds: string[]): void {
    if (this.wasWelcome && !this.#isOver) this.#sendHeartbeat({ nodeIds });
  }

  #sendHeartbeat(responding?: Heartbeat['responding']): void {
    this.#unansweredSinceMs ??= this.#ownTime.monotonicMs();
    this.#beatMs ??= this.#deps.clock.monotonicMs();
    const roundTripMs = this.#roundTrip.slowMs;
    const progress = this.#progress();
    this.#reportedRevision = progress.appliedRevision;
    this.send({
      message: {
        $case: 'heartbeat',
        value: {
          ...progress,
          ...(roundTripMs && { roundTripMs }),
          ...(responding && { responding }),
        },
      },
    });
  }

  #watch(): void {
    const periodMs = this.#periodMs;
    // In a large cluster, agents that abandon a slow manager would overload the remaining ones.
    const minSilenceMs =
      Math.max(MIN_SILENT_MS, SILENT_PERIODS * periodMs) + this.#deps.managers.reconnectSpreadMs;
    const maxSilenceMs =
      this.#adaptiveTimeout.timeoutMs(minSilenceMs, periodMs) + this.#slowLinkMs();
    const nowMs = this.#ownTime.monotonicMs();
    // If this process sent a heartbeat late, the manager still gets a full period to answer it.
    const answerByMs = (this.#unansweredSinceMs ?? nowMs) + periodMs;
    const leftMs = Math.max(this.#lastMessageMs + maxSilenceMs, answerByMs) - nowMs;
    if (leftMs <= 0) {
      this.#fail(`no message from the manager for ${Math.round(nowMs - this.#lastMessageMs)} ms`);
      return;
    }
    this.#watchdog = this.#ownTime.after(leftMs, () => this.#watch());
  }

  #slowLinkMs(): number {
    return retransmissionMs(this.#roundTrip.slowMs, TOLERATED_LOSSES);
  }

  #fail(why: string): void {
    this.#failure ??= new ShoalError('unavailable', why);
    this.#stream.cancel();
  }
}
