import type { FileHeader } from '../../../shared/backups/format.ts';
import { parseBackupName } from '../../../shared/backups/names.ts';
import { MAX_SELECTED_VOLUMES } from '../../../shared/backups/volume-selection.ts';
import { messageOf } from '../../../shared/errors.ts';
import type {
  VolumeBackupSettings,
  VolumeBackupStatus,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { EmptyArchiveCheck, type Uncompress } from './io/empty-archive.ts';
import { type NodeArchivesDeps, nodeArchives } from './node-archives.ts';
import type { SelectedVolume } from './pause-groups.ts';
import { type PausePermitDeps, PausePermits } from './pause-permit.ts';
import {
  type AddedBackup,
  addBackup,
  earlierBackup,
  readVolumeSeries,
  type SeriesRun,
  type StoredSeries,
} from './series.ts';
import { subjectOf, surveyVolumes, wereRemoved } from './volume-survey.ts';

export type VolumeBackupDeps = NodeArchivesDeps &
  PausePermitDeps &
  Readonly<{
    /** Encrypts a stream of backup messages into a backup file (see `shared/backups/io/sealed-backup.ts`). */
    seal(
      passphrase: string,
      messages: AsyncIterable<Uint8Array>,
      header?: Omit<FileHeader, 'kdf'>,
    ): AsyncIterable<Readonly<{ bytes: Uint8Array }>>;
    uncompress: Uncompress;
  }>;

export type VolumeRun = SeriesRun &
  Readonly<{ clusterId: string; settings: VolumeBackupSettings; passphrase: string }>;

export type VolumeResults = Readonly<{
  status: VolumeBackupStatus;
  /** The names of the suspiciously small backups. */
  shrunk: string[];
  /** The new value of `BackupStatus.lastOfVolumes`. */
  last: string[];
}>;

type Member = SelectedVolume & Readonly<{ series: StoredSeries }>;
type Problems = Readonly<{ errors: string[]; warnings: string[] }>;
type Stored = Member & Readonly<{ backup: AddedBackup }>;

const MAX_ERRORS = 20;
const MAX_ERROR = 400;
const MAX_WARNING = 700;

/** Backs up the selected volumes, one group at a time. A failure does not stop the other groups. */
export async function backUpVolumes(
  deps: VolumeBackupDeps,
  run: VolumeRun,
  signal: AbortSignal,
): Promise<VolumeResults> {
  const { store, log } = deps;
  const permits = new PausePermits(deps, signal);
  const survey = await surveyVolumes(deps, run.settings, signal);
  const [errors, warnings] = [[...survey.errors], [...survey.warnings]];
  const shrunk: string[] = [];
  let last = (store.cluster()?.backupStatus?.lastOfVolumes ?? [])
    .flatMap((name) => parseBackupName(name) ?? [])
    .filter(({ volume }) => survey.names?.has(volume) ?? true);
  let stored = 0;
  for (const surveyed of survey.groups) {
    // "shoal backup off" ends the run, so that no more containers are paused.
    if (store.cluster()?.spec?.backupSchedule?.volumes === undefined) {
      errors.push('the remaining volumes were skipped, because the schedule has changed');
      break;
    }
    const group = await followMoves(deps, run.settings, surveyed, errors, signal);
    if (group.length === 0) continue;
    const problems: Problems = { errors: [], warnings };
    const added = await backUpGroup(deps, { ...run, permits }, group, problems, signal);
    const missed = group.slice(added.length).map(({ row }) => row);
    if (missed.length > 0 && (await wereRemoved(deps, run.settings, missed, signal)))
      log.info('skipped removed volumes', { volumes: missed.map(subjectOf).join(', ') });
    else errors.push(...problems.errors);
    for (const { row, series, backup } of added) {
      if (backup.hasShrunk) shrunk.push(backup.name);
      // Services can return to the data that a failover has left behind, so its last backup stays listed.
      last = last
        .filter((one) => !series.has(one) || series.isLeftBehind(one))
        .concat(parseBackupName(backup.name) ?? []);
      try {
        // An incomplete group must not displace the last backups that have the same point in time.
        if (added.length === group.length) await backup.prune();
        stored++;
      } catch (error) {
        signal.throwIfAborted();
        errors.push(`${subjectOf(row)}: ${messageOf(error)}`);
      }
    }
  }
  for (const error of errors) log.warn('failed to back up volumes', { error });
  for (const warning of warnings) log.warn('the backup of a volume has a warning', { warning });
  const status = {
    stored,
    failed: errors.length,
    errors: errors.slice(0, MAX_ERRORS).map((error) => error.slice(0, MAX_ERROR)),
    warnings: warnings.slice(0, MAX_ERRORS).map((warning) => warning.slice(0, MAX_WARNING)),
  };
  return { status, shrunk, last: last.slice(-MAX_SELECTED_VOLUMES).map(({ name }) => name) };
}

/** Returns a group with the current copies of its volumes, because a drain can have moved them since the survey. */
async function followMoves(
  deps: VolumeBackupDeps,
  settings: VolumeBackupSettings,
  group: readonly SelectedVolume[],
  errors: string[],
  signal: AbortSignal,
): Promise<readonly SelectedVolume[]> {
  const hasMoved = ({ row: { Name, Copy, Nodes } }: SelectedVolume) => {
    const records = deps.store.byKey('location', 'volume', Name);
    return (
      Copy === 'current' &&
      records.length > 0 &&
      records.every(({ nodeId }) => nodeId !== Nodes[0]?.ID)
    );
  };
  if (!group.some(hasMoved)) return group;
  const current = (await surveyVolumes(deps, settings, signal)).groups.flat();
  const keyOf = ({ row }: SelectedVolume) => `${row.Name} ${row.Backup?.Series?.DataKey}`;
  const moved = group.flatMap((old) => current.find((one) => keyOf(one) === keyOf(old)) ?? []);
  const isTogether = new Set(moved.map(({ row }) => row.Nodes[0]?.ID)).size === 1;
  if (moved.length === group.length && isTogether) return moved;
  for (const { row } of group) errors.push(`${subjectOf(row)}: it has moved during the backup`);
  return [];
}

/** Returns the volumes that were stored. After a failure, the remaining volumes of the group fail too. */
async function backUpGroup(
  deps: VolumeBackupDeps,
  run: VolumeRun & Readonly<{ permits: PausePermits }>,
  group: readonly SelectedVolume[],
  { errors, warnings }: Problems,
  signal: AbortSignal,
): Promise<Stored[]> {
  const { clusterId, files, settings, permits } = run;
  const members: Member[] = [];
  for (const volume of group)
    members.push({
      ...volume,
      series: await readVolumeSeries(files, clusterId, volume.row, signal),
    });
  // If an earlier attempt has stored only a part of the group, all of it is copied again.
  const times = new Set(members.map(({ series }) => earlierBackup(run.attempt, series)?.atMs));
  const attempt = { ...run.attempt, continues: times.size === 1 && !times.has(undefined) };
  const done = new AbortController();
  const within = AbortSignal.any([signal, done.signal]);
  const readArchive = nodeArchives(deps, group, settings.maxPauseMs, within);
  const stored: Stored[] = [];
  try {
    // A group that an earlier attempt has stored is not read again.
    if (!attempt.continues) await permits.acquire(group);
    for (const member of members) {
      const warn = (text: string) => warnings.push(`${subjectOf(member.row)}: ${text}`);
      const write = (name: string) =>
        storeArchive(deps, run, member, name, readArchive(member, name, warn), within);
      const backup = await addBackup({ ...run, attempt }, member.series, write, deps.log, signal);
      stored.push({ ...member, backup });
    }
  } catch (error) {
    signal.throwIfAborted();
    for (const { row } of members.slice(stored.length))
      errors.push(`${subjectOf(row)}: ${messageOf(error)}`);
  } finally {
    done.abort();
    await permits.release();
  }
  return stored;
}

async function storeArchive(
  { clock, seal, uncompress }: VolumeBackupDeps,
  { clusterId, passphrase, files }: VolumeRun,
  { row, consistency }: SelectedVolume,
  name: string,
  archive: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): Promise<Readonly<{ bytes: number; isEmpty: boolean }>> {
  const check = new EmptyArchiveCheck();
  async function* messages(): AsyncGenerator<Uint8Array> {
    yield Buffer.from(JSON.stringify(row.Labels));
    for await (const chunk of archive) {
      check.add(chunk);
      yield chunk;
    }
  }
  async function* file(): AsyncGenerator<Uint8Array> {
    const createdAt = new Date(clock.now()).toISOString();
    const header = {
      clusterId,
      createdAt,
      index: 0,
      objects: 0,
      volume: { name: row.Name, consistency },
    };
    if (files.encodeVolume) yield* files.encodeVolume(header, messages());
    else for await (const { bytes } of seal(passphrase, messages(), header)) yield bytes;
  }
  return {
    bytes: await files.putStream(name, file(), signal),
    isEmpty: await check.isEmpty(uncompress),
  };
}
