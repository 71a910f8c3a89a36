import type { FileHeader } from '../../../shared/backups/format.ts';
import { volumeSeries } from '../../../shared/backups/names.ts';
import {
  type Consistency,
  DEFAULT_MAX_PAUSE_MS,
  labeledConsistency,
  selectedVolumes,
} from '../../../shared/backups/volume-selection.ts';
import type { Clock } from '../../../shared/clock.ts';
import type { VolumeRowJson } from '../../../shared/docker/api/volume-overview.ts';
import { messageOf } from '../../../shared/errors.ts';
import type {
  Node,
  VolumeBackupSettings,
  VolumeBackupStatus,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { ClaimState } from '../../../shared/gen/shoal/v1/storage.ts';
import type { Log } from '../../../shared/log.ts';
import { isVolumeName } from '../../../shared/model/volume/volume-name.ts';
import { unframedArchive, VOLUME_BACKUP_PATH } from '../../../shared/volumes/backup-stream.ts';
import { isDown } from '../../../shared/volumes/health.ts';
import {
  checkResponse,
  collectReports,
  locationOf,
  type NodeGet,
} from '../../../shared/volumes/node-report.ts';
import { volumeOverview } from '../../../shared/volumes/overview.ts';
import { volumeObjects } from '../../model/volume-objects.ts';
import type { ReadView } from '../../store/types.ts';
import { EmptyArchiveCheck } from './empty-archive.ts';
import { renewLease } from './lease.ts';
import { type AddedBackup, addBackup, readSeries, type SeriesRun } from './series.ts';

export type VolumeBackupDeps = Readonly<{
  store: ReadView;
  clock: Clock;
  log: Log;
  getFromNode: NodeGet;
  /** Encrypts a stream of backup messages into a backup file (see `shared/backups/io/sealed-backup.ts`). */
  seal(
    passphrase: string,
    messages: AsyncIterable<Uint8Array>,
    header?: Omit<FileHeader, 'kdf'>,
  ): AsyncIterable<Readonly<{ bytes: Uint8Array }>>;
}>;

export type VolumeRun = SeriesRun &
  Readonly<{ clusterId: string; settings: VolumeBackupSettings; passphrase: string }>;

type Source = Readonly<{ row: VolumeRowJson; consistency: Consistency; warn(text: string): void }>;

const REPORT_TIMEOUT_MS = 30_000;
const MAX_ERRORS = 20;
const MAX_ERROR = 400;
const MAX_WARNING = 700;

/** Backs up the selected volumes one at a time. A failure does not stop the others. `shrunk` names the suspiciously small backups. */
export async function backUpVolumes(
  deps: VolumeBackupDeps,
  run: VolumeRun,
  signal: AbortSignal,
): Promise<Readonly<{ status: VolumeBackupStatus; shrunk: string[] }>> {
  const { store, clock, log } = deps;
  const selected = selectedVolumes(run.settings.selected);
  const objects = volumeObjects(store);
  const clusterNames = new Set(objects.volumes.map(({ spec }) => spec?.name));
  const needsHosts =
    run.settings.labeled || [...selected.keys()].some((name) => !clusterNames.has(name));
  const nodes = needsHosts ? objects.nodes : [];
  const reports = await collectReports(
    { get: deps.getFromNode, clock },
    nodes,
    'names',
    signal,
    REPORT_TIMEOUT_MS,
  );
  const overview = volumeOverview(objects, reports, [...store.all('location')]);
  const Volumes = overview.Volumes.filter(isEligible);
  const found = new Set(Volumes.map(({ Name }) => Name));
  const errors = [...selected.keys()]
    .filter((name) => !found.has(name))
    .map((name) => `volume ${name}: not found on any reachable node`);
  const shrunk: string[] = [];
  const warnings: string[] = [];
  let stored = 0;
  for (const row of Volumes) {
    if (row.Health === 'removing') continue;
    // "shoal backup off" ends the run, so that no more containers are paused.
    if (store.cluster()?.spec?.backupSchedule?.volumes === undefined) break;
    const subject = `volume ${row.Name}${row.ID === '' ? ` on ${row.Nodes[0]?.Hostname}` : ''}`;
    const warn = (text: string) => warnings.push(`${subject}: ${text}`);
    try {
      const consistency =
        selected.get(row.Name) ??
        (run.settings.labeled ? labeledConsistency(row.Labels) : undefined);
      if (consistency === undefined) continue;
      const added = await backUpVolume(deps, run, { row, consistency, warn }, signal);
      if (added.hasShrunk) shrunk.push(added.name);
      await added.prune();
      stored++;
    } catch (error) {
      signal.throwIfAborted();
      errors.push(`${subject}: ${messageOf(error)}`);
    }
  }
  errors.push(...overview.Warnings);
  for (const error of errors) log.warn('failed to back up volumes', { error });
  for (const warning of warnings) log.warn('the backup of a volume has a warning', { warning });
  const status = {
    stored,
    failed: errors.length,
    errors: errors.slice(0, MAX_ERRORS).map((error) => error.slice(0, MAX_ERROR)),
    warnings: warnings.slice(0, MAX_ERRORS).map((warning) => warning.slice(0, MAX_WARNING)),
  };
  return { status, shrunk };
}

/**
 * Excludes old copies, because their backup would be the newest of its name and a restore could take it for the current
 * data. A local volume is `waiting` if its node did not respond, which is already a failure.
 */
function isEligible({ ID, Copy, Health }: VolumeRowJson): boolean {
  return ID !== '' || (Copy !== 'outdated' && Copy !== 'left behind' && Health !== 'waiting');
}

async function backUpVolume(
  deps: VolumeBackupDeps,
  run: VolumeRun,
  source: Source,
  signal: AbortSignal,
): Promise<AddedBackup> {
  const { row } = source;
  const { clusterId, files } = run;
  // The name comes from a node or a plugin, and becomes part of a path.
  if (!isVolumeName(row.Name)) throw new Error('the name cannot be used in a file name');
  const series = volumeSeries(clusterId, row.Name, row.ID === '' ? row.Nodes[0] : undefined);
  const write = async (name: string) => {
    const done = new AbortController();
    const within = AbortSignal.any([signal, done.signal]);
    const check = new EmptyArchiveCheck();
    try {
      const bytes = await files.putStream(
        name,
        fileOf(deps, run, source, name, check, within),
        within,
      );
      return { bytes, isEmpty: await check.isEmpty() };
    } finally {
      done.abort(); // Closing the connection resumes the volume's containers.
    }
  };
  return await addBackup(run, await readSeries(files, series, signal), write, deps.log, signal);
}

async function* fileOf(
  deps: VolumeBackupDeps,
  { clusterId, passphrase, settings }: VolumeRun,
  { row, consistency, warn }: Source,
  fileName: string,
  check: EmptyArchiveCheck,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const { store, clock, seal, getFromNode } = deps;
  async function* messages(): AsyncGenerator<Uint8Array> {
    yield Buffer.from(JSON.stringify(row.Labels));
    const query = new URLSearchParams(row.ID === '' ? { name: row.Name } : { id: row.ID });
    if (consistency === 'pause') {
      query.set('maxPauseMs', String(settings.maxPauseMs || DEFAULT_MAX_PAUSE_MS));
      query.set('lease', fileName);
    }
    const node = locationOf(sourceNode(store, row, consistency));
    const response = await getFromNode(node, `${VOLUME_BACKUP_PATH}?${query}`, signal);
    await checkResponse(response);
    if (consistency === 'pause') void renewLease(deps, node, fileName, signal);
    for await (const chunk of unframedArchive(response.chunks as AsyncIterable<Uint8Array>, warn)) {
      if (chunk.length === 0) continue; // The node sends empty chunks while it copies the volume.
      check.add(chunk);
      yield chunk;
    }
    sourceNode(store, row, consistency); // Another node can have attached the volume meanwhile.
  }
  const createdAt = new Date(clock.now()).toISOString();
  const header = {
    clusterId,
    createdAt,
    index: 0,
    objects: 0,
    volume: { name: row.Name, consistency },
  };
  for await (const { bytes } of seal(passphrase, messages(), header)) yield bytes;
}

function sourceNode(view: ReadView, { ID, Nodes }: VolumeRowJson, consistency: Consistency): Node {
  if (view.get('volume', ID)?.spec?.access?.block)
    throw new Error('the volume is a block device: use the snapshots of its driver');
  const claims = ID === '' ? [] : view.byKey('claim', 'volume', ID);
  if (claims.length > 1 && consistency === 'pause') {
    throw new Error(
      'several nodes use the volume, so it cannot be paused: use the mode "live", or a snapshot',
    );
  }
  const ids =
    ID === ''
      ? Nodes.map((node) => node.ID)
      : claims.filter(({ state }) => state === ClaimState.PUBLISHED).map(({ nodeId }) => nodeId);
  if (ids.length === 0) throw new Error('no running task has the volume mounted');
  const node = ids.map((id) => view.get('node', id)).find((one) => !isDown(one));
  if (node === undefined) throw new Error('the node that has the volume is down');
  return node;
}
