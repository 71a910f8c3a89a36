import { type Finding, ofClass } from '../../../shared/project/changes/findings.ts';
import { type PlanHeading, planLines, refusalText } from '../../../shared/project/changes/text.ts';
import type { Flags } from '../../command-line/command.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { printNote } from '../../output/io/output.ts';
import { confirmOnTerminal } from '../../terminal/io/confirm.ts';

export const YES_TO_PLAN = {
  yes: { short: 'y', about: 'Do not ask before applying a plan that has warnings' },
} as const satisfies Flags;

export const PLAN_FLAGS = {
  ...YES_TO_PLAN,
  'keep-data': {
    about:
      'Copy the data of a renamed or converted volume to the new one. Its services stop for the last changes',
  },
  'allow-destructive': {
    about: 'Apply a plan that hides or deletes written data, or restores a rotated secret',
  },
} as const satisfies Flags;

type Review = Omit<PlanHeading, 'cluster'> & Readonly<{ findings: readonly Finding[] }>;
/** The values of `PLAN_FLAGS`. */
export type Consent = Readonly<{
  yes?: boolean | undefined;
  'allow-destructive'?: boolean | undefined;
  'keep-data'?: boolean | undefined;
}>;

/** Returns the lines of a plan for the cluster of `engine`. */
export function planText(engine: Pick<Engine, 'context' | 'url'>, review: Review): string {
  const heading = { ...review, cluster: engine.context ?? engine.url };
  return `${planLines(heading, review.findings).join('\n')}\n`;
}

/**
 * Prints a plan on stderr, because scripts read stdout. Throws if the plan is destructive and that is not allowed, or if
 * the user declines its surprising changes.
 */
export async function reviewPlan(
  engine: Pick<Engine, 'context' | 'url'>,
  review: Review,
  consent: Consent,
): Promise<void> {
  printNote(planText(engine, review));
  const refusal = consent['allow-destructive'] ? undefined : refusalText(review.findings);
  if (refusal !== undefined) throw new Error(`${refusal}\nNothing was changed.`);
  if (consent.yes || ofClass(review.findings, 'surprising').length === 0) return;
  if ((await confirmOnTerminal('Continue?')) === false) throw new Error('nothing was changed');
}
