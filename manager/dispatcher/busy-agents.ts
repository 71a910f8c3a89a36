import type { Clock } from '../../shared/clock.ts';
import type { DispatcherSession } from './session.ts';
import { peerKey } from './tcp-table.ts';

/** Reads the kernel's state of this host's TCP connections. */
export interface Connections {
  /** Returns the peers, in `peerKey` format, that have acknowledged all data sent to them. */
  acknowledged(): Promise<ReadonlySet<string>>;
}

/** Number of heartbeat periods of silence after which an agent's connection is probed. */
const SUSPECT_PERIODS = 1.5;
/** Time allowed for the TCP acknowledgement of a probe. Latency within a cluster is normally far lower. */
const ACK_TIMEOUT_MS = 300;
/** An agent that is silent for longer is considered hung, because it no longer starts or stops containers. */
export const MAX_BUSY_MS = 15_000;

type ProbeState = { askedAtMs: number | undefined; atMs: number | undefined };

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
  readonly #probes = new WeakMap<DispatcherSession, ProbeState>();

  constructor(clock: Clock, connections: Connections) {
    this.#clock = clock;
    this.#connections = connections;
  }

  /**
   * Probes the sessions that have been silent for too long. Call it before each liveness digest is sent to the leader.
   * `silentMs` returns the time since a session's last message.
   */
  async look(
    sessions: Iterable<DispatcherSession>,
    silentMs: (session: DispatcherSession) => number,
    periodMs: number,
  ): Promise<void> {
    const suspects = [...sessions].filter((session) => {
      const silence = silentMs(session);
      return silence >= SUSPECT_PERIODS * periodMs && silence < MAX_BUSY_MS && !session.isClosed;
    });
    if (suspects.length === 0) return;
    const acknowledged = suspects.some(({ peer }) => peer !== undefined)
      ? await this.#connections.acknowledged()
      : new Set<string>();
    const nowMs = this.#clock.monotonicMs();
    for (const session of suspects) {
      const probe = this.#probes.get(session) ?? { askedAtMs: undefined, atMs: undefined };
      this.#probes.set(session, probe);
      const key = session.peer === undefined ? undefined : peerKey(session.peer);
      const isAckDue = probe.askedAtMs !== undefined && nowMs - probe.askedAtMs >= ACK_TIMEOUT_MS;
      // On the local Unix socket, an open connection is enough to show that the process is alive.
      const isAlive = session.peer === undefined || (isAckDue && acknowledged.has(key ?? ''));
      if (isAlive) probe.atMs = nowMs;
      if (probe.askedAtMs === undefined || isAckDue) {
        probe.askedAtMs = nowMs;
        session.ask();
      }
    }
  }

  /** Returns the time since the last successful probe, or undefined if there has been none. */
  silentMs(session: DispatcherSession): number | undefined {
    const atMs = this.#probes.get(session)?.atMs;
    return atMs === undefined ? undefined : this.#clock.monotonicMs() - atMs;
  }
}
