// Describes a restore of volumes before it starts, and finds the data of other stacks that it would overwrite.
import type { NamedBackup } from '../../shared/backups/names.ts';
import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import type { VolumeRowJson } from '../../shared/docker/api/volume-overview.ts';
import { AVAILABILITY_GROUP_LABEL, STACK_LABEL } from '../../shared/labels/names.ts';
import { replicatedNameOf } from '../../shared/model/volume/auto-replication.ts';
import { isSharedMount } from '../../shared/model/volume/shared-mounts.ts';
import { mountsOf } from '../../shared/project/resolve/bind-records.ts';
import { timeText } from './recovery/point-in-time.ts';

/** `copiedAtMs` is undefined if it is unknown. The backup's name only has the start of its run. */
export type VolumeRestore = Readonly<{
  backup: NamedBackup;
  Volume: string;
  Node: string | undefined;
  copiedAtMs?: number | undefined;
}>;

export type RestoreFacts = Readonly<{
  /** The stack that `--stack` names. */
  stack: string | undefined;
  services: readonly ServiceSpecJson[];
  /** The rows of `readCoverage`. They also list the users of a volume whose name is a template. */
  rows: readonly VolumeRowJson[];
}>;

type User = Readonly<{ service: string; stack: string; writes: boolean; isMarkedShared: boolean }>;

/** Returns the refusal for each volume that belongs to another stack than the restored one, or than the backup. */
export function foreignRestores(restores: readonly VolumeRestore[], facts: RestoreFacts): string[] {
  return restores.flatMap(({ backup, Volume }) => {
    if (facts.stack === undefined && Volume === backup.volume) return [];
    const own = facts.stack === undefined ? stacksOf(backup.volume, facts) : [facts.stack];
    const users = usersOf(Volume, facts);
    const ownUsers = users.filter(({ stack }) => own.includes(stack));
    const others = users.filter(({ stack, writes }) => writes && !own.includes(stack));
    const isPermitted =
      own.length === 0 ||
      own.includes(creatorOf(Volume, facts)) ||
      ownUsers.some(({ writes, isMarkedShared }) => writes && isMarkedShared);
    if (isPermitted || others.length === 0) return [];
    const writers = others.map(({ service }) => service).join(', ');
    return `volume ${Volume} has the data of ${writers}, but ${facts.stack === undefined ? 'the backup' : 'the restore'} is of stack ${own.join(', ')}: to overwrite that data, pass --allow-shared-volumes`;
  });
}

/** Returns the services that mount any of the volumes. */
export function affectedServices(
  restores: readonly VolumeRestore[],
  facts: RestoreFacts,
): string[] {
  const users = restores.flatMap(({ Volume }) => usersOf(Volume, facts));
  return [...new Set(users.map(({ service }) => service))].sort();
}

/** Returns a warning for each availability group in which some members get old data while the others keep running. */
export function groupWarnings(restores: readonly VolumeRestore[], facts: RestoreFacts): string[] {
  const restored = affectedServices(restores, facts);
  const groups = Map.groupBy(
    facts.services.filter(({ Labels }) => Labels?.[AVAILABILITY_GROUP_LABEL]),
    ({ Labels = {} }) => `${Labels[STACK_LABEL]}/${Labels[AVAILABILITY_GROUP_LABEL]}`,
  );
  return [...groups.values()].flatMap((members) => {
    const names = members.map(({ Name }) => Name).sort();
    const [old, others] = [true, false].map((is) =>
      names.filter((name) => restored.includes(name) === is).join(', '),
    );
    if (!old || !others) return [];
    const group = members[0]?.Labels?.[AVAILABILITY_GROUP_LABEL];
    return `Warning: the availability group ${group} gets old data in ${old}, and keeps its current data in ${others}. The other members can reject or overwrite the old data, and a member that has forgotten its votes can make the group lose writes. Restore the volumes of all members together, or replace the member with the system's own tools`;
  });
}

/** Returns the lines of the plan below its heading. */
export function restoreLines(
  restores: readonly VolumeRestore[],
  services: readonly string[],
  replaces: boolean,
): string[] {
  const times = restores.flatMap(({ copiedAtMs }) => copiedAtMs ?? []);
  const seconds = Math.round((Math.max(...times) - Math.min(...times)) / 1000);
  const isKnown = times.length === restores.length;
  const users = services.join(', ');
  return [
    ...restores.map((one) => {
      const origin = one.Volume === one.backup.volume ? '' : `, from volume ${one.backup.volume}`;
      const hasSeveralCopies = restores.some(
        (other) => other !== one && other.Volume === one.Volume,
      );
      const source =
        hasSeveralCopies && one.backup.node ? `, as backed up on ${one.backup.node}` : '';
      return `Volume ${one.Volume}${one.Node ? ` on ${one.Node}` : ''} gets ${contentText(one)}${origin}${source}`;
    }),
    ...(replaces
      ? [
          `${users && `The tasks of ${users} stop for the exchange. `}The present content is set aside, and nothing is deleted`,
        ]
      : [`The restored volume can become the data of ${users}`]),
    ...(restores.length > 1 && (!isKnown || seconds > 0)
      ? [
          `Warning: the volumes were backed up one after the other${isKnown ? `, over ${seconds} s` : ''}, so one can refer to data that another lacks`,
        ]
      : []),
  ];
}

export function contentText({ backup, copiedAtMs }: VolumeRestore): string {
  return copiedAtMs === undefined
    ? `the content of the backup run that began at ${timeText(backup.atMs)}`
    : `the content of ${timeText(copiedAtMs - (copiedAtMs % 1000))}`;
}

function usersOf(volume: string, { services, rows }: RestoreFacts): User[] {
  const listed = new Set(
    rows
      .flatMap(({ Name, Users = [] }) => (Name === volume ? Users : []))
      .map(({ Service }) => Service),
  );
  return services.flatMap((spec) => {
    const { Name: service, Labels = {} } = spec;
    const all = mountsOf(spec).filter(({ Type }) => Type !== 'bind');
    const named = all.filter(({ Source = '' }) => replicatedNameOf(Source) === volume);
    const templates = all.filter(({ Source }) => listed.has(service) && Source?.includes('{{'));
    const mounts = named.length > 0 ? named : templates;
    if (mounts.length === 0 && !listed.has(service)) return [];
    return {
      service,
      stack: Labels[STACK_LABEL] ?? '',
      writes: mounts.length === 0 || mounts.some(({ ReadOnly }) => !ReadOnly),
      isMarkedShared: mounts.some(({ Target = '' }) => isSharedMount(Labels, Target)),
    };
  });
}

/** Returns the stack that has created a volume, or an empty string. */
function creatorOf(volume: string, { rows, services }: RestoreFacts): string {
  const copies = rows.filter(({ Name }) => Name === volume);
  const current = copies.find(({ Copy }) => Copy === 'current') ?? copies[0];
  // The volume of a lost node has no row.
  const stacks = services.flatMap(({ Labels }) => Labels?.[STACK_LABEL] ?? []);
  const named = stacks.filter((stack) => volume.startsWith(`${stack}_`)).sort();
  return current?.Labels[STACK_LABEL] ?? named.at(-1) ?? '';
}

function stacksOf(volume: string, facts: RestoreFacts): string[] {
  const writers = usersOf(volume, facts).flatMap(({ stack, writes }) => (writes ? stack : []));
  return [...new Set([creatorOf(volume, facts), ...writers])].filter(Boolean);
}
