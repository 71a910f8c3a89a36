import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../support/until.ts';

const TIMEOUT_MS = 600_000;
const POLL_PAUSE_MS = 500;

/** Like until(), but polls less often, because the guests need the CPU time. */
export function waitFor<T>(what: string, ask: () => Promise<T | undefined | false>): Promise<T> {
  return until(what, () => sleep(POLL_PAUSE_MS).then(ask), TIMEOUT_MS);
}
