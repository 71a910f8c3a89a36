// The parts that the leader loops for creating and for verifying backups share.
import { retryConflicts } from '../../../shared/async/retry-conflicts.ts';
import { backupPassphrase } from '../../../shared/backups/backup-target.ts';
import { sleepOrAbort } from '../../../shared/clock.ts';
import { isShoalError, ShoalError } from '../../../shared/errors.ts';
import {
  type BackupSchedule,
  BackupStatus,
  type Cluster,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { WakeSignal } from '../../model/loop/wake-signal.ts';
import { secretData } from '../../model/secret-data.ts';
import { updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import type { Due, NextBackup } from './due.ts';

type Deps = Pick<LeaderDeps, 'store' | 'writer' | 'clock'>;
type StatusDeps = Omit<Deps, 'store'> & Readonly<{ store: ReadView }>;

/** Returns the new backup status. */
export type Outcome = (before: BackupStatus) => BackupStatus;

export type ScheduledWork = Readonly<{
  next(
    schedule: BackupSchedule | undefined,
    status: BackupStatus | undefined,
    nowMs: number,
  ): NextBackup;
  /** Returns undefined if the work has not started, and the schedule has to be evaluated again. */
  run(cluster: Cluster, schedule: BackupSchedule, due: Due): Promise<Outcome | undefined>;
  /** Returns a change of the status that is needed while nothing is due. */
  whenIdle?(cluster: Cluster): Outcome | undefined;
}>;

/**
 * Maximum sleep time. Timers do not follow wall clock changes, so this limits how long a clock change goes unnoticed.
 */
const MAX_SLEEP_MS = 60_000;
const MAX_WRITE_ATTEMPTS = 10;
const WRITE_RETRY_MS = 100;

/** Runs the work whenever it is due. Each result is stored, so the next leader continues from there. */
export async function runWhenDue(
  deps: Deps,
  work: ScheduledWork,
  signal: AbortSignal,
): Promise<void> {
  const { store, clock } = deps;
  const wakeup = new WakeSignal();
  const unsubscribe = store.onCommit(({ changes }) => {
    if (changes.some(({ table }) => table === 'cluster')) wakeup.notify();
  });
  try {
    while (!signal.aborted) {
      const cluster = store.cluster();
      const nowMs = clock.now();
      const next = work.next(cluster?.spec?.backupSchedule, cluster?.backupStatus, nowMs);
      if (next.kind === 'now' && cluster?.spec?.backupSchedule !== undefined) {
        const outcome = await work.run(cluster, cluster.spec.backupSchedule, next.due);
        if (outcome && !signal.aborted) await updateStatus(deps, outcome, signal);
        continue;
      }
      const cleanup = cluster && work.whenIdle?.(cluster);
      if (cleanup !== undefined) {
        await updateStatus(deps, cleanup, signal);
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

export function passphraseOf({ store }: Pick<StatusDeps, 'store'>, name: string): string {
  const data = secretData(store, name);
  if (data === undefined) throw new ShoalError('not-found', `secret ${name} not found`);
  return backupPassphrase(data);
}

/**
 * Changes the backup status in the cluster object, and retries if the write fails. Otherwise a lost write would
 * discard the result of a finished backup. `outcome` must be idempotent, because a failed write can still be applied.
 */
export async function updateStatus(
  deps: StatusDeps,
  outcome: Outcome,
  signal: AbortSignal,
): Promise<void> {
  const { store, writer, clock } = deps;
  await retryConflicts(
    async () => {
      const cluster = store.cluster();
      if (cluster === undefined) return;
      const status = outcome(cluster.backupStatus ?? BackupStatus.fromPartial({}));
      // The schedule can have changed while the backup ran.
      const schedule = cluster.spec?.backupSchedule;
      const backupStatus = {
        ...status,
        volumes: schedule?.volumes && status.volumes,
        verification: schedule?.verifySchedule ? status.verification : undefined,
        ...(!schedule?.target && { images: undefined, shrunk: [], lastOfVolumes: [] }),
      };
      await writer.write([updateAction('cluster', { ...cluster, backupStatus })], signal);
    },
    {
      attempts: MAX_WRITE_ATTEMPTS,
      isConflict: (error) => isShoalError(error),
      pause: { clock, delayMs: WRITE_RETRY_MS, signal },
    },
  );
}
