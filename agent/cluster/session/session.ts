import { Backoff } from '../../../shared/async/backoff.ts';
import { sleep, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { TaskSamples } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type {
  AttachNetworkRequest,
  AttachNetworkResponse,
  DetachNetworkRequest,
  NodeLoad,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { LogMessage, LogPublication } from '../../../shared/gen/shoal/v1/logs.ts';
import type { NodeDescription } from '../../../shared/gen/shoal/v1/objects.ts';
import type { TaskStatusChange } from '../../../shared/gen/shoal/v1/store.ts';
import { RoundTrip } from '../../../shared/net/round-trip.ts';
import { type Random, randomInt } from '../../../shared/random.ts';
import { OpenSession, type OpenSessionDeps } from './open-session.ts';
import { reportRefusal } from './refusal.ts';
import { ReportQueue } from './reports.ts';
import { TopicDecoder } from './topic-decoder.ts';
import type { Session } from './types.ts';

export type SessionDeps = OpenSessionDeps &
  Readonly<{
    random: Random;
    description: NodeDescription;
    /** Returns this host's CPU and memory load, or undefined if it is unknown. */
    load?: () => NodeLoad | undefined;
    /** Reports whether `shoal-responder` runs on this host. */
    hasResponder?: () => boolean;
  }>;

// Like Swarm's agents, back off from 100 ms to 8 s. The delay applies only after all managers have been tried.
const BACKOFF = { firstMs: 100, lastMs: 8_000 };
/**
 * Maximum backoff on a host with its own manager. If that manager does not respond, it is starting, and a single local
 * agent cannot overload it with reconnects.
 */
const MAX_LOCAL_BACKOFF_MS = 200;
/**
 * Time after startup during which an agent tries only its own manager, which starts with it. A local session survives
 * network failures, and it lets the manager see that the host is alive while the agent restarts.
 */
const LOCAL_START_MS = 10_000;
/**
 * Maximum backoff in heartbeat periods. A new leader marks a node as down after three periods, so agents must reconnect
 * sooner than that after a manager outage.
 */
const MAX_BACKOFF_PERIODS = 2;
/** Maximum jitter after a lost session, so that the agents of a failed manager do not all reconnect at once. */
const SPREAD_MS = 50;
/** After a round in which no manager accepted the session, the attempts are spread over this many reconnect spreads. */
const FAILED_SPREADS = 2;
const GOODBYE_TIMEOUT_MS = 1_000;

export class AgentSession implements Session {
  readonly #deps: SessionDeps;
  readonly #end = new AbortController();
  readonly #reports = new ReportQueue();
  /** The round-trip time estimate. It is kept across sessions, because a slow link also delays the next connection. */
  readonly #roundTrip = new RoundTrip();
  readonly #topics = new TopicDecoder();
  #description: NodeDescription;
  #applied = 0;
  #networkFault = '';
  #isLeaving = false;
  #isMoving = false;
  /** The last connection error of each target since the last successful session. */
  readonly #refusals = new Map<string, string>();
  #current: OpenSession | undefined;
  #loop: Promise<void> | undefined;

  constructor(deps: SessionDeps) {
    this.#deps = deps;
    this.#description = deps.description;
  }

  /** The target of the open session. */
  get manager(): string | undefined {
    return this.#current?.wasWelcome ? this.#current.target : undefined;
  }

  start(): void {
    this.#loop ??= this.#run();
  }

  report(change: TaskStatusChange): void {
    this.#reports.put(change);
    this.#current?.wake();
  }

  describe(description: NodeDescription): void {
    this.#description = description;
    this.#current?.send({ message: { $case: 'description', value: description } });
  }

  /**
   * Resolves when the managers have stored what the current description says about written volumes. It stays pending
   * while there is no session.
   */
  confirmVolumes(): Promise<void> {
    const confirmed = this.#reports.confirm();
    this.#current?.wake();
    return confirmed;
  }

  applied(revision: number): void {
    if (revision === this.#applied) return;
    this.#applied = revision;
    this.#current?.applied();
  }

  networkFault(reason: string): void {
    if (reason === this.#networkFault) return;
    this.#networkFault = reason;
    this.#current?.beatSoon();
  }

  responding(nodeIds: string[]): void {
    this.#current?.responding(nodeIds);
  }

  sample(samples: TaskSamples): void {
    this.#current?.sample(samples);
  }

  async publishLogs(
    subscriptionId: string,
    batches: AsyncIterable<readonly LogMessage[]>,
    isResumed: boolean,
    signal: AbortSignal,
  ): Promise<void> {
    const messages = publications(subscriptionId, batches, isResumed);
    await this.#deps.link.publish(this.#target(), messages, signal);
  }

  async attachNetwork(request: AttachNetworkRequest): Promise<AttachNetworkResponse> {
    return this.#deps.link.attachNetwork(this.#target(), request);
  }

  async detachNetwork(request: DetachNetworkRequest): Promise<void> {
    await this.#deps.link.detachNetwork(this.#target(), request);
  }

  #target(): string {
    const target = this.#current?.target;
    if (target !== undefined) return target;
    throw new ShoalError('unavailable', 'no session with a manager');
  }

  async goodbye(reason: string): Promise<void> {
    this.#isLeaving = true; // Stop reconnecting, because a new session would mark the node as ready again.
    const current = this.#current;
    if (current === undefined) return;
    const late = new AbortController();
    await Promise.race([
      // The manager closes the stream after it has processed the goodbye.
      current.sendNow({ message: { $case: 'goodbye', value: { reason } } }).then(() => this.#loop),
      sleep(
        this.#deps.clock,
        GOODBYE_TIMEOUT_MS,
        AbortSignal.any([late.signal, this.#end.signal]),
      ).then(() => {
        throw new ShoalError(
          'deadline-exceeded',
          'timed out waiting for the manager to acknowledge a message',
        );
      }),
    ]).catch((error) =>
      this.#deps.log.warn('failed to notify the manager that this node is leaving', {
        error: messageOf(error),
      }),
    );
    late.abort();
  }

  /** Replaces a session with another manager by one with this host's own manager. */
  moveToLocal(): void {
    const current = this.#current;
    if (current === undefined || current.target === this.#deps.managers.targets()[0]) return;
    this.#isMoving = true;
    current.cancel();
  }

  async close(): Promise<void> {
    this.#end.abort(new ShoalError('cancelled', 'the session is closed'));
    this.#current?.cancel();
    await this.#loop;
    this.#deps.link.close();
  }

  async #run(): Promise<void> {
    const { clock, random, managers, handler } = this.#deps;
    const backoff = new Backoff(BACKOFF);
    let periodMs = 1_000;
    let failures = 0;
    let timeouts = 0;
    let lost: string | undefined;
    const localOnlyUntilMs = clock.monotonicMs() + LOCAL_START_MS;
    while (!this.#isOver()) {
      let wasWelcomed = false;
      const startMs = clock.monotonicMs();
      const localOnly = lost === undefined && clock.monotonicMs() < localOnlyUntilMs;
      for (const target of managers.targets(lost, localOnly)) {
        const spreadMs = this.#spreadMs(failures);
        if (spreadMs > 0) await this.#pause(randomInt(random, 0, spreadMs));
        if (this.#isOver()) return;
        const progress = () => ({
          appliedRevision: this.#applied,
          networkFault: this.#networkFault || undefined,
          load: this.#deps.load?.(),
          ...(this.#deps.hasResponder?.() && { hasResponder: true }),
        });
        const session = new OpenSession(
          this.#deps,
          target,
          this.#reports,
          progress,
          this.#roundTrip,
          this.#topics,
        );
        this.#current = session;
        try {
          await session.run(this.#description, failures, timeouts);
        } catch (error) {
          if (!this.#isOver() && !this.#isMoving) {
            this.#noteLoss(session, error);
            reportRefusal(handler, error);
          }
        }
        this.#current = undefined;
        this.#isMoving = false;
        if (session.hasTimedOut) timeouts++;
        if (!session.wasWelcome) continue;
        timeouts = 0;
        handler.connected(false);
        periodMs = session.periodMs;
        wasWelcomed = true;
        lost = target;
        break;
      }
      const maxDelayMs = managers.hasLocal
        ? MAX_LOCAL_BACKOFF_MS
        : Math.min(BACKOFF.lastMs, MAX_BACKOFF_PERIODS * periodMs);
      failures = wasWelcomed || localOnly ? 0 : failures + 1;
      const pauseMs = wasWelcomed
        ? randomInt(random, 0, SPREAD_MS)
        : randomInt(random, backoff.delayMs / 2, backoff.delayMs);
      if (wasWelcomed) backoff.reset();
      else backoff.next(maxDelayMs);
      // Subtract the time spent on unresponsive managers from the backoff, so that the agent soon finds a manager that
      // recovers.
      const spentMs = wasWelcomed ? 0 : clock.monotonicMs() - startMs;
      if (this.#isOver()) return;
      await this.#pause(Math.max(0, pauseMs - spentMs));
    }
  }

  /**
   * Returns the maximum pause before each connection attempt, which limits the rate of TLS handshakes that a large
   * cluster causes on its managers. The few agents that have their own manager do not pause.
   */
  #spreadMs(failures: number): number {
    const { managers } = this.#deps;
    if (managers.hasLocal) return 0;
    return managers.reconnectSpreadMs * (failures === 0 ? 1 : FAILED_SPREADS);
  }

  /** Resolves after the delay, or as soon as the session is closed. */
  #pause(delayMs: number): Promise<void> {
    return sleepOrAbort(this.#deps.clock, delayMs, this.#end.signal);
  }

  /**
   * Logs a session failure. A starting manager is tried several times a second, so a repeated error is logged only at
   * debug level.
   */
  #noteLoss({ target, wasWelcome }: OpenSession, error: unknown): void {
    const { log } = this.#deps;
    const facts = { manager: target, error: messageOf(error) };
    if (wasWelcome) {
      this.#refusals.clear();
      log.warn('session lost', facts);
    } else if (this.#refusals.get(target) !== facts.error) {
      this.#refusals.set(target, facts.error);
      log.warn('failed to open a session with a manager', facts);
    } else log.debug('failed to open a session with a manager', facts);
  }

  #isOver(): boolean {
    return this.#isLeaving || this.#end.signal.aborted;
  }
}

/**
 * Wraps each batch of log lines in a `LogPublication` message. A final message reports completion or the read error.
 */
async function* publications(
  subscriptionId: string,
  batches: AsyncIterable<readonly LogMessage[]>,
  resumed: boolean,
): AsyncGenerator<LogPublication> {
  const head = { subscriptionId, resumed };
  let failure = '';
  try {
    for await (const messages of batches) {
      yield { ...head, messages: [...messages], done: false, error: '' };
    }
  } catch (error) {
    failure = messageOf(error);
  }
  yield { ...head, messages: [], done: true, error: failure };
}
