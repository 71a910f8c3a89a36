import { labeledConsistency, stacksOf } from '../../../shared/backups/volume-selection.ts';
import type { VolumeRowJson } from '../../../shared/docker/api/volume-overview.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { VolumeBackupSettings } from '../../../shared/gen/shoal/v1/objects.ts';
import { usesOfVolume } from '../../../shared/model/volume/service-volumes.ts';
import { isVolumeName } from '../../../shared/model/volume/volume-name.ts';
import { selectedByName, withCoverage } from '../../../shared/volumes/backup-coverage.ts';
import { collectReports } from '../../../shared/volumes/node-report.ts';
import { claimingNodes, volumeOverview } from '../../../shared/volumes/overview.ts';
import { volumeObjects } from '../../model/volumes/volume-objects.ts';
import type { NodeArchivesDeps } from './node-archives.ts';
import { pauseGroups, type SelectedVolume } from './pause-groups.ts';

export type VolumeSurvey = Readonly<{
  /** The volumes to back up. Each group is copied in one pause. */
  groups: readonly (readonly SelectedVolume[])[];
  /** The names of all volumes, or undefined if some nodes have not listed theirs. */
  names: ReadonlySet<string> | undefined;
  errors: readonly string[];
  warnings: readonly string[];
}>;

const REPORT_TIMEOUT_MS = 30_000;

/** Requests the volumes of the nodes, and returns those that the settings select. */
export async function surveyVolumes(
  { store, clock, getFromNode: get }: NodeArchivesDeps,
  settings: VolumeBackupSettings,
  signal: AbortSignal,
): Promise<VolumeSurvey> {
  const named = selectedByName(settings.selected, [...store.all('location')]);
  const objects = volumeObjects(store);
  const clusterNames = new Set(objects.volumes.map(({ spec }) => spec?.name));
  const needsHosts =
    settings.labeled ||
    settings.all ||
    settings.stacks.length > 0 ||
    [...named.keys()].some((name) => !clusterNames.has(name));
  // The nodes of cluster volumes report which of them share a container.
  const nodes = needsHosts ? objects.nodes : named.size > 1 ? claimingNodes(objects) : [];
  const detail = needsHosts ? 'names' : 'mounted';
  const reports = await collectReports({ get, clock }, nodes, detail, signal, REPORT_TIMEOUT_MS);
  const [services, locations] = [[...store.all('service')], [...store.all('location')]];
  const overview = volumeOverview(objects, reports, locations);
  const rows = withCoverage(overview.Volumes, {
    ...objects,
    services,
    locations,
    reports,
    settings,
    lastBackups: store.cluster()?.backupStatus?.lastOfVolumes ?? [],
  });
  // A local volume is `waiting` if its node did not respond, which is already a failure.
  const reachable = rows.filter(({ ID, Health }) => ID !== '' || Health !== 'waiting');
  const found = new Set(
    reachable
      .filter(({ Copy }) => Copy !== 'outdated' && Copy !== 'left behind')
      .map(({ Name }) => Name),
  );
  const errors = [...named.keys()]
    .filter((name) => !found.has(name))
    .map((name) => `volume ${name}: not found on any reachable node`);
  const selected: SelectedVolume[] = [];
  for (const row of reachable) {
    if (row.Backup?.Omitted !== undefined || row.Health === 'removing') continue;
    try {
      // The name comes from a node or a plugin, and becomes part of a path.
      if (!isVolumeName(row.Name)) throw new Error('the name cannot be used in a file name');
      selected.push({
        row,
        consistency: named.get(row.Name) ?? labeledConsistency(row.Labels) ?? 'pause',
      });
    } catch (error) {
      errors.push(`${subjectOf(row)}: ${messageOf(error)}`);
    }
  }
  const stacks = new Set(rows.flatMap(stacksOf));
  return {
    groups: pauseGroups(selected, reports),
    names:
      needsHosts && overview.Warnings.length === 0
        ? new Set(rows.map(({ Name }) => Name))
        : undefined,
    errors: [...errors, ...(needsHosts ? overview.Warnings : [])],
    warnings: [
      ...settings.stacks
        .filter((stack) => !stacks.has(stack))
        .map((stack) => `stack ${stack} has no volumes`),
    ],
  };
}

/**
 * Reports whether local volumes of one node were removed after the survey. A volume that the settings name, or that a
 * service still mounts on any node, is missing rather than removed.
 */
export async function wereRemoved(
  { store, clock, getFromNode: get }: NodeArchivesDeps,
  settings: VolumeBackupSettings,
  rows: readonly VolumeRowJson[],
  signal: AbortSignal,
): Promise<boolean> {
  const node = store.get('node', rows[0]?.Nodes[0]?.ID ?? '');
  const named = selectedByName(settings.selected, [...store.all('location')]);
  const facts = { services: [...store.all('service')], locations: [] };
  const isNeeded = ({ ID, Name }: VolumeRowJson) =>
    ID !== '' || named.has(Name) || usesOfVolume(facts, Name).length > 0;
  if (node === undefined || rows.some(isNeeded)) return false;
  const [response] = await collectReports({ get, clock }, [node], 'names', signal);
  const present = response?.report?.own.map(({ name }) => name);
  return present !== undefined && rows.every(({ Name }) => !present.includes(Name));
}

/** Names a volume in an error or a warning. */
export function subjectOf({ ID, Name, Nodes }: VolumeRowJson): string {
  return `volume ${Name}${ID === '' ? ` on ${Nodes[0]?.Hostname}` : ''}`;
}
