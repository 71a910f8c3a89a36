// Plans what happens to each volume of a node that is gone.

import { lastBackupOf } from '../../shared/backups/last-backup.ts';
import { type NamedBackup, nodeKeyOf, parseBackupName } from '../../shared/backups/names.ts';
import type { NodeLossJson } from '../../shared/docker/api/maintenance.ts';
import type { NodeJson, ServiceJson, TaskJson } from '../../shared/docker/api/swarm.ts';
import type { VolumeLocationJson } from '../../shared/docker/api/volume-location.ts';
import type { VolumeRowJson } from '../../shared/docker/api/volume-overview.ts';
import {
  AVAILABILITY_GROUP_LABEL,
  REPLACES_LABEL,
  SSH_ADDRESS_LABEL,
  STACK_LABEL,
} from '../../shared/labels/names.ts';
import { eligible } from '../../shared/project/resolve/place-groups.ts';
import { constraintsOf } from '../../shared/project/resolve/replace-binds.ts';
import { timeText } from '../backup/recovery/point-in-time.ts';
import { hostnameOf } from '../output/hostname.ts';
import { writtenPaths } from './removal.ts';

export type LossFacts = Readonly<{
  node: NodeJson;
  nodes: readonly NodeJson[];
  /** The leader's answer for the node. Undefined if the user lacks the permission for a preview. */
  loss: NodeLossJson | undefined;
  /** The volumes of all nodes, with their users and series. */
  rows: readonly VolumeRowJson[];
  locations: readonly VolumeLocationJson[];
  /** The records of the node's host paths. */
  pathLocations?: readonly VolumeLocationJson[];
  /** The cluster's backups in the target. Undefined if the target cannot be read. */
  stored: readonly NamedBackup[] | undefined;
  /** The tasks of the node, and those of availability groups. */
  tasks: readonly TaskJson[];
  services: readonly ServiceJson[];
}>;

/**
 * - `restored`: the new node gets the newest backup.
 * - `group`: the other members of an availability group have newer data, and an old copy could corrupt the group.
 * - `no-backup`: the target can be read, and has no backup.
 * - `unknown`: the target cannot be read, or lacks the last backup.
 * - `given-up`: no restore applies, as for a host path, or for data that a service has continued without.
 */
type Outcome = 'restored' | 'group' | 'no-backup' | 'unknown' | 'given-up';

export type PlannedData = Readonly<{
  name: string;
  outcome: Outcome;
  /** Describes what is lost. */
  line: string;
  /** Set for `restored`. */
  backup?: NamedBackup;
  /** The backup of data that a service has continued without. A restore would replace its newer data, so the user decides. */
  unrestored?: NamedBackup | undefined;
  /**
   * For `no-backup`, the newest backup of another volume with that name, such as a deleted one or another replica's copy.
   * The data can have been restored from it, so the user decides.
   */
  namesake?: NamedBackup | undefined;
  /** The services that wait for the volume, because its record names the node. */
  users: readonly string[];
  kind: 'recorded' | 'unrecorded' | 'left' | 'path' | 'copy';
}>;

export type LossPlan = Readonly<{
  data: readonly PlannedData[];
  /** The replicated volumes that have a current copy on another node, and get a new second one. */
  copied: readonly string[];
}>;

type Verdict = Pick<PlannedData, 'outcome' | 'line' | 'backup' | 'namesake'>;

export function planLoss(facts: LossFacts): LossPlan {
  const { node, loss, rows, locations, tasks } = facts;
  const single = copiesOn(rows, node.ID).filter(({ Name, Health }) =>
    loss ? namesOf(loss, 'copy').includes(Name) : Health === 'waiting',
  );
  const givenUp = (kind: PlannedData['kind'], name: string, line: string) =>
    ({ name, kind, line, outcome: 'given-up', users: [] }) as const;
  const own = tasks.filter(({ NodeID }) => NodeID === node.ID);
  const data = [
    ...locations.flatMap((location) => recordedVolume(location, facts)),
    ...unrecordedVolumes(own, facts),
    ...locations
      .filter(({ LeftOn }) => LeftOn.includes(hostnameOf(node)))
      // The copy that a replica has left has its own record.
      .filter(
        ({ Volume }) =>
          !locations.some((one) => one.Volume === Volume && one.NodeID === node.ID && one.PerNode),
      )
      .map(({ Volume, Services }) => {
        const line = `volume ${Volume} loses the data that ${Services.join(', ')} left behind there`;
        const unrestored = newestOnNode([Volume], facts);
        return { ...givenUp('left', Volume, line + unrestoredText(unrestored)), unrestored };
      }),
    ...single.map(({ Name }) =>
      givenUp('copy', Name, `replicated volume ${Name} has no current copy on another node`),
    ),
    ...writtenPaths(loss, own).map((path) => {
      const line = `${path} is a writable bind mount of a task, and its files are lost`;
      const record = facts.pathLocations?.find(({ Volume }) => Volume === path);
      return { ...givenUp('path', path, line), users: record?.Waiting ? record.Services : [] };
    }),
  ];
  const copied = copiesOn(rows, node.ID).filter((row) => !single.includes(row));
  return { data, copied: copied.map(({ Name }) => Name) };
}

