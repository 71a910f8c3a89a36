// Decides when a command does not have to monitor the new tasks of a version that is already running.

import type { ServiceState } from '../../shared/project/wait/service-state.ts';

/** Reports whether a task of the current version has outlasted the monitor period, and no replica is failing. */
export function isProven(state: ServiceState | undefined, wallMs: number): boolean {
  if (state === undefined || state.isUpdating || state.failing.length > 0) return false;
  return state.running.some(({ sinceMs }) => sinceMs + state.monitorMs <= wallMs);
}
