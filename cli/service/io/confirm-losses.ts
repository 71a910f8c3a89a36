import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import type { Finding } from '../../../shared/project/plan/findings.ts';
import { concernOf, questionsOf } from '../../../shared/project/plan/questions.ts';
import { findingText, unconfirmedText } from '../../../shared/project/plan/text.ts';
import { readLosses } from '../../../shared/project/preview/read-plan.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { warn } from '../../output/io/output.ts';
import { confirmOnTerminal } from '../../terminal/io/confirm.ts';

/**
 * Warns about what a change to single services deletes or exposes, and throws unless the user accepts it. Without
 * `after`, the tasks are only replaced.
 */
export async function confirmLosses(
  engine: Engine,
  { yes }: Readonly<{ yes?: boolean | undefined }>,
  before: readonly ServiceSpecJson[],
  after?: readonly ServiceSpecJson[],
): Promise<void> {
  const findings = await repeat(() => readLosses(engine, before, after), { signal: engine.signal });
  for (const finding of findings) warn(findingText(finding));
  if (!yes && questionsOf(findings).length > 0) await confirmWarnings(findings);
}

/** Asks whether to continue, and throws if the answer is no. Returns false if nobody can answer, and no warning requires it. */
export async function confirmWarnings(
  findings: readonly Finding[],
  allowsDeletion = false,
): Promise<boolean> {
  const answer = await confirmOnTerminal('Continue?');
  if (answer === false) throw new Error('nothing was changed');
  if (answer) return true;
  const isAllowed = (one: Finding) => allowsDeletion && concernOf(one) === 'deletion';
  const refusal = unconfirmedText(findings.filter((one) => !isAllowed(one)));
  if (refusal !== undefined) throw new Error(`${refusal}\nNothing was changed.`);
  return false;
}