/** Returns the entries of `now` that give up data in a way that the user has not agreed to. */
export function unagreed(now: LossPlan, agreed: LossPlan): PlannedData[] {
  return now.data.filter(
    ({ name, outcome, backup }) =>
      !agreed.data.some(
        (one) =>
          one.name === name &&
          // The copy that a restore has replaced can be listed as given up afterwards.
          (one.outcome === outcome || (one.outcome === 'restored' && outcome === 'given-up')) &&
          (backup?.atMs ?? Infinity) >= (one.backup?.atMs ?? 0),
      ),
  );
}

function namesOf({ Data }: NodeLossJson, kind: 'volume' | 'copy'): string[] {
  return Data.flatMap(({ Kind, Name }) => (Kind === kind ? Name : []));
}

function recordedVolume(location: VolumeLocationJson, facts: LossFacts): PlannedData[] {
  const { node, loss, rows, locations, stored = [] } = facts;
  const { Volume: name, NodeID, Services: users, Waiting, FormerVolumes = [] } = location;
  const isUnwritten = loss && !namesOf(loss, 'volume').includes(name) && Waiting === '';
  if (NodeID !== node.ID || isUnwritten) return [];
  const row = rows.find(({ Name, Nodes }) => Name === name && Nodes[0]?.ID === node.ID);
  const { LastBackup = '' } = location;
  const last = stored.find((one) => one.name === LastBackup) ?? parseBackupName(LastBackup);
  // Only the managers have the keys of a former name, so their last backup identifies its series.
  const former = FormerVolumes.map((volume) => {
    const known = last?.volume === volume ? last : undefined;
    const nodeKeys = [nodeKeyOf(node.ID), ...(known ? [known.nodeKey] : [])];
    return { volume, dataKey: known?.dataKey ?? '', nodeKeys };
  });
  const backup = lastBackupOf({ volume: name, series: row?.Backup?.Series, former }, stored);
  const lastAtMs = row?.Backup?.LastAtMs ?? (last?.volume === name ? undefined : last?.atMs);
  const namesake = newest(stored.filter(({ volume }) => [name, ...FormerVolumes].includes(volume)));
  // The restore of a volume without users would replace the volume that a service uses under that name.
  const isShadowed =
    users.length === 0 && locations.some((one) => one !== location && one.Volume === name);
  const subject = `volume ${name}${users.length > 0 ? ` of ${users.join(', ')}` : ', which no service uses,'}`;
  const verdict = isShadowed
    ? lostCopy(name, backup)
    : verdictOf({ subject, users, backup, lastAtMs, namesake }, facts);
  if (!location.PerNode) return [{ name, users, kind: 'recorded', ...verdict }];
  const note = verdict.backup
    ? '. A replica that now runs elsewhere returns to it only after "shoal volume use"'
    : '';
  return [{ name, users: [], kind: 'recorded', ...verdict, line: verdict.line + note }];
}

/** Plans the volumes that have no record on the node, such as those of a global service. */
function unrecordedVolumes(own: readonly TaskJson[], facts: LossFacts): PlannedData[] {
  const { node, loss, locations, services, stored = [] } = facts;
  const namesIn = (some: readonly VolumeLocationJson[]) =>
    some.flatMap(({ Volume, FormerVolumes = [] }) => [Volume, ...FormerVolumes]);
  const recorded = namesIn(locations);
  const planned = namesIn(
    locations.filter(
      ({ NodeID, LeftOn }) => NodeID === node.ID || LeftOn.includes(hostnameOf(node)),
    ),
  );
  // A backup is the only trace of a volume that no task of the node has used lately, unless the volume has moved.
  const backedUp = stored
    .filter(({ volume, nodeKey }) => nodeKey === nodeKeyOf(node.ID) && !recorded.includes(volume))
    .map(({ volume }) => volume);
  const listed = loss ? namesOf(loss, 'volume') : [];
  return [...new Set([...listed, ...backedUp])]
    .filter((name) => !planned.includes(name))
    .map((name) => {
      const mounting = own.filter(({ Spec }) =>
        Spec.ContainerSpec?.Mounts?.some(({ Source }) => Source === name),
      );
      const users = services
        .filter(({ ID }) => mounting.some(({ ServiceID }) => ServiceID === ID))
        .map(({ Spec }) => Spec.Name);
      const backup = newestOnNode([name], facts);
      const subject = `the node's own copy of volume ${name}`;
      // A restore would replace the volume of a record with that name, on whichever node it is.
      const verdict =
        users.length === 0 || recorded.includes(name)
          ? lostCopy(name, backup, listed.includes(name))
          : verdictOf({ subject, users, backup, lastAtMs: undefined }, facts);
      const note = verdict.backup
        ? '. A replica that now runs elsewhere does not return to it'
        : '';
      return { name, users: [], kind: 'unrecorded', ...verdict, line: verdict.line + note };
    });
}

