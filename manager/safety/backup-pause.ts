// When the tasks that use a volume can be paused for its backup. A paused replica is as unavailable as a stopped one.
import type { Task } from '../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import { isPreStart } from '../../shared/model/service/pre-start.ts';
import type { Reason } from '../../shared/reasons/codes.ts';
import type { Presence } from '../model/loop/presence.ts';
import type { ReadView } from '../store/types.ts';
import { byBudget } from './grant.ts';

/** The transaction that lists `taskIds` in the backup's run must include `actions`. */
export type PauseGrant = Readonly<
  | { refusal: Reason; actions?: never; taskIds?: never }
  | { refusal?: never; actions: readonly StoreAction[]; taskIds: string[] }
>;

/**
 * Returns the permission to pause the tasks together. Replicas that share a volume can exceed the parallelism of their
 * service. Their pause is not delayed, because no wait would let the rule be met.
 */
export function grantPause(
  view: ReadView,
  tasks: readonly Task[],
  presence?: Presence,
): PauseGrant {
  const actions: StoreAction[] = [];
  const taskIds: string[] = [];
  const replicas = tasks.filter((task) => !isPreStart(task));
  for (const { budget, tasks: own } of byBudget(view, replicas, presence)) {
    if (!own.some((task) => budget.guards('backup', task))) continue;
    const slots = new Set(own.map(({ serviceId, slot }) => `${serviceId}/${slot}`));
    const refusal = slots.size > budget.parallelism ? undefined : budget.refusal('backup', own);
    if (refusal !== undefined) return { refusal };
    budget.take('backup', own);
    actions.push(...budget.record());
    taskIds.push(...own.map(({ id }) => id));
  }
  return { actions, taskIds };
}
