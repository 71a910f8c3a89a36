// What a cluster loses with a node that is gone, and which backups take the place of its volumes.

import { type NamedBackup, nodeKeyOf } from '../../shared/backups/names.ts';
import { localSeries } from '../../shared/backups/series.ts';
import type { NodeJson, ServiceJson } from '../../shared/docker/api/swarm.ts';
import type { VolumeLocationJson } from '../../shared/docker/api/volume-location.ts';
import type { VolumeRowJson } from '../../shared/docker/api/volume-overview.ts';
import { REPLACES_LABEL, SSH_ADDRESS_LABEL } from '../../shared/labels/names.ts';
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
  tasks: Parameters<typeof stayingBinds>[0];
}>;

export type Loss = Readonly<{
  restores: readonly NamedBackup[];
  /** The volumes that services wait for, and that have no backup. */
  unrestored: readonly string[];
  /** One line for each volume and host path. */
  lines: readonly string[];
  isDataLost: boolean;
}>;

export function lossOf({ node, rows, locations, stored, tasks }: LossFacts): Loss {
  const [restores, unrestored]: [NamedBackup[], string[]] = [[], []];
  const [lost, kept]: [string[], string[]] = [[], []];
  for (const { Volume, NodeID, Services, LeftOn, FormerVolumes = [] } of locations) {
    if (LeftOn.includes(hostnameOf(node)))
      lost.push(`volume ${Volume} loses the data that ${Services.join(', ')} left behind there`);
    if (NodeID !== node.ID) continue;
    const row = rows.find(({ Name, Nodes }) => Name === Volume && Nodes[0]?.ID === node.ID);
    const backup = (row && newestOf(row, stored)) ?? newestOfFormer(FormerVolumes, node, stored);
    if (Services.length === 0) {
      const rest = backup ? `. Its backup ${backup.name} is not restored` : '';
      lost.push(`volume ${Volume}, which no service uses, is lost${rest}`);
    } else if (backup === undefined) {
      unrestored.push(Volume);
      lost.push(`volume ${Volume} of ${Services.join(', ')} has NO BACKUP, so its data is lost`);
    } else {
      restores.push(backup);
      lost.push(`volume ${Volume} loses what was written after ${timeText(backup.atMs)}`);
    }
  }
  for (const { Name, Health } of copiesOn(rows, node.ID)) {
    if (Health !== 'waiting') kept.push(`replicated volume ${Name} gets a new second copy`);
    else
      lost.push(`replicated volume ${Name} has no usable copy: see "shoal volume inspect ${Name}"`);
  }
  lost.push(...stayingBinds(tasks, []).map((line) => `${line}, and its files are lost`));
  return { restores, unrestored, lines: [...lost, ...kept], isDataLost: lost.length > 0 };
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
