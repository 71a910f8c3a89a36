import type { Clock } from '../../../shared/clock.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import type { ReadView } from '../../store/types.ts';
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

/**
 * Returns the nodes that a manager's own node has found frozen. Their kernels acknowledge data, but their containers do not
 * run. The description of a manager that is down can be outdated.
 */
export function frozenNodes(view: Pick<ReadView, 'byKey'>): Set<string> {
  const managers = [...view.byKey('node', 'raft', 'member')].filter((node) => !isDown(node));
  return new Set(managers.flatMap(({ description }) => description?.frozenNodes?.nodeIds ?? []));
}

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
 * connection that acknowledges data therefore shows that the node and its containers are alive, unless the
 * node is one of the `frozenNodes`. A separate heartbeat thread in the agent would cost 10 MiB.
 */
export class BusyAgents {
  readonly #clock: Clock;
  readonly #connections: Connections;
  readonly #probes = new WeakMap<DispatcherSession, Probe>();
  #isReading = false;

  constructor(clock: Clock, connections: Connections) {
    this.#clock = clock;
    this.#connections = connections;
  }

  /**
   * Probes the sessions that have been silent for too long, and resolves with those whose result has to be reported. Call it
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
    for (const session of sessions) {
      const silence = silentMs(session);
      if (silence < SUSPECT_PERIODS * periodMs || silence >= MAX_BUSY_MS || session.isClosed)
        continue;
      const probe = this.#probes.get(session);
      // On the local Unix socket, an open connection is enough to show that the process is alive.
      if (session.peer === undefined) this.#ask(session, nowMs, false);
      else if (probe === undefined || probe.askedAtMs < session.lastHeardMs)
        this.#ask(session, undefined, false);
      else if (nowMs - probe.askedAtMs >= ACK_TIMEOUT_MS)
        due.set(peerKey(session.peer) ?? '', session);
    }
    return due.size === 0 || this.#isReading ? [] : this.#readResults(due);
  }

  /** Reads the results of all due probes at once, and sends the next probes. */
  async #readResults(due: ReadonlyMap<string, DispatcherSession>): Promise<DispatcherSession[]> {
    this.#isReading = true;
    const acknowledged = await this.#connections.acknowledged(new Set(due.keys()));
    this.#isReading = false;
    const nowMs = this.#clock.monotonicMs();
    const changed: DispatcherSession[] = [];
    for (const [key, session] of due) {
      const isAlive = acknowledged.has(key);
      const probe = this.#probes.get(session);
      if (isAlive || !probe?.hasFailed) changed.push(session);
      this.#ask(session, isAlive ? nowMs : probe?.atMs, !isAlive);
    }
    return changed;
  }

  #ask(session: DispatcherSession, atMs: number | undefined, hasFailed: boolean): void {
    this.#probes.set(session, { askedAtMs: this.#clock.monotonicMs(), atMs, hasFailed });
    session.ask();
  }

  /** Reports whether a probe is pending that may still show that the silent agent is alive. */
  isProbing(session: DispatcherSession): boolean {
    const probe = this.#probes.get(session);
    if (probe === undefined || probe.hasFailed || session.peer === undefined) return false;
    const { lastHeardMs } = session;
    return probe.askedAtMs > lastHeardMs && this.#clock.monotonicMs() - lastHeardMs < MAX_BUSY_MS;
  }

  /** Returns the time since the last successful probe, or undefined if there has been none. */
  silentMs(session: DispatcherSession): number | undefined {
    const atMs = this.#probes.get(session)?.atMs;
    return atMs === undefined ? undefined : this.#clock.monotonicMs() - atMs;
  }
}
