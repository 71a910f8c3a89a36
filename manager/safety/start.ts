// The only source of the approvals that the store requires to start a task beside another writer of its data.
import { ShoalError } from '../../shared/errors.ts';
import {
  type Service,
  type ServiceSpec,
  type Task,
  TaskState,
} from '../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import { isPreStart } from '../../shared/model/service/pre-start.ts';
import { isOnNode } from '../../shared/model/service/task-state.ts';
import type { Reason } from '../../shared/reasons/codes.ts';
import { reasonText } from '../../shared/reasons/text.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { currentPolicyOf } from '../model/services/service-policy.ts';
import { approveStart } from '../store/start-gate.ts';
import type { ReadView } from '../store/types.ts';
import { replicaRefusal, rivalRefusals } from './database-servers.ts';
import { refusedWrite } from './slot-writers.ts';
import { secondServerOf } from './step-writers.ts';

/** Approves the actions that start one task. It is valid only for the decision that obtained it. */
export type StartApproval = (action: StoreAction) => StoreAction;

export type StartPermit = Readonly<
  { approval: StartApproval; refusal?: never } | { approval?: never; refusal: Reason }
>;

/** `slotTasks` has the tasks of the starting task's slot, with the caller's uncommitted changes. */
type StartFacts = Readonly<{ view: ReadView; service: Service; slotTasks: readonly Task[] }>;

/** Asks the gate for writing whether a task can start now. */
export function requestStart(facts: StartFacts, task: Task): StartPermit {
  const refusal = isPreStart(task) ? secondServerOf(facts.view, task) : slotRefusal(facts, task);
  return refusal === undefined ? { approval: approveStart } : { refusal };
}

export type SpecChange = Readonly<{
  before: ServiceSpec | undefined;
  after: ServiceSpec;
  /**
   * - `request`: a client creates, updates or rolls back a single service.
   * - `release`: one change of a release, which compares its services with each other before it applies any.
   * - `automatic`: a loop returns to a spec that was permitted before. A loop cannot handle a refusal.
   */
  cause: 'request' | 'release' | 'automatic';
}>;

/**
 * Returns the new spec of a service, approved for the store. Throws ShoalError `failed-precondition` if the spec adds a
 * server on the files of a database.
 */
export function permittedSpec(view: ReadView, { before, after, cause }: SpecChange): ServiceSpec {
  // A release can create a service again that it has removed for a handover.
  if (cause === 'automatic' || (cause === 'release' && before === undefined))
    return approveStart(after);
  const transition = { name: after.name, before, after };
  const refusal =
    replicaRefusal(view, transition) ??
    (cause === 'request' ? rivalRefusals(view, [transition]).get(after.name) : undefined);
  if (refusal !== undefined) throw new ShoalError('failed-precondition', reasonText(refusal));
  return approveStart(after);
}

function slotRefusal({ view, service, slotTasks }: StartFacts, task: Task): Reason | undefined {
  for (const other of [...slotTasks, ...otherRuns(view, service, task)]) {
    if (other.id === task.id || other.desiredState < TaskState.RUNNING) continue;
    if (!isOnNode(other) || isDown(view.get('node', other.nodeId))) continue;
    const write = refusedWrite(view, currentPolicyOf(service).order, task, other);
    if (write !== undefined) return { code: 'held-for-writer', task: other.id, data: write.data };
  }
  return undefined;
}

/** Each run of a scheduled job has its own slots, but the slots with one number write the same data. */
function otherRuns(view: ReadView, { id, cron }: Service, task: Task): Task[] {
  return (cron === undefined ? [] : [...view.tasksOfService(id)]).filter(
    ({ jobIteration, slot, nodeId }) =>
      jobIteration !== task.jobIteration &&
      slot === task.slot &&
      (slot > 0 || nodeId === task.nodeId),
  );
}
