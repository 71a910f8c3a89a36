// The only source of the approvals that the store requires to stop or delete a running task.
import { ShoalError } from '../../shared/errors.ts';
import { type Task, TaskState } from '../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import { isOnNode } from '../../shared/model/service/task-state.ts';
import type { Reason } from '../../shared/reasons/codes.ts';
import { approveStop, stopOf } from '../store/stop-gate.ts';
import type { StopBudget } from './availability.ts';
import { EXEMPTIONS, type Exemption, type StopCause, type StopFacts } from './causes.ts';

/** The cause for which specific tasks can stop. It is valid only for the decision that obtained it. */
class StopApproval {
  /** The actions that the transaction must include. It is empty unless the stop uses a part of the budget. */
  readonly record: readonly StoreAction[];
  readonly #cause: StopCause | Exemption;
  readonly #taskIds: ReadonlySet<string>;
  readonly #allowsDeletion: boolean;

  constructor(
    cause: StopCause | Exemption,
    tasks: readonly Task[],
    { record = [], allowsDeletion = false }: Terms,
  ) {
    this.record = record;
    this.#cause = cause;
    this.#taskIds = new Set(tasks.map(({ id }) => id));
    this.#allowsDeletion = allowsDeletion;
  }

  /** Returns the action, approved for the store. Throws if it stops another task, or deletes one without such a cause. */
  approve(action: StoreAction): StoreAction {
    const stop = stopOf(action);
    if (stop === undefined) return action;
    const { kind, taskId } = stop;
    if (!this.#taskIds.has(taskId) || (kind === 'delete' && !this.#allowsDeletion))
      throw new ShoalError(
        'internal',
        `cannot ${kind} task ${taskId}: the approval for "${this.#cause}" does not cover that`,
      );
    return approveStop(action, this.record);
  }
}

type Terms = Readonly<{ record?: readonly StoreAction[]; allowsDeletion?: boolean }>;

// Other files can name the type, but cannot create an instance.
export type { StopApproval };

export type Permit = Readonly<
  { approval: StopApproval; refusal?: never } | { approval?: never; refusal: Reason }
>;

/** Asks the budget of a service for the permit to stop some of its tasks, and deducts them if it is granted. */
export function requestPermit(
  budget: StopBudget,
  cause: StopCause,
  tasks: readonly Task[],
): Permit {
  const serving = tasks.filter(
    ({ status }) => status?.state === TaskState.RUNNING && status.healthy,
  );
  const refusal = budget.refusal(cause, serving);
  if (refusal !== undefined) return { refusal };
  const record = budget.take(cause, serving) ? budget.record() : [];
  return { approval: new StopApproval(cause, tasks, { record }) };
}

/**
 * Approves the stop of tasks of one service without its budget. Throws ShoalError `internal` unless the exemption applies
 * to each task that may be running.
 */
export function claimExemption(
  facts: StopFacts,
  exemption: Exemption,
  tasks: readonly Task[],
): StopApproval {
  const { applies, isOfService, allowsDeletion = false } = EXEMPTIONS[exemption];
  const checked = tasks.filter(isOnNode).slice(0, isOfService ? 1 : undefined);
  const other = checked.find((task) => !applies(facts, task, tasks));
  if (other !== undefined)
    throw new ShoalError(
      'internal',
      `cannot stop task ${other.id}: the exemption "${exemption}" does not apply to it`,
    );
  return new StopApproval(exemption, tasks, { allowsDeletion });
}
