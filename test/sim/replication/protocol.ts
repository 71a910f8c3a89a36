/** The production code that the simulation runs. A mutant replaces it by an edited copy. */
import * as decisions from '../../../shared/replication/decide.ts';
import * as plans from '../../../shared/replication/plan.ts';
import * as transitions from '../../../shared/replication/transitions.ts';

export const PRODUCTION = { ...decisions, ...plans, ...transitions };
export type Protocol = typeof PRODUCTION;
