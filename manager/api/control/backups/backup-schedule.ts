import { backupPassphrase, backupTarget } from '../../../../shared/backups/backup-target.ts';
import { SUSPENDED_TEXT } from '../../../../shared/backups/messages.ts';
import { resticAccess, resticSecrets } from '../../../../shared/backups/restic-access.ts';
import { s3Keys } from '../../../../shared/backups/s3-keys.ts';
import {
  checkExclusion,
  LONGEST_PAUSE_MS,
  MAX_SELECTED_VOLUMES,
  selectedVolumes,
} from '../../../../shared/backups/volume-selection.ts';
import {
  type BackupSchedule,
  BackupStatus,
  BackupVerification,
  type Cluster,
  type ClusterSpec,
  type VolumeBackupSettings,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { nextTime, parseCron } from '../../../../shared/model/jobs/cron.ts';
import { isTimeZone } from '../../../../shared/model/jobs/time-zone.ts';
import { invalid, notFound, precondition } from '../../../model/errors.ts';
import { secretData } from '../../../model/secret-data.ts';
import type { ReadView } from '../../../store/types.ts';

const NO_TARGET = 'backups: no backup target is configured: use shoal backup schedule';
const STACK_NAME = /^[\w.-]{1,100}$/;

/**
 * Returns the cluster's backup status after a spec update. A changed schedule is validated, including the secrets that
 * it refers to. It takes effect from now, so scheduled times in the past do not trigger a backup.
 */
export function backupStatusOf(
  { spec: before, backupStatus }: Cluster,
  { backupSchedule }: ClusterSpec,
  store: Pick<ReadView, 'byName' | 'all'>,
  nowMs: number,
): BackupStatus | undefined {
  if (backupSchedule === undefined) return backupStatus;
  if (backupSchedule.suspended && backupSchedule.requests !== before?.backupSchedule?.requests)
    throw precondition(SUSPENDED_TEXT);
  const requests = before?.backupSchedule?.requests ?? 0;
  if (backupSchedule.target === '' && backupSchedule.requests > requests) throw invalid(NO_TARGET);
  if (backupSchedule.pruneRequests !== before?.backupSchedule?.pruneRequests) {
    if (backupSchedule.suspended) throw precondition(SUSPENDED_TEXT);
    if (backupSchedule.target === '') throw invalid(NO_TARGET);
  }
  if (backupSchedule.target !== '' && !backupSchedule.suspended) checkNoHold(store);
  const reported = backupStatus?.shrunk ?? [];
  const known = new Set([...reported, ...(before?.backupSchedule?.accepted ?? [])]);
  const unknown = backupSchedule.accepted.find((name) => !known.has(name));
  if (unknown !== undefined)
    throw invalid(
      `backups: ${JSON.stringify(unknown.slice(0, 400))} is not reported as suspiciously small: see "shoal backup status"`,
    );
  const shrunk = reported.filter(
    (name) => backupSchedule.target !== '' && !backupSchedule.accepted.includes(name),
  );
  const settings = (schedule: BackupSchedule | undefined) => ({
    ...schedule,
    requests: 0,
    accepted: [],
    newTargetRequest: undefined,
    pruneRequests: undefined,
  });
  if (sameValue(settings(backupSchedule), settings(before?.backupSchedule))) {
    return backupStatus && { ...backupStatus, shrunk };
  }
  check(backupSchedule, store);
  const isNewTarget = !isSameTarget(backupSchedule, before?.backupSchedule);
  return {
    ...(backupStatus ?? BackupStatus.fromPartial({})),
    doneUntilMs: nowMs,
    shrunk,
    verification:
      backupSchedule.verifySchedule === ''
        ? undefined
        : BackupVerification.fromPartial({ ...backupStatus?.verification, doneUntilMs: nowMs }),
    ...(isNewTarget && {
      lastOfVolumes: [],
      holderNodeId: undefined,
      targetSinceMs: 0,
      unremoved: undefined,
    }),
    volumes: backupSchedule.volumes && backupStatus?.volumes,
    images: backupSchedule.target === '' ? undefined : backupStatus?.images,
  };
}

/** Reports whether two schedules store their backups in the same place. */
export function isSameTarget(one: BackupSchedule, other: BackupSchedule | undefined): boolean {
  const plain = (path: string) =>
    path
      .split('/')
      .filter((part) => part !== '' && part !== '.')
      .join('/');
  return (
    other !== undefined &&
    (one.target === '') === (other.target === '') &&
    plain(one.target) === plain(other.target) &&
    plain(one.endpoint) === plain(other.endpoint)
  );
}

/** Retention could delete the backups that a held service still needs. */
function checkNoHold(store: Pick<ReadView, 'all'>): void {
  for (const { hold, spec } of store.all('service')) {
    if (hold === undefined) continue;
    throw precondition(
      `cannot start backups while the service ${spec?.name} waits for its data: ${hold.reason ? 'run "shoal backup recover" again' : `restore the data and run "shoal backup release ${spec?.name}"`}, or remove the service`,
    );
  }
}

/** Reports whether an enabled schedule needs the secret with this name. */
export function isBackupSecret(schedule: BackupSchedule | undefined, name: string): boolean {
  if (schedule === undefined || schedule.target === '') return false;
  return [schedule.passphraseSecret, schedule.credentialsSecret, schedule.caSecret].includes(name);
}

function check(schedule: BackupSchedule, store: Pick<ReadView, 'byName'>): void {
  if (schedule.volumes !== undefined) checkVolumes(schedule.volumes, schedule.target);
  if (schedule.target === '') {
    if (schedule.verifySchedule !== '')
      throw invalid('backups: verification requires a backup target');
    return;
  }
  const target = backupTarget(schedule);
  for (const expression of [schedule.schedule, schedule.verifySchedule].filter(Boolean)) {
    const cron = parseCron(expression);
    if (cron === undefined || nextTime({ cron, timezone: '' }, 0) === undefined) {
      throw invalid(
        `backups: "${expression}" is not a valid schedule: use a five-field cron expression, for example "0 3 * * *", or @daily`,
      );
    }
  }
  if (schedule.timeZone !== '' && !isTimeZone(schedule.timeZone)) {
    throw invalid(
      `backups: "${schedule.timeZone}" is not a time zone: use an IANA name, for example Europe/Berlin`,
    );
  }
  if (schedule.keepForMs < 0) throw invalid('backups: the retention period cannot be negative');
  const secret = (name: string, purpose: string): Uint8Array => {
    if (name === '') throw invalid(`backups: specify the secret that contains ${purpose}`);
    const found = secretData(store, name);
    if (found === undefined) throw notFound('secret', name);
    return found;
  };
  backupPassphrase(secret(schedule.passphraseSecret, 'the passphrase'));
  if (target.kind === 's3' || (target.kind === 'restic' && target.location.backend === 's3')) {
    const credentials = secret(schedule.credentialsSecret, 'the S3 credentials');
    s3Keys(credentials, schedule.credentialsProfile);
  }
  if (schedule.caSecret !== '') secret(schedule.caSecret, 'root certificates');
  if (target.kind === 'restic')
    resticAccess(
      target,
      resticSecrets(schedule, (name) => secretData(store, name)),
    );
}

function checkVolumes(
  { selected, labeled, all, stacks, excluded, maxPauseMs }: VolumeBackupSettings,
  target: string,
): void {
  if (target === '') throw invalid('backups: volumes require a backup target');
  if (selected.length + stacks.length === 0 && !labeled && !all)
    throw invalid('backups: no volumes are selected');
  if (selected.length + stacks.length + excluded.length > MAX_SELECTED_VOLUMES) {
    throw invalid(
      `backups: at most ${MAX_SELECTED_VOLUMES} volumes and stacks can be listed: use labels`,
    );
  }
  if (maxPauseMs < 0 || maxPauseMs > LONGEST_PAUSE_MS)
    throw invalid('backups: the maximum pause must be between 0 and 24 hours');
  const named = selectedVolumes(selected);
  for (const entry of excluded) {
    checkExclusion(entry);
    if (named.has(entry)) throw invalid(`backups: volume ${entry} is both selected and excluded`);
  }
  const malformed = stacks.find((stack) => !STACK_NAME.test(stack));
  if (malformed !== undefined)
    throw invalid(`backups: ${JSON.stringify(malformed.slice(0, 100))} is not the name of a stack`);
}
