// Masks the stored values of stacks in the lines that a viewer receives. The managers name the values.

import type { TaskLogEntryJson } from '../../../shared/docker/api/task-logs.ts';
import type { StackSecrets } from '../../../shared/gen/shoal/v1/route_status.ts';
import { maskOf } from '../../../shared/text/mask.ts';

export const OMITTED_LINES =
  'a search with a pattern omits the lines that contain a stored value, because you are not allowed to read these values';

/**
 * Returns a function that masks an entry. With `isFiltered`, the function drops an entry that has a value, because the nodes
 * match the unmasked text and the result would show which patterns match the value.
 */
export function entryMask(
  stacks: readonly StackSecrets[],
  isFiltered: boolean,
): (entry: TaskLogEntryJson) => TaskLogEntryJson | undefined {
  const masks = stacks.map((one) => ({ ...one, mask: maskOf(one.secrets) }));
  return (entry) => {
    // The name identifies the stack of a service that was removed.
    const Text = masks
      .filter(
        ({ stack, serviceIds }) =>
          entry.Service.startsWith(`${stack}_`) || serviceIds.includes(entry.ServiceID),
      )
      .reduce((text, { mask }) => mask(text), entry.Text);
    if (Text === entry.Text) return entry;
    return isFiltered ? undefined : { ...entry, Text };
  };
}
