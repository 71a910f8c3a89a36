import type { Service, Task } from '../../shared/gen/shoal/v1/objects.ts';
import { failedFirstWritesText } from '../../shared/model/volume/incomplete-data.ts';
import { databaseOfView } from '../../shared/project/plan/database-kinds.ts';
import { viewOfStored } from '../../shared/project/plan/stored-view.ts';
import type { Facts, Finding } from './finding.ts';

const REPORTED_MS = 86_400_000;

/** Detects a database that has failed while it initialized its data. Other programs usually repeat their first writes. */
export function dataIncomplete(
  { nowMs, adjust }: Facts,
  { spec }: Service,
  tasks: readonly Task[],
): Finding {
  for (const { status } of tasks) {
    if (!status?.incompleteData?.paths.length || spec === undefined) continue;
    const recheckAtMs = adjust(status.atMs) + REPORTED_MS;
    if (recheckAtMs > nowMs && databaseOfView(viewOfStored(spec)))
      return { cause: `a task ${failedFirstWritesText(status.incompleteData.paths)}`, recheckAtMs };
  }
  return {};
}
