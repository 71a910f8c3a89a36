import { formatBinarySize } from '../../../shared/docker/size.ts';
import { messageOf } from '../../../shared/errors.ts';
import { type Node, NodeState, type VolumeLocation } from '../../../shared/gen/shoal/v1/objects.ts';
import { reasonText } from '../../../shared/reasons/text.ts';
import { disruptionOf } from '../../model/nodes/node-state.ts';
import { otherMembersOf } from '../../model/services/availability-group.ts';
import { hostnameOf } from '../../model/volumes/claims.ts';
import { avoidedNodes } from '../../model/volumes/locations/assignment.ts';
import { isSpare } from '../../model/volumes/locations/bindings.ts';
import { currentCopies, leftCopies } from '../../model/volumes/locations/copies.ts';
import type { Need } from '../../model/volumes/locations/need.ts';
import { hostPathsOf } from '../../model/volumes/locations/placed.ts';
import { setOfLocation, type VolumeSet } from '../../model/volumes/locations/volume-set.ts';
import type { NodeInfo } from '../../scheduling/scheduler/filter.ts';
import { separateGroupOf } from '../../scheduling/scheduler/group.ts';
import { Mirror } from '../../scheduling/scheduler/mirror.ts';
import { Overlay } from '../../scheduling/scheduler/overlay.ts';
import { fullnessStepOf, hasRoom } from '../../scheduling/scheduler/room.ts';
import { taskOfMember, wholeSetFilters } from '../../scheduling/scheduler/set-filters.ts';
import { expectedSizeOf } from '../../scheduling/scheduler/sizes.ts';
import type { ReadView } from '../../store/types.ts';
import type { VolumeCopier, VolumeFacts } from './copier.ts';

/** A node, and why the set cannot run on it. */
export type Verdict = Readonly<{ node: Node; refusal: string | undefined }>;
/** A volume of the set with the size of its data. `canJoin` is set for an empty copy whose replicas can use any other copy. */
export type Sized = Readonly<{ location: VolumeLocation; bytes: number; canJoin: boolean }>;

/** The maximum number of nodes that one attempt asks for their free space. */
const MAX_ASKED = 16;
const MAX_REASONS = 3;

/**
 * Evaluates every node for a whole set with the scheduler's filters, best node first. The set's own tasks do not count,
 * and the sets that are moving to a node do.
 */
export function evaluateNodes(
  view: ReadView,
  set: VolumeSet,
  nowMs: number,
  volumes: readonly Sized[] = [],
): Verdict[] {
  const own = new Set(set.members.flatMap(({ tasks }) => tasks));
  const mirror = new Mirror();
  mirror.loadWithoutTasks(view);
  mirror.loadTasks(
    [...view.all('task')].filter((task) => !own.has(task)),
    nowMs,
  );
  const cluster = new Overlay(mirror);
  const arriving = new Map(otherMoves(view, set).map((one) => [one.move?.id, one]));
  for (const location of arriving.values()) {
    for (const member of setOfLocation(view, location).members) {
      cluster.add(location.move?.toNodeId ?? '', taskOfMember(member));
    }
  }
  const infos = [...cluster.nodes()].map((node) => ({ node, usage: cluster.usage(node.id) }));
  const filters = wholeSetFilters(set, (task) => ({
    ...separateGroupOf(view, mirror, [task]),
    seen: () => infos,
  }));
  const avoided = avoidedNodes(
    view,
    set,
    'move',
    volumes.flatMap(({ location, canJoin }) => (canJoin ? location.volume : [])),
  );
  const refusalOf = (info: NodeInfo) => {
    const failed = filters.find((filter) => !filter.passes(info));
    if (failed !== undefined) return reasonText(failed.detail(info));
    return avoided.get(info.node.id) ?? copyRefusal(view, set, info.node);
  };
  const spreadIds = new Set(
    set.members
      .flatMap(({ service }) => [service, ...otherMembersOf(view, service)])
      .map(({ id }) => id),
  );
  const bytes = set.members.reduce(
    (sum, member) => sum + expectedSizeOf(taskOfMember(member), mirror.sizes),
    0,
  );
  const rankOf = ({ node, usage }: NodeInfo) => [
    -set.locations.filter(({ nodeId }) => nodeId === node.id).length,
    [...spreadIds].reduce((sum, id) => sum + (usage.tasksOfService.get(id) ?? 0), 0),
    Number(!hasRoom({ node, usage }, { bytes })),
    fullnessStepOf({ node, usage }),
    usage.tasks,
  ];
  return infos
    .map((info) => ({ node: info.node, refusal: refusalOf(info), rank: rankOf(info) }))
    .sort(
      (a, b) =>
        a.rank.map((value, at) => value - (b.rank[at] ?? 0)).find(Boolean) ??
        (a.node.id < b.node.id ? -1 : 1),
    );
}

