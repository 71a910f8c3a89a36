import {
  ALLOW_FROM_LABEL,
  AVAILABILITY_GROUP_LABEL,
  DRAIN_DELAY_LABEL,
  HTTP_PREFIX,
  PARTITION_LABEL,
  PLACE_PREFIX,
  PRE_STOP_LABEL,
  REBALANCE_PREFIX,
  UPDATE_PREFIX,
} from '../../labels/names.ts';
import { nearest } from '../../text/nearest.ts';
import { PRIORITY_LABELS, priorityLabelWarnings } from './priority-labels.ts';

/**
 * Shoal's service labels that do not belong to a group with a common prefix, such as `shoal.place-*`. Unknown labels
 * with such a prefix are already rejected.
 */
const SINGLE_LABELS = [
  ALLOW_FROM_LABEL,
  PRE_STOP_LABEL,
  PARTITION_LABEL,
  DRAIN_DELAY_LABEL,
  AVAILABILITY_GROUP_LABEL,
  ...PRIORITY_LABELS,
];
const FAMILIES = [PLACE_PREFIX, UPDATE_PREFIX, REBALANCE_PREFIX, HTTP_PREFIX];

type Labels = Readonly<Record<string, string>>;

/**
 * Returns warnings for Shoal labels that are misspelled or set on the container instead of the service. A misspelled
 * policy label would otherwise leave a service unprotected without notice.
 */
export function labelWarnings(ofService: Labels, ofContainer: Labels = {}): string[] {
  const misspelled = Object.keys(ofService).flatMap((label) => {
    const suggestion = nearest(label, SINGLE_LABELS);
    return suggestion === undefined || suggestion === label
      ? []
      : `label ${label} has no effect: did you mean ${suggestion}?`;
  });
  const misplaced = Object.keys(ofContainer)
    .filter(
      (label) =>
        (SINGLE_LABELS.includes(label) || FAMILIES.some((prefix) => label.startsWith(prefix))) &&
        !(label in ofService),
    )
    .map(
      (label) =>
        `label ${label} has no effect on containers: use --label, or deploy.labels in a compose file`,
    );
  return [...misspelled, ...misplaced, ...priorityLabelWarnings(ofService)];
}
