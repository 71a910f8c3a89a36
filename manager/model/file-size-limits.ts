import { KIB } from '../../shared/docker/units.ts';

/**
 * Swarm's size limits for secrets and configs. The data must be smaller than the limit. A config of this size still
 * fits into one Raft entry and one snapshot chunk.
 */
export const MAX_DATA_BYTES = { secret: 500 * KIB, config: 1000 * KIB } as const;
