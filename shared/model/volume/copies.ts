// The service label that decides whether replicas share one copy of their local volumes.
import { PLACE_COPIES_LABEL } from '../../labels/names.ts';

export const COPY_MODES = ['one', 'per-node'] as const;

/** Reports whether all replicas of a service run on one node, and use the volumes there. */
export function sharesOneCopy(labels: Readonly<Record<string, string>> | undefined): boolean {
  return labels?.[PLACE_COPIES_LABEL]?.trim() === 'one';
}