type Volume = Readonly<{
  subject: string;
  users: readonly string[];
  backup: NamedBackup | undefined;
  /** The time of the last backup that the cluster has written. */
  lastAtMs: number | undefined;
  namesake?: NamedBackup | undefined;
}>;

function verdictOf(volume: Volume, facts: LossFacts): Verdict {
  const { subject, users, backup, lastAtMs = 0, namesake } = volume;
  const group = survivingGroupOf(users, facts);
  if (group !== undefined) {
    const line = `${subject} is not restored, because the other members of the availability group ${group} have newer data`;
    return { outcome: 'group', line };
  }
  if (facts.stored === undefined)
    return { outcome: 'unknown', line: `it is unknown whether ${subject} can be restored` };
  if ((backup?.atMs ?? 0) < lastAtMs) {
    const line = `${subject} was backed up at ${timeText(lastAtMs)}, but the target lacks that backup`;
    return { outcome: 'unknown', line };
  }
  if (backup === undefined && namesake !== undefined) {
    const line = `${subject} has no backup of its own, and is not restored. Another volume with that name has the backup ${namesake.name}`;
    return { outcome: 'no-backup', line, namesake };
  }
  if (backup === undefined)
    return { outcome: 'no-backup', line: `${subject} has NO BACKUP, so its data is lost` };
  const line = `${subject} loses what was written after ${timeText(backup.atMs)}`;
  return { outcome: 'restored', line, backup };
}

function lostCopy(name: string, backup: NamedBackup | undefined, isKnownToExist = true): Verdict {
  const condition = isKnownToExist ? '' : ', unless you have already deleted it';
  const line = `the node's own copy of volume ${name} is lost${condition}${unrestoredText(backup)}`;
  return { outcome: 'given-up', line };
}

function unrestoredText(backup: NamedBackup | undefined): string {
  return backup ? `. Its backup ${backup.name} is not restored` : '';
}

/**
 * Returns the availability group of a volume's users, if a member runs or has its data on another node that is up. That member
 * can be another replica of the same service.
 */
function survivingGroupOf(users: readonly string[], facts: LossFacts): string | undefined {
  const { node, nodes, services, tasks, locations } = facts;
  const groupOf = ({ Spec: { Labels } }: ServiceJson) => Labels?.[AVAILABILITY_GROUP_LABEL];
  const stackOf = ({ Spec: { Labels } }: ServiceJson) => Labels?.[STACK_LABEL];
  const user = services.find((one) => users.includes(one.Spec.Name) && groupOf(one));
  if (user === undefined) return undefined;
  const survives = (id: string | undefined) =>
    id !== node.ID && nodes.some(({ ID, Status }) => ID === id && Status.State === 'ready');
  const hasPeer = services
    .filter((one) => groupOf(one) === groupOf(user) && stackOf(one) === stackOf(user))
    .some(
      ({ ID, Spec }) =>
        locations.some(
          ({ Services, NodeID }) => Services.includes(Spec.Name) && survives(NodeID),
        ) ||
        tasks.some(
          ({ ServiceID, NodeID, Status }) =>
            ServiceID === ID && Status.State === 'running' && survives(NodeID),
        ),
    );
  return hasPeer ? groupOf(user) : undefined;
}

/** Returns the replicated volumes that have a copy on a node. */
export function copiesOn(rows: readonly VolumeRowJson[], nodeId: string): VolumeRowJson[] {
  return rows.filter(({ Nodes }) =>
    Nodes.some(({ ID, Role }) => ID === nodeId && (Role === 'primary' || Role === 'copy')),
  );
}

/** Returns the newest backup that the lost node has written under one of the names. */
function newestOnNode(names: readonly string[], { node, stored = [] }: LossFacts) {
  return newest(
    stored.filter(
      ({ volume, nodeKey }) => names.includes(volume) && nodeKey === nodeKeyOf(node.ID),
    ),
  );
}

function newest(backups: readonly (NamedBackup | undefined)[]): NamedBackup | undefined {
  return backups.filter((one) => one !== undefined).sort((a, b) => b.atMs - a.atMs)[0];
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
  if (ID === old.ID) return false;
  if (mark !== undefined) return mark.startsWith(`${old.ID}:`);
  return Spec.Role === 'worker' && address === undefined;
}
