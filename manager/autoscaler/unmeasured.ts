import type { Read } from './types.ts';

export const NO_SAMPLES = 'no samples from the proxies';

/** Returns the evaluation of a metric that has no value, for the reason `error`. */
export function unmeasuredRead(name: string, target: number, error: string): Read {
  return {
    reading: { name, target, counted: 0, missing: 0, notReady: 0, error },
    unit: '',
    state: 'unmeasured',
    stable: undefined,
    fast: undefined,
    active: undefined,
    indicatesActivity: true,
    fallback: undefined,
  };
}
