// Prepares the successor of a task that has to stop first, so that a slow or failing download causes no downtime.

import { withoutDigest } from '../../../shared/docker/reference.ts';
import {
  type NetworkSpec,
  type NextImageResult,
  type Service,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { canOverlapWithoutRoute } from '../../../shared/model/http/update-order.ts';
import { isNodeLocal } from '../../../shared/model/network/node-local.ts';
import { hasComposeLifecycle } from '../../../shared/model/service/lifecycle.ts';
import { slotName } from '../../../shared/model/service/task-name.ts';
import { isOnNode } from '../../../shared/model/service/task-state.ts';
import { isHostPath } from '../../../shared/model/volume/bind-paths.ts';
import { taskSpecOf } from '../../../shared/model/volume/kept-mounts.ts';
import { other, type Reason } from '../../../shared/reasons/codes.ts';
import { errorFields } from '../../../shared/reasons/write.ts';
import { blockingNode } from '../../../shared/version-gates/support.ts';
import { isDown, meets } from '../../model/nodes/node-state.ts';
import { hasPlatform } from '../../model/nodes/platform.ts';
import { placementOf } from '../../model/services/placement-labels.ts';
import { currentPolicyOf, isUpdating } from '../../model/services/service-policy.ts';
import { needOf } from '../../model/volumes/locations/need.ts';
import { activeTasks, setOfTask } from '../../model/volumes/locations/volume-set.ts';
import { isStateful } from '../../model/volumes/task-data.ts';
import { isReady } from '../../safety/availability.ts';
import { grantStop } from '../../safety/grant.ts';
import { isDirty, nodeOf, type ServiceContext } from './context.ts';
import { type Entry, isRunning, isServing, type ServiceDraft, type Slot } from './draft.ts';
import { newTask } from './tasks.ts';
import { hasCapacity } from './volumes.ts';

/** Most downloads end within this time, and are not reported. */
const SHOWN_AFTER_MS = 5_000;

/**
 * Reports whether the successor can get its node and its container while `old` runs, as in a move. Creating a container
 * fills volumes, binds ports and takes addresses, so that is possible only if the two tasks share nothing.
 */
export function canPrepareBeside(service: Service, old: Entry, context: ServiceContext): boolean {
  const { task } = old;
  const { labels = {}, endpoint } = service.spec ?? {};
  const spec = taskSpecOf(service);
  if (!hasComposeLifecycle(labels) || task.slot === 0 || !isServing(old)) return false;
  const isAlone = (one: Parameters<typeof canOverlapWithoutRoute>[0]) =>
    canOverlapWithoutRoute(one) && !isStateful(service, one.spec);
  if (!isAlone(task) || !isAlone({ spec, ports: endpoint?.ports ?? [], serviceLabels: labels }))
    return false;
  if (networksOf(task, context).some(hasFixedAddresses)) return false;
  // A successor without capacity would preempt other tasks, or cause a node to be provisioned.
  if (spec?.resources?.reservations?.generic.length || placementOf(labels)?.apart.length)
    return false;
  const tasks = [...context.cluster.view.tasksOfNode(task.nodeId)].filter(isOnNode);
  return hasCapacity(nodeOf(context, task), tasks, spec);
}

/**
 * Returns why the successor of a serving task could not start after the task's stop. Its data is on several nodes, and the
 * move that joins the data would stop more replicas than their services allow.
 */
export function blockedMoveOf(
  service: Service,
  slot: Slot,
  { cluster }: ServiceContext,
): Reason | undefined {
  const { view, presence } = cluster;
  const old = slot.wanted.find(isServing)?.task;
  const set = old && setOfTask(view, service, old);
  if (set === undefined || needOf(view, set) !== 'split') return undefined;
  const ready = activeTasks(set).filter((task) => isReady(view, task));
  // The stop of the only task is all that the move needs.
  if (ready.every((task) => slot.wanted.some((own) => own.task.id === task.id))) return undefined;
  const { refusal } = grantStop(view, 'volume-move', ready, presence);
  const volume = set.locations.find((copy) => !isHostPath(copy.volume))?.volume ?? '';
  return refusal && { code: 'move-blocked', volume, cause: refusal };
}

/** Reports whether a task has the only address of one of its networks, so that no replacement can run beside it. */
export function hasOnlyAddress(task: Task, context: ServiceContext): boolean {
  return networksOf(task, context).some(({ ipam }) =>
    ipam.some(({ range }) => range.endsWith('/32') || range.endsWith('/128')),
  );
}

function networksOf({ spec }: Task, { cluster }: ServiceContext): NetworkSpec[] {
  return (spec?.networks ?? []).flatMap(
    ({ target }) => cluster.view.get('network', target)?.spec ?? [],
  );
}

/** Reports whether a network can run out of addresses. Other networks get further subnets. */
function hasFixedAddresses(network: NetworkSpec): boolean {
  return isNodeLocal(network) || network.ipam.length > 0;
}

/**
 * Asks the node of a running task to download the service's image, and reports whether the task has to keep running for
 * that. A service of Docker's client stops first, as in Swarm.
 */
export function awaitsNextImage(service: Service, old: Entry, context: ServiceContext): boolean {
  const { task } = old;
  const { image = '', registryAuth = '' } = service.spec?.task?.container ?? {};
  if (!hasComposeLifecycle(service.spec?.labels) || !isRunning(old)) return false;
  if (image === task.spec?.container?.image || !canDownload(service, task, context)) return false;
  if (task.nextImage !== undefined) return resultOf(task)?.err !== '';
  // The node must not mistake the request for the previous one.
  const requestedAtMs = Math.max(context.nowMs, (task.status?.nextImage?.requestedAtMs ?? 0) + 1);
  old.task = { ...task, nextImage: { image, registryAuth, requestedAtMs } };
  return true;
}

/**
 * Withdraws the requests that no running update needs. A download that has failed or missed the update's deadline becomes a
 * rejected task in the slot's history, so that readers see the same as if the successor itself had failed.
 */
export function reviewDownloads(
  draft: ServiceDraft,
  service: Service,
  slot: Slot,
  context: ServiceContext,
): void {
  for (const entry of slot.wanted) {
    const { task } = entry;
    if (task.nextImage === undefined) continue;
    const { image, registryAuth } = service.spec?.task?.container ?? {};
    const isNeeded =
      isUpdating(service) &&
      isDirty(context, task) &&
      task.nextImage.image === image &&
      task.nextImage.registryAuth === registryAuth;
    const failure = isNeeded ? failureOf(draft, service, task, context) : undefined;
    if (!isNeeded || failure !== undefined) entry.task = { ...task, nextImage: undefined };
    if (failure === undefined) continue;
    const next = newTask(context.cluster, service, { slot, desiredState: TaskState.READY });
    draft.create(slot, {
      ...next,
      nodeId: task.nodeId,
      desiredState: TaskState.SHUTDOWN,
      volumes: undefined,
      status: next.status && {
        ...next.status,
        ...failure,
        state: TaskState.REJECTED,
        message: 'preparing',
      },
    });
  }
}

/** Returns the first download that an update has been waiting for. */
export function slowDownload(
  draft: ServiceDraft,
  slots: readonly Slot[],
  { cluster, nowMs }: ServiceContext,
): Reason | undefined {
  for (const { task } of slots.flatMap(({ wanted }) => wanted)) {
    if (task.nextImage === undefined || resultOf(task) !== undefined) continue;
    const shownAtMs = cluster.adjust(task.nextImage.requestedAtMs) + SHOWN_AFTER_MS;
    if (shownAtMs <= nowMs)
      return {
        code: 'awaits-image',
        task: slotName(task),
        image: withoutDigest(task.nextImage.image),
      };
    draft.wakeAt(shownAtMs);
  }
  return undefined;
}

/** A node that cannot run the successor can lack the space for its image, or find no image for its platform. */
function canDownload(service: Service, task: Task, context: ServiceContext): boolean {
  const node = nodeOf(context, task);
  const { constraints = [], platforms = [] } = service.spec?.task?.placement ?? {};
  if (node === undefined || isDown(node) || node.description?.diskPressure) return false;
  if (!meets(constraints, node) || !hasPlatform(node, platforms)) return false;
  return blockingNode(context.cluster.nodes(), 'next-image') === undefined;
}

function resultOf({ nextImage, status }: Task): NextImageResult | undefined {
  const result = status?.nextImage;
  return result?.requestedAtMs === nextImage?.requestedAtMs ? result : undefined;
}

function failureOf(
  draft: ServiceDraft,
  service: Service,
  task: Task,
  { cluster, nowMs }: ServiceContext,
): Pick<NextImageResult, 'err' | 'reason'> | undefined {
  const result = resultOf(task);
  if (result !== undefined)
    return result.err ? { err: result.err, reason: result.reason } : undefined;
  const { deadlineMs } = currentPolicyOf(service);
  if (deadlineMs === undefined || task.nextImage === undefined) return undefined;
  const { image, requestedAtMs } = task.nextImage;
  // A new leader restarts the deadline, because its clock can be ahead of the one that recorded the request.
  const dueMs = Math.max(cluster.adjust(requestedAtMs), cluster.leadingSinceMs) + deadlineMs;
  if (dueMs <= nowMs)
    return errorFields(
      other(`image ${withoutDigest(image)} was not downloaded within ${deadlineMs / 1000} s`),
    );
  draft.wakeAt(dueMs);
  return undefined;
}
