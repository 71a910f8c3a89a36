// The requests of `shoal run`. The orchestrator supervises the tasks (`scheduling/orchestrator/one-off.ts`).

import { driverServiceOf } from '../../../../shared/csi/driver-labels.ts';
import {
  type Service,
  type Task,
  type TaskSpec,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type {
  ChangeOneOffTaskRequest,
  ChangeOneOffTaskResponse,
  OneOffSpec,
} from '../../../../shared/gen/shoal/v1/one_off.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { isId } from '../../../../shared/ids.ts';
import { isJob } from '../../../../shared/model/jobs/jobs.ts';
import { isOneOff, ONE_OFF_STEP } from '../../../../shared/model/service/one-off.ts';
import { stepTaskSpec } from '../../../../shared/model/service/pre-start.ts';
import { sharedMountLabels } from '../../../../shared/model/volume/shared-mounts.ts';
import { reasonText } from '../../../../shared/reasons/text.ts';
import { invalid, precondition } from '../../../model/errors.ts';
import { find } from '../../../model/find.ts';
import { contendedWrite } from '../../../model/loop/contended-write.ts';
import { nameOf } from '../../../model/volumes/locations/bindings.ts';
import { requestStart } from '../../../safety/start.ts';
import { secondServerOf } from '../../../safety/step-writers.ts';
import { stepObstacle } from '../../../safety/steps.ts';
import { ServiceDraft } from '../../../scheduling/orchestrator/draft.ts';
import { newStepTask } from '../../../scheduling/orchestrator/pre-start.ts';
import { createAction, updateAction } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import type { ControlDeps } from '../deps.ts';
import { checkContainerSpec } from '../validation/container-spec.ts';
import { oversized } from './exec-limits.ts';

/** Maximum number of one-off tasks of a service. */
const MAX_TASKS = 100;

const ACTIONS = ['create', 'start', 'renew', 'remove'];

type Decision = Readonly<{ actions?: StoreAction[]; obstacle?: string }>;

export function changeOneOffTask(
  deps: Pick<ControlDeps, 'store' | 'writer' | 'clock'>,
  request: ChangeOneOffTaskRequest,
  signal?: AbortSignal,
): Promise<ChangeOneOffTaskResponse> {
  return contendedWrite(deps, signal, async () => {
    const { actions, obstacle = '' } = decide(deps.store, request, deps.clock.now());
    if (actions !== undefined) await deps.writer.write(actions, signal);
    return { obstacle };
  });
}

function decide(
  view: ReadView,
  { action, taskId, spec }: ChangeOneOffTaskRequest,
  nowMs: number,
): Decision {
  if (action === 'create') return creation(view, taskId, spec, nowMs);
  const task = find(view, 'task', taskId);
  if (!isOneOff(task))
    throw invalid(`task ${task.id} is not a one-off task: only its service can change it`);
  if (!ACTIONS.includes(action))
    throw invalid(`unknown action "${action}": use ${ACTIONS.join(', ')}`);
  // A lease that was given up cannot be renewed.
  if (task.preStart?.renewedAtMs === undefined) return {};
  if (action === 'start') return start(view, task);
  // The orchestrator stops and removes a task without a lease.
  return { actions: [updateAction('task', renewed(task, action === 'renew' ? nowMs : undefined))] };
}

function creation(
  view: ReadView,
  id: string,
  spec: OneOffSpec | undefined,
  nowMs: number,
): Decision {
  if (!isId(id))
    throw invalid(`invalid task ID ${JSON.stringify(id)}: expected 25 lowercase letters or digits`);
  if (spec === undefined) throw invalid('the spec of the one-off task is missing');
  const service = find(view, 'service', spec.service);
  const known = view.get('task', id);
  if (known !== undefined && isOneOff(known) && known.serviceId === service.id) return {};
  const draft = new ServiceDraft(service.id, service, view.tasksOfService(service.id), { view });
  if (draft.oneOffs.entries.length >= MAX_TASKS)
    throw precondition(
      `service ${nameOf(service)} already has ${MAX_TASKS} one-off tasks: wait until one has finished`,
    );
  const context = { newId: () => id, nowMs, defaultLogDriver: undefined };
  const step = renewed(newStepTask(context, draft, service, taskSpecOf(service, spec)), nowMs);
  const task = spec.allowSharedVolumes ? withSharedMounts(step) : step;
  const refusal = secondServerOf(view, task, spec.isReplicaCommand);
  if (refusal !== undefined) throw refused(service, reasonText(refusal));

  return { actions: [createAction('task', task)] };
}

function refused(service: Service, reason: string): Error {
  return precondition(`cannot run a one-off task of service ${nameOf(service)}: ${reason}`);
}

/** Marks all mounts of this task as shared. The service's own labels do not change. */
function withSharedMounts(task: Task): Task {
  const targets = (task.spec?.container?.mounts ?? []).map(({ target }) => target);
  return { ...task, serviceLabels: { ...task.serviceLabels, ...sharedMountLabels(targets) } };
}

function taskSpecOf(service: Service, oneOff: OneOffSpec): TaskSpec {
  const { spec } = service;
  const refuse = (reason: string) => refused(service, reason);
  if (spec?.task?.container === undefined) throw refuse('it has no container');
  if (isJob(spec))
    throw refuse(`it is a job. To run the job, use "shoal service run-now ${spec.name}"`);
  if (driverServiceOf(spec.labels) !== undefined) throw refuse('it is a CSI driver');
  const { command, env, dir, user, tty, openStdin } = oneOff;
  const args = command.length + oneOff.args.length > 0 ? oneOff.args : spec.task.container.args;
  const step = { image: '', command, args, env, dir, user, privileged: false, timeoutNs: 0 };
  const [problem] = oversized(step);
  if (problem !== undefined) throw invalid(problem);
  const task = stepTaskSpec(spec.task, step);
  const container = { ...(task.container ?? spec.task.container), tty, openStdin };
  checkContainerSpec(container);
  // Only the attached client receives the output, which can be a database dump or a secret.
  return { ...task, container, logDriver: { name: 'none', options: {} } };
}

/** A node never creates a container for a task that is allowed to run, so the container has to exist first. */
function start(view: ReadView, task: Task): Decision {
  if (task.desiredState !== TaskState.READY) return {};
  if (task.status?.state !== TaskState.READY) return { obstacle: 'its container is not ready' };
  const service = find(view, 'service', task.serviceId);
  const obstacle = stepObstacle(view, service);
  if (obstacle !== undefined) return { obstacle };
  const { approval, refusal } = requestStart({ view, service, slotTasks: [] }, task);
  if (approval === undefined) throw refused(service, reasonText(refusal));
  // Writing the service makes the start conflict with a planned stop that is granted at the same time.
  const started = { ...task, desiredState: TaskState.RUNNING };
  return { actions: [updateAction('service', service), approval(updateAction('task', started))] };
}

function renewed(task: Task, nowMs: number | undefined): Task {
  return { ...task, preStart: { step: ONE_OFF_STEP, timeoutMs: 0, renewedAtMs: nowMs } };
}
