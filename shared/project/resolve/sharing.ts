// Finds the services of a stack that share storage or a network namespace.

import type { MountJson, ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { PLACE_GROUP_LABEL } from '../../labels/names.ts';
import { isWithin } from '../../model/volume/bind-paths.ts';
import { isScratchTarget, isSystemPath } from '../../model/volume/classify.ts';
import { sharesOneCopy } from '../../model/volume/copies.ts';
import { hasOneNode } from '../compose/one-task.ts';
import { ANY_NODE, singleNodeOf } from '../compose/single-node.ts';
import type { BindContents } from './bind-contents.ts';
import { mountsOf } from './bind-records.ts';

export type SharingInputs = Readonly<{
  services: readonly ServiceSpecJson[];
  live: readonly ServiceSpecJson[];
  /** Maps a service to the service whose network namespace it joins. */
  joins: ReadonlyMap<string, string>;
  contents: BindContents;
  /** The host paths that are on a file server. */
  remotePaths: readonly string[];
  /** Returns the name of a volume in messages. */
  describe: (volume: string) => string;
}>;

/** Services that are connected by the things that they share. */
export type Sharing = Readonly<{ members: readonly ServiceSpecJson[]; shared: readonly Shared[] }>;

/** `volume` is set if the shared thing is a volume. */
type Shared = Readonly<{ text: string; volume?: string; isNeeded: boolean }>;

/**
 * Returns the sets of services that have to run on one node, because they share something directly or through other
 * services. Logs, caches, unwritten binds and paths on file servers connect only services that run on one node anyway.
 */
export function sharingOf(inputs: SharingInputs): Sharing[] {
  const { services } = inputs;
  if (isSingleGroup(services)) return [{ members: services, shared: [] }];
  return connected(services, (a, b) =>
    sharedBy(a, b, inputs).filter(({ isNeeded }) => isNeeded || [a, b].every(hasOneNode)),
  );
}

/**
 * Reports whether the services of a set already share their storage without a group, because some replicas run on several
 * nodes. Their copies can differ, so only `x-copies: one` or a new member forms the group.
 */
export function isDeployedApart({ members }: Sharing, inputs: SharingInputs): boolean {
  const liveOf = ({ Name }: ServiceSpecJson) => inputs.live.find((one) => one.Name === Name);
  const deployed = members.flatMap((spec) => liveOf(spec) ?? []);
  if (deployed.length < members.length) return false;
  if ([...members, ...deployed].some(({ Labels = {} }) => PLACE_GROUP_LABEL in Labels))
    return false;
  if (members.some((spec) => sharesOneCopy(spec.Labels) && !sharesOneCopy(liveOf(spec)?.Labels)))
    return false;
  const setsOf = (specs: readonly ServiceSpecJson[]) =>
    connected(specs, (a, b) => sharedBy(a, b, inputs));
  if (setsOf(deployed)[0]?.members.length !== members.length) return false;
  const related = setsOf(inputs.services).find((set) =>
    set.members.some((one) => one === members[0]),
  );
  return (related?.members ?? []).some((spec) =>
    [spec, liveOf(spec)].every((one) => one !== undefined && !hasOneNode(one)),
  );
}

export const isSingleGroup = (services: readonly ServiceSpecJson[]): boolean =>
  services.every((spec) => singleNodeOf(spec) === ANY_NODE);

function connected(
  services: readonly ServiceSpecJson[],
  linksOf: (a: ServiceSpecJson, b: ServiceSpecJson) => readonly Shared[],
): Sharing[] {
  const open = new Set(services);
  const result: Sharing[] = [];
  for (const first of open) {
    const members = new Set([first]);
    const shared = new Map<string, Shared>();
    for (const member of members) {
      open.delete(member);
      for (const other of open) {
        const things = linksOf(member, other);
        if (things.length > 0) members.add(other);
        for (const thing of things) shared.set(thing.text, thing);
      }
    }
    if (members.size > 1)
      result.push({
        members: services.filter((each) => members.has(each)),
        shared: [...shared.values()],
      });
  }
  return result;
}

function sharedBy(a: ServiceSpecJson, b: ServiceSpecJson, inputs: SharingInputs): Shared[] {
  const { joins, live } = inputs;
  const groupOf = ({ Name }: ServiceSpecJson) =>
    live.find((one) => one.Name === Name)?.Labels?.[PLACE_GROUP_LABEL];
  const isGrouped = () => groupOf(a) !== undefined && groupOf(a) === groupOf(b);
  const isJoined = joins.get(a.Name) === b.Name || joins.get(b.Name) === a.Name;
  return [
    ...mountsOf(a).flatMap((one) =>
      mountsOf(b).flatMap((other) => storage(one, other, inputs, isGrouped)),
    ),
    ...(isJoined ? [{ text: 'a network namespace', isNeeded: true }] : []),
  ];
}

/** The managers let replicas join a bind once it is written. A group that exists stays, unless the bind is known to be unwritten. */
function storage(
  a: MountJson,
  b: MountJson,
  { describe, contents, remotePaths }: SharingInputs,
  isGrouped: () => boolean,
): Shared[] {
  const [one = '', other = ''] = [a.Source, b.Source];
  if (a.Type !== b.Type || one === '' || `${one}${other}`.includes('{{')) return [];
  const isDisposable = () => [a, b].every(isDisposableMount);
  if (a.Type === 'volume') {
    if (one !== other || !isNodeLocal(a)) return [];
    const content = contents.get(one) ?? 'data';
    const isData = content === 'data' || (content === 'unknown' && isGrouped());
    return [{ text: describe(one), volume: one, isNeeded: isData && !isDisposable() }];
  }
  if (a.Type !== 'bind' || (a.ReadOnly && b.ReadOnly) || [one, other].some(isSystemPath)) return [];
  const outer = isWithin(one, other) ? one : isWithin(other, one) ? other : undefined;
  if (outer === undefined) return [];
  return [{ text: outer, isNeeded: !remotePaths.includes(outer) && !isDisposable() }];
}

/** A directory for sockets holds no data either, but services can only use it on one node. */
function isDisposableMount({ Target = '' }: MountJson): boolean {
  return isScratchTarget(Target) && !/^(\/var)?\/run(\/|$)|\.sock(et)?$/.test(Target);
}

function isNodeLocal({ VolumeOptions }: MountJson): boolean {
  const { Name = 'local', Options = {} } = VolumeOptions?.DriverConfig ?? {};
  const isNetworked = !['', 'none', 'bind', 'tmpfs'].includes(Options.type ?? '');
  return Name === 'local' && !isNetworked;
}
