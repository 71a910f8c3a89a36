import type { OtherManager } from '../permissions.ts';
import { pause } from './poll.ts';
import { hasDraft } from './unsaved.ts';

/** Time to wait before failing over. A manager that is only restarting is back within this time. */
const FAILOVER_DELAY_MS = 8_000;
const PROBE_INTERVAL_MS = 4_000;
const PROBE_TIMEOUT_MS = 3_000;

const none = new EventTarget();

/**
 * Waits for `FAILOVER_DELAY_MS`, then returns the first other manager that serves the dashboard. Returns undefined if the
 * signal aborts. A manager whose certificate the browser does not trust counts as unreachable, so the page also shows
 * links to the managers.
 */
export async function findReachableManager(
  others: readonly OtherManager[],
  signal: AbortSignal,
): Promise<OtherManager | undefined> {
  await pause(FAILOVER_DELAY_MS, none, signal);
  while (!signal.aborted) {
    for (const other of others) {
      const within = AbortSignal.any([signal, AbortSignal.timeout(PROBE_TIMEOUT_MS)]);
      const isReachable = await fetch(`${other.url}/ready`, {
        mode: 'no-cors',
        cache: 'no-store',
        credentials: 'omit',
        signal: within,
      }).then(
        () => true,
        () => false,
      );
      if (isReachable && !signal.aborted) return other;
    }
    await pause(PROBE_INTERVAL_MS, none, signal);
  }
  return undefined;
}

const FROM = 'from';

/** Navigates to the same view on another manager, unless that would discard a draft. */
export function moveTo({ url }: OtherManager): void {
  if (hasDraft()) return;
  location.assign(`${url}/?${FROM}=${encodeURIComponent(location.host)}${location.hash}`);
}

/** Returns the manager from which the page failed over, or an empty string. */
export function movedFrom(): string {
  const from = new URLSearchParams(location.search).get(FROM) ?? '';
  // Clear the whole query string, including the parameter that the sign-in page added.
  if (location.search !== '') history.replaceState(null, '', location.pathname + location.hash);
  return from.slice(0, 100);
}
