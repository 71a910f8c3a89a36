// Converts between the backup schedule and its form.

import {
  DEFAULT_KEEP_COUNT,
  type ScheduleChange,
  targetKind,
} from '../shared/backups/schedule-change.ts';
import type { BackupJson } from '../shared/docker/api/backup.ts';

export type ScheduleValues = Readonly<{
  schedule: string;
  target: string;
  endpoint: string;
  region: string;
  /** The number of backups to keep, or an empty string for no limit. */
  keep: string;
  allVolumes: boolean;
  passphraseSecret: string;
  credentialsSecret: string;
}>;

const FIRST_SCHEDULE: ScheduleValues = {
  schedule: '@daily',
  target: '',
  endpoint: '',
  region: '',
  keep: String(DEFAULT_KEEP_COUNT),
  allVolumes: true,
  passphraseSecret: '',
  credentialsSecret: '',
};

export function scheduleValues(backup: BackupJson): ScheduleValues {
  if (backup.Target === '') return FIRST_SCHEDULE;
  return {
    schedule: backup.Schedule,
    target: backup.Target,
    endpoint: backup.Endpoint,
    region: backup.Region,
    keep: backup.KeepCount === 0 ? '' : String(backup.KeepCount),
    allVolumes: backup.Volumes?.All === true,
    passphraseSecret: backup.PassphraseSecret ?? '',
    credentialsSecret: backup.CredentialsSecret ?? '',
  };
}

/**
 * Returns what the user has changed since the form was opened with the schedule `shown`. The other settings keep their
 * stored values, which another user can have changed meanwhile.
 */
export function scheduleChange(shown: BackupJson, values: ScheduleValues): ScheduleChange {
  const before = shown.Target === '' ? undefined : scheduleValues(shown);
  const edited = <Key extends keyof ScheduleValues>(key: Key) =>
    values[key] === before?.[key] ? undefined : values[key];
  const [Target, keep] = [edited('target')?.trim(), edited('keep')];
  const kind = targetKind(values.target.trim());
  // A new destination uses the connection settings in the form, including those that were not edited.
  const connection = (key: 'endpoint' | 'region' | 'credentialsSecret') =>
    (Target === undefined ? edited(key) : values[key])?.trim();
  return {
    Schedule: edited('schedule')?.trim(),
    Target,
    ...(kind === 's3' && { Endpoint: connection('endpoint'), Region: connection('region') }),
    ...(kind !== 'directory' && { CredentialsSecret: connection('credentialsSecret') }),
    KeepCount: keep === undefined ? undefined : Number(keep),
    PassphraseSecret: edited('passphraseSecret'),
    Volumes: { All: edited('allVolumes') },
  };
}

/** Returns `name`, with a number if a secret already has it. */
export function freeName(name: string, taken: readonly string[]): string {
  const names = [name, ...taken.map((_, at) => `${name}-${at + 2}`)];
  return names.find((one) => !taken.includes(one)) ?? name;
}
