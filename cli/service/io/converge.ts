import { serviceState } from '../../../shared/deploy/service-state.ts';
import type { ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { completions } from '../../../shared/model/jobs/completions.ts';
import { updateObstacle } from '../../../shared/model/service/waiting.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { follow } from '../../follow/io/follow.ts';
import { reasonPrinter } from '../../output/io/output.ts';

const CONVERGE_TIMEOUT_MS = 300_000;

/** Waits until the desired number of tasks is running, or until a job completes. Shows progress on a terminal. */
export function converge(engine: Engine, id: string, signal?: AbortSignal): Promise<void> {
  return waitForTasks(engine, id, () => undefined, signal);
}

/** Like `converge`, but also waits while the update cannot stop its next task, and prints why. */
export function followUpdate(engine: Engine, id: string): Promise<void> {
  return waitForTasks(engine, id, updateObstacle);
}

async function waitForTasks(
  engine: Engine,
  id: string,
  obstacleOf: (service: ServiceJson) => string | undefined,
  signal?: AbortSignal,
): Promise<void> {
  let end = performance.now() + CONVERGE_TIMEOUT_MS;
  const showReasons = reasonPrinter();
  let lastObstacle: string | undefined;
  const operation = { subject: 'the tasks', check: `shoal service ps ${id}`, signal };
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
    const obstacle = obstacleOf(service);
    showReasons(obstacle === undefined ? [] : [obstacle]);
    // The tasks get the whole time to start after the update has waited.
    if (lastObstacle !== undefined && obstacle === undefined)
      end = performance.now() + CONVERGE_TIMEOUT_MS;
    lastObstacle = obstacle;
    if (obstacle !== undefined && performance.now() > end)
      throw new Error(
        `the update of ${service.Spec.Name} has not finished, and continues when the cause is fixed: ${obstacle}`,
      );
    if (job === undefined && service.Spec.Mode.Replicated?.Replicas !== 0) checkSteps(service);
    // A new global job has no tasks at first, so 0 of 0 does not mean that it is complete.
    if (job && job.done >= job.total && (job.total > 0 || service.Spec.Mode.ReplicatedJob))
      return true;
    const wanted = service.Spec.Mode.Replicated?.Replicas ?? desired;
    if (
      job === undefined &&
      obstacle === undefined &&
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

/** Throws if a service can have no tasks, because it has no earlier version and its `pre_start` steps have stopped. */
function checkSteps(service: ServiceJson): void {
  if (service.PreStartStatus === undefined || service.PreviousSpec !== undefined) return;
  const { name, failure } = serviceState(service, []);
  if (failure !== undefined)
    throw new Error(
      `${name} has no tasks, because ${failure}: see "shoal service explain ${name}"`,
    );
}
