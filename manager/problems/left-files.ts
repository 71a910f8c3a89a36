import type { Task } from '../../shared/gen/shoal/v1/objects.ts';
import { slotName } from '../../shared/model/service/task-name.ts';
import { leftFilesUntilMs } from '../model/services/left-files.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import type { Facts, Finding } from './finding.ts';

const MAX_NAMED = 10;

/** Detects the tasks that were replaced without a command, and whose containers have data outside their mounts. */
export function filesLeftBehind({ view, nowMs, adjust }: Facts, tasks: readonly Task[]): Finding {
  const untilMs = (task: Task) => leftFilesUntilMs(task, adjust);
  const left = tasks
    .filter((one) => untilMs(one) > nowMs)
    .sort((a, b) => untilMs(b) - untilMs(a) || (a.id < b.id ? -1 : 1))
    .slice(0, MAX_NAMED);
  const [newest] = left;
  if (newest === undefined) return {};
  const names = left.map(
    (one) => `${slotName(one)} on ${hostnameOf(view, one.nodeId)} (task ${one.id})`,
  );
  return {
    cause: `files outside of volumes have stayed in the replaced ${left.length === 1 ? 'container' : 'containers'} of ${names.join(', ')}`,
    remedy: `copy the files that you need within a day, with "shoal cp ${newest.id}:PATH .", and mount a volume for them`,
    recheckAtMs: Math.min(...left.map(untilMs)),
  };
}
