// What a cluster loses with a node that is gone, and which backups take the place of its volumes.

import { type NamedBackup, nodeKeyOf } from '../../shared/backups/names.ts';
import { localSeries } from '../../shared/backups/series.ts';
import type { NodeJson, ServiceJson } from '../../shared/docker/api/swarm.ts';
import type { VolumeLocationJson } from '../../shared/docker/api/volume-location.ts';
import type { VolumeRowJson } from '../../shared/docker/api/volume-overview.ts';
import {
  AVAILABILITY_GROUP_LABEL,
  IMAGE_VOLUME_LABEL,
  REPLACES_LABEL,
  SSH_ADDRESS_LABEL,
  STACK_LABEL,
} from '../../shared/labels/names.ts';
import { isBindVolumeName } from '../../shared/model/volume/derived-volumes.ts';
import { constraintsOf } from '../../shared/project/stack/bind-plan.ts';
import { eligible } from '../../shared/project/stack/place-groups.ts';
import { timeText } from '../backup/recovery/point-in-time.ts';
import { hostnameOf } from '../output/hostname.ts';
import { stayingBinds } from './removal.ts';

export type LossFacts = Readonly<{
  node: NodeJson;
  /** The volumes of all nodes, with their users and series. */
  rows: readonly VolumeRowJson[];
  locations: readonly VolumeLocationJson[];
  stored: readonly NamedBackup[];
  /** The node's tasks, and all services with their numbers of running tasks. */
  tasks: Parameters<typeof stayingBinds>[0];
  services: readonly ServiceJson[];
}>;

export type Loss = Readonly<{
  restores: readonly NamedBackup[];
  /** The volumes that services wait for, and that have no backup. */
  unrestored: readonly string[];
  /** The volumes of members whose availability group still runs. An old copy of one could corrupt the group. */
  leftToGroup: readonly string[];
  /** The volumes whose backup was written, but is not in the target. */
  unknown: readonly string[];
  /** One line for each volume and host path. */
  lines: readonly string[];
  isDataLost: boolean;
}>;

export function lossOf(facts: LossFacts): Loss {
  const { node, rows, locations, stored, tasks } = facts;
  const [restores, unrestored]: [NamedBackup[], string[]] = [[], []];
  const [leftToGroup, unknown]: [string[], string[]] = [[], []];
  const [lost, kept]: [string[], string[]] = [[], []];
  for (const { Volume, NodeID, Services, LeftOn, FormerVolumes = [] } of locations) {
    if (LeftOn.includes(hostnameOf(node)))
      lost.push(`volume ${Volume} loses the data that ${Services.join(', ')} left behind there`);
    if (NodeID !== node.ID) continue;
    const row = rows.find(({ Name, Nodes }) => Name === Volume && Nodes[0]?.ID === node.ID);
    const backup = (row && newestOf(row, stored)) ?? newestOfFormer(FormerVolumes, node, stored);
    const group = runningGroupOf(Services, facts);
    if (Services.length === 0) {
      const rest = backup ? `. Its backup ${backup.name} is not restored` : '';
      lost.push(`volume ${Volume}, which no service uses, is lost${rest}`);
    } else if (group !== undefined) {
      leftToGroup.push(Volume);
      lost.push(
        `volume ${Volume} is not restored, because the other members of the availability group ${group} have newer data`,
      );
    } else if (backup === undefined && row?.Backup?.LastAtMs) {
      unknown.push(Volume);
      lost.push(
        `volume ${Volume} was backed up at ${timeText(row.Backup.LastAtMs)}, but the target lacks that backup`,
      );
    } else if (backup === undefined) {
      unrestored.push(Volume);
      lost.push(`volume ${Volume} of ${Services.join(', ')} has NO BACKUP, so its data is lost`);
    } else {
      restores.push(backup);
      lost.push(`volume ${Volume} loses what was written after ${timeText(backup.atMs)}`);
    }
  }
  lost.push(...unrecordedLines(facts));
  for (const { Name, Health } of copiesOn(rows, node.ID)) {
    if (Health !== 'waiting') kept.push(`replicated volume ${Name} gets a new second copy`);
    else
      lost.push(`replicated volume ${Name} has no usable copy: see "shoal volume inspect ${Name}"`);
  }
  lost.push(...stayingBinds(tasks, []).map((line) => `${line}, and its files are lost`));
  const lines = [...lost, ...kept];
  return { restores, unrestored, leftToGroup, unknown, lines, isDataLost: lost.length > 0 };
}

