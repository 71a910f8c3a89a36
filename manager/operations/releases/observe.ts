import { nsToMs } from '../../../shared/docker/units.ts';
import type { Release, ReleaseService, Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { type ServiceFacts, serviceState } from '../../../shared/project/wait/service-state.ts';
import { taskReason, updateReason } from '../../../shared/reasons/read.ts';
import { countTasks } from '../../api/control/reads/list.ts';
import { kindOf, stateOf } from '../../model/services/releases.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import { StoredTask, storedReplicas } from '../../model/services/replicas.ts';
import { isUpToDate } from '../../model/services/spec-change.ts';
import type { ReadView } from '../../store/types.ts';
import { declaredSpec, isEquivalent, specOf } from './history.ts';
import { placementObstacle, unplacedTask } from './placement.ts';
import { releaseId } from './record.ts';
import type { ObservedService } from './step.ts';

/** Returns the state of a release's service. With `release`, a return to a version that has worked needs no monitor period. */
export function observe(
  view: ReadView,
  { serviceId }: Pick<ReleaseService, 'serviceId'>,
  release?: Release,
): ObservedService | undefined {
  const service = view.get('service', serviceId);
  if (service === undefined) return undefined;
  const all = replicaTasks(view, serviceId);
  const tasks = all.filter((task) => isUpToDate(task, service));
  const replaced = all
    .filter(({ specVersion }) => specVersion === service.specVersion - 1)
    .map((task) => new StoredTask(view, task));
  const { spec, updateStatus } = service;
  const isHeld = updateStatus?.heldBy !== undefined && updateStatus.state.endsWith('paused');
  const unplaced = unplacedTask(view, service);
  const isProven =
    release !== undefined &&
    restoresWorkingSpec(view, release, service) &&
    all.every((task) => !isWanted(task.desiredState) || isUpToDate(task, service));
  return {
    ...serviceState(
      { ...factsOf(view, service), isProven, isAtomic: release?.atomic === true && !isHeld },
      storedReplicas(view, service, tasks),
      replaced,
    ),
    ...(unplaced && { findObstacle: () => placementObstacle(view, unplaced) }),
    isHeld,
    lacksTasks: spec?.mode?.$case === 'global' && tasks.length === 0,
  };
}

/** Reports whether a rollback or an undo has given a service its spec from a successful release, and no period is set for that. */
function restoresWorkingSpec(view: ReadView, release: Release, service: Service): boolean {
  const target = view.get('release', releaseId(release.stack, release.rollbackTo));
  if (target === undefined || stateOf(target) !== 'deployed' || service.spec?.rollback?.monitorNs)
    return false;
  const entryIn = ({ services }: Release) =>
    services.find(({ name }) => name === service.spec?.name);
  const isLive = (specId = '') => isEquivalent(specOf(view, specId), declaredSpec(service));
  // A rollback that changes nothing in the spec retries a version that has just failed.
  const isRetried = kindOf(release) === 'rollback' && isLive(entryIn(release)?.baseSpecId);
  return isLive(entryIn(target)?.specId) && !isRetried;
}

function factsOf(view: ReadView, service: Service): ServiceFacts {
  const { spec, updateStatus, preStart } = service;
  const { runningTasks, desiredTasks, completedTasks: done } = countTasks(view, service);
  const mode = spec?.mode;
  const step = preStart && view.get('task', preStart.taskId);
  const { command = [], args = [] } = spec?.task?.container ?? {};
  return {
    name: spec?.name ?? '',
    labels: spec?.labels ?? {},
    replicas: replicasOf(spec),
    job:
      mode?.$case === 'replicatedJob'
        ? { done, total: mode.value.totalCompletions ?? 1 }
        : mode?.$case === 'globalJob'
          ? { done, total: done + desiredTasks }
          : undefined,
    runningTasks,
    desiredTasks,
    maxAttempts: spec?.task?.restart?.maxAttempts ?? 0,
    monitorMs: nsToMs(spec?.update?.monitorNs ?? 0),
    targetPorts: (spec?.endpoint?.ports ?? []).map(({ targetPort }) => targetPort),
    update: {
      state: updateStatus?.state ?? '',
      message: updateStatus?.message ?? '',
      reason: updateReason(updateStatus),
    },
    steps: preStart && {
      failedTaskId: preStart.failed ? step?.id : undefined,
      reason: taskReason(step?.status),
    },
    hasCommand: command.length + args.length > 0,
  };
}
