import { NS_PER_SECOND } from '../../docker/units.ts';
import { ShoalError } from '../../errors.ts';
import type { HostPoolSpec } from '../../gen/shoal/v1/objects.ts';

export const POOL_HOST_STATES = ['adding', 'joined', 'draining', 'removing'] as const;
export type PoolHostState = (typeof POOL_HOST_STATES)[number];

/** Maximum pool size. All hosts of the pool are stored in a single object. */
const MAX_HOSTS = 200;
const DAY_NS = 24 * 3600 * NS_PER_SECOND;

const COUNTS = { max: 'max', min: 'min', maxAdding: 'adding' } as const;
const DURATIONS = {
  pendingNs: 'pending',
  joinWithinNs: 'join-within',
  idleNs: 'idle',
  coolDownNs: 'cool-down',
} as const;

/** The default pool settings. Node autoscaling stays off until the operator sets `max`. */
export const DEFAULT_HOST_POOL: HostPoolSpec = {
  max: 0,
  min: 0,
  maxAdding: 2,
  pendingNs: 10 * NS_PER_SECOND,
  joinWithinNs: 600 * NS_PER_SECOND,
  idleNs: 600 * NS_PER_SECOND,
  coolDownNs: 120 * NS_PER_SECOND,
  pack: false,
};

/** Validates the pool settings. Throws ShoalError `invalid-argument` that names the setting. */
export function checkHostPool(spec: HostPoolSpec | undefined): void {
  if (spec === undefined) return;
  for (const [field, name] of Object.entries(COUNTS) as [keyof typeof COUNTS, string][]) {
    const min = field === 'maxAdding' ? 1 : 0;
    if (spec[field] < min || spec[field] > MAX_HOSTS) {
      throw invalid(`${name} is ${spec[field]}: use a number from ${min} to ${MAX_HOSTS}`);
    }
  }
  if (spec.min > spec.max) throw invalid(`min (${spec.min}) is greater than max (${spec.max})`);
  for (const [field, name] of Object.entries(DURATIONS) as [keyof typeof DURATIONS, string][]) {
    const min = field === 'joinWithinNs' ? NS_PER_SECOND : 0;
    if (spec[field] < min || spec[field] > DAY_NS) {
      throw invalid(`${name} is not valid: use a duration from ${min === 0 ? '0s' : '1s'} to 24h`);
    }
  }
}

const invalid = (message: string) => new ShoalError('invalid-argument', `host pool: ${message}`);
