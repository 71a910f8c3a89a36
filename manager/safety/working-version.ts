// After an update has failed, new tasks use the last version that worked, unless that version could damage the data.

import { digestOfName } from '../../shared/docker/reference.ts';
import {
  type Service,
  type ServiceSpec,
  type Task,
  TaskState,
  type WorkingVersion,
} from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { followsLoad } from '../../shared/model/autoscale/labels.ts';
import { routesOfTask } from '../../shared/model/http/service-routes.ts';
import { isJob } from '../../shared/model/jobs/jobs.ts';
import { PREDEFINED_NETWORKS } from '../../shared/model/network/host-network.ts';
import { isWanted } from '../../shared/model/service/task-state.ts';
import { takesTraffic } from '../model/nodes/items.ts';
import { servesRoutes } from '../model/routes/route-readiness.ts';
import { withPresentFiles } from '../model/services/earlier-spec.ts';
import { replicaTasks } from '../model/services/replica-tasks.ts';
import { isUpToDate, replacesTasks } from '../model/services/spec-change.ts';
import type { ReadView } from '../store/types.ts';
import { dataOf, uncovered, volumesOf } from './written-data.ts';

const OBSTACLES = {
  migrated: 'a migration has run since',
  written: 'the new image has run on its data, and may have converted it',
  replaced: 'its data has been replaced since',
  incomplete: 'one of its secrets, configs or networks has been removed',
};

type Obstacle = keyof typeof OBSTACLES;

/** The version from which tasks are created instead of the current one, or the reason why it must not start. */
type Fallback =
  | Readonly<{ version: Service; obstacle?: never }>
  | Readonly<{ version?: never; obstacle: Obstacle }>;

/** Reports whether a task is running, and serves its routes if it has any. */
export function isWorking(task: Task): boolean {
  if (routesOfTask(task).length > 0) return servesRoutes(task);
  return isWanted(task.desiredState) && task.status?.state === TaskState.RUNNING;
}

export function isPausedByFailure({ updateStatus }: Service): boolean {
  return updateStatus?.state.endsWith('paused') === true && updateStatus.heldBy === undefined;
}

/** Reports whether the current version has failed, and has not worked in a later attempt. */
export function hasFailedVersion(service: Service): boolean {
  const { workingVersion, specVersion } = service;
  return isPausedByFailure(service) || workingVersion?.failedSpecVersion === specVersion;
}

/** Records that the current version has failed, for an update that is not paused or is about to continue. */
export function withFailedVersion(service: Service): Service {
  const { workingVersion: known, specVersion: failedSpecVersion } = service;
  return known ? { ...service, workingVersion: { ...known, failedSpecVersion } } : service;
}

/** Records that the working version must not start again. The first obstacle is kept. */
export function withObstacle(service: Service, obstacle: 'migrated' | 'written'): Service {
  const { workingVersion: known } = service;
  if (known === undefined || known.obstacle !== '') return service;
  return { ...service, workingVersion: { ...known, obstacle } };
}

/** Returns the working version for a change that replaces the tasks of `stored`. */
export function workingVersionOf(
  view: ReadView,
  stored: Service,
  nowMs: number,
): WorkingVersion | undefined {
  const { spec, specVersion, updateStatus, workingVersion: known } = stored;
  if (isJob(spec)) return undefined;
  if (spec === undefined || updateStatus?.state.endsWith('completed') === false) return known;
  // The orchestrator removes the record as soon as a later version works, so the stored version is unproven.
  if (known?.spec !== undefined && replacesTasks(known.spec, spec)) return known;
  // A service that is idle or starting counts as working, unless a task has reported an error.
  const tasks = replicaTasks(view, stored.id).filter((task) => isUpToDate(task, stored));
  if (!tasks.some(isWorking) && tasks.some(({ status }) => status?.err)) return undefined;
  return { spec, specVersion, sinceMs: nowMs, failedSpecVersion: 0, obstacle: '' };
}

