import type { ReadView } from '../store/types.ts';

/**
 * The default heartbeat period. Swarm uses 5 s, but sessions are cheap in Shoal, so failures can be detected sooner.
 */
export const DEFAULT_HEARTBEAT_MS = 1_000;
/** A node is marked down after this many missed heartbeats. */
export const MISSED_HEARTBEATS = 3;
/** Maximum heartbeat rate per manager. A heartbeat costs 50 to 100 µs, so this rate uses at most a tenth of a core. */
const BEATS_PER_SECOND = 1_000;
const STEP_MS = 500;

/**
 * Returns the cluster's heartbeat period. This is the configured period, lengthened if necessary to keep each manager
 * below `BEATS_PER_SECOND`. All managers derive the same value from the same state. It changes in coarse steps, so
 * adding or removing one node rarely affects it.
 */
export function heartbeatPeriodMs(view: ReadView, managers: number): number {
  const configured = (view.cluster()?.spec?.dispatcherHeartbeatNs ?? 0) / 1e6;
  const base = configured > 0 ? configured : DEFAULT_HEARTBEAT_MS;
  const perSecond = BEATS_PER_SECOND * Math.max(1, managers);
  const needed = (view.count('node') / perSecond) * 1_000;
  return needed <= base ? base : Math.ceil(needed / STEP_MS) * STEP_MS;
}
