import type { ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import { CRON_SCHEDULE_LABEL } from '../../../shared/labels/names.ts';
import { completions } from '../../../shared/model/jobs/completions.ts';
import { stateOfJson } from '../../../shared/project/wait/json-state.ts';
import { isSettled, unreadyWarnings } from '../../../shared/project/wait/order.ts';
import type { ServiceStates } from '../../../shared/project/wait/service-state.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { follow } from '../../follow/io/follow.ts';
import { warn } from '../../output/io/output.ts';
import { lastOutput } from './service-logs.ts';
import { provenServices, watchServices } from './service-watch.ts';

const CONVERGE_TIMEOUT_MS = 300_000;
export const TIMEOUTS_MS = {
  creation: CONVERGE_TIMEOUT_MS,
  update: 3_600_000,
  rollback: 3_600_000,
};

/**
 * Waits until a change of a service has finished and its tasks have survived the monitor period, as a deployment does.
 * Throws if the tasks keep failing, or if an update is paused or rolled back. A canary that waits for the operator is
 * not a failure, and the result then says how to continue.
 */
export async function followChange(
  engine: Engine,
  id: string,
  change: keyof typeof TIMEOUTS_MS,
): Promise<string | undefined> {
  const service = await engine.get<ServiceJson>(`/services/${id}`);
  const { Name, Labels } = service.Spec;
  // A scheduled job does not start tasks yet, so there is nothing to wait for.
  if (Labels?.[CRON_SCHEDULE_LABEL] !== undefined) return undefined;
  if (completions(service) !== undefined) return converge(engine, id).then(() => undefined);
  const updated = new Set(change === 'update' ? [Name] : []);
  const { signal = new AbortController().signal } = engine;
  const options = { withinMs: TIMEOUTS_MS[change], updated, signal };
  const isOver = (all: ServiceStates) =>
    all.get(Name)?.awaitsPromotion === true || isSettled(all, new Set());
  const states = await watchServices(engine, [Name], options, isOver);
  if (states.get(Name)?.awaitsPromotion) return `${Name}: ${states.get(Name)?.failure}`;
  unreadyWarnings(states).forEach(warn);
  return undefined;
}

/**
 * Waits until a service has `replicas` tasks. `before` is the service before it was scaled. New tasks must survive the
 * monitor period unless their version has done so before, and this throws if they keep failing.
 */
export async function followScaling(
  engine: Engine,
  before: ServiceJson,
  replicas: number,
): Promise<void> {
  const { ID, Spec, PreStartStatus } = before;
  const { Replicated } = Spec.Mode;
  const addsTasks = Replicated && replicas >= Math.max(1, Replicated.Replicas ?? 1);
  if (!addsTasks || PreStartStatus !== undefined) return converge(engine, ID);
  const { signal = new AbortController().signal } = engine;
  const rules = { withinMs: CONVERGE_TIMEOUT_MS, updated: new Set<string>(), ignoresUpdates: true };
  const options = { ...rules, signal, proven: await provenServices(engine, [Spec.Name]) };
  const isOver = (all: ServiceStates) => isSettled(all, new Set());
  unreadyWarnings(await watchServices(engine, [Spec.Name], options, isOver)).forEach(warn);
}

/** Waits until the desired number of tasks is running, or until a job completes. Shows progress on a terminal. */
export async function converge(engine: Engine, id: string, signal?: AbortSignal): Promise<void> {
  const end = performance.now() + CONVERGE_TIMEOUT_MS;
  const operation = { subject: 'the tasks', check: `shoal service ps ${id}`, signal };
  let hasWarned = false;
  await follow(operation, async (show) => {
    const [service] = await engine.get<ServiceJson[]>(
      `/services?status=true&filters=${encodeURIComponent(JSON.stringify({ id: [id] }))}`,
    );
    const { RunningTasks: running = 0, DesiredTasks: desired = 0 } = service?.ServiceStatus ?? {};
    const job = service && completions(service);
    const text = job ? `${job.done}/${job.total} completed` : `${running}/${desired} tasks running`;
    show(text);
    if (service === undefined)
      throw new Error('the service was removed while waiting for its tasks');
    if (job === undefined && service.Spec.Mode.Replicated?.Replicas !== 0) checkSteps(service);
    // A new global job has no tasks at first, so 0 of 0 does not mean that it is complete.
    if (job && job.done >= job.total && (job.total > 0 || service.Spec.Mode.ReplicatedJob))
      return true;
    const describeRetry = job && (await checkJob(engine, service));
    if (describeRetry && !hasWarned) {
      warn(await describeRetry());
      hasWarned = true;
    }
    const wanted = service.Spec.Mode.Replicated?.Replicas ?? desired;
    if (
      job === undefined &&
      running === desired &&
      running >= Math.min(wanted, desired) &&
      (desired > 0 || wanted === 0)
    )
      return true;
    // The convergence timeout does not apply to jobs.
    if (job === undefined && performance.now() > end)
      throw new Error(
        `timed out after ${CONVERGE_TIMEOUT_MS / 1000} s with ${text}: see "shoal service ps ${service.Spec.Name}"`,
      );
    return undefined;
  });
}

/**
 * Throws if a task of the job's current run has failed and will not be retried. If one is retried, returns a function that
 * describes the failure with the task's output.
 */
async function checkJob(
  engine: Engine,
  service: ServiceJson,
): Promise<(() => Promise<string>) | undefined> {
  const filters = { service: [service.ID], '_up-to-date': ['true'] };
  const tasks = await engine.get<TaskJson[]>('/tasks', filters);
  const { name, failure, failedTask, notice, noticeKind } = stateOfJson(service, tasks);
  const withOutput = async (text: string) =>
    [`${name}: ${text}`, ...(failedTask ? await lastOutput(engine, failedTask) : [])].join('\n');
  if (failure !== undefined) throw new Error(await withOutput(failure));
  if (noticeKind !== 'failure') return undefined;
  return () => withOutput(`${notice}. It is retried, also if you stop waiting with Ctrl-C`);
}

/** Throws if a service can have no tasks, because it has no earlier version and its `pre_start` steps have stopped. */
function checkSteps(service: ServiceJson): void {
  if (service.PreStartStatus === undefined || service.PreviousSpec !== undefined) return;
  const { name, failure } = stateOfJson(service, []);
  if (failure !== undefined)
    throw new Error(
      `${name} has no tasks, because ${failure}: see "shoal service explain ${name}"`,
    );
}