/** Returns the first node that can run the set and store its volumes. Throws with the nodes' reasons if there is none. */
export async function chooseDestination(
  { store, copier }: Readonly<{ store: ReadView; copier: VolumeCopier }>,
  { set, volumes, need }: Readonly<{ set: VolumeSet; volumes: readonly Sized[]; need: Need }>,
  verdicts: readonly Verdict[],
  signal: AbortSignal,
): Promise<string> {
  const reasons: string[] = [];
  const fitting = verdicts.filter(({ refusal }) => refusal === undefined).slice(0, MAX_ASKED);
  for (const { node } of fitting) {
    const incoming = volumes.filter(
      ({ location }) => location.nodeId !== node.id && !joinedCopy(store, location, node.id),
    );
    const promised = otherMoves(store, set).filter(({ move }) => move?.toNodeId === node.id);
    const bytes = [
      ...incoming.map((one) => one.bytes),
      ...promised.map(({ move }) => move?.sizeBytes ?? 0),
    ].reduce((sum, each) => sum + each, 0);
    let refusal: string | undefined;
    for (const { location } of incoming) {
      refusal ??= await copier.inspect(node.id, location.volume, signal).then(
        (facts) => storageRefusal(location.volume, hostnameOf(store, node.id), facts, bytes, need),
        (error: unknown) => messageOf(error),
      );
    }
    signal.throwIfAborted();
    if (refusal === undefined) return node.id;
    reasons.push(`${hostnameOf(store, node.id)}: ${refusal}`);
  }
  // A node that is up is more likely to be the one that the operator expects.
  const isUp = ({ node }: Verdict) => Number(node.status?.state === NodeState.READY);
  for (const { node, refusal } of [...verdicts].sort((a, b) => isUp(b) - isUp(a))) {
    if (refusal !== undefined) reasons.push(`${hostnameOf(store, node.id)}: ${refusal}`);
  }
  const more = reasons.length > MAX_REASONS ? `; ${reasons.length - MAX_REASONS} more nodes` : '';
  const listed = reasons.slice(0, MAX_REASONS).join('; ') || 'the cluster has no other node';
  throw new Error(`no node can take it (${listed}${more})`);
}

/** Returns the copy that other replicas have on a destination. Only the replicas of an empty copy can move there, and they use that one. */
export function joinedCopy(
  view: ReadView,
  { volume }: VolumeLocation,
  nodeId: string,
): VolumeLocation | undefined {
  return currentCopies(view, volume).find((one) => one.nodeId === nodeId && !isSpare(view, one));
}

function otherMoves(view: ReadView, set: VolumeSet): VolumeLocation[] {
  return view
    .byKey('location', 'state', 'moving')
    .filter(({ id, move }) => move?.toNodeId && !set.locations.some((own) => own.id === id));
}

function copyRefusal(view: ReadView, set: VolumeSet, node: Node): string | undefined {
  const { locations } = set;
  const path = hostPathsOf(set).find(({ nodeId }) => nodeId !== node.id);
  if (path !== undefined) return `the host path ${path.volume} stays on ${path.nodeName}`;
  if (locations.every(({ nodeId }) => nodeId === node.id)) return undefined;
  const disruption = disruptionOf(node);
  if (disruption !== undefined) return `is being ${disruption}`;
  const earlier = locations.find((one) =>
    leftCopies(view, one).some(({ nodeId }) => nodeId === node.id),
  );
  if (earlier === undefined) return undefined;
  return `has earlier data of volume ${earlier.volume}, so first choose a copy with "shoal volume use"`;
}

function storageRefusal(
  volume: string,
  hostname: string,
  facts: VolumeFacts,
  bytes: number,
  need: Need,
): string | undefined {
  if (facts.isPresent && !facts.isPlain) return `its volume ${volume} is not a plain directory`;
  if (facts.runningContainers.length > 0) return `its own volume ${volume} is in use`;
  // Unless the node is drained, the user may have copied the data there and expects the service to use it.
  if (facts.isPresent && !facts.isEmpty && facts.movedTo === '' && need !== 'drain') {
    return `volume ${volume} already exists there and is not empty: delete that copy with "shoal volume rm --node ${hostname} ${volume}", or continue with its data with "shoal volume use ${volume} ${hostname}"`;
  }
  if (bytes < facts.freeBytes) return undefined;
  const [needed, free] = [bytes, facts.freeBytes].map((each) => formatBinarySize(each, ' '));
  return `not enough free space (needs ${needed}, ${free} available)`;
}
