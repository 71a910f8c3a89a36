// Decides which volumes are a stack's own data. The list, the deletion and the expiry of a stack all use this rule.

import type { Caller } from '../../../shared/access/caller.ts';
import { can, denialReason } from '../../../shared/access/can.ts';
import { isExisting } from '../../../shared/csi/existing-volume.ts';
import type { Mount, Service, Volume } from '../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { clusterMounts, sourceOfGroup } from '../../../shared/model/volume/cluster-mounts.ts';
import { taskSpecOf } from '../../../shared/model/volume/kept-mounts.ts';
import { mountsVolume } from '../../../shared/model/volume/service-volumes.ts';
import { isSharedMount } from '../../../shared/model/volume/shared-mounts.ts';
import { isVolumeName } from '../../../shared/model/volume/volume-name.ts';
import type { HostVolume, NodeReport } from '../../../shared/volumes/node-report.ts';
import { nameless } from '../../api/control/permissions/method-permissions.ts';
import { dataNameOf, isForeignCopy } from '../../model/volumes/locations/deletions.ts';
import { identityOf } from '../../model/volumes/locations/identity.ts';
import { replacementObstacle } from '../../model/volumes/replacements.ts';
import { volumesOf } from '../../safety/written-data.ts';
import type { ReadView } from '../../store/types.ts';
import { subjectOfSpec } from './changes.ts';
import { historyOf, objectsOf } from './history.ts';

export type NodeCopy = HostVolume & Readonly<{ nodeId: string }>;

/** A volume that a stack has created or mounts, with the copies that the nodes have listed. */
export type FoundVolume = Readonly<{
  name: string;
  copies: readonly NodeCopy[];
  cluster: Volume | undefined;
  /** Undefined for the stack's own data, which the caller is allowed to delete. */
  keptBecause: string | undefined;
}>;

type Use = Readonly<{ service: Service; mount: Mount }>;
type Candidate = Omit<FoundVolume, 'keptBecause'> &
  Readonly<{ own: readonly Use[]; others: readonly Use[] }>;

/** Returns the volumes of a stack that the caller can see, sorted by name. The stack can already be removed. */
export function stackVolumes(
  view: ReadView,
  caller: Caller,
  stack: string,
  reports: readonly NodeReport[],
): FoundVolume[] {
  const listed = reports.flatMap(({ nodeId, report }) =>
    (report?.own ?? []).map((copy) => ({ ...copy, nodeId })),
  );
  const copiesByName = Map.groupBy(listed, (copy) => dataNameOf(view, copy));
  const labelled = [...copiesByName].flatMap(([name, copies]) =>
    copies.some(({ labels }) => labels[STACK_LABEL] === stack) ? name : [],
  );
  const hasSilentNode = reports.some(({ report }) => report === undefined);
  return [...new Set([...labelled, ...recordedNames(view, stack)])]
    .sort()
    .map((name) => candidateOf(view, stack, name, copiesByName.get(name) ?? []))
    .filter(({ name, copies, cluster, own }) => {
      // A restore can have given another stack's volume this stack's label.
      const owner = identityOf(view, name)?.stack ?? stack;
      if (own.length === 0 && owner !== stack && name.startsWith(`${owner}_`)) return false;
      const isRecorded = view.countByKey('location', 'volume', name) > 0;
      return cluster !== undefined || copies.length > 0 || hasSilentNode || isRecorded;
    })
    .filter(
      (one) =>
        can(caller, 'read', subjectOfVolume(one)) ||
        one.own.some(({ service }) => can(caller, 'read', subjectOfSpec(service.spec))),
    )
    .map(({ own, others, ...found }) => ({
      ...found,
      keptBecause: whyKept(view, caller, stack, { ...found, own, others }),
    }));
}

/** Returns the volumes that the services of a stack mount without declaring them. */
export function externalVolumes(view: ReadView, stack: string): string[] {
  return mountedNames(view, stack).filter((name) =>
    isExternal(view, stack, candidateOf(view, stack, name, [])),
  );
}

/** Returns the names that the store relates to a stack. They cover the nodes that cannot be asked. */
function recordedNames(view: ReadView, stack: string): string[] {
  const recorded = [...view.all('location')].flatMap(({ volume, identity }) => {
    if (identity?.stack === stack)
      return [identity.name, ...identity.retired.map(({ source }) => source)];
    // The volume of an image has no identity.
    return volume.startsWith(`${stack}_anon-`) ? volume : [];
  });
  return [
    ...mountedNames(view, stack),
    ...recorded.filter((name) => name.startsWith(`${stack}_`)),
    ...[...view.all('volume')].flatMap(({ spec, pendingDelete }) =>
      spec?.labels[STACK_LABEL] === stack && !pendingDelete ? spec.name : [],
    ),
  ];
}

