import { Pacer } from '../../../shared/async/pacer.ts';
import type { Clock } from '../../../shared/clock.ts';

type Applicant = Readonly<{ nodeId: string; isClosed: boolean }>;

/** Connections that arrive faster than one in this time accumulate as a surge. */
const ARRIVAL_MS = 200;
/** Number of accumulated arrivals above which more agents are assumed to be waiting for a connection. */
const SURGE_ARRIVALS = 10;
/** Limits the accumulated arrivals, so that a surge ends two seconds after its last connection. */
const MAX_ARRIVALS = 20;

/**
 * Admission control for agent sessions. A new session is welcomed immediately and its node counts as alive, but it
 * waits here for its complete set of assignments, which is the expensive part of opening a session. Sessions are
 * admitted in the order of their arrival.
 */
export class Admission {
  readonly #clock: Clock;
  readonly #pacer: Pacer;
  /** Holds at most one session per node. A node that reconnects keeps its position. */
  readonly #queue = new Map<string, Readonly<{ session: Applicant; resolve: () => void }>>();
  /** Time at which the accumulated arrivals will have drained. */
  #drainedAtMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#pacer = new Pacer(clock, () => this.#admitNext());
  }

  /**
   * Whether connections are arriving in a surge. A manager cannot identify an agent whose handshake has not finished,
   * so a surge is its only evidence of agents that are trying to reconnect.
   */
  get isSurging(): boolean {
    return this.#drainedAtMs - this.#clock.monotonicMs() > SURGE_ARRIVALS * ARRIVAL_MS;
  }

  /** Records a new connection, whether or not it leads to a session. */
  arrived(): void {
    const nowMs = this.#clock.monotonicMs();
    const drainedAtMs = Math.max(this.#drainedAtMs, nowMs) + ARRIVAL_MS;
    this.#drainedAtMs = Math.min(drainedAtMs, nowMs + MAX_ARRIVALS * ARRIVAL_MS);
  }

  /** Resolves when it is the session's turn. Also resolves for a session that has closed, so check for that afterward. */
  admit(session: Applicant): Promise<void> {
    if (session.isClosed) return Promise.resolve();
    return new Promise((resolve) => {
      this.#queue.get(session.nodeId)?.resolve();
      this.#queue.set(session.nodeId, { session, resolve });
      this.#pacer.poll();
    });
  }

  #admitNext(): boolean {
    for (const [nodeId, { session, resolve }] of this.#queue) {
      this.#queue.delete(nodeId);
      resolve();
      if (!session.isClosed) return true;
    }
    return false;
  }
}
