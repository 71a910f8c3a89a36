import { parseLabelDuration } from '../../docker/duration.ts';
import {
  CANARY_ANALYSIS_LABEL,
  CANARY_SHARE_LABEL,
  HTTP_PREFIX,
  PRE_STOP_LABEL,
  UPDATE_CANARY_LABEL,
  UPDATE_DEADLINE_LABEL,
  UPDATE_PREFIX,
} from '../../labels/names.ts';
import { nearest } from '../../text/nearest.ts';

const SECOND_MS = 1000;
const DAY_MS = 24 * 3600 * SECOND_MS;
const MAX_CANARIES = 10_000;
const MIN_ANALYSIS_MS = 5 * SECOND_MS;
const MAX_MIN_REQUESTS = 1e9;
const INCONCLUSIVE_ACTIONS = ['pause', 'promote', 'rollback'] as const;
/** The labels that have an effect only together with a canary analysis. */
const ANALYSIS_KEYS = [
  'canary-error-tolerance',
  'canary-latency-tolerance',
  'canary-min-requests',
  'canary-inconclusive',
] as const;

export type Rollout = Readonly<{
  /** A new task that is not running within this time counts as failed. Undefined means no deadline. */
  deadlineMs: number | undefined;
  /** Number of tasks to update before the update waits for the operator to promote it. 0 disables the canary phase. */
  canary: number;
}>;

/** The rules by which the leader compares a canary with the old version. */
export type CanaryAnalysis = Readonly<{
  periodMs: number;
  /** The amount by which the canary's fraction of errors can exceed the old version's. */
  errorTolerance: number;
  /** The fraction of the old version's latency by which the canary can be slower. */
  latencyTolerance: number;
  /** Minimum number of requests to each version for a promotion. */
  minRequests: number;
  inconclusive: (typeof INCONCLUSIVE_ACTIONS)[number];
}>;

/** How a canary takes part in HTTP traffic. */
export type CanaryRules = Readonly<{
  /** The canary's fraction of the requests. If undefined, it equals the canary's fraction of the tasks. */
  share: number | undefined;
  analysis: CanaryAnalysis | undefined;
}>;

type Labels = Readonly<Record<string, string>>;

const PARSERS = {
  deadline: {
    read: (text: string) => durationMs(text, SECOND_MS),
    expected: 'a duration from 1s to 24h, for example 10m',
  },
  canary: {
    read: (text: string): number | undefined =>
      /^\d{1,5}$/.test(text) && Number(text) <= MAX_CANARIES ? Number(text) : undefined,
    expected: 'a number of tasks, for example 1',
  },
  'canary-share': {
    read: (text: string) => fraction(text, 0.1, 99),
    expected: 'a percentage from 0.1% to 99%, for example 10%',
  },
  'canary-analysis': {
    read: (text: string) => durationMs(text, MIN_ANALYSIS_MS),
    expected: 'a duration from 5s to 24h, for example 2m',
  },
  'canary-error-tolerance': {
    read: (text: string) => fraction(text, 0, 100),
    expected: 'a percentage from 0% to 100%, for example 1%',
  },
  'canary-latency-tolerance': {
    // The buckets of the latency histogram are 25% wide, so smaller differences cannot be measured.
    read: (text: string) => fraction(text, 25, 10_000),
    expected: 'a percentage from 25% to 10000%, for example 50%',
  },
  'canary-min-requests': {
    read: (text: string): number | undefined =>
      /^[1-9]\d*$/.test(text) && Number(text) <= MAX_MIN_REQUESTS ? Number(text) : undefined,
    expected: `a number of requests from 1 to ${MAX_MIN_REQUESTS}, for example 100`,
  },
  'canary-inconclusive': {
    read: (text: string) => INCONCLUSIVE_ACTIONS.find((action) => action === text),
    expected: 'pause, promote or rollback',
  },
} as const;
type LabelKey = keyof typeof PARSERS;
export type RolloutLabel = `${typeof UPDATE_PREFIX}${LabelKey}`;

