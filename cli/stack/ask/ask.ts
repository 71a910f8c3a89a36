// Step 4 of a deployment shows the plan. It throws if the plan is refused, or if the user declines it.

import { isStanding } from '../../../shared/project/plan/brief.ts';
import { findingText } from '../../../shared/project/plan/text.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { warn } from '../../output/io/output.ts';
import type { DeployOptions } from '../options.ts';
import { copyTrial } from '../plan/check.ts';
import type { Planned } from '../plan/plan.ts';
import { refusalError, reviewPlan } from './review.ts';

export async function ask(engine: Engine, planned: Planned, options: DeployOptions): Promise<void> {
  const { change, refusals, warnings, findings } = planned;
  const { isVerbose, advice } = options.reporting;
  const shown = findings.filter((one) => !isStanding(one) || advice.isDue(findingText(one)));
  const { stack, planInput } = change;
  const review = { stack, files: planInput.files, findings: shown, isBrief: !isVerbose };
  const trial = copyTrial(engine, change, options);
  if (refusals.length > 0)
    throw await refusalError(engine, review, options.consent, refusals, trial);
  for (const warning of warnings) warn(warning);
  await options.unattended?.review(change, findings);
  await reviewPlan(engine, review, options.consent, trial);
}
