// Relates the local volumes of the nodes to the services whose specs mount them, whether or not a container exists.

import type {
  Mount,
  Node,
  Service,
  ServiceSpec,
  VolumeLocation,
} from '../../gen/shoal/v1/objects.ts';
import { asObject, parseJson } from '../../json/fields.ts';
import { BINDS_LABEL, IMAGE_VOLUME_LABEL, STACK_LABEL } from '../../labels/names.ts';
import { meetsConstraints, parseConstraints } from '../service/constraint.ts';
import { replicasOf } from '../service/replicas.ts';
import { hasCacheVolumes } from './classify.ts';
import { isClusterMount } from './cluster-mounts.ts';
import { isBoundTo, isCurrentCopy } from './copy-records.ts';
import { bindVolumeName, isAnonymousVolumeName, isBindVolumeName } from './derived-volumes.ts';
import { expandedName } from './expanded-name.ts';
import { taskSpecOf } from './kept-mounts.ts';

/** How a Compose file asks for a volume. `image` is a `VOLUME` of the image that the file does not mention. */
export type VolumeKind = 'named' | 'bind' | 'anonymous' | 'image';

export type VolumeUse = Readonly<{
  service: string;
  /** Empty if the service belongs to no stack. */
  stack: string;
  kind: VolumeKind;
  /** The key of a named volume (`dbdata`), the source of a bind (`./uploads`), or else the path in the container (`/data`). */
  nameInFile: string;
}>;

export type UseFacts = Readonly<{
  services: Iterable<Service>;
  /** The records of the volume. Records of other volumes are ignored. */
  locations: readonly VolumeLocation[];
}>;

/**
 * Returns the services that mount a volume that is not a cluster volume, sorted by name. With `node`, it returns only
 * those that use that node's copy, which excludes a service whose data is recorded on another node.
 */
export function usesOfVolume(
  { services, locations }: UseFacts,
  volume: string,
  node?: Node,
): VolumeUse[] {
  const uses: VolumeUse[] = [];
  const all = [...services];
  const ofVolume = locations.filter((one) => one.volume === volume && isCurrentCopy(one));
  const isOrphaned = (record: VolumeLocation) =>
    record.nodeId !== '' && !all.some(({ spec }) => isBoundTo(record, spec?.name ?? ''));
  for (const service of all) {
    const { spec } = service;
    const mount = taskSpecOf(service)?.container?.mounts.find((one) =>
      mountsVolume(service, one, volume, node),
    );
    if (spec === undefined || mount === undefined) continue;
    const own = ofVolume.filter((one) => isBoundTo(one, spec.name));
    // A renamed service takes over the only record of a removed one when its first task is scheduled.
    const inherits =
      own.length === 0 &&
      ofVolume.length === 1 &&
      replicasOf(spec) === 1 &&
      !hasCacheVolumes(spec.labels);
    const records = inherits ? ofVolume.filter(isOrphaned) : own;
    if (node === undefined || usesCopyOn(node, spec, records))
      uses.push(useOf(spec, mount, volume));
  }
  return uses.sort((a, b) => (a.service < b.service ? -1 : 1));
}

export function volumeKindOf({ source, volume }: Mount): VolumeKind {
  if (volume?.labels[IMAGE_VOLUME_LABEL] !== undefined) return 'image';
  if (isAnonymousVolumeName(source)) return 'anonymous';
  return isBindVolumeName(source) ? 'bind' : 'named';
}

/** Reports whether a mount of a service refers to a local volume. Without `node`, a name that depends on the node never matches. */
export function mountsVolume(
  service: Service,
  mount: Mount,
  volume: string,
  node: Node | undefined,
): boolean {
  if (mount.type !== 'volume' || isClusterMount(mount)) return false;
  if (!mount.source.includes('{{')) return mount.source === volume;
  const isGlobal = service.spec?.mode?.$case.startsWith('global') ?? false;
  const source = sourceOnNode(mount.source, node, isGlobal);
  // A service that is scaled to zero returns to an unknown number of slots.
  const lastSlot = replicasOf(service.spec) || Number.POSITIVE_INFINITY;
  const numbers = (volume.match(/\d{1,9}/g) ?? []).flatMap((text) => [+text, +text + 1]);
  return [1, ...numbers].some(
    (slot) => slot <= lastSlot && expandedName(service, source, slot) === volume,
  );
}

/** Expands the templates of a mount's source that name the node. The slot of a global task is the id of its node. */
export function sourceOnNode(source: string, node: Node | undefined, isGlobal: boolean): string {
  const values: Record<string, string | undefined> = {
    'Node.ID': node?.id,
    'Node.Hostname': node?.description?.hostname,
    'Task.Slot': isGlobal ? node?.id : undefined,
  };
  return source.replace(/\{\{\s*\.(\w+\.\w+)\s*\}\}/g, (text, field) => values[field] ?? text);
}

function usesCopyOn(node: Node, spec: ServiceSpec, records: readonly VolumeLocation[]): boolean {
  if (records.some(({ nodeId, move }) => nodeId === node.id || move?.toNodeId === node.id))
    return true;
  if (records.length > 0 && !hasCacheVolumes(spec.labels)) return false;
  return meetsConstraints(parseConstraints(spec.task?.placement?.constraints ?? []), node);
}

export function useOf(
  { name: service, labels }: ServiceSpec,
  mount: Mount,
  volume: string,
): VolumeUse {
  const stack = labels[STACK_LABEL] ?? '';
  const kind = volumeKindOf(mount);
  if (kind === 'anonymous' || kind === 'image')
    return { service, stack, kind, nameInFile: mount.target };
  const binds = kind === 'bind' ? parseJson(labels[BINDS_LABEL] ?? '') : undefined;
  const source = (Array.isArray(binds) ? binds : [])
    .map((record) => String(asObject(record).source))
    .find((one) => bindVolumeName(stack, one) === volume);
  const isPrefixed = stack !== '' && volume.startsWith(`${stack}_`);
  const key = isPrefixed ? volume.slice(stack.length + 1) : volume;
  return { service, stack, kind, nameInFile: source ?? key };
}
