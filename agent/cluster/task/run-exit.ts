// Describes the end of a run for the history of a task that restarts in place.

import { TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { other } from '../../../shared/reasons/codes.ts';
import type { RunEnd } from './restart-decision.ts';
import type { Report } from './state-machine.ts';

/**
 * Returns the exit of a run after which the task starts again. A power loss is no failure. Neither is a requested stop, which
 * can interrupt a health check, nor the loss of a shared network, but the history names that loss.
 */
export function exitOfRun(last: Report, cause: RunEnd['cause'], hasLostNetwork: boolean): Report {
  const { error, ...rest } = last;
  const stopped = { ...rest, state: TaskState.SHUTDOWN };
  let exit = last;
  if (cause === 'host') exit = { ...stopped, message: { code: 'host-shutdown' } };
  else if (cause === 'request' && last.state === TaskState.FAILED)
    exit = { ...stopped, message: 'restarted' };
  return hasLostNetwork && error?.code === 'unhealthy'
    ? { ...exit, error: other(error.output) }
    : exit;
}

/** Returns the exit of a task's last run. It names a power loss, because the exit code suggests a kill. */
export function finalExit(last: Report, cause: RunEnd['cause']): Report {
  if (cause !== 'host' || last.error?.code !== 'exited') return last;
  return { ...last, error: { ...last.error, error: 'its host went down' } };
}
