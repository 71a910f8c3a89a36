import { adjustDeadline } from '../../../shared/clock-steps.ts';
import {
  type Service,
  type Task,
  type TaskSpec,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { jobIterationOf } from '../../../shared/model/jobs/jobs.ts';
import {
  keptMountsOf,
  taskSpecOf,
  withKeptMounts,
} from '../../../shared/model/volume/kept-mounts.ts';
import { hasOtherTargets, withRouteLabels } from '../../model/routes/route-targets.ts';
import { hasLocalVolume } from '../../model/volumes/local-volume.ts';
import { hasDataBind } from '../../model/volumes/task-data.ts';
import type { ClusterContext } from './context.ts';
import { outdatedSpecOf } from './dirty.ts';
import type { Slot } from './draft.ts';
import { previousVolumes } from './volumes.ts';

export type NewTask = Readonly<{
  slot: Slot;
  /** A READY task is prepared (image, volumes) but not started until its desired state becomes RUNNING. */
  desiredState: typeof TaskState.READY | typeof TaskState.RUNNING;
  startNotBeforeMs?: number;
  /** A task of the same service whose spec is used instead of the service's current one. */
  like?: Task | undefined;
}>;

export type TaskCreationContext = Pick<ClusterContext, 'newId' | 'nowMs' | 'defaultLogDriver'>;

export function newTask(
  cluster: TaskCreationContext,
  service: Service,
  { slot, desiredState, startNotBeforeMs = 0, like }: NewTask,
): Task {
  const outdated = like && outdatedSpecOf(service, like);
  const spec =
    withKeptMounts(outdated, keptMountsOf(service)) ?? withLogDriver(cluster, taskSpecOf(service));
  const volumes = previousVolumes(slot, spec);
  return {
    id: cluster.newId(),
    meta: undefined,
    spec,
    specVersion: like?.specVersion ?? service.specVersion,
    serviceId: service.id,
    serviceName: service.spec?.name ?? '',
    serviceLabels: labelsOf(service, like),
    slot: slot.number,
    sequence: 1 + slot.entries.reduce((last, { task }) => Math.max(last, task.sequence ?? 0), 0),
    nodeId: slot.nodeId,
    desiredState,
    status: {
      atMs: cluster.nowMs,
      state: TaskState.NEW,
      message: 'created',
      err: '',
      container: undefined,
      ports: [],
      healthy: false,
    },
    networks: [],
    ports: like?.ports ?? service.spec?.endpoint?.ports ?? [],
    startNotBeforeMs,
    jobIteration: jobIterationOf(service),
    assignedResources: [],
    volumeNodeId: volumeNodeOf(service, slot, spec),
    ...(volumes && { volumes }),
  };
}

/** A task with an earlier spec listens on the ports of the earlier routes. */
function labelsOf(service: Service, like: Task | undefined): Task['serviceLabels'] {
  const labels = service.spec?.labels ?? {};
  return like && hasOtherTargets(like, service)
    ? withRouteLabels(labels, like.serviceLabels)
    : labels;
}

/**
 * Returns the node where the slot last ran, which holds its local volumes, and the host directories to which its data was
 * carried over. This does not apply to global services.
 */
function volumeNodeOf(service: Service, slot: Slot, spec: TaskSpec | undefined) {
  const hasCarriedBind = service.carriedSpecVersion !== undefined && hasDataBind(spec);
  if (slot.number === 0 || !(hasLocalVolume(spec) || hasCarriedBind)) return undefined;
  for (const { task } of slot.entries) {
    const state = task.status?.state ?? TaskState.NEW;
    if (state >= TaskState.STARTING && state !== TaskState.REJECTED) return task.nodeId;
    if (task.volumeNodeId !== undefined) return task.volumeNodeId;
  }
  return undefined;
}

function withLogDriver(
  { defaultLogDriver }: TaskCreationContext,
  spec: TaskSpec | undefined,
): TaskSpec | undefined {
  if (spec === undefined || spec.logDriver !== undefined) return spec;
  return defaultLogDriver === undefined ? spec : { ...spec, logDriver: defaultLogDriver };
}

type TimeContext = Pick<ClusterContext, 'nowMs' | 'adjust'>;

/** Returns when a task was created, on the current clock. A task of the current round has no creation time yet. */
export function createdAtMs({ meta }: Task, { nowMs, adjust }: TimeContext): number {
  return meta === undefined ? nowMs : adjust(meta.createdAtMs);
}

/** Returns the earliest start time of a task on the current clock, or 0 if the task has no delay. */
export function startDueMs({ meta, startNotBeforeMs }: Task, { adjust }: TimeContext): number {
  if (meta === undefined || startNotBeforeMs === 0) return startNotBeforeMs;
  return adjustDeadline(adjust, startNotBeforeMs, meta.createdAtMs);
}
