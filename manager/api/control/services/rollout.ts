import type { Service, UpdateStatus } from '../../../../shared/gen/shoal/v1/objects.ts';
import { messageFields } from '../../../../shared/reasons/write.ts';
import { invalid, outOfSequence, precondition } from '../../../model/errors.ts';
import { find } from '../../../model/find.ts';
import {
  analysisStatus,
  awaitingStatus,
  isUnderAnalysis,
  pendingCanaryOf,
} from '../../../model/services/canary.ts';
import { progressAfter } from '../../../model/services/pre-start.ts';
import { isPausedByFailure, withFailedVersion } from '../../../safety/working-version.ts';
import type { ControlDeps } from '../deps.ts';
import { withTrialTask } from './trial-task.ts';

const ACTIONS = ['pause', 'resume', 'promote', 'allow-downtime'] as const;
type Action = Exclude<(typeof ACTIONS)[number], 'allow-downtime'>;

/**
 * Pauses, resumes or promotes a service update that is in progress. `allow-downtime` lifts the availability rule for the
 * update, and resumes it if it is paused. A rollback is requested through `updateService`.
 */
export async function changeRollout(
  { store, writer, clock }: ControlDeps,
  reference: string,
  version: number,
  actionName: string,
  signal?: AbortSignal,
): Promise<string> {
  const service = find(store, 'service', reference);
  if (service.meta?.version !== version) throw outOfSequence();
  const action = ACTIONS.find((known) => known === actionName);
  if (action === undefined)
    throw invalid(`unknown action "${actionName}": use ${ACTIONS.join(', ')}`);
  const next =
    action === 'allow-downtime'
      ? allowingDowntime(service, clock.now())
      : changed(service, action, clock.now());
  await writer.write(withTrialTask(store, service, next), signal);
  return service.id;
}

function changed(service: Service, action: Action, nowMs: number): Service {
  const updateStatus = changedStatus(service, action, nowMs);
  // Resuming an update runs its failed `pre_start` step again.
  const retry = service.preStart?.failed && { preStart: progressAfter(service.preStart.completed) };
  const hasFailed = isPausedByFailure(service) && service.preStart === undefined;
  return { ...(hasFailed ? withFailedVersion(service) : service), ...retry, updateStatus };
}

function allowingDowntime(service: Service, nowMs: number): Service {
  const state = service.updateStatus?.state;
  const isRunning = state === 'updating' || state === 'rollback_started';
  const running = isRunning ? service : changed(service, 'resume', nowMs);
  return { ...running, downtimeSpecVersion: service.specVersion };
}

function changedStatus(service: Service, action: Action, nowMs: number): UpdateStatus {
  const { updateStatus: status, spec } = service;
  const name = spec?.name ?? '';
  const isPaused = status?.state === 'paused' || status?.state === 'rollback_paused';
  const isRollback = status?.state.startsWith('rollback') ?? false;
  const isAnalyzed = isUnderAnalysis(service);
  if (action === 'pause' && isAnalyzed) {
    return awaitingStatus(
      service,
      status?.startedAtMs ?? nowMs,
      'canary analysis paused by request',
    );
  }
  if (action === 'pause') {
    if (status?.state !== 'updating' && status?.state !== 'rollback_started') {
      throw precondition(`service ${name} has no update in progress to pause`);
    }
    return {
      ...status,
      state: isRollback ? 'rollback_paused' : 'paused',
      heldBy: 'operator',
      ...messageFields({ code: 'paused-by-request', isRollback, service: name }),
    };
  }
  if (status === undefined || !(isPaused || (isAnalyzed && action === 'promote'))) {
    throw precondition(`service ${name} has no paused update`);
  }
  const isCanary = status.heldBy === 'canary';
  if (action === 'promote' && !isCanary) {
    throw precondition(
      `the update of ${name} is not awaiting canary promotion: use "shoal rollout resume ${name}"`,
    );
  }
  if (action === 'resume' && isCanary) {
    const analysis = pendingCanaryOf(service)?.analysis;
    if (analysis !== undefined) return analysisStatus(status.startedAtMs, analysis.periodMs);
    throw precondition(
      `the update of ${name} is paused after its canary tasks: use "shoal rollout promote ${name}", or "shoal rollout abort ${name}"`,
    );
  }
  return {
    state: isRollback ? 'rollback_started' : 'updating',
    // Resetting the update's start time keeps earlier task failures from being counted again.
    startedAtMs: nowMs,
    completedAtMs: 0,
    ...messageFields({ code: isRollback ? 'rollback-resumed' : 'update-running' }),
    ...((isCanary || status.promoted === true) && { promoted: true }),
  };
}
