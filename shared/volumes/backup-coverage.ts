// Decides which volumes a schedule backs up. The leader acts on the result, and `shoal volume ls` shows it.

import { lastBackupOf } from '../backups/last-backup.ts';
import { parseBackupName } from '../backups/names.ts';
import { clusterSeries, describeSeries, localSeries } from '../backups/series.ts';
import { exclusionsOf, selectedVolumes, stacksOf } from '../backups/volume-selection.ts';
import type { Omission, VolumeRowJson, VolumeUserJson } from '../docker/api/volume-overview.ts';
import type {
  Node,
  Service,
  VolumeBackupSettings,
  VolumeLocation,
} from '../gen/shoal/v1/objects.ts';
import { STACK_LABEL, VOLUME_BACKUP_LABEL } from '../labels/names.ts';
import { isHostPath } from '../model/volume/bind-paths.ts';
import { isDataMount } from '../model/volume/classify.ts';
import { clusterMounts, sourceOfGroup } from '../model/volume/cluster-mounts.ts';
import { recordsByState } from '../model/volume/copy-records.ts';
import { useOf, usesOfVolume } from '../model/volume/service-volumes.ts';
import { nameBeforeSetAside } from '../model/volume/volume-name.ts';
import { holdsNothing } from './holds-nothing.ts';
import type { NodeReport } from './node-report.ts';
import type { VolumeObjects } from './overview.ts';
import { isSuperseded } from './retired-copies.ts';

export type CoverageFacts = VolumeObjects &
  Readonly<{
    services: readonly Service[];
    locations: readonly VolumeLocation[];
    reports: readonly NodeReport[];
    settings: VolumeBackupSettings | undefined;
    /** `BackupStatus.lastOfVolumes`. */
    lastBackups: readonly string[];
  }>;

/** A volume without a name gets a random one. */
const GENERATED_NAME = /^[0-9a-f]{64}$/;

/** Returns the rows with their `Users` and `Backup`. */
export function withCoverage(
  rows: readonly VolumeRowJson[],
  facts: CoverageFacts,
): VolumeRowJson[] {
  const named = selectedByName(facts.settings?.selected ?? [], facts.locations);
  const copies = Map.groupBy(rows, ({ Name }) => Name);
  const records = Map.groupBy(facts.locations, ({ volume }) => volume);
  const parsed = facts.lastBackups.flatMap((name) => parseBackupName(name) ?? []);
  const lastBackups = Map.groupBy(parsed, ({ volume }) => volume);
  const silent = facts.reports.filter(({ report }) => !report).map(({ nodeId }) => nodeId);
  const staged = new Set(facts.volumes.flatMap(({ id, stagedFor }) => (stagedFor ? id : [])));
  const deletedAtMs = new Map(
    facts.locations.flatMap(({ deletion }) =>
      deletion ? [[deletion.volume, deletion.atMs] as const] : [],
    ),
  );
  return rows.map((row) => {
    const { ID, Name } = row;
    const ownRecords = records.get(Name) ?? [];
    const Users = usersOf(row, { ...facts, locations: ownRecords });
    const { Copy } = row;
    // The backup of an old copy would be the newest of its name, and a restore could take it for the current data.
    if (Copy === 'outdated' || Copy === 'left behind')
      return { ...row, Users, Backup: { Omitted: Copy } };
    // A replacement has set this replicated volume aside, or is filling it.
    if (ID !== '' && Users.length === 0 && (staged.has(ID) || nameBeforeSetAside(Name)))
      return { ...row, Users, Backup: { Omitted: 'outdated' } };
    const SinceMs = deletedAtMs.get(Name);
    const since = SinceMs === undefined ? {} : { SinceMs };
    const byState = recordsByState(ownRecords);
    const Series =
      ID === ''
        ? { ...describeSeries(row, copies.get(Name) ?? [], byState, silent), ...since }
        : undefined;
    const stored = lastBackups.get(Name) ?? [];
    const clusterId = stored[0]?.clusterId ?? '';
    const { has } = Series
      ? localSeries(clusterId, Name, Series, stored)
      : clusterSeries(clusterId, Name, row.Labels, SinceMs);
    const last = Series
      ? lastBackupOf({ volume: Name, series: Series }, stored)
      : stored.findLast(has);
    // A volume that has lost its data is still backed up, so that the check for small backups reports the loss.
    const isUnwritten = row.Unwritten === true && !stored.some(has);
    const omission = omissionOf({ ...row, Users }, facts.settings, {
      isNamed: named.has(Name),
      isUnwritten,
    });
    // An empty volume that the schedule selects is backed up, because the node's report can be seconds old.
    const node = ID === '' ? facts.nodes.find(({ id }) => id === row.Nodes[0]?.ID) : undefined;
    const Omitted = omission === 'not selected' && hasNoData(node, row) ? 'unwritten' : omission;
    const Backup = {
      ...(Omitted && { Omitted }),
      ...(last && { LastAtMs: last.atMs }),
      ...(Series ? { Series } : since),
    };
    return { ...row, Users, Backup };
  });
}

