import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ReadView } from '../../store/types.ts';

/**
 * The default heartbeat period. Swarm uses 5 s, but sessions are cheap in Shoal, so failures can be detected sooner.
 */
export const DEFAULT_HEARTBEAT_MS = 1_000;
/** A node is marked down after this many missed heartbeats. */
export const MISSED_HEARTBEATS = 3;
/** Maximum heartbeat rate per manager. A heartbeat costs 50 to 100 µs, so this rate uses at most a tenth of a core. */
const BEATS_PER_SECOND = 1_000;
const STEP_MS = 500;
/** Above this number of nodes, the period is one millisecond per node, so that one manager could serve all of them. */
const LARGE_CLUSTER_NODES = 1_000;
const LARGE_CLUSTER_MAX_MS = 3_000;
/** Up to this number of nodes, all agents can reconnect at once. */
const SMALL_CLUSTER_NODES = 32;
const SPREAD_PER_NODE_MS = 2;
const MAX_SPREAD_MS = 4_096;

/** The timing of agent sessions. All managers derive the same values from the same state. */
export type SessionTiming = Readonly<{
  heartbeatPeriodMs: number;
  /** The period over which agents spread their reconnects. It is 0 in a small cluster. */
  reconnectSpreadMs: number;
}>;

/**
 * Returns the session timing for the cluster's size. The heartbeat period is the configured one, lengthened if
 * necessary to keep each manager below `BEATS_PER_SECOND`. Both values change in coarse steps, because each change is
 * sent to every agent.
 */
export function sessionTiming(view: ReadView, managers: readonly Node[]): SessionTiming {
  const nodes = view.count('node');
  const configuredMs = (view.cluster()?.spec?.dispatcherHeartbeatNs ?? 0) / 1e6;
  const baseMs = configuredMs > 0 ? configuredMs : DEFAULT_HEARTBEAT_MS;
  const perSecond = BEATS_PER_SECOND * Math.max(1, managers.length);
  const neededMs = Math.max(
    (nodes / perSecond) * 1_000,
    nodes > LARGE_CLUSTER_NODES ? Math.min(nodes, LARGE_CLUSTER_MAX_MS) : 0,
  );
  const spreadMs = Math.min(MAX_SPREAD_MS, SPREAD_PER_NODE_MS * 2 ** Math.ceil(Math.log2(nodes)));
  return {
    heartbeatPeriodMs: neededMs <= baseMs ? baseMs : Math.ceil(neededMs / STEP_MS) * STEP_MS,
    reconnectSpreadMs: nodes > SMALL_CLUSTER_NODES ? spreadMs : 0,
  };
}
