// Selects the backups that one run has stored of a stack's volumes.
import {
  dataKeyOf,
  type NamedBackup,
  nodeKeyOf,
  parseBackupName,
} from '../../shared/backups/names.ts';
import { stacksOf } from '../../shared/backups/volume-selection.ts';
import type { VolumeLocationJson } from '../../shared/docker/api/volume-location.ts';
import type { VolumeRowJson } from '../../shared/docker/api/volume-overview.ts';
import { timeText } from './recovery/point-in-time.ts';

/** Each further attempt of a run adds a second to the time in its names. */
const RETRY_SPAN_MS = 60_000;

export type StackFacts = Readonly<{
  stack: string;
  /** The names of the stack's services. */
  services: readonly string[];
  /** The rows of `readCoverage`. A removed node has none, so its volumes are known only from their records. */
  rows: readonly VolumeRowJson[];
  locations: readonly VolumeLocationJson[];
}>;

/** `kept` has the volumes that the schedule leaves out. Throws if the run lacks another volume of the stack. */
export function stackBackups(
  run: NamedBackup,
  names: readonly string[],
  { stack, services, rows, locations }: StackFacts,
): Readonly<{ backups: NamedBackup[]; kept: string[] }> {
  const ofRun = backupsOfRun(run, names);
  const used = rows.filter(
    (row) =>
      stacksOf(row).includes(stack) && row.Users?.length && (row.Copy ?? 'current') === 'current',
  );
  const recorded = locations.filter((one) => one.Services.some((name) => services.includes(name)));
  const volumes = new Set([
    ...used.map(({ Name }) => Name),
    ...recorded.map(({ Volume }) => Volume),
  ]);
  const backups = [...volumes].flatMap((name) => {
    const own = ofRun.filter(({ volume }) => volume === name);
    const records = recorded.filter(({ Volume }) => Volume === name);
    // The run can date from before the data got this name.
    const former = records[0]?.FormerVolumes?.findLast((one) =>
      ofRun.some(({ volume }) => volume === one),
    );
    return own.length === 0 && former !== undefined
      ? currentCopies(
          ofRun.filter(({ volume }) => volume === former),
          [],
        )
      : currentCopies(own, records);
  });
  const without = [...volumes].filter(
    (name) => !backups.some(({ volume }) => currentName(locations, volume) === name),
  );
  const kept = without.filter((name) =>
    used.some((row) => row.Name === name && row.Backup?.Omitted),
  );
  const missing = without.filter((name) => !kept.includes(name));
  const when = `the backup of ${timeText(run.atMs)}`;
  if (backups.length === 0) throw new Error(`${when} has no volume of stack ${stack}`);
  if (missing.length > 0)
    throw new Error(
      `${when} lacks ${missing.join(', ')}: choose another backup from "shoal backup ls", or restore only the others with "shoal backup restore ${backups.map(({ name }) => name).join(' ')} --replace"`,
    );
  return { backups, kept };
}

/** Returns the volume that now has the data of a backup's volume. */
export function currentName(records: readonly VolumeLocationJson[], volume: string): string {
  return records.find(({ FormerVolumes }) => FormerVolumes?.includes(volume))?.Volume ?? volume;
}

/** A run also stores the copies that services do not use. Only that of a record has the record's key. */
function currentCopies(
  backups: readonly NamedBackup[],
  records: readonly VolumeLocationJson[],
): readonly NamedBackup[] {
  // A cluster volume has no record, and its backups name no node.
  const ofCluster = backups.filter(({ nodeKey }) => nodeKey === '');
  if (ofCluster.length > 0) return ofCluster;
  if (records.length === 0) {
    const converted = backups.filter(
      ({ volume, dataKey }) => dataKey === dataKeyOf({ id: volume }),
    );
    return converted.length > 0 ? converted : backups;
  }
  return records.flatMap(
    ({ ID, NodeID }) =>
      backups.find(({ dataKey }) => dataKey === dataKeyOf({ id: ID })) ??
      backups.find(({ dataKey, nodeKey }) => dataKey === '' && nodeKey === nodeKeyOf(NodeID)) ??
      [],
  );
}

/** A run begins with a backup of the state. Volumes that a second attempt has stored have a slightly later time. */
function backupsOfRun(run: NamedBackup, names: readonly string[]): NamedBackup[] {
  const all = names
    .flatMap((name) => parseBackupName(name) ?? [])
    .filter(({ clusterId }) => clusterId === run.clusterId);
  const starts = all.flatMap(({ volume, atMs }) => (volume === '' ? atMs : []));
  const startMs = Math.max(run.atMs - RETRY_SPAN_MS, ...starts.filter((atMs) => atMs <= run.atMs));
  const endMs = Math.min(run.atMs + RETRY_SPAN_MS, ...starts.filter((atMs) => atMs > run.atMs));
  const within = all
    .filter(({ volume, atMs }) => volume !== '' && atMs >= startMs && atMs < endMs)
    .sort((a, b) => a.atMs - b.atMs);
  const keyOf = ({ volume, dataKey, nodeKey }: NamedBackup) => `${volume} ${dataKey || nodeKey}`;
  return [...new Map(within.map((one) => [keyOf(one), one])).values()];
}