/**
 * Reports whether a local volume is empty, or has only disposable files. A node reports the first write up to a minute late,
 * so the measured size takes precedence. Without a size, a volume that a running container mounts counts as data.
 */
function hasNoData(node: Node | undefined, { Name, UsedBytes }: VolumeRowJson): boolean {
  if (!holdsNothing(node, Name)) return false;
  const held = node?.description?.contents?.storage.find(({ name }) => name === Name);
  if (held?.content !== 'empty') return true;
  return UsedBytes === undefined ? !held.isOpen : UsedBytes === 0;
}

/** Returns the volumes that a schedule names, by their current names. The selection follows data that was renamed. */
export function selectedByName(entries: readonly string[], locations: readonly VolumeLocation[]) {
  const currentNames = new Map(
    locations.flatMap(({ identity }) =>
      identity && !isHostPath(identity.name)
        ? identity.retired
            .filter(isSuperseded)
            .map(({ source }) => [source, identity.name] as const)
        : [],
    ),
  );
  return new Map(
    [...selectedVolumes(entries)].map(([name, mode]) => [currentNames.get(name) ?? name, mode]),
  );
}

/** Reports whether a schedule neither backs up nor excludes a volume that holds data. */
export function isUnselected(
  row: VolumeRowJson,
  settings: VolumeBackupSettings | undefined,
): boolean {
  const isNamed = selectedVolumes(settings?.selected ?? []).has(row.Name);
  return omissionOf(row, settings, { isNamed, isUnwritten: false }) === 'not selected';
}

/** Returns the host paths in which services can store data. */
export function writableHostPaths(services: readonly Service[]): VolumeUserJson[] {
  return services.flatMap(({ spec }) =>
    (spec?.task?.container?.mounts ?? [])
      .filter((mount) => mount.type === 'bind' && isDataMount(mount))
      .map(({ source }) => ({
        Service: spec?.name ?? '',
        Stack: spec?.labels[STACK_LABEL] ?? '',
        NameInFile: source,
      })),
  );
}

function usersOf({ ID, Name, Nodes, Copy }: VolumeRowJson, facts: CoverageFacts): VolumeUserJson[] {
  if (ID === '') {
    // An old copy is listed with the services that use the current one.
    const isOld = Copy === 'outdated' || Copy === 'left behind';
    const node = isOld ? undefined : facts.nodes.find(({ id }) => id === Nodes[0]?.ID);
    return usesOfVolume(facts, Name, node).map(({ service, stack, nameInFile }) => ({
      Service: service,
      Stack: stack,
      NameInFile: nameInFile,
    }));
  }
  const sources = [
    Name,
    sourceOfGroup(facts.volumes.find(({ id }) => id === ID)?.spec?.group ?? ''),
  ];
  return facts.services.flatMap(({ spec }) => {
    const mount = clusterMounts(spec?.task).find(({ source }) => sources.includes(source));
    if (spec === undefined || mount === undefined) return [];
    const { service, stack, nameInFile } = useOf(spec, mount, Name);
    return [{ Service: service, Stack: stack, NameInFile: nameInFile }];
  });
}

/** A volume that is selected by its name or its label is attempted even if it cannot be backed up, so that the run fails. */
function omissionOf(
  row: VolumeRowJson,
  settings: VolumeBackupSettings | undefined,
  { isNamed, isUnwritten }: Readonly<{ isNamed: boolean; isUnwritten: boolean }>,
): Omission | undefined {
  const { ID, Labels, Name, Users = [] } = row;
  const { all = false, labeled = false, stacks = [], excluded = [] } = settings ?? {};
  if (exclusionsOf(row).some((entry) => excluded.includes(entry))) return 'excluded';
  const label = Labels[VOLUME_BACKUP_LABEL];
  if (isNamed || (labeled && label !== undefined && label !== 'off')) return undefined;
  if (label === 'off') return 'excluded';
  if (isUnwritten) return 'unwritten';
  if (GENERATED_NAME.test(Name) && Users.length === 0) return 'anonymous';
  if (!all && !stacksOf(row).some((stack) => stacks.includes(stack))) return 'not selected';
  if (row.Block) return 'block device';
  if (row.External || (ID === '' && row.Driver !== 'local')) return 'external storage';
  return ID !== '' && Users.length === 0 ? 'not mounted' : undefined;
}
