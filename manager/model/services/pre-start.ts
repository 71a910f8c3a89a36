// Which `pre_start` steps a change of a service has to run. `Service.preStart` exists while steps are outstanding, and no
// task of the current spec is created during that time. The orchestrator runs the steps.

import type {
  PreStartProgress,
  PreStartStep,
  Service,
  ServiceSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { isForcedUpdate } from '../../../shared/model/service/force-update.ts';
import { preStartSteps } from '../../../shared/model/service/pre-start.ts';
import { messageFields } from '../../../shared/reasons/write.ts';
import { replacesTasks } from './spec-change.ts';

/** Returns the progress of a run that continues after `completed` steps. */
export function progressAfter(completed: number): PreStartProgress {
  return { completed, taskId: '', failed: false };
}

/**
 * Returns the outstanding steps after an update that is not a rollback. The result is `stored.preStart` itself if the
 * update does not affect them. A step that has succeeded runs again only if it, an earlier step or the tasks change.
 */
export function progressAfterUpdate(
  stored: Service,
  spec: ServiceSpec,
): PreStartProgress | undefined {
  const { spec: before, preStart: current } = stored;
  const [oldSteps, steps] = [preStartSteps(before), preStartSteps(spec)];
  if (steps.length === 0) return undefined;
  if (before === undefined || changesTasks(before, spec)) return progressAfter(0);
  const changedAt = steps.findIndex((step, index) => !isSameStep(step, oldSteps[index]));
  const unchanged = changedAt < 0 ? steps.length : changedAt;
  if (current !== undefined && unchanged > current.completed) {
    const isRetry = current.failed && (isForcedUpdate(before, spec) || !sameValue(oldSteps, steps));
    return isRetry ? progressAfter(current.completed) : current;
  }
  return unchanged < steps.length ? progressAfter(unchanged) : undefined;
}

/**
 * Returns the service with the spec from which tasks can be created now. While steps are outstanding, that is the
 * previous spec. Returns undefined for a new service whose steps have not succeeded yet.
 */
export function runnableVersion(service: Service): Service | undefined {
  const { spec, previousSpec, specVersion, preStart } = service;
  if (preStart === undefined) return service;
  if (spec === undefined || previousSpec === undefined) return undefined;
  return { ...service, spec: { ...previousSpec, mode: spec.mode }, specVersion: specVersion - 1 };
}

/** Names the outstanding step, as in `pre_start step 1 of 2`. */
export function stepTitle({ spec, preStart }: Service): string {
  return `pre_start step ${(preStart?.completed ?? 0) + 1} of ${preStartSteps(spec).length}`;
}

/** Returns the service with its update paused, because the outstanding step has failed. */
export function withFailedStep(service: Service, error: string): Service {
  return {
    ...service,
    preStart: { ...(service.preStart ?? progressAfter(0)), failed: true },
    updateStatus: {
      state: 'paused',
      startedAtMs: service.updateStatus?.startedAtMs ?? 0,
      completedAtMs: 0,
      ...messageFields({ code: 'step-failed', step: stepTitle(service), error }),
    },
  };
}

/** Reports whether the new tasks differ from the old ones. A forced update alone is only a restart. */
function changesTasks(before: ServiceSpec, after: ServiceSpec): boolean {
  const unforced = (spec: ServiceSpec): ServiceSpec => ({
    ...spec,
    task: spec.task && { ...spec.task, forceUpdate: 0, largeIntegers: undefined },
  });
  return replacesTasks(unforced(before), unforced(after));
}

function isSameStep(step: PreStartStep, other: PreStartStep | undefined): boolean {
  return other !== undefined && sameValue({ ...step, timeoutNs: 0 }, { ...other, timeoutNs: 0 });
}