/** Returns undefined if the service has no working version, or if that version has the same tasks as the current one. */
export function fallbackVersion(view: ReadView, service: Service): Fallback | undefined {
  const { spec: current, workingVersion: known, carriedSpecVersion = 0 } = service;
  if (known?.spec === undefined || current === undefined) return undefined;
  const spec = { ...withPresentFiles(view, service, known.spec), mode: current.mode };
  if (!replacesTasks(spec, current)) return undefined;
  if (known.obstacle !== '')
    return { obstacle: known.obstacle === 'written' ? 'written' : 'migrated' };
  const isReplaced =
    known.specVersion < carriedSpecVersion ||
    uncovered(dataOf(spec), dataOf(current)).length > 0 ||
    hasReplacedVolume(view, spec, known.sinceMs);
  if (isReplaced) return { obstacle: 'replaced' };
  if (!hasAllReferences(view, spec)) return { obstacle: 'incomplete' };
  return { version: { ...service, spec, specVersion: known.specVersion } };
}

/**
 * Reports whether the replicas in which a failed version does not work return to the working version. Those of an autoscaled
 * service would otherwise count as capacity, and a version whose image is only on lost nodes cannot start at all. Other
 * services keep restarting such tasks, as in Swarm.
 */
export function restoresFailedReplicas(view: ReadView, service: Service): boolean {
  return (service.spec !== undefined && followsLoad(service.spec)) || hasLostImage(view, service);
}

/** Reports whether a service's image is in no registry, and only on nodes that are down. */
export function hasLostImage(view: ReadView, { spec }: Service): boolean {
  const digest = digestOfName(spec?.task?.container?.image ?? '');
  const holders = view.byKey('node', 'image', digest ?? '');
  return holders.length > 0 && !holders.some(takesTraffic);
}

/** Describes the version that new tasks get after a failed update. `remedy` is set if that is the failed version. */
export function describeFallback(
  view: ReadView,
  service: Service,
): Readonly<{ text: string; remedy?: string; isDown?: boolean }> | undefined {
  // While steps are outstanding, no task of the current version is created.
  if (service.preStart !== undefined || !hasFailedVersion(service)) return undefined;
  const fallback = fallbackVersion(view, service);
  if (fallback === undefined) return undefined;
  const { name = '', labels = {} } = service.spec ?? {};
  if (fallback.obstacle === undefined) {
    const subject = restoresFailedReplicas(view, service) ? 'new tasks' : 'only added replicas';
    return { text: `${subject} of ${name} use the version from before the failed update` };
  }
  const isDown = !replicaTasks(view, service.id).some(isWorking);
  const effect = isDown ? `${name} has no working task, and its` : `in ${name},`;
  const stack = labels[STACK_LABEL];
  const rollback = stack ? `shoal stack rollback ${stack}` : `shoal service rollback ${name}`;
  return {
    text: `${effect} new tasks use the failed version. The earlier version is not started, because ${OBSTACLES[fallback.obstacle]}`,
    remedy: `deploy a fix, or run "${rollback}" if the earlier version can use the present data`,
    isDown,
  };
}

function hasReplacedVolume(view: ReadView, spec: ServiceSpec, sinceMs: number): boolean {
  const sources = spec.task?.container?.mounts.map(({ source }) => source) ?? [];
  const mounted = new Set([...sources, ...volumesOf(spec)]);
  return (view.cluster()?.volumeReplacements ?? []).some(
    ({ phase, startedAtMs, volumes }) =>
      phase !== 'failed' &&
      startedAtMs >= sinceMs &&
      volumes.some((one) => mounted.has(one.volume)),
  );
}

function hasAllReferences(view: ReadView, { task }: ServiceSpec): boolean {
  const { secrets = [], configs = [] } = task?.container ?? {};
  const networks = (task?.networks ?? []).filter(({ target }) => !PREDEFINED_NETWORKS.has(target));
  return (
    secrets.every(({ secretId }) => view.get('secret', secretId)) &&
    configs.every(({ configId }) => view.get('config', configId)) &&
    networks.every(({ target }) => view.get('network', target))
  );
}
