import { backupTarget } from '../../../shared/backups/backup-target.ts';
import { sleep } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import { BackupMessage } from '../../../shared/gen/shoal/v1/control.ts';
import {
  type BackupSchedule,
  BackupStatus,
  type Cluster,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { phaseOf } from '../../../shared/maintenance/plan.ts';
import { type BackupDeps, backup } from '../../api/control/backups/backup.ts';
import { isSameTarget } from '../../api/control/backups/backup-schedule.ts';
import { displayName } from '../../model/find.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { disruptionOf, isDown } from '../../model/nodes/node-state.ts';
import type { ReadView } from '../../store/types.ts';
import { type Attempt, firstNameMs, nextAttempt } from './attempt.ts';
import type { BackupStore } from './backup-store.ts';
import { type Due, nextBackup } from './due.ts';
import { type BackupHost, backupHolder } from './holder.ts';
import { checkIdentity, markTarget } from './identity.ts';
import { needsOf } from './images/needs.ts';
import type { BackUpImages } from './images/types.ts';
import { type Outcome, passphraseOf, runWhenDue, updateStatus } from './loop.ts';
import { type PruneDeps, pruneBackups } from './prune.ts';
import { finishRemovals } from './retention.ts';
import { addBackup, readSeries, type StoredSeries } from './series.ts';
import { backUpVolumes, type VolumeBackupDeps } from './volumes.ts';
import { type StoreOutcome, watched } from './watched-store.ts';

export type BackupsDeps = LeaderDeps &
  BackupDeps &
  VolumeBackupDeps &
  PruneDeps &
  Readonly<{
    backUpImages: BackUpImages;
    /** Without it, the status does not record where the backups are. */
    backupHost?: BackupHost;
  }>;

const MAX_ERROR = 500;
const MAX_SHRUNK = 100;
const WAIT_POLL_MS = 1_000;
const FULL_ADVICE =
  'The target is full: free space there, or lower --keep or --keep-days in the schedule, and run "shoal backup now"';

/** Runs the leader loop for scheduled backups. */
export function runBackups(deps: BackupsDeps, signal: AbortSignal): Promise<void> {
  return runWhenDue(
    deps,
    {
      next: (schedule, status, nowMs) =>
        schedule && isPruneDue(schedule, status)
          ? { kind: 'now', due: { forMs: nowMs, requests: 0 } }
          : nextBackup(schedule, status, nowMs),
      // The record is left by a wait, by an earlier leader or in a restored state.
      whenIdle: ({ backupStatus }) => (backupStatus?.run === undefined ? undefined : ended),
      run: async (cluster, schedule, due) => {
        if (isPruneDue(schedule, cluster.backupStatus))
          return pruneOnRequest(deps, cluster, schedule, signal);
        // After a wait, the settings are read again.
        if (!(await beginRun(deps, signal))) return undefined;
        const outcome = await backUpWithSpace(deps, cluster, schedule, due, signal);
        return (before) => ended(outcome(before));
      },
    },
    signal,
  );
}

function isPruneDue(
  { target, suspended, pruneRequests = 0 }: BackupSchedule,
  status: BackupStatus | undefined,
) {
  return target !== '' && !suspended && pruneRequests !== (status?.prune?.requests ?? 0);
}

async function pruneOnRequest(
  deps: BackupsDeps,
  cluster: Cluster,
  schedule: BackupSchedule,
  signal: AbortSignal,
): Promise<Outcome> {
  const requests = schedule.pruneRequests ?? 0;
  try {
    const { removed, unremoved } = await pruneBackups(deps, cluster, schedule, signal);
    return (before) => ({ ...before, unremoved, prune: { requests, removed, error: '' } });
  } catch (cause) {
    const error = messageOf(cause).slice(0, MAX_ERROR);
    return (before) => ({ ...before, prune: { requests, removed: 0, error } });
  }
}

/** If the target is full, removes the backups that the new one would expire, and stores the rest of the new one. */
async function backUpWithSpace(
  deps: BackupsDeps,
  cluster: Cluster,
  schedule: BackupSchedule,
  due: Due,
  signal: AbortSignal,
): Promise<Outcome> {
  const attempt = async (isRetry: boolean): Promise<readonly [Outcome, isFull: boolean]> => {
    let seen: StoreOutcome | undefined;
    const open = () => {
      const { files, outcome } = watched(deps.openStore(backupTarget(schedule), schedule));
      seen = outcome;
      return files;
    };
    const outcome = await createBackup(deps, cluster, { schedule, open, isRetry }, due, signal);
    const { isFull = false, unremoved = 0 } = seen ?? {};
    const advise = (error: string) => (isFull && error ? `${error}. ${FULL_ADVICE}` : error);
    const withFacts: Outcome = (before) => {
      const status = outcome(before);
      return { ...status, error: advise(status.error), unremoved: unremoved || undefined };
    };
    return [withFacts, isFull];
  };
  const [outcome, isFull] = await attempt(false);
  if (!isFull) return outcome;
  // The failed attempt can have found small backups, or an image that only an earlier list has.
  const after = {
    ...cluster,
    backupStatus: outcome(BackupStatus.fromPartial(cluster.backupStatus ?? {})),
  };
  const removed = await pruneBackups(deps, after, schedule, signal, firstNameMs(due.forMs)).then(
    (result) => result.removed,
    (error: unknown) => {
      deps.log.warn('cannot free space in the backup target', { error: messageOf(error) });
      return 0;
    },
  );
  if (removed === 0) return outcome;
  const [retried] = await attempt(true);
  return (before) => {
    const [first, status] = [outcome(before), retried(before)];
    // The retry does not read the stored volumes again, so only the first attempt detects an empty one.
    const shrunk = first.name === status.name ? [...first.shrunk, ...status.shrunk] : status.shrunk;
    return { ...status, shrunk: [...new Set(shrunk)].slice(0, MAX_SHRUNK) };
  };
}

const ended: Outcome = (before) => ({ ...before, run: undefined });

function isDue({ store, clock }: BackupsDeps): boolean {
  const { spec, backupStatus } = store.cluster() ?? {};
  return nextBackup(spec?.backupSchedule, backupStatus, clock.now()).kind === 'now';
}

/**
 * Records that a backup is due, which keeps further nodes from being rebooted or upgraded. If a node is already in
 * progress, waits until it is back or the backup is no longer due, and returns false.
 */
async function beginRun(deps: BackupsDeps, signal: AbortSignal): Promise<boolean> {
  const { store, clock } = deps;
  const stored = () => store.cluster()?.backupStatus?.run?.awaitedNode;
  // A node starts in a transaction that also writes the cluster, so this write sees every node that has started.
  await updateStatus(
    deps,
    (before) => ({ ...before, run: { awaitedNode: awaitedNode(store), pausedTaskIds: [] } }),
    signal,
  );
  if (!stored()) return true;
  while (awaitedNode(store) === stored() && isDue(deps)) await sleep(clock, WAIT_POLL_MS, signal);
  return false;
}

/** Returns the name of a node that a plan is restarting, or an empty string. A node that has failed is not awaited. */
function awaitedNode(view: ReadView): string {
  const node = [...view.all('node')].find(
    (one) =>
      !isDown(one) &&
      !one.maintenance?.error &&
      (disruptionOf(one) !== undefined || phaseOf(one.maintenance) === 'verifying'),
  );
  return node === undefined ? '' : displayName('node', node);
}

async function createBackup(
  deps: BackupsDeps,
  { id, backupStatus }: Cluster,
  {
    schedule,
    open,
    isRetry,
  }: Readonly<{ schedule: BackupSchedule; open(): BackupStore; isRetry: boolean }>,
  { forMs, requests }: Due,
  signal: AbortSignal,
): Promise<Outcome> {
  const { store, clock, log } = deps;
  const failed = (error: unknown) => {
    const message = messageOf(error).slice(0, MAX_ERROR);
    if (!signal.aborted) log.warn('failed to create backup', { error: message });
    return { failedAtMs: clock.now(), error: message };
  };
  try {
    const files = open();
    const passphrase = passphraseOf(deps, schedule.passphraseSecret);
    const series = await readSeries(files, id, signal);
    const knownMs = checkIdentity(series, schedule, backupStatus);
    // A retry continues the first attempt, also that of a manual backup.
    const isScheduled = isRetry || requests === (backupStatus?.requests ?? 0);
    const attempt = await startAttempt(deps, series, { forMs, isScheduled }, signal);
    const damaged = backupStatus?.verification?.damaged;
    const run = { clusterId: id, schedule, files, passphrase, attempt, damaged };
    const write = async (name: string) => ({
      bytes: await files.put(name, fileOf(deps, passphrase, signal), signal),
      isEmpty: false,
    });
    const services = [...store.all('service')];
    const retained = [...store.all('releaseSpec')];
    const added = await addBackup(run, series, write, log, signal);
    const { name, atMs, bytes, hasShrunk, prune } = added;
    const targetSinceMs = knownMs ?? atMs;
    await markTarget(files, series, targetSinceMs, signal);
    // A service can change while the state is written, so both versions count.
    const needs = needsOf(
      store,
      [...new Set([...services, ...store.all('service')])],
      [...new Set([...retained, ...store.all('releaseSpec')])],
    );
    const madeAtMs = clock.now();
    const ofVolumes =
      schedule.volumes &&
      (await backUpVolumes(deps, { ...run, settings: schedule.volumes }, signal));
    const volumes = ofVolumes?.status;
    const ofImages = await deps.backUpImages({ ...run, atMs, needs, series }, signal);
    const images = ofImages.status;
    const shrunk = [...(hasShrunk ? [name] : []), ...(ofVolumes?.shrunk ?? [])].slice(
      0,
      MAX_SHRUNK,
    );
    const completed = {
      doneUntilMs: forMs,
      requests,
      madeAtMs,
      name,
      bytes,
      volumes,
      images,
      shrunk,
      // The schedule can have changed during the run.
      ...(isSameTarget(schedule, store.cluster()?.spec?.backupSchedule) && {
        targetSinceMs,
        holderNodeId:
          deps.backupHost && backupHolder(store, deps.backupHost, schedule, backupStatus),
        ...(ofVolumes && { lastOfVolumes: ofVolumes.last }),
      }),
    };
    try {
      try {
        await prune();
        await ofImages.prune();
      } finally {
        await finishRemovals(files, name, log, signal);
      }
      // Users with a scope receive these messages in an event, so they name no volume.
      if (volumes !== undefined && volumes.failed > 0)
        throw new Error(
          `backup ${name} was created, but the backup of volumes had failures (${volumes.failed}): see "shoal backup status"`,
        );
      if (images !== undefined && images.failed > 0)
        throw new Error(
          `backup ${name} was created, but the backup of images had failures (${images.failed}): see "shoal backup status"`,
        );
    } catch (error) {
      const facts = failed(error);
      return (before) => ({ ...before, ...completed, ...facts });
    }
    return (before) => ({ ...before, ...completed, failedAtMs: 0, error: '' });
  } catch (error) {
    const facts = failed(error);
    // A manual request counts as handled even if it fails. A scheduled backup is retried.
    return (before) => ({ ...before, requests, ...facts, volumes: undefined, images: undefined });
  }
}

/**
 * Reserves the file names of an attempt in the Raft log. A deposed leader cannot reserve any, and a new leader sees all
 * earlier reservations, so two leaders never write the same file.
 */
async function startAttempt(
  deps: BackupsDeps,
  series: StoredSeries,
  due: Readonly<{ forMs: number; isScheduled: boolean }>,
  signal: AbortSignal,
): Promise<Attempt> {
  const names = series.files.map(({ name }) => name);
  const attempt = nextAttempt(series.id, due, deps.store.cluster()?.backupStatus?.attempt, names);
  const { forMs, nameMs } = attempt;
  await updateStatus(deps, (before) => ({ ...before, attempt: { forMs, nameMs } }), signal);
  return attempt;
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
