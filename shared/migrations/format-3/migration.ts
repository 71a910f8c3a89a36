import type { Migration } from '../types.ts';
import { VOLUME_COPIES } from './copies/regrouping.ts';
import { RELEASE_KEPT_MOUNTS, SERVICE_KEPT_MOUNTS } from './kept-mounts.ts';
import { NODE_REPORTS } from './node-reports.ts';

/** Gives each copy of a volume its own record, and binds each slot to the copies that it uses. */
export const FORMAT_3: Migration = {
  format: 3,
  store: {
    regrouping: VOLUME_COPIES,
    conversions: [SERVICE_KEPT_MOUNTS, RELEASE_KEPT_MOUNTS, NODE_REPORTS],
  },
};
