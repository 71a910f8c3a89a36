// Of secrets and configs.
import { KIB } from './units.ts';

/** Swarm's limits, exclusive. A config of this size still fits into one entry and one snapshot chunk. */
export const MAX_DATA_BYTES = { secret: 500 * KIB, config: 1000 * KIB } as const;

/** On a later version, `NAME.VERSION`: the name. */
export const FIRST_NAME_LABEL = 'shoal.version-of';
