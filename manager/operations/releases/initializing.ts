import { type Service, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { incompleteDataText } from '../../../shared/model/volume/incomplete-data.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import { isUpToDate } from '../../model/services/spec-change.ts';
import type { ReadView } from '../../store/types.ts';

/**
 * Returns a warning if a change stops a task with data that has not been healthy yet, or removes one that may be importing
 * its data. Any other stop waits for that import. `after` is the changed service, or undefined for a removal.
 */
export function incompleteDataWarnings(
  view: ReadView,
  before: Service | undefined,
  after: Service | undefined,
): string[] {
  const stopped = (before ? replicaTasks(view, before.id) : []).filter(
    (task) =>
      (task.status?.importing ? after === undefined : task.status?.state === TaskState.STARTING) &&
      isWanted(task.desiredState) &&
      !(after && isUpToDate(task, after)),
  );
  const texts = stopped.flatMap(
    ({ spec, status }) => incompleteDataText(spec?.container?.mounts, status?.importing) ?? [],
  );
  return [...new Set(texts)].map((text) => `${before?.spec?.name}: a task is ${text}`);
}