function mountedNames(view: ReadView, stack: string): string[] {
  return objectsOf(view, 'service', stack)
    .flatMap(({ spec }) => [
      ...volumesOf(spec),
      ...clusterMounts(spec?.task).map(({ source }) => source),
    ])
    .filter(isVolumeName);
}

function candidateOf(
  view: ReadView,
  stack: string,
  name: string,
  copies: readonly NodeCopy[],
): Candidate {
  const found = view.byName('volume', name);
  const cluster = found?.pendingDelete ? undefined : found;
  const sources = [name, ...(cluster?.spec?.group ? [sourceOfGroup(cluster.spec.group)] : [])];
  const nodes = [undefined, ...copies.map(({ nodeId }) => view.get('node', nodeId))];
  const uses = [...view.all('service')].flatMap((service) =>
    (taskSpecOf(service)?.container?.mounts ?? [])
      .filter(
        (mount) =>
          sources.includes(mount.source) ||
          (mount.source.includes('{{') &&
            nodes.some((node) => mountsVolume(service, mount, name, node))),
      )
      .map((mount) => ({ service, mount })),
  );
  const isOwn = ({ service }: Use) => service.spec?.labels[STACK_LABEL] === stack;
  return {
    name,
    copies,
    cluster,
    own: uses.filter(isOwn),
    others: uses.filter((one) => !isOwn(one)),
  };
}

function whyKept(
  view: ReadView,
  caller: Caller,
  stack: string,
  candidate: Candidate,
): string | undefined {
  const { name, copies, cluster, own, others } = candidate;
  if (isExternal(view, stack, candidate)) return 'it is external';
  if (copies.some((one) => one.isExternal) || own.some(hasDriver(cluster)))
    return 'its files are on a device, on a file server or in a plugin';
  if (cluster?.spec && isExisting(cluster.spec))
    return 'it existed in the storage system before the stack';
  const [other] = others;
  if (other !== undefined) {
    const { spec } = other.service;
    return `${can(caller, 'read', subjectOfSpec(spec)) ? `service ${spec?.name}` : 'another service'} uses it`;
  }
  if (
    own.some(({ service, mount }) => isSharedMount(service.spec?.labels ?? {}, mount.target)) &&
    !name.startsWith(`${stack}_`)
  )
    return 'it is marked with x-shared, and other stacks can use its name';
  const labels = [cluster?.spec, ...copies].map((one) => one?.labels[STACK_LABEL]);
  if (labels.some((label) => isForeignCopy(name, label, stack)))
    return 'another stack has created it';
  const owner = own.length > 0 ? stack : (identityOf(view, name)?.stack ?? stack);
  if (owner !== stack) return owner === '' ? 'it is external' : 'another stack has used it since';
  const used = copies.find(({ instance }) => instance?.hasStandaloneUser);
  if (used !== undefined) return 'a standalone container uses it';
  if (copies.some(({ problem }) => problem !== '')) return 'the metadata of a copy is damaged';
  if (cluster?.snapshots.length) return 'it has snapshots';
  const isAllowed = cluster === undefined && can(caller, 'use', nameless('host'));
  return (
    (isAllowed ? undefined : denialReason(caller, 'change', subjectOfVolume(candidate))) ??
    replacementObstacle(view, [{ volume: name }])
  );
}

/** A mount has the stack's label if the Compose file declares its volume. The mount of a cluster volume has no labels. */
function isExternal(view: ReadView, stack: string, { name, cluster, own }: Candidate): boolean {
  if (own.length === 0 || own.some(({ mount }) => mount.volume?.labels[STACK_LABEL] === stack))
    return false;
  if (cluster === undefined) return true;
  const [newest] = historyOf(view, stack);
  return cluster.spec?.labels[STACK_LABEL] !== stack || newest?.ownVolumes.includes(name) === false;
}

function hasDriver(cluster: Volume | undefined): (use: Use) => boolean {
  return ({ mount }) => {
    const { driver = '', driverOptions = {} } = mount.volume ?? {};
    return !cluster && (!['', 'local'].includes(driver) || 'device' in driverOptions);
  };
}

/** The labels of a local volume grant no permission, because they come from whoever has mounted it first. */
function subjectOfVolume({ name, cluster }: Candidate) {
  return { kind: 'volume', name, labels: cluster?.spec?.labels ?? {} } as const;
}
