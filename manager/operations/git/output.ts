// Prepares the output of an attempt for the store. It comes from a repository and its builds, which can print anything.

import type { Outcome } from '../../../shared/git/protocol.ts';
import type { Mask } from '../../../shared/text/mask.ts';

const MAX_LINE_LENGTH = 1_000;
const MAX_MESSAGE_LENGTH = 4_000;
const MAX_LOG_LENGTH = 32_000;
const MAX_PLAN_LINES = 200;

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
    ...outcome,
    // The next attempt asks the remaining questions.
    questions: questions.slice(0, MAX_PLAN_LINES).map((one) => ({ ...one, text: line(one.text) })),
    plan: [...plan.slice(0, MAX_PLAN_LINES).map(line), ...omitted],
  };
}

function cut(text: string, length: number): string {
  return (text.length > length ? `${text.slice(0, length)}...` : text).toWellFormed();
}
