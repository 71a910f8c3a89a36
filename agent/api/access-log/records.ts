import type { AccessEntryJson } from '../../../shared/docker/api/access-log.ts';

/** States that a node lost lines shortly before this time. The number 0 means that the reader was too slow for an unknown number of lines. */
export type DropRecord = Readonly<{ Time: string; Node: string; Dropped: number }>;

export type AccessRecord = AccessEntryJson | DropRecord;

export function isDrop(record: AccessRecord): record is DropRecord {
  return 'Dropped' in record;
}
