import { backupTarget } from '../../shared/backups/backup-target.ts';
import {
  backupsOf,
  type NamedBackup,
  newestBackups,
  parseBackupName,
} from '../../shared/backups/names.ts';
import { messageOf } from '../../shared/errors.ts';
import { type BackupSchedule, BackupStatus } from '../../shared/gen/shoal/v1/objects.ts';
import type { LeaderDeps } from '../model/loop.ts';
import type { OpenBackupStore } from './backup-store.ts';
import { type NextBackup, nextBackup } from './due.ts';
import { passphraseOf, runWhenDue, type ScheduledWork } from './loop.ts';

export type VerificationDeps = LeaderDeps &
  Readonly<{
    openStore: OpenBackupStore;
    /** Throws unless the file is intact (see `shared/io/verify-backup.ts`). */
    verify(backup: NamedBackup, file: AsyncIterable<Uint8Array>, passphrase: string): Promise<void>;
  }>;

const MAX_ERRORS = 20;
const MAX_ERROR = 500;

/** Runs the leader loop that checks stored backups. It is separate, so that a long check delays no backup. */
export function runBackupVerification(deps: VerificationDeps, signal: AbortSignal): Promise<void> {
  const run: ScheduledWork['run'] = async ({ id }, schedule, { forMs }) => {
    const { passed, errors } = await verifyNewest(deps, id, schedule, signal).catch(
      (error: unknown) => ({ passed: 0, errors: [messageOf(error)] }),
    );
    if (!signal.aborted)
      for (const error of errors) deps.log.warn('failed to verify backup', { error });
    const verification = {
      doneUntilMs: forMs,
      checkedAtMs: deps.clock.now(),
      passed,
      failed: errors.length,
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
  const doneUntilMs = status?.verification?.doneUntilMs ?? 0;
  return nextBackup(
    schedule && { ...schedule, schedule: schedule.verifySchedule, requests: 0 },
    BackupStatus.fromPartial({ doneUntilMs }),
    nowMs,
  );
}

/** Checks the newest backup of the state and of each volume. */
async function verifyNewest(
  deps: VerificationDeps,
  clusterId: string,
  schedule: BackupSchedule,
  signal: AbortSignal,
) {
  const files = deps.openStore(backupTarget(schedule), schedule);
  const passphrase = passphraseOf(deps, schedule.passphraseSecret);
  const list = async (start: string) =>
    (await files.list(start, signal)).flatMap(({ name }) => parseBackupName(name) ?? []);
  const states = await list(backupsOf(clusterId));
  const volumes = schedule.volumes ? await list(backupsOf(`volume-${clusterId}`)) : [];
  // Backups that are older than the secret can have another passphrase.
  const sinceMs = deps.store.byName('secret', schedule.passphraseSecret)?.meta?.createdAtMs ?? 0;
  const isCurrent = ({ atMs }: NamedBackup) => atMs >= sinceMs - (sinceMs % 1_000);
  const hasMadeOne = Boolean(deps.store.cluster()?.backupStatus?.madeAtMs);
  const errors =
    hasMadeOne && states.length === 0 ? ["the target has no backup of the cluster's state"] : [];
  let passed = 0;
  for (const backup of newestBackups([...states, ...volumes]).filter(isCurrent)) {
    try {
      await deps.verify(backup, await files.read(backup.name, signal), passphrase);
      passed++;
    } catch (error) {
      signal.throwIfAborted();
      // Retention can have removed the backup meanwhile.
      if ((await list(backup.name)).length > 0) errors.push(`${backup.name}: ${messageOf(error)}`);
    }
  }
  return { passed, errors };
}
