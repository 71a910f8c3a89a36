import type { Flags } from './command.ts';

/** The override of the availability rule. */
export const ALLOW_DOWNTIME = {
  'allow-downtime': {
    about: 'Stop tasks even if their services then have too few ready replicas',
  },
} as const satisfies Flags;
