// Asks the rules of `manager/safety` before the orchestrator stops a task that has not failed.
import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { isJob } from '../../../shared/model/jobs/jobs.ts';
import type { Reason } from '../../../shared/reasons/codes.ts';
import { losesVolume } from '../../model/volumes/claims.ts';
import { hasData } from '../../model/volumes/task-data.ts';
import { StopBudget } from '../../safety/availability.ts';
import type { Exemption, StopCause } from '../../safety/causes.ts';
import { mayUse, outstandingSteps, stepReason } from '../../safety/steps.ts';
import { type Permit, requestPermit, type StopApproval } from '../../safety/stop.ts';
import type { ServiceContext } from './context.ts';
import { type Entry, isServing, type ServiceDraft, type Slot } from './draft.ts';
import type { EvictionReason } from './eviction-reason.ts';

/** The rules read objects whose changes start no reconciliation, such as releases and other services. */
export const RECHECK_RULES_MS = 1_000;
/** Limits the size of the transaction that records the permissions. Further slots follow in the next round. */
const MAX_PERMITTED_SLOTS = 4;

/** Both fields are absent if the stop is only postponed to the next round. */
export type SlotPermit = Permit | Readonly<{ approval?: never; refusal?: never }>;

export function budgetOf(
  draft: ServiceDraft,
  service: Service,
  { cluster }: ServiceContext,
): StopBudget {
  draft.budget ??= new StopBudget(cluster.view, service, cluster.presence, () => draft.tasks());
  return draft.budget;
}

/** Requests the permit to stop tasks of one slot. If it is granted, the caller must stop them in this draft. */
export function permitStop(
  draft: ServiceDraft,
  slot: Slot,
  entries: readonly Entry[],
  cause: StopCause,
  context: ServiceContext,
): SlotPermit {
  const { service } = draft;
  if (service === undefined) return {};
  const budget = budgetOf(draft, service, context);
  const tasks = entries.filter(isServing).map(({ task }) => task);
  draft.dependsOnBudget ||= tasks.some((task) => budget.guards(cause, task));
  const holdsData = cause !== 'update' && tasks.some(({ spec }) => hasData(service, spec));
  const refusal =
    (holdsData ? stepRefusal(service, context) : undefined) ?? budget.refusal(cause, tasks);
  if (refusal !== undefined) {
    draft.dependsOnBudget = true;
    draft.wakeAt(context.nowMs + RECHECK_RULES_MS);
    return { refusal };
  }
  if (tasks.length > 0 && draft.permitted.size >= MAX_PERMITTED_SLOTS) {
    draft.wakeAt(context.nowMs);
    return {};
  }
  const permit = requestPermit(
    budget,
    cause,
    entries.map(({ task }) => task),
  );
  if (permit.approval?.record.length) draft.permitted.add(slot);
  return permit;
}

/** Returns the cause with which tasks that cannot stay on their node stop, or undefined while they wait for a permit. */
export function evictionCause(
  draft: ServiceDraft,
  slot: Slot,
  entries: readonly Entry[],
  reason: EvictionReason,
  context: ServiceContext,
): StopApproval | Exemption | undefined {
  if (reason === 'gone' || reason === 'down') return 'node-lost';
  if (reason === 'reboot') return 'reboot-granted';
  if (reason === 'volume') {
    const isLost = entries.every(({ task }) => losesVolume(context.cluster.storage, task));
    return isLost ? 'volume-lost' : 'data-elsewhere';
  }
  if (isJob(draft.service?.spec)) return 'job';
  const cause = reason === 'drained' ? 'drain' : 'constraint';
  const { approval, refusal } = permitStop(draft, slot, entries, cause, context);
  draft.moveProblem = refusal ?? draft.moveProblem;
  return approval;
}

function stepRefusal(service: Service, { cluster }: ServiceContext): Reason | undefined {
  const step = outstandingSteps(cluster.view).find(
    (one) => one.isRunning && mayUse(one.service, service),
  );
  return step && stepReason(step);
}
