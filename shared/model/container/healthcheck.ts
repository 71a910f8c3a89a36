import { NS_PER_MS } from '../../docker/units.ts';
import type { Healthcheck } from '../../gen/shoal/v1/objects.ts';

/**
 * Returns Docker's error message if a health check has an invalid duration or retry count. `name` is what the message
 * calls the check.
 */
export function healthcheckProblem(check: Healthcheck, name: string): string | undefined {
  const durations = {
    Interval: check.intervalNs,
    Timeout: check.timeoutNs,
    StartPeriod: check.startPeriodNs,
    StartInterval: check.startIntervalNs,
  };
  const short = Object.entries(durations).find(([, ns]) => ns !== 0 && ns < NS_PER_MS);
  if (short !== undefined) return `${short[0]} in ${name} cannot be less than 1ms`;
  return check.retries < 0 ? `Retries in ${name} cannot be negative` : undefined;
}
