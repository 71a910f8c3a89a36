// Prepares the output of an attempt for the store. It comes from a repository and its builds, which can print anything.

import type { StackValues } from '../../../shared/gen/shoal/v1/releases.ts';
import type { Mask } from '../../../shared/git/mask.ts';
import type { Outcome } from '../../../shared/git/protocol.ts';
import { fileVariables } from '../../../shared/project/values/file-variables.ts';

const MAX_LINE_LENGTH = 1_000;
const MAX_MESSAGE_LENGTH = 4_000;
const MAX_LOG_LENGTH = 32_000;
const MAX_PLAN_LINES = 200;

/**
 * Returns the texts to mask. A stored file can be an env file, whose values appear without their names. `names` are those of
 * the stack and its services. A variable such as `POSTGRES_DB` often repeats one, and the printed commands need them.
 */
export function secretsIn(
  values: StackValues | undefined,
  names: readonly string[],
  utf8Files: StackValues['files'] = {},
): string[] {
  const { variables = {}, files: originals = {} } = values ?? {};
  const contents = [...Object.values(originals), ...Object.values(utf8Files)];
  const files = contents.map((data) => Buffer.from(data).toString());
  const parsed = contents.flatMap((data) =>
    Object.values(fileVariables(data, variables)).flatMap((value) => value ?? []),
  );
  // Raw env files and other formats are not valid for the parser.
  const assigned = files.flatMap((text) =>
    Array.from(
      text.matchAll(/^[^=\n]*=[ \t]*["']?([^\n]*?)["']?\r?$/gm),
      ([, value = '']) => value,
    ),
  );
  const hidden = Object.entries(variables).flatMap(([name, value]) =>
    isHostName(name, value) ? [] : value,
  );
  return [...hidden, ...files, ...parsed, ...assigned].filter(
    (text) => !names.some((name) => name.includes(text.trim())),
  );
}

/** Masking a host name would hide the site's address in the report. */
function isHostName(variable: string, value: string): boolean {
  return /(^|_)(HOST|HOSTNAME|DOMAIN)$/.test(variable) && /^[a-z0-9.-]+$/.test(value);
}

/** Returns the end of a log after it has received further lines. */
export function appendLog(log: readonly string[], lines: readonly string[], mask: Mask): string[] {
  const all = [...log, ...lines.map((line) => cut(mask(line), MAX_LINE_LENGTH))];
  let length = 0;
  const lastDropped = all.findLastIndex((line) => {
    length += line.length + 1;
    return length > MAX_LOG_LENGTH;
  });
  return all.slice(lastDropped + 1);
}

export function storedOutcome(outcome: Outcome, mask: Mask): Outcome {
  if ('message' in outcome)
    return { ...outcome, message: cut(mask(outcome.message), MAX_MESSAGE_LENGTH) };
  if (outcome.kind !== 'waiting') return outcome;
  const line = (text: string) => cut(mask(text), MAX_LINE_LENGTH);
  const { questions, plan } = outcome;
  const omitted =
    plan.length > MAX_PLAN_LINES ? [`(${plan.length - MAX_PLAN_LINES} more lines)`] : [];
  return {
    kind: 'waiting',
    // The next attempt asks the remaining questions.
    questions: questions.slice(0, MAX_PLAN_LINES).map((one) => ({ ...one, text: line(one.text) })),
    plan: [...plan.slice(0, MAX_PLAN_LINES).map(line), ...omitted],
  };
}

function cut(text: string, length: number): string {
  return (text.length > length ? `${text.slice(0, length)}...` : text).toWellFormed();
}
