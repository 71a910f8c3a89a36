import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { PRIORITY_LABELS } from '../../../shared/model/service/priority-labels.ts';
import type { ServiceDraft } from './draft.ts';

/** Copies the labels for the CPU weight and the OOM score to the current tasks, whose agents apply them without a restart. */
export function recordPriority(draft: ServiceDraft, { spec }: Service): void {
  for (const slot of draft.slots.values()) {
    for (const entry of slot.wanted) {
      for (const label of PRIORITY_LABELS) {
        const value = spec?.labels[label];
        if (entry.task.serviceLabels[label] === value) continue;
        const { [label]: _, ...others } = entry.task.serviceLabels;
        const serviceLabels = value === undefined ? others : { ...others, [label]: value };
        entry.task = { ...entry.task, serviceLabels };
      }
    }
  }
}
