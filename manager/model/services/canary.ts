// The states of a canary update. The orchestrator holds the update, and the operator or the canary analysis ends the
// hold. The state stays `updating` during an analysis, so that clients wait for its result instead of reporting a pause.

import { formatCompactDuration } from '../../../shared/docker/duration.ts';
import { msToNs } from '../../../shared/docker/units.ts';
import type { CanarySplit } from '../../../shared/gen/shoal/v1/ingress.ts';
import {
  type Service,
  TaskState,
  type UpdateStatus,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { type CanaryRules, canaryRulesOf } from '../../../shared/model/service/rollout-labels.ts';
import { isTerminal, isWanted } from '../../../shared/model/service/task-state.ts';
import { messageFields } from '../../../shared/reasons/write.ts';
import type { ReadView } from '../../store/types.ts';
import { replicaTasks } from './replica-tasks.ts';

export function isUnderAnalysis({ updateStatus }: Service): boolean {
  return updateStatus?.state === 'updating' && updateStatus.heldBy === 'canary';
}

/** Returns the service's canary rules while it has an update whose canary tasks have not been promoted. */
export function pendingCanaryOf({ spec, updateStatus }: Service): CanaryRules | undefined {
  const state = updateStatus?.state;
  if ((state !== 'updating' && state !== 'paused') || updateStatus?.promoted) return undefined;
  return canaryRulesOf(spec?.labels ?? {});
}

/**
 * Returns the canary tasks and their share of the requests, or undefined if the proxies treat all tasks alike. A task is
 * listed from its creation, so that it never receives requests outside of the share.
 */
export function canarySplitOf(
  view: Pick<ReadView, 'tasksOfService'>,
  service: Service,
): CanarySplit | undefined {
  const rules = pendingCanaryOf(service);
  if (rules === undefined) return undefined;
  const taskIds: string[] = [];
  const wanted = { canary: 0, all: 0 };
  for (const task of replicaTasks(view, service.id)) {
    const { id, specVersion, status, desiredState } = task;
    if (isTerminal(status?.state ?? TaskState.NEW)) continue;
    const isCanary = specVersion === service.specVersion;
    if (isCanary) taskIds.push(id);
    if (!isWanted(desiredState)) continue;
    wanted.all += 1;
    if (isCanary) wanted.canary += 1;
  }
  if (wanted.canary === 0 || wanted.canary === wanted.all) return undefined;
  return { taskIds: taskIds.sort(), share: rules.share ?? wanted.canary / wanted.all };
}

export function analysisStatus(startedAtMs: number, periodMs: number): UpdateStatus {
  const fields = messageFields({
    code: 'canary-analysis',
    period: formatCompactDuration(msToNs(periodMs)),
  });
  return { state: 'updating', startedAtMs, completedAtMs: 0, ...fields, heldBy: 'canary' };
}

/** Returns the status of a canary update that waits for the operator. */
export function awaitingStatus(service: Service, startedAtMs: number, why: string): UpdateStatus {
  const fields = messageFields({
    code: 'awaits-promotion',
    service: service.spec?.name ?? '',
    progress: why,
  });
  return { state: 'paused', startedAtMs, completedAtMs: 0, ...fields, heldBy: 'canary' };
}

/** Describes the state or the result of the latest update's canary, or returns undefined if it had none. */
export function explainCanary(view: ReadView, service: Service): string | undefined {
  const status = service.updateStatus;
  if (status === undefined) return undefined;
  const split = canarySplitOf(view, service);
  if (split !== undefined) {
    return `${Number((split.share * 100).toFixed(1))}% of the requests go to the canary; ${status.message}`;
  }
  return status.heldBy === 'canary' || status.canaryResult !== undefined
    ? status.message
    : undefined;
}
