import type { BackupSchedule } from '../../gen/shoal/v1/objects.ts';

/** Name of the options in error messages. */
export const S3_OPTIONS = 'credentials profiles or virtual-hosted addressing for backups';

/** Reports whether a backup schedule has options that managers without `S3_OPTIONS_FEATURE` would drop. */
export function usesS3Options(
  schedule: Pick<BackupSchedule, 'credentialsProfile' | 'virtualHosted'> | undefined,
): boolean {
  return schedule !== undefined && (schedule.credentialsProfile !== '' || schedule.virtualHosted);
}
