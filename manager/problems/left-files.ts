import type { Task } from '../../shared/gen/shoal/v1/objects.ts';
import { slotName } from '../../shared/model/service/task-name.ts';
import { leftFilesUntilMs } from '../model/services/left-files.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import type { Facts, Finding } from './finding.ts';

/** Detects a task that was replaced while its node was down, and whose container has data outside its mounts. */
export function filesLeftBehind({ view, nowMs }: Facts, tasks: readonly Task[]): Finding {
  const [task] = tasks
    .filter((one) => leftFilesUntilMs(one) > nowMs)
    .sort((a, b) => (a.id < b.id ? -1 : 1));
  if (task === undefined) return {};
  return {
    cause: `${slotName(task)} was replaced while ${hostnameOf(view, task.nodeId)} was down, and runs without the files that it had written there outside its volumes`,
    remedy: `copy the files that you need within a day, with "shoal cp ${task.id}:PATH .", and mount a volume for them`,
    recheckAtMs: leftFilesUntilMs(task),
  };
}
