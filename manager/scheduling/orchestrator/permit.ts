// Asks the rules of `manager/safety` before the orchestrator stops a task that has not failed.
import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { hasData } from '../../model/volumes/task-data.ts';
import { StopBudget } from '../../safety/availability.ts';
import type { StopCause } from '../../safety/causes.ts';
import { mayUse, outstandingSteps, stepText } from '../../safety/steps.ts';
import type { ServiceContext } from './context.ts';
import { type Entry, isServing, type ServiceDraft, type Slot } from './draft.ts';

/** The rules read objects whose changes start no reconciliation, such as releases and other services. */
export const RECHECK_RULES_MS = 1_000;
/** Limits the size of the transaction that records the permissions. Further slots follow in the next round. */
const MAX_PERMITTED_SLOTS = 4;

/** `refusal` is absent if the stop is only postponed to the next round. */
export type Permit = Readonly<{ isGranted: boolean; refusal?: string }>;

export function budgetOf(
  draft: ServiceDraft,
  service: Service,
  { cluster }: ServiceContext,
): StopBudget {
  draft.budget ??= new StopBudget(cluster.view, service, cluster.presence, () =>
    [...draft.slots.values()].flatMap(({ entries }) =>
      entries.filter(({ removed }) => !removed).map(({ task }) => task),
    ),
  );
  return draft.budget;
}

/** Requests the permission to stop tasks of one slot. If it is granted, the caller must stop them in this draft. */
export function permitStop(
  draft: ServiceDraft,
  slot: Slot,
  entries: readonly Entry[],
  cause: StopCause,
  context: ServiceContext,
): Permit {
  const { service } = draft;
  const tasks = entries.filter(isServing).map(({ task }) => task);
  if (service === undefined || tasks.length === 0) return { isGranted: true };
  const budget = budgetOf(draft, service, context);
  const holdsData = cause !== 'update' && tasks.some(({ spec }) => hasData(service, spec));
  const refusal =
    (holdsData ? stepRefusal(service, context) : undefined) ?? budget.refusal(cause, tasks);
  if (refusal !== undefined) {
    draft.wakeAt(context.nowMs + RECHECK_RULES_MS);
    return { isGranted: false, refusal };
  }
  if (draft.permitted.size >= MAX_PERMITTED_SLOTS) {
    draft.wakeAt(context.nowMs);
    return { isGranted: false };
  }
  if (budget.take(cause, tasks)) draft.permitted.add(slot);
  return { isGranted: true };
}

function stepRefusal(service: Service, { cluster }: ServiceContext): string | undefined {
  const step = outstandingSteps(cluster.view).find(
    (one) => one.isRunning && mayUse(one.service, service),
  );
  return step && stepText(step);
}
