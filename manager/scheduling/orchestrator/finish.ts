import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { MAY_FINISH_LABEL } from '../../../shared/labels/names.ts';
import { mayFinish } from '../../../shared/model/service/lifecycle.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { hasFinished } from '../../model/services/service-policy.ts';
import type { ServiceDraft } from './draft.ts';

/**
 * Records in the current and the finished tasks whether their service is allowed to finish. Adding or removing
 * `restart: always` changes only that label of the service, so no update replaces those tasks.
 */
export function recordMayFinish(draft: ServiceDraft, { spec }: Service): void {
  const isAllowed = mayFinish(spec?.labels);
  for (const slot of draft.slots.values()) {
    for (const entry of slot.entries) {
      const { task } = entry;
      if (mayFinish(task.serviceLabels) === isAllowed) continue;
      if (!isWanted(task.desiredState) && !(entry === slot.newest && hasFinished(task))) continue;
      const { [MAY_FINISH_LABEL]: _, ...others } = task.serviceLabels;
      const serviceLabels = isAllowed ? { ...others, [MAY_FINISH_LABEL]: 'true' } : others;
      entry.task = { ...task, serviceLabels };
    }
  }
}
