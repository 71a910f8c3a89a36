// The permission to stop tasks of several services at once, as a reboot or the move of a volume set needs it.
import type { Task } from '../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import type { Reason } from '../../shared/reasons/codes.ts';
import type { Presence } from '../model/loop/presence.ts';
import { budgetKeyOf } from '../model/services/availability-group.ts';
import { updateAction } from '../store/tables.ts';
import type { ReadView } from '../store/types.ts';
import { isReady, StopBudget } from './availability.ts';
import type { StopCause } from './causes.ts';
import { mayUse, outstandingSteps, stepReason } from './steps.ts';

/** The transaction that lets the tasks stop must include `actions`. */
export type Grant = Readonly<
  { refusal: Reason; actions?: never } | { refusal?: never; actions: readonly StoreAction[] }
>;

/** Returns the permission to stop all of the tasks, or the first reason against it. */
export function grantStop(
  view: ReadView,
  cause: StopCause,
  tasks: readonly Task[],
  presence?: Presence,
): Grant {
  const steps = grantOfSteps(view, tasks);
  if (steps.refusal !== undefined) return steps;
  const records: StoreAction[] = [];
  const ready = tasks.filter((task) => isReady(view, task));
  for (const { budget, tasks: own } of byBudget(view, ready, presence)) {
    const refusal = budget.refusal(cause, own);
    if (refusal !== undefined) return { refusal };
    budget.take(cause, own);
    records.push(...budget.record());
  }
  return { actions: [...records, ...steps.actions] };
}

/** Returns the permission to stop tasks as far as the `pre_start` steps that may use them are concerned. */
export function grantOfSteps(view: ReadView, tasks: readonly Task[]): Grant {
  const ready = tasks.filter((task) => isReady(view, task));
  const steps = outstandingSteps(view);
  const running = steps.filter(({ isRunning }) => isRunning);
  const own = running.find((step) => tasks.some(({ id }) => id === step.task?.id));
  if (own !== undefined) return { refusal: stepReason(own) };
  for (const id of new Set(ready.map(({ serviceId }) => serviceId))) {
    const service = view.get('service', id);
    if (service === undefined) continue;
    const user = running.find((step) => mayUse(step.service, service));
    if (user !== undefined) return { refusal: stepReason(user) };
  }
  // A step starts in a transaction that writes its service, so it cannot start concurrently with this permission.
  // That covers every waiting step, because a task that needs no permission now can be ready before the commit.
  const due = steps.filter(({ isRunning }) => !isRunning);
  const waiting = [...new Set(due.map(({ service }) => service))];
  return { actions: waiting.map((service) => updateAction('service', service)) };
}

/** Groups tasks by the budget that they use. The members of an availability group share one. */
export function byBudget(view: ReadView, tasks: readonly Task[], presence?: Presence) {
  const found = new Map<string, { budget: StopBudget; tasks: Task[] }>();
  for (const task of tasks) {
    const service = view.get('service', task.serviceId);
    if (service === undefined) continue;
    const key = budgetKeyOf(service);
    const entry = found.get(key) ?? { budget: new StopBudget(view, service, presence), tasks: [] };
    entry.tasks.push(task);
    found.set(key, entry);
  }
  return [...found.values()];
}
