import { nearest } from '../nearest.ts';
import { parseDuration } from './duration.ts';

/** Labels of a service that say how its updates go, beside the fields that Docker's API has for them. */
const PREFIX = 'shoal.update-';
export const PRE_STOP_LABEL = 'shoal.pre-stop';

const SECOND_MS = 1000;
const DAY_MS = 24 * 3600 * SECOND_MS;
const MOST_CANARIES = 10_000;

export type Rollout = Readonly<{
  /** A new task that does not run by then counts as failed; undefined: it is waited for. */
  deadlineMs: number | undefined;
  /** So many tasks are updated first, then the update waits for the operator; 0: it does not. */
  canary: number;
}>;

type Labels = Readonly<Record<string, string>>;

const WORDS = {
  deadline: {
    read(text: string): number | undefined {
      const lengthMs = parseDuration(text);
      return lengthMs !== undefined && lengthMs >= SECOND_MS && lengthMs <= DAY_MS
        ? lengthMs
        : undefined;
    },
    expected: 'a duration from 1s to 24h, for example 10m',
  },
  canary: {
    read: (text: string): number | undefined =>
      /^\d{1,5}$/.test(text) && Number(text) <= MOST_CANARIES ? Number(text) : undefined,
    expected: 'a number of tasks, for example 1',
  },
} as const;
type Word = keyof typeof WORDS;
export type RolloutLabel = `${typeof PREFIX}${Word}`;

/** What is wrong with these labels; each text names its label. */
export function rolloutErrors(labels: Labels): string[] {
  const errors: string[] = [];
  for (const [label, text] of Object.entries(labels)) {
    if (label === PRE_STOP_LABEL && preStopOf(labels) === undefined) {
      errors.push(`${label} is not valid: use a command, or a JSON list of its words`);
    }
    if (!label.startsWith(PREFIX)) continue;
    const key = label.slice(PREFIX.length);
    if (!isWord(key)) {
      const meant = nearest(key, Object.keys(WORDS));
      errors.push(
        `${label} is unknown: ${meant === undefined ? `use ${PREFIX}deadline or ${PREFIX}canary` : `did you mean ${PREFIX}${meant}?`}`,
      );
    } else if (WORDS[key].read(text.trim()) === undefined) {
      errors.push(`${label} ${JSON.stringify(text)} is not valid: use ${WORDS[key].expected}`);
    }
  }
  return errors;
}

/** How a service's updates go; labels that are wrong were refused when it was declared. */
export function rolloutOf(labels: Labels): Rollout {
  const read = (key: Word) => {
    const text = labels[`${PREFIX}${key}`];
    return text === undefined ? undefined : WORDS[key].read(text.trim());
  };
  return { deadlineMs: read('deadline'), canary: read('canary') ?? 0 };
}

/**
 * The command that runs in a task's container before the stop signal: by its shell, or as it is where the label is a JSON
 * list. Undefined: there is none, or it cannot be read.
 */
export function preStopOf(labels: Labels): readonly string[] | undefined {
  const text = labels[PRE_STOP_LABEL]?.trim() ?? '';
  if (text === '') return undefined;
  if (!text.startsWith('[')) return ['/bin/sh', '-c', text];
  try {
    const words: unknown = JSON.parse(text);
    const isCommand =
      Array.isArray(words) && words.length > 0 && words.every((word) => typeof word === 'string');
    return isCommand && words[0] !== '' ? words : undefined;
  } catch {
    return ['/bin/sh', '-c', text]; // `[ -f /tmp/x ] && ...` is a command of the shell
  }
}

function isWord(key: string): key is Word {
  return Object.hasOwn(WORDS, key);
}
