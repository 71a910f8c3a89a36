// Validates the replacements that convert a volume, or that give a replicated volume other content.
import type { VolumeContent } from '../../../../shared/gen/shoal/v1/locations.ts';
import type {
  Node,
  ReplacedVolume,
  Volume,
  VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { VolumeSpec } from '../../../../shared/gen/shoal/v1/storage.ts';
import { VOLUME_REPLICATE_LABEL } from '../../../../shared/labels/names.ts';
import { isAutoReplicated } from '../../../../shared/model/volume/auto-replication.ts';
import { REPLICATED_DRIVER } from '../../../../shared/model/volume/cluster-mounts.ts';
import type { Random } from '../../../../shared/random.ts';
import { isTrusted } from '../../../../shared/replication/record.ts';
import { invalid, precondition } from '../../../model/errors.ts';
import { isDown } from '../../../model/nodes/node-state.ts';
import { isReplicated } from '../../../model/volumes/claims.ts';
import { leftCopies } from '../../../model/volumes/locations/copies.ts';
import { runsOnOneNode } from '../../../model/volumes/locations/slot-volumes.ts';
import { volumesOf } from '../../../safety/written-data.ts';
import {
  canPlace,
  checkManagers,
  newReplication,
} from '../../../scheduling/volumes/replicated/admission.ts';
import type { ReadView } from '../../../store/types.ts';
import { checkVolumeSpec, completeVolumeSpec } from '../validation/volume-spec.ts';

/** The node that does the work, and the fields that describe it. */
export type ReplicatedTarget = Readonly<{ node: Node; fields: Partial<ReplacedVolume> }>;

type Request = Readonly<{
  content: VolumeContent;
  /** The node that the request names. */
  given: Node | undefined;
  location: VolumeLocation | undefined;
  random: Random;
}>;

/** Returns undefined if the request only replaces the content of a local volume. */
export function replicatedTarget(view: ReadView, request: Request): ReplicatedTarget | undefined {
  const { volume: name, convertTo, backup, fromVolume } = request.content;
  const [present, source] = [name, fromVolume].map((one) => view.byName('volume', one));
  if (present === undefined && source !== undefined)
    throw precondition(
      `${fromVolume} is a cluster volume, and cannot replace the local volume ${name}: mount it by its name instead`,
    );
  if (present === undefined && convertTo === '') return undefined;
  for (const { spec, replication, pendingDelete } of [present ?? [], source ?? []].flat()) {
    if (replication === undefined)
      throw precondition(
        `${spec?.name} is a CSI volume, whose content cannot be replaced: restore into a new volume`,
      );
    if (pendingDelete) throw precondition(`volume ${spec?.name} is being removed`);
  }
  if (convertTo === '' && present !== undefined) return withContent(view, request, present, source);
  if (backup !== '' || fromVolume !== '' || !['replicated', 'local'].includes(convertTo))
    throw invalid('a volume is converted to replicated or to local, and keeps its content');
  if ((present !== undefined && isReplicated(present)) === (convertTo === 'replicated'))
    throw precondition(`volume ${name} is already ${convertTo}`);
  checkOneCopy(view, name);
  if (present === undefined) return toReplicated(view, request);
  const node = currentNode(view, present);
  if (node === undefined) throw precondition(`volume ${name} cannot be read: ${present.problem}`);
  return { node, fields: { isConversion: true } };
}

function toReplicated(view: ReadView, { content, location, random }: Request): ReplicatedTarget {
  const { volume: name, sizeBytes, limitBytes } = content;
  checkManagers(view);
  const spec = completeVolumeSpec(
    VolumeSpec.fromPartial({
      name,
      driver: REPLICATED_DRIVER,
      labels: { ...content.labels, [VOLUME_REPLICATE_LABEL]: 'true' },
      access: { sharing: 'all' },
      requiredBytes: sizeBytes,
      limitBytes,
    }),
  );
  // The size can also follow from the content, which the leader measures later.
  const sized = { ...spec, requiredBytes: sizeBytes || 1 };
  checkVolumeSpec(sized);
  const [left] = location ? leftCopies(view, location) : [];
  if (left !== undefined)
    throw precondition(
      `${left.nodeName} has earlier data of volume ${name}: first choose a copy with "shoal volume use ${name} NODE"`,
    );
  const home = view.get('node', location?.nodeId ?? '');
  if (location?.nodeId && isDown(home))
    throw precondition(`volume ${name} is on ${location.nodeName}, which is not available`);
  const node = firstNode(view, sized, random, home);
  return { node, fields: { spec, isConversion: true, locationId: location?.id ?? '' } };
}

/** The new content gets a volume of its own, so that one transaction can exchange the two. */
function withContent(
  view: ReadView,
  { content, given, random }: Request,
  present: Volume,
  source: Volume | undefined,
): ReplicatedTarget {
  const { spec = VolumeSpec.create() } = present;
  if (source === undefined) {
    const home = given ?? currentNode(view, present);
    // Measuring a backup means reading it twice, so a restore keeps the present size if the nodes have the space.
    const keepsSize =
      !isAutoReplicated(spec.labels) || (content.backup !== '' && canPlace(view, spec, home));
    if (keepsSize) return { node: firstNode(view, spec, random, home), fields: { spec } };
    const node = firstNode(view, { ...spec, requiredBytes: 1 }, random, home);
    return { node, fields: { spec: { ...spec, requiredBytes: 0 } } };
  }
  const { name = '' } = source.spec ?? {};
  const [user] = view.byKey('service', 'volume', name);
  if (user !== undefined)
    throw precondition(`volume ${name} belongs to service ${user.spec?.name}`);
  const node = currentNode(view, source);
  if (node === undefined) throw precondition(`volume ${name} cannot be read: ${source.problem}`);
  return { node, fields: { spec, stagedId: source.id, isFilled: true } };
}

/** Returns the node for the first copy of a new volume. Throws if the cluster cannot hold the volume. */
function firstNode(view: ReadView, spec: VolumeSpec, random: Random, home: Node | undefined): Node {
  const node = view.get('node', newReplication(view, spec, random, home).primary);
  if (node === undefined) throw precondition(`no node can hold volume ${spec.name}`);
  return node;
}

/** Returns a node that is up and has every acknowledged write, preferably the primary. */
function currentNode(view: ReadView, { replication: record }: Volume): Node | undefined {
  return [record?.primary ?? '', ...(record?.copies ?? [])]
    .flatMap((id) => (record && isTrusted(record, id) && view.get('node', id)) || [])
    .find((node) => !isDown(node));
}

/** Several replicas have a local copy on each of their nodes, and a conversion keeps only one. */
function checkOneCopy(view: ReadView, name: string): void {
  const user = [...view.all('service')].find(
    ({ spec }) => volumesOf(spec).includes(name) && !runsOnOneNode(spec),
  );
  if (user !== undefined)
    throw precondition(
      `cannot convert volume ${name}, because ${user.spec?.name} can have tasks on several nodes: first deploy it with one replica, or with "x-copies: one" on the volume`,
    );
}
