import { backupPassphrase, backupTarget } from '../../shared/backups/backup-target.ts';
import { backupName } from '../../shared/backups/names.ts';
import { sleep, sleepOrAbort } from '../../shared/clock.ts';
import { isShoalError, messageOf, ShoalError } from '../../shared/errors.ts';
import { BackupMessage } from '../../shared/gen/shoal/v1/control.ts';
import {
  type BackupSchedule,
  BackupStatus,
  type Cluster,
} from '../../shared/gen/shoal/v1/objects.ts';
import { type BackupDeps, backup } from '../control/backup.ts';
import type { LeaderDeps } from '../model/loop.ts';
import { secretData } from '../model/secret-data.ts';
import { WakeSignal } from '../model/wake-signal.ts';
import { updateAction } from '../store/tables.ts';
import type { OpenBackupStore } from './backup-store.ts';
import { type Due, nextBackup } from './due.ts';
import { applyRetention } from './retention.ts';
import { backUpVolumes, type VolumeBackupDeps } from './volumes.ts';

export type BackupsDeps = LeaderDeps &
  BackupDeps &
  VolumeBackupDeps &
  Readonly<{ openStore: OpenBackupStore }>;

/**
 * Maximum sleep time. Timers do not follow wall clock changes, so this limits how long a clock change goes unnoticed.
 */
const MAX_SLEEP_MS = 60_000;
const MAX_WRITE_ATTEMPTS = 10;
const WRITE_RETRY_MS = 100;
const MAX_ERROR = 500;

/** Runs the leader loop for scheduled backups. Each result is stored, so the next leader continues from there. */
export async function runBackups(deps: BackupsDeps, signal: AbortSignal): Promise<void> {
  const { store, clock } = deps;
  const wakeup = new WakeSignal();
  const unsubscribe = store.onCommit(({ changes }) => {
    if (changes.some(({ table }) => table === 'cluster')) wakeup.notify();
  });
  try {
    while (!signal.aborted) {
      const cluster = store.cluster();
      const nowMs = clock.now();
      const next = nextBackup(cluster?.spec?.backupSchedule, cluster?.backupStatus, nowMs);
      if (next.kind === 'now' && cluster?.spec?.backupSchedule !== undefined) {
        const outcome = await createBackup(
          deps,
          cluster,
          cluster.spec.backupSchedule,
          next.due,
          signal,
        );
        if (!signal.aborted) await recordOutcome(deps, outcome, signal);
        continue;
      }
      const untilMs = next.kind === 'wait' ? next.untilMs : undefined;
      const woken = new AbortController();
      const within = AbortSignal.any([signal, woken.signal]);
      const timers =
        untilMs === undefined
          ? []
          : [sleepOrAbort(clock, Math.min(MAX_SLEEP_MS, untilMs - nowMs), within)];
      await Promise.race([...timers, wakeup.wait(within)]);
      woken.abort();
    }
  } finally {
    unsubscribe();
  }
}

/** Updates the backup status with a success or failure. */
type Outcome = (before: BackupStatus) => BackupStatus;

async function createBackup(
  deps: BackupsDeps,
  { id, backupStatus }: Cluster,
  schedule: BackupSchedule,
  { forMs, requests }: Due,
  signal: AbortSignal,
): Promise<Outcome> {
  const { clock, log } = deps;
  const name = backupName(id, forMs);
  const failed = (error: unknown) => {
    const message = messageOf(error).slice(0, MAX_ERROR);
    if (!signal.aborted) log.warn('failed to create backup', { name, error: message });
    return { failedAtMs: clock.now(), error: message };
  };
  try {
    const files = deps.openStore(backupTarget(schedule), schedule);
    const passphrase = passphraseOf(deps, schedule.passphraseSecret);
    const bytes = await files.put(name, fileOf(deps, passphrase, signal), signal);
    const madeAtMs = clock.now();
    log.info('backup created', { name, bytes });
    const isScheduled = requests === (backupStatus?.requests ?? 0);
    const volumeRun = { clusterId: id, schedule, files, passphrase, forMs, isScheduled };
    const volumes =
      schedule.volumes &&
      (await backUpVolumes(deps, { ...volumeRun, settings: schedule.volumes }, signal));
    const completed = { doneUntilMs: forMs, requests, madeAtMs, name, bytes, volumes };
    try {
      const run = { clusterId: id, limits: schedule, writtenForMs: forMs, nowMs: clock.now() };
      const locked = await applyRetention(files, run, signal);
      if (locked.length > 0)
        log.info('cannot remove expired backups yet: the backup store has locked them', {
          count: locked.length,
        });
    } catch (error) {
      const message = `backup ${name} was created, but older backups cannot be removed: ${messageOf(error)}`;
      return () => ({ ...completed, ...failed(new Error(message)) });
    }
    if (volumes !== undefined && volumes.failed > 0) {
      // Users with a scope receive this message in an event, so it names no volume.
      const message = `backup ${name} was created, but the backup of volumes had failures (${volumes.failed}): see "shoal backup status"`;
      return () => ({ ...completed, ...failed(new Error(message)) });
    }
    return () => ({ ...completed, failedAtMs: 0, error: '' });
  } catch (error) {
    const facts = failed(error);
    // A manual request counts as handled even if it fails. A scheduled backup is retried.
    return (before) => ({ ...before, requests, ...facts, volumes: undefined });
  }
}

async function* fileOf(
  deps: BackupsDeps,
  passphrase: string,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  for await (const { bytes } of deps.seal(passphrase, messagesOf(deps, signal))) yield bytes;
}

async function* messagesOf(deps: BackupDeps, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  for await (const message of backup(deps, signal)) yield BackupMessage.encode(message).finish();
}

function passphraseOf({ store }: BackupsDeps, name: string): string {
  const data = secretData(store, name);
  if (data === undefined) throw new ShoalError('not-found', `secret ${name} not found`);
  return backupPassphrase(data);
}

/** Stores a backup's success or failure in the cluster object, and retries if that object is updated concurrently. */
async function recordOutcome(
  { store, writer, clock }: BackupsDeps,
  outcome: Outcome,
  signal: AbortSignal,
): Promise<void> {
  for (let tries = 1; ; tries++) {
    const cluster = store.cluster();
    if (cluster === undefined) return;
    const { volumes, ...status } = outcome(cluster.backupStatus ?? BackupStatus.fromPartial({}));
    // Older managers can rejoin once the schedule has no volumes, and would drop the field.
    const backupStatus = { ...status, volumes: cluster.spec?.backupSchedule?.volumes && volumes };
    try {
      await writer.write([updateAction('cluster', { ...cluster, backupStatus })], signal);
      return;
    } catch (error) {
      if (!isShoalError(error, 'out-of-sequence') || tries === MAX_WRITE_ATTEMPTS) throw error;
      await sleep(clock, WRITE_RETRY_MS, signal);
    }
  }
}
