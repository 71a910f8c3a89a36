import { parseLabelDuration } from '../../docker/duration.ts';
import {
  PRE_STOP_LABEL,
  UPDATE_CANARY_LABEL,
  UPDATE_DEADLINE_LABEL,
  UPDATE_PREFIX,
} from '../../labels/names.ts';
import { nearest } from '../../nearest.ts';

const SECOND_MS = 1000;
const DAY_MS = 24 * 3600 * SECOND_MS;
const MAX_CANARIES = 10_000;

export type Rollout = Readonly<{
  /** A new task that is not running within this time counts as failed. Undefined means no deadline. */
  deadlineMs: number | undefined;
  /** Number of tasks to update before the update waits for the operator to promote it. 0 disables the canary phase. */
  canary: number;
}>;

type Labels = Readonly<Record<string, string>>;

const PARSERS = {
  deadline: {
    read(text: string): number | undefined {
      const lengthMs = parseLabelDuration(text);
      return lengthMs !== undefined && lengthMs >= SECOND_MS && lengthMs <= DAY_MS
        ? lengthMs
        : undefined;
    },
    expected: 'a duration from 1s to 24h, for example 10m',
  },
  canary: {
    read: (text: string): number | undefined =>
      /^\d{1,5}$/.test(text) && Number(text) <= MAX_CANARIES ? Number(text) : undefined,
    expected: 'a number of tasks, for example 1',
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
  return errors;
}

/** Returns the rollout settings of a service. Invalid labels are rejected when the service is created or updated. */
export function rolloutOf(labels: Labels): Rollout {
  const read = (key: LabelKey) => {
    const text = labels[`${UPDATE_PREFIX}${key}`];
    return text === undefined ? undefined : PARSERS[key].read(text.trim());
  };
  return { deadlineMs: read('deadline'), canary: read('canary') ?? 0 };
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
