import { SEVERE_LAG_MS } from './thread-lag.ts';

/**
 * Number of reconnect spreads that an agent can need to open a new session. This covers its wait for the lost manager,
 * its pauses, and an attempt at a manager that does not respond (`agent/cluster/session`).
 */
const RECONNECT_SPREADS = 6;
/** Additional reconnect spreads after an overload, during which the agents have lengthened their timeouts. */
const BACKOFF_SPREADS = 12;
/** Number of event-loop turns that a manager is allowed for accepting a connection and opening its session. */
const TURNS_PER_SESSION = 20;
/** Time that overloaded managers are allowed for each session that may be queued ahead of a node's. */
const QUEUED_SESSION_MS = 100;
/** Limits the extension, so that a manager that never catches up cannot hide a dead node forever. */
const MAX_EXTENSION_MS = 300_000;

export type ClusterSize = Readonly<{ nodes: number; reconnectSpreadMs: number }>;

/**
 * Extends the timeouts of nodes that no manager can currently observe. Such a node may be waiting for a connection, or
 * its heartbeats may be waiting in a manager that is behind, so its silence does not show that it has failed.
 *
 * The timeout of such a node restarts for as long as any manager is overloaded. The total extension is proportional to
 * the managers' lag and to the size of the cluster, so a moderate lag in a small cluster adds little. Under a severe
 * lag, sessions may not open at all, and only `MAX_EXTENSION_MS` applies.
 */
export class Overload {
  #lastAtMs = Number.NEGATIVE_INFINITY;
  #peakLagMs = 0;

  /**
   * Records that a manager is overloaded. `lagMs` is 0 if it only receives a surge of connections. An overload that
   * follows the previous one within `recoveryMs` continues it.
   */
  record(lagMs: number, nowMs: number, recoveryMs: number): void {
    const isContinued = nowMs - this.#lastAtMs <= recoveryMs;
    this.#peakLagMs = Math.max(lagMs, isContinued ? this.#peakLagMs : 0);
    this.#lastAtMs = nowMs;
  }

  /** Returns the extended deadline of a node whose normal deadline is `deadlineMs` and whose timeout is `timeoutMs`. */
  extend(deadlineMs: number, timeoutMs: number, size: ClusterSize): number {
    const neededMs = TURNS_PER_SESSION * this.#peakLagMs + QUEUED_SESSION_MS * size.nodes;
    const maxMs =
      this.#peakLagMs >= SEVERE_LAG_MS ? MAX_EXTENSION_MS : Math.min(neededMs, MAX_EXTENSION_MS);
    const restartedMs = Math.max(
      deadlineMs,
      this.#lastAtMs + timeoutMs + BACKOFF_SPREADS * size.reconnectSpreadMs,
    );
    return Math.min(restartedMs, deadlineMs + maxMs) + reconnectMs(size);
  }
}

/** Returns the additional time that the agents of a large cluster need to reconnect. */
export function reconnectMs({ reconnectSpreadMs }: ClusterSize): number {
  return RECONNECT_SPREADS * reconnectSpreadMs;
}