/** Returns the availability group of a volume's users, if a member that does not use the volume runs on another node. */
function runningGroupOf(users: readonly string[], { services, tasks }: LossFacts) {
  const groupOf = ({ Spec: { Labels } }: ServiceJson) => Labels?.[AVAILABILITY_GROUP_LABEL];
  const stackOf = ({ Spec: { Labels } }: ServiceJson) => Labels?.[STACK_LABEL];
  const user = services.find((one) => users.includes(one.Spec.Name) && groupOf(one));
  const hasPeer = services.some(
    (one) =>
      user !== undefined &&
      groupOf(one) === groupOf(user) &&
      stackOf(one) === stackOf(user) &&
      !users.includes(one.Spec.Name) &&
      (one.ServiceStatus?.RunningTasks ?? 0) > 0 &&
      !tasks.some((task) => task.ServiceID === one.ID && task.DesiredState === 'running'),
  );
  return user && hasPeer ? groupOf(user) : undefined;
}

/** Describes the volumes that have no record on the node, such as those of several replicas. Only tasks and backups show them. */
function unrecordedLines({ node, locations, stored, tasks }: LossFacts): string[] {
  const backups = stored
    .filter(({ volume, nodeKey }) => volume && nodeKey === nodeKeyOf(node.ID))
    .sort((a, b) => b.atMs - a.atMs);
  const mounted = tasks
    .flatMap(({ Spec }) => Spec.ContainerSpec?.Mounts ?? [])
    .filter(({ Type, ReadOnly }) => Type === 'volume' && !ReadOnly)
    .filter(
      ({ VolumeOptions }) =>
        !VolumeOptions?.DriverConfig?.Name && !VolumeOptions?.DriverConfig?.Options,
    )
    // A volume that comes from a bind or from an image is usually unwritten.
    .filter(
      ({ Source = '', VolumeOptions }) =>
        !isBindVolumeName(Source) && !VolumeOptions?.Labels?.[IMAGE_VOLUME_LABEL],
    )
    .flatMap(({ Source = '' }) => (Source === '' || Source.includes('{{') ? [] : Source));
  const recorded = new Set(locations.flatMap((one) => [one.Volume, ...(one.FormerVolumes ?? [])]));
  return [...new Set([...mounted, ...backups.flatMap(({ volume }) => volume ?? [])])]
    .filter((name) => !recorded.has(name))
    .map((name) => {
      const backup = backups.find(({ volume }) => volume === name);
      const rest = backup ? `. Its backup ${backup.name} is not restored` : '';
      return `the node's own copy of volume ${name} is lost${rest}`;
    });
}

/** Returns the replicated volumes that have a copy on a node. */
export function copiesOn(rows: readonly VolumeRowJson[], nodeId: string): VolumeRowJson[] {
  return rows.filter(({ Nodes }) =>
    Nodes.some(({ ID, Role }) => ID === nodeId && (Role === 'primary' || Role === 'copy')),
  );
}

function newestOf({ Name, Backup }: VolumeRowJson, stored: readonly NamedBackup[]) {
  const ofName = stored.filter(({ volume }) => volume === Name).sort((a, b) => a.atMs - b.atMs);
  if (ofName[0] === undefined || Backup?.Series === undefined) return undefined;
  const series = localSeries(ofName[0].clusterId, Name, Backup.Series, ofName);
  return ofName.findLast((one) => series.has(one) && !series.isLeftBehind(one));
}

/** Returns the newest backup that a node's volume has under an earlier name. */
function newestOfFormer(names: readonly string[], node: NodeJson, stored: readonly NamedBackup[]) {
  return stored
    .filter(({ volume, nodeKey }) => names.includes(volume) && nodeKey === nodeKeyOf(node.ID))
    .sort((a, b) => b.atMs - a.atMs)[0];
}

/** Returns the services whose constraints allow the old node, but none of the `others`. */
export function boundServices(
  services: readonly ServiceJson[],
  old: NodeJson,
  others: readonly NodeJson[],
): string[] {
  return services
    .filter(({ Spec }) => eligible(constraintsOf(Spec), [old]).length > 0)
    .filter(({ Spec }) => eligible(constraintsOf(Spec), others).length === 0)
    .map(({ Spec }) => Spec.Name);
}

/** Reports whether an interrupted `node replace` can have added a node. It adds a worker, and then sets its labels. */
export function canSucceed({ ID, Spec }: NodeJson, old: NodeJson): boolean {
  const { [REPLACES_LABEL]: mark, [SSH_ADDRESS_LABEL]: address } = Spec.Labels ?? {};
  if (mark !== undefined) return mark.startsWith(`${old.ID}:`);
  return ID !== old.ID && Spec.Role === 'worker' && address === undefined;
}
