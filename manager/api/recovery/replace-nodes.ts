// Computes the writes that transfer the references to lost nodes to their replacements. Each function returns nothing for
// an object that it has already changed, so an interrupted replacement can be repeated.

import {
  CopyStart,
  CopyState,
  NodeState,
  type Service,
  type ServiceSpec,
  type TaskSpec,
  TaskState,
  type VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { NodeReplacement } from '../../../shared/gen/shoal/v1/recovery.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import {
  BINDS_LABEL,
  PUBLIC_ADDRESS_LABEL,
  SSH_ADDRESS_LABEL,
} from '../../../shared/labels/names.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { isHostPath } from '../../../shared/model/volume/bind-paths.ts';
import { invalid, precondition } from '../../model/errors.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import { hostnameOf } from '../../model/volumes/claims.ts';
import { isSpread, replicaUsers } from '../../model/volumes/locations/bindings.ts';
import { locationActions } from '../../model/volumes/locations/records.ts';
import { mounters } from '../../model/volumes/locations/volume-set.ts';
import { removeAction, updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { type Replacement, withNewNodes } from './constraints.ts';

/** Throws a ShoalError unless the pairs replace nodes that are down with ready ones, and keep all volumes apart. */
export function checkReplacements(view: ReadView, pairs: readonly NodeReplacement[]): void {
  const newIds = new Map(pairs.map(({ lostId, newId }) => [lostId, newId]));
  if (pairs.length === 0 || newIds.size < pairs.length)
    throw invalid('each lost node needs exactly one replacement');
  for (const { lostId, newId } of pairs) {
    const lost = view.get('node', lostId);
    if (lost !== undefined && !isDown(lost))
      throw precondition(`node ${hostnameOf(view, lostId)} cannot be replaced: it is not down`);
    if (view.get('node', newId)?.status?.state !== NodeState.READY)
      throw precondition(`node ${hostnameOf(view, newId)} is not ready`);
  }
  const taken = new Map<string, string>();
  for (const location of view.sorted('location')) {
    const { volume, nodeId, nodeName } = location;
    const newId = newIds.get(nodeId);
    if (newId === undefined || !isBound(view, location)) continue;
    const other = taken.get(`${volume}/${newId}`);
    if (other !== undefined) {
      throw precondition(
        `${other} and ${nodeName} had separate volumes named ${volume}, so ${hostnameOf(view, newId)} cannot replace both: add a node, or choose the replacements with --node`,
      );
    }
    taken.set(`${volume}/${newId}`, nodeName);
  }
}

/** Omits the pairs of which a node has been removed. */
export function replacementsOf(view: ReadView, pairs: readonly NodeReplacement[]): Replacement[] {
  const seen = new Set<string>();
  return pairs.flatMap(({ lostId, newId }) => {
    const [lost, next] = [view.get('node', lostId), view.get('node', newId)];
    const isFirst = !seen.has(newId);
    seen.add(newId);
    return lost && next ? [{ lost, next, isFirst }] : [];
  });
}

/** Adds the labels of the lost node, except for its server's addresses. A label that the new node already has keeps its value. */
export function labelActions(view: ReadView, { lost, next }: Replacement): StoreAction[] {
  const node = view.get('node', next.id);
  if (node?.spec === undefined) return [];
  const {
    [SSH_ADDRESS_LABEL]: _,
    [PUBLIC_ADDRESS_LABEL]: __,
    ...inherited
  } = lost.spec?.labels ?? {};
  const labels = { ...inherited, ...node.spec.labels };
  if (sameValue(labels, node.spec.labels)) return [];
  return [updateAction('node', { ...node, spec: { ...node.spec, labels } })];
}

/** Changes a held service and its pending tasks together, so that no rolling update begins. */
export function serviceActions(
  view: ReadView,
  service: Service | undefined,
  replacements: readonly Replacement[],
): StoreAction[] {
  if (service?.hold === undefined || service.hold.hasNewNodes) return [];
  const tasks = [...view.tasksOfService(service.id)].flatMap((task) => {
    if ((task.status?.state ?? TaskState.NEW) >= TaskState.ASSIGNED) return [];
    const spec = taskSpecOf(task.spec, replacements);
    const moved = replacements.find(({ lost }) => lost.id === task.volumeNodeId);
    if (moved === undefined && sameValue(spec, task.spec)) return [];
    const volumeNodeId = moved?.next.id ?? task.volumeNodeId;
    return [updateAction('task', { ...task, spec, volumeNodeId })];
  });
  const changed = {
    ...service,
    spec: serviceSpecOf(service.spec, replacements),
    previousSpec: serviceSpecOf(service.previousSpec, replacements),
    workingVersion: service.workingVersion && {
      ...service.workingVersion,
      spec: serviceSpecOf(service.workingVersion.spec, replacements),
    },
    hold: { reason: 'its data and its image are not restored yet', hasNewNodes: true },
  };
  return [updateAction('service', changed), ...tasks];
}

/** Makes a record name the new node, whose volume the next task adopts. The hold keeps that task waiting for the data. */
export function recordActions(
  view: ReadView,
  location: VolumeLocation | undefined,
  pairs: readonly NodeReplacement[],
): StoreAction[] {
  const newIdOf = (id?: string) => pairs.find(({ lostId }) => lostId === id)?.newId;
  if (location?.identity !== undefined) {
    const { retired } = location.identity;
    const identity = {
      ...location.identity,
      retired: retired.map((one) => ({
        ...one,
        nodeIds: one.nodeIds.map((id) => newIdOf(id) ?? id),
      })),
    };
    return sameValue(identity, location.identity)
      ? []
      : locationActions([{ ...location, identity }]);
  }
  // The copies that are not current were lost with their nodes.
  if (location?.succession !== undefined)
    return location.state === CopyState.ABANDONED
      ? []
      : [removeAction('location', location.id, location.meta?.version)];
  const nodeId = newIdOf(location?.nodeId);
  if (location === undefined || nodeId === undefined) return [];
  // A node that replaces several others receives only one of the copies that replicas had there.
  const isDisplaced =
    !isBound(view, location) &&
    view
      .byKey('location', 'volume', location.volume)
      .some(
        (one) => one.nodeId === nodeId || (newIdOf(one.nodeId) === nodeId && isBound(view, one)),
      );
  if (isDisplaced) return [removeAction('location', location.id, location.meta?.version)];
  const ended = { move: undefined, moveError: '', isArriving: false };
  const nodeName = hostnameOf(view, nodeId);
  return locationActions([{ ...location, ...ended, nodeId, nodeName, start: CopyStart.ADOPT }]);
}

/** Reports whether a record is the only copy of a service's volume. */
function isBound(view: ReadView, location: VolumeLocation): boolean {
  const isShared = replicaUsers(view, location).length > 0 || isHostPath(location.volume);
  return !isShared && mounters(view, location).some(({ service }) => !isSpread(view, service));
}

function serviceSpecOf(
  spec: ServiceSpec | undefined,
  replacements: readonly Replacement[],
): ServiceSpec | undefined {
  if (spec === undefined) return undefined;
  const labels = { ...spec.labels };
  // The next deployment derives a constraint from the node ids in this label.
  if (labels[BINDS_LABEL] !== undefined) {
    labels[BINDS_LABEL] = replacements.reduce(
      (text, { lost, next }) => text.replaceAll(`"${lost.id}"`, `"${next.id}"`),
      labels[BINDS_LABEL],
    );
  }
  return { ...spec, labels, task: taskSpecOf(spec.task, replacements) };
}

function taskSpecOf(
  spec: TaskSpec | undefined,
  replacements: readonly Replacement[],
): TaskSpec | undefined {
  if (spec?.placement === undefined) return spec;
  const constraints = spec.placement.constraints.map((one) => withNewNodes(one, replacements));
  return { ...spec, placement: { ...spec.placement, constraints } };
}
