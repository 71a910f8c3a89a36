import type { Clock } from '../../shared/clock.ts';
import type { DispatcherSession } from './session.ts';
import { peerKey } from './tcp-table.ts';

/** Reads the kernel's state of this host's TCP connections. */
export interface Connections {
  /** Returns those of the peers, in `peerKey` format, that have acknowledged all data sent to them. Never rejects. */
  acknowledged(peers: ReadonlySet<string>): Promise<ReadonlySet<string>>;
}

/** Number of heartbeat periods of silence after which an agent's connection is probed. */
const SUSPECT_PERIODS = 1.5;
/** Time allowed for the TCP acknowledgement of a probe. Latency within a cluster is normally far lower. */
const ACK_TIMEOUT_MS = 300;
/** An agent that is silent for longer is considered hung, because it no longer starts or stops containers. */
export const MAX_BUSY_MS = 15_000;

/** A probe normally has its result after one digest period. */
const RESULT_DUE_MS = 750;

type Probe = {
  /** When the pending probe was sent. */
  askedAtMs: number;
  /** When a probe last succeeded. */
  atMs: number | undefined;
  hasFailed: boolean;
};

/**
 * Distinguishes a busy agent from a lost node.
 *
 * An agent sends heartbeats on the same thread that serves the API, reads logs and imports images. While that thread is
 * blocked, the node's kernel still acknowledges TCP data, and it closes the connection if the process dies. An open
 * connection that acknowledges data therefore shows that the node and its containers are alive. A separate heartbeat
 * thread in the agent would cost 10 MiB.
 */
export class BusyAgents {
  readonly #clock: Clock;
  readonly #connections: Connections;
  readonly #probes = new WeakMap<DispatcherSession, Probe>();
  #isReading = false;
  #overdueMs = 0;

  constructor(clock: Clock, connections: Connections) {
    this.#clock = clock;
    this.#connections = connections;
  }

  /**
   * How long the oldest overdue probe has waited for its result, as of the last `look`, or 0 if none is overdue. Until
   * the result arrives, the manager cannot distinguish that agent from a lost one.
   */
  get overdueMs(): number {
    return this.#overdueMs;
  }

  /**
   * Probes the sessions that have been silent for too long, and resolves with the remote ones that are alive. Call it
   * before each periodic digest, but do not make the digest wait for it, because it can take seconds. `silentMs`
   * returns the time since a session's last message.
   */
  async look(
    sessions: Iterable<DispatcherSession>,
    silentMs: (session: DispatcherSession) => number,
    periodMs: number,
  ): Promise<DispatcherSession[]> {
    const nowMs = this.#clock.monotonicMs();
    const due = new Map<string, DispatcherSession>();
    this.#overdueMs = 0;
    for (const session of sessions) {
      const silence = silentMs(session);
      if (silence < SUSPECT_PERIODS * periodMs || silence >= MAX_BUSY_MS || session.isClosed)
        continue;
      const probe = this.#probes.get(session);
      // On the local Unix socket, an open connection is enough to show that the process is alive.
      if (session.peer === undefined) this.#ask(session, nowMs, false);
      else if (probe === undefined || probe.askedAtMs < session.lastHeardMs)
        this.#ask(session, undefined, false);
      else {
        const waitedMs = nowMs - probe.askedAtMs;
        if (waitedMs >= ACK_TIMEOUT_MS) due.set(peerKey(session.peer) ?? '', session);
        if (waitedMs > RESULT_DUE_MS && !probe.hasFailed)
          this.#overdueMs = Math.max(this.#overdueMs, waitedMs);
      }
    }
    return due.size === 0 || this.#isReading ? [] : this.#readResults(due);
  }

  /** Reads the results of all due probes at once, and sends the next probes. */
  async #readResults(due: ReadonlyMap<string, DispatcherSession>): Promise<DispatcherSession[]> {
    this.#isReading = true;
    const acknowledged = await this.#connections.acknowledged(new Set(due.keys()));
    this.#isReading = false;
    const nowMs = this.#clock.monotonicMs();
    const alive: DispatcherSession[] = [];
    for (const [key, session] of due) {
      const isAlive = acknowledged.has(key);
      if (isAlive) alive.push(session);
      this.#ask(session, isAlive ? nowMs : this.#probes.get(session)?.atMs, !isAlive);
    }
    return alive;
  }

  #ask(session: DispatcherSession, atMs: number | undefined, hasFailed: boolean): void {
    this.#probes.set(session, { askedAtMs: this.#clock.monotonicMs(), atMs, hasFailed });
    session.ask();
  }

  /** Returns the time since the last successful probe, or undefined if there has been none. */
  silentMs(session: DispatcherSession): number | undefined {
    const atMs = this.#probes.get(session)?.atMs;
    return atMs === undefined ? undefined : this.#clock.monotonicMs() - atMs;
  }
}
