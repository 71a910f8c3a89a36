import { backupTarget } from '../../../shared/backups/backup-target.ts';
import { BackupFileError } from '../../../shared/backups/format.ts';
import { imageListFor, type NamedImageList } from '../../../shared/backups/image-names.ts';
import {
  backupsOf,
  type NamedBackup,
  newestBackups,
  parseBackupName,
} from '../../../shared/backups/names.ts';
import { messageOf } from '../../../shared/errors.ts';
import { type BackupSchedule, BackupStatus } from '../../../shared/gen/shoal/v1/objects.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import type { OpenBackupStore } from './backup-store.ts';
import { type NextBackup, nextBackup } from './due.ts';
import { passphraseOf, runWhenDue, type ScheduledWork } from './loop.ts';

export type VerificationDeps = LeaderDeps &
  Readonly<{
    openStore: OpenBackupStore;
    /** Throws unless the file is intact (see `shared/backups/io/verify-backup.ts`). */
    verify(
      backup: NamedBackup,
      file: AsyncIterable<Uint8Array>,
      passphrase: string,
      holdsTar: boolean,
    ): Promise<void>;
    /** Throws unless the images of the list can be restored (see `shared/backups/io/verify-images.ts`). */
    verifyImages(
      list: NamedImageList,
      read: (name: string) => Promise<AsyncIterable<Uint8Array>>,
      passphrase: string,
    ): Promise<void>;
  }>;

const MAX_ERRORS = 20;
const MAX_ERROR = 500;
const MAX_DAMAGED = 100;

/** Runs the leader loop that checks stored backups. It is separate, so that a long check delays no backup. */
export function runBackupVerification(deps: VerificationDeps, signal: AbortSignal): Promise<void> {
  const run: ScheduledWork['run'] = async ({ id, backupStatus }, schedule, { forMs }) => {
    const known = backupStatus?.verification?.damaged ?? [];
    const { passed, errors, damaged } = await verifyNewest(deps, id, schedule, known, signal).catch(
      (error: unknown) => ({ passed: 0, errors: [messageOf(error)], damaged: known }),
    );
    if (!signal.aborted)
      for (const error of errors) deps.log.warn('failed to verify backup', { error });
    const verification = {
      doneUntilMs: forMs,
      checkedAtMs: deps.clock.now(),
      passed,
      failed: errors.length,
      damaged: damaged.slice(-MAX_DAMAGED),
      errors: errors.slice(0, MAX_ERRORS).map((error) => error.slice(0, MAX_ERROR)),
    };
    return (before) => ({ ...before, verification });
  };
  return runWhenDue(deps, { next: nextVerification, run }, signal);
}

function nextVerification(
  schedule: BackupSchedule | undefined,
  status: BackupStatus | undefined,
  nowMs: number,
): NextBackup {
  const { doneUntilMs = 0, failed = 0, checkedAtMs = 0 } = status?.verification ?? {};
  // A new backup replaces those that have failed, so the problem need not last until the next scheduled time.
  const isOutdated =
    failed > 0 && status && status.madeAtMs > checkedAtMs && status.madeAtMs <= nowMs;
  if (isOutdated && schedule?.target && schedule.verifySchedule && !schedule.suspended)
    return { kind: 'now', due: { forMs: nowMs, requests: 0 } };
  return nextBackup(
    schedule && { ...schedule, schedule: schedule.verifySchedule, requests: 0 },
    BackupStatus.fromPartial({ doneUntilMs }),
    nowMs,
  );
}

/** Checks the newest backup of the state and of each volume, and the newest images. */
async function verifyNewest(
  deps: VerificationDeps,
  clusterId: string,
  schedule: BackupSchedule,
  knownDamaged: readonly string[],
  signal: AbortSignal,
) {
  const files = deps.openStore(backupTarget(schedule), schedule);
  const passphrase = passphraseOf(deps, schedule.passphraseSecret);
  const list = async (start: string) =>
    (await files.list(start, signal)).flatMap(({ name }) => parseBackupName(name) ?? []);
  const states = await list(backupsOf(clusterId));
  const volumes = schedule.volumes ? await list(backupsOf(`volume-${clusterId}`)) : [];
  const nowMs = deps.clock.now();
  // Backups that are older than the secret can have another passphrase. A future date does not show which ones are older.
  const secretMs = deps.store.byName('secret', schedule.passphraseSecret)?.meta?.createdAtMs ?? 0;
  const sinceMs = secretMs > nowMs ? 0 : secretMs;
  const isCurrent = ({ atMs }: Pick<NamedBackup, 'atMs'>) => atMs >= sinceMs - (sinceMs % 1_000);
  const hasMadeOne = Boolean(deps.store.cluster()?.backupStatus?.madeAtMs);
  const errors =
    hasMadeOne && states.length === 0 ? ["the target has no backup of the cluster's state"] : [];
  const stored = new Set([...states, ...volumes].map(({ name }) => name));
  const damaged = new Set(knownDamaged.filter((name) => stored.has(name)));
  const holdsTar = files.encodeVolume !== undefined;
  let passed = 0;
  for (const backup of newestBackups([...states, ...volumes], nowMs).filter(isCurrent)) {
    try {
      await deps.verify(backup, await files.read(backup.name, signal), passphrase, holdsTar);
      damaged.delete(backup.name);
      passed++;
    } catch (error) {
      signal.throwIfAborted();
      // Other errors, such as an unreachable store, do not show that the file is damaged.
      if (error instanceof BackupFileError) damaged.add(backup.name);
      // Retention can have removed the backup meanwhile.
      if ((await list(backup.name)).length > 0) errors.push(`${backup.name}: ${messageOf(error)}`);
    }
  }
  const names = async () =>
    (await files.list(backupsOf(clusterId), signal)).map(({ name }) => name);
  // A backup with a past date comes first, and has the current images.
  const [newest] = newestBackups(states, nowMs);
  const images = newest && imageListFor(await names(), newest);
  if (images !== undefined && isCurrent(images)) {
    try {
      await deps.verifyImages(images, (name) => files.read(name, signal), passphrase);
      passed++;
    } catch (error) {
      signal.throwIfAborted();
      if ((await names()).includes(images.name)) errors.push(`${images.name}: ${messageOf(error)}`);
    }
  }
  return { passed, errors, damaged: [...damaged] };
}
