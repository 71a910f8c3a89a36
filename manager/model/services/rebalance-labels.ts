import { parseLabelDuration } from '../../../shared/docker/duration.ts';
import {
  REBALANCE_AFTER_LABEL,
  REBALANCE_BUDGET_LABEL,
  REBALANCE_PREFIX,
} from '../../../shared/labels/names.ts';
import { nearest } from '../../../shared/text/nearest.ts';

const MIN_MS = 5_000;
const MAX_MS = 24 * 3_600_000;
const MAX_TASKS = 1_000;
const DEFAULT_BUDGET = 10;

export type RebalancePolicy = Readonly<{
  /** Time for which the nodes and the service's tasks must be stable before rebalancing starts. */
  afterMs: number;
  /** Maximum number of tasks to move per hour. */
  budget: number;
  /** True if no label has asked for moves. A task then moves only after its node has inspected it. */
  isDefault?: true;
}>;

export const DEFAULT_POLICY: RebalancePolicy = {
  afterMs: 10 * 60_000,
  budget: DEFAULT_BUDGET,
  isDefault: true,
};

type Labels = Readonly<Record<string, string>>;

const PARSERS = {
  after: {
    read(text: string): number | undefined {
      const afterMs = parseLabelDuration(text);
      return afterMs !== undefined && afterMs >= MIN_MS && afterMs <= MAX_MS ? afterMs : undefined;
    },
    expected: 'a duration from 5s to 24h, for example 5m, or never',
  },
  budget: {
    read(text: string): number | undefined {
      const tasks = /^[1-9]\d{0,3}$/.test(text) ? Number(text) : Number.NaN;
      return tasks <= MAX_TASKS ? tasks : undefined;
    },
    expected: `a number of tasks per hour from 1 to ${MAX_TASKS}`,
  },
} as const;
type LabelKey = keyof typeof PARSERS;
export type RebalanceLabel = `${typeof REBALANCE_PREFIX}${LabelKey}`;

/** Returns an error message for each invalid rebalancing label. */
export function rebalanceErrors(labels: Labels): string[] {
  const errors = Object.entries(labels).flatMap(([label, text]) => {
    if (!label.startsWith(REBALANCE_PREFIX)) return [];
    const key = label.slice(REBALANCE_PREFIX.length);
    if (!isLabelKey(key)) {
      const suggestion = nearest(key, Object.keys(PARSERS));
      const advice =
        suggestion === undefined
          ? `use ${REBALANCE_AFTER_LABEL} or ${REBALANCE_BUDGET_LABEL}`
          : `did you mean ${REBALANCE_PREFIX}${suggestion}?`;
      return [`${label} is unknown: ${advice}`];
    }
    if (PARSERS[key].read(text.trim()) !== undefined) return [];
    if (key === 'after' && isRebalancingOff(labels)) return [];
    return [`${label} ${JSON.stringify(text)} is not valid: use ${PARSERS[key].expected}`];
  });
  if (labels[REBALANCE_BUDGET_LABEL] !== undefined && labels[REBALANCE_AFTER_LABEL] === undefined) {
    errors.push(
      `${REBALANCE_BUDGET_LABEL} needs ${REBALANCE_AFTER_LABEL}, for example ${REBALANCE_AFTER_LABEL}=5m`,
    );
  }
  return errors;
}

/**
 * Returns the rebalancing policy that the labels set, or undefined if they set none. Invalid labels are rejected when the
 * service is created or updated.
 */
export function rebalancePolicyOf(labels: Labels): RebalancePolicy | undefined {
  const read = (key: LabelKey) => {
    const text = labels[`${REBALANCE_PREFIX}${key}`];
    return text === undefined ? undefined : PARSERS[key].read(text.trim());
  };
  const afterMs = read('after');
  return afterMs === undefined ? undefined : { afterMs, budget: read('budget') ?? DEFAULT_BUDGET };
}

export function isRebalancingOff(labels: Labels): boolean {
  return labels[REBALANCE_AFTER_LABEL]?.trim() === 'never';
}

function isLabelKey(key: string): key is LabelKey {
  return Object.hasOwn(PARSERS, key);
}
