import type { Clock } from '../../../shared/clock.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import { stopGraceMs } from '../../../shared/model/http/stop-time.ts';
import { preStopOf } from '../../../shared/model/service/rollout-labels.ts';
import { execInContainer } from '../../containers/common/exec-in-container.ts';
import type { Stop } from '../../containers/common/stop-container.ts';
import type { Runtime } from '../../containers/runtime/types.ts';

const OUTPUT_BYTES = 1024;

/**
 * Runs the service's pre-stop command in a task's container. The command can use the whole grace period, and the
 * remainder is returned for the stop signal. A failure is logged and does not prevent the stop.
 */
export async function runPreStop(
  deps: Readonly<{ runtime: Pick<Runtime, 'exec'>; clock: Clock; log: Log }>,
  task: Task,
  {
    containerId,
    exit,
    graceMs = stopGraceMs(task),
  }: Pick<Stop, 'containerId' | 'exit' | 'graceMs'>,
): Promise<Pick<Stop, 'graceMs'>> {
  const command = preStopOf(task.serviceLabels);
  if (command === undefined) return {};
  const startedAtMs = deps.clock.monotonicMs();
  const over = new AbortController();
  const execution = execInContainer(
    deps,
    containerId,
    command,
    { timeoutMs: graceMs, outputBytes: OUTPUT_BYTES },
    over.signal,
  );
  // If the command makes the main process exit, the command may be killed before it finishes.
  await Promise.race([execution, exit]);
  over.abort();
  const result = await Promise.race([execution, exit.then(() => undefined)]);
  if (result !== undefined && (result.kind !== 'ended' || result.exitCode !== 0)) {
    deps.log.warn('pre-stop command failed', { task: task.id, ...result });
  }
  return { graceMs: Math.max(0, graceMs - (deps.clock.monotonicMs() - startedAtMs)) };
}
