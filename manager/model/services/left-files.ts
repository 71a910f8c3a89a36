import type { AdjustTime } from '../../../shared/clock-steps.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { isTerminal } from '../../../shared/model/service/task-state.ts';

const KEPT_MS = 24 * 3_600_000;

/** Returns until when a task that was replaced without a command stays in the history for its container's files, or 0. */
export function leftFilesUntilMs({ wasGivenUp, status, meta }: Task, adjust: AdjustTime): number {
  const hasFiles = wasGivenUp && status?.hasFiles && isTerminal(status.state);
  return hasFiles ? adjust(meta?.updatedAtMs ?? 0) + KEPT_MS : 0;
}