/** Returns an error message for each invalid rollout or pre-stop label. */
export function rolloutErrors(labels: Labels): string[] {
  const errors: string[] = [];
  for (const [label, text] of Object.entries(labels)) {
    if (label === PRE_STOP_LABEL && preStopOf(labels) === undefined) {
      errors.push(`${label} is not valid: use a command, or a JSON array of arguments`);
    }
    if (!label.startsWith(UPDATE_PREFIX)) continue;
    const key = label.slice(UPDATE_PREFIX.length);
    if (!isLabelKey(key)) {
      const suggestion = nearest(key, Object.keys(PARSERS));
      errors.push(
        `${label} is unknown: ${suggestion === undefined ? `use ${UPDATE_DEADLINE_LABEL} or ${UPDATE_CANARY_LABEL}` : `did you mean ${UPDATE_PREFIX}${suggestion}?`}`,
      );
    } else if (PARSERS[key].read(text.trim()) === undefined) {
      errors.push(`${label} ${JSON.stringify(text)} is not valid: use ${PARSERS[key].expected}`);
    }
  }
  return [...errors, ...ineffectiveCanaryLabels(labels)];
}

function ineffectiveCanaryLabels(labels: Labels): string[] {
  const hasRoute = Object.keys(labels).some((label) => label.startsWith(HTTP_PREFIX));
  const needRoute = hasRoute ? [] : [CANARY_SHARE_LABEL, CANARY_ANALYSIS_LABEL];
  const needAnalysis = CANARY_ANALYSIS_LABEL in labels ? [] : ANALYSIS_KEYS;
  return [
    ...needRoute
      .filter((label) => label in labels)
      .map((label) => `${label} requires an HTTP route: add ${HTTP_PREFIX}host`),
    ...needAnalysis
      .map((key) => `${UPDATE_PREFIX}${key}`)
      .filter((label) => label in labels)
      .map((label) => `${label} requires ${CANARY_ANALYSIS_LABEL}`),
  ];
}

/** Returns the rollout settings of a service. Invalid labels are rejected when the service is created or updated. */
export function rolloutOf(labels: Labels): Rollout {
  const canary = read(labels, 'canary') ?? (canaryRulesOf(labels) === undefined ? 0 : 1);
  return { deadlineMs: read(labels, 'deadline'), canary };
}

/** Returns the canary rules of a service, or undefined if it has no canary or sets neither a share nor an analysis. */
export function canaryRulesOf(labels: Labels): CanaryRules | undefined {
  const share = read(labels, 'canary-share');
  const periodMs = read(labels, 'canary-analysis');
  if ((share ?? periodMs) === undefined || read(labels, 'canary') === 0) return undefined;
  if (periodMs === undefined) return { share, analysis: undefined };
  const analysis = {
    periodMs,
    errorTolerance: read(labels, 'canary-error-tolerance') ?? 0.01,
    latencyTolerance: read(labels, 'canary-latency-tolerance') ?? 0.5,
    minRequests: read(labels, 'canary-min-requests') ?? 100,
    inconclusive: read(labels, 'canary-inconclusive') ?? 'pause',
  };
  return { share, analysis };
}

type Value<K extends LabelKey> = ReturnType<(typeof PARSERS)[K]['read']>;

function read<K extends LabelKey>(labels: Labels, key: K): Value<K> | undefined {
  const text = labels[`${UPDATE_PREFIX}${key}`];
  return text === undefined ? undefined : (PARSERS[key].read(text.trim()) as Value<K>);
}

function durationMs(text: string, minMs: number): number | undefined {
  const lengthMs = parseLabelDuration(text);
  return lengthMs !== undefined && lengthMs >= minMs && lengthMs <= DAY_MS ? lengthMs : undefined;
}

/** Parses a percentage such as `2.5%`. The sign is required, because `0.5` could mean a half or half a percent. */
function fraction(text: string, minPercent: number, maxPercent: number): number | undefined {
  if (!/^\d{1,5}(\.\d{1,4})?%$/.test(text)) return undefined;
  const percent = Number.parseFloat(text);
  return percent >= minPercent && percent <= maxPercent ? percent / 100 : undefined;
}

/**
 * Returns the command to run in a task's container before the stop signal, or undefined if the label is absent or
 * invalid. A JSON array is executed directly, and any other value is run with `/bin/sh -c`.
 */
export function preStopOf(labels: Labels): readonly string[] | undefined {
  const text = labels[PRE_STOP_LABEL]?.trim() ?? '';
  if (text === '') return undefined;
  if (!text.startsWith('[')) return ['/bin/sh', '-c', text];
  try {
    const args: unknown = JSON.parse(text);
    const isCommand =
      Array.isArray(args) && args.length > 0 && args.every((arg) => typeof arg === 'string');
    return isCommand && args[0] !== '' ? args : undefined;
  } catch {
    return ['/bin/sh', '-c', text]; // A shell command can also start with `[`, as in `[ -f /tmp/x ] && ...`.
  }
}

function isLabelKey(key: string): key is LabelKey {
  return Object.hasOwn(PARSERS, key);
}
