// The labels that hold the Compose keys `cpu_shares` and `oom_score_adj: 0`. They are labels of the service, and not
// part of its task spec. Stored services have these names, although they lack the prefix `shoal.`.
import { AUTOMATIC_OOM_SCORE_LABEL, CPU_SHARES_LABEL } from '../../labels/names.ts';

type Labels = Readonly<Record<string, string>>;

export const PRIORITY_LABELS = [CPU_SHARES_LABEL, AUTOMATIC_OOM_SCORE_LABEL] as const;

/** The kernel's range of CPU shares. */
export const CPU_SHARES = { min: 2, default: 1024, max: 262_144 } as const;

/** Returns the CPU shares in the kernel's range, or undefined if the label is absent or invalid. */
export function cpuSharesOf(labels: Labels): number | undefined {
  const text = labels[CPU_SHARES_LABEL] ?? '';
  if (!/^[1-9]\d*$/.test(text)) return undefined;
  return Math.min(Math.max(Number(text), CPU_SHARES.min), CPU_SHARES.max);
}

export function hasAutomaticOomScore(labels: Labels): boolean {
  return labels[AUTOMATIC_OOM_SCORE_LABEL] !== 'false';
}

/** Returns a warning for each of the labels whose value has no effect. */
export function priorityLabelWarnings(labels: Labels): string[] {
  const hasBadShares = CPU_SHARES_LABEL in labels && cpuSharesOf(labels) === undefined;
  const isBoolean = ['true', 'false'].includes(labels[AUTOMATIC_OOM_SCORE_LABEL] ?? 'true');
  return [
    ...(hasBadShares ? [`label ${CPU_SHARES_LABEL} has no effect: use a positive integer`] : []),
    ...(isBoolean ? [] : [`label ${AUTOMATIC_OOM_SCORE_LABEL} has no effect: use true or false`]),
  ];
}
