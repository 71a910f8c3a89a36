// A rollback has nothing to load, build or upload. It shares the other steps with a deployment.

import { compareSpecs } from '../../shared/project/edit/io/compare-specs.ts';
import { pauseFindings } from '../../shared/project/plan/history.ts';
import { refusedFindings } from '../../shared/project/plan/json-facts.ts';
import { findingsJson } from '../../shared/project/plan/text.ts';
import { previewRollback, type RollbackBody } from '../../shared/project/preview/io/rollback.ts';
import { readPlan } from '../../shared/project/preview/read-plan.ts';
import { type FileChoices, prepareBinds } from '../../shared/project/resolve/bind-conflicts.ts';
import { followedBranch } from '../../shared/project/steps/release.ts';
import type { Engine } from '../engine/io/engine.ts';
import { repeat } from '../follow/io/repeat.ts';
import { printLine, warn } from '../output/io/output.ts';
import { asLines, type Styled } from '../terminal/styled.ts';
import { type Consent, planText, printPlan, reviewPlan } from './ask/review.ts';
import { differenceText } from './diff.ts';
import { type FollowOptions, followRelease } from './release/follow.ts';
import { startRollback } from './release/start.ts';
import { report } from './report/report.ts';
import { STEP_LABELS } from './steps.ts';

type Options = FollowOptions & Readonly<{ consent: Consent; fileChoices: FileChoices }>;

export async function rollBackStack(
  engine: Engine,
  stack: string,
  given: RollbackBody,
  options: Options,
): Promise<void> {
  const body = await planAndAsk(engine, stack, given, options);
  const { Release } = await startRollback(engine, stack, body);
  if (Release === undefined) printLine('No changes.');
  else
    await report(engine, { stack, ended: await followRelease(engine, Release, options) }, options);
}

/** Prints the plan of a rollback, prepares its binds, and returns its request. Throws if the plan is refused, or if the user declines it. */
async function planAndAsk(
  engine: Engine,
  stack: string,
  given: RollbackBody,
  {
    consent: { yes, 'allow-destructive': allowDestructive = false },
    reporting,
    fileChoices,
  }: Options,
): Promise<RollbackBody> {
  const body = { ...given, AllowDestructive: allowDestructive };
  const { release, steps, change, refusals, binds } = await repeat(
    () => previewRollback(engine, stack, body, fileChoices),
    {
      signal: engine.signal,
    },
  );
  for (const note of binds.notes) warn(note);
  const { facts, ...plan } = await readPlan(engine, change);
  const branch = steps.length > 0 ? await followedBranch(engine, stack) : undefined;
  const findings = [...pauseFindings(branch, 'rollback'), ...plan.findings, ...binds.findings];
  const review = { stack, findings, isBrief: !reporting.isVerbose };
  if (refusals.length > 0) {
    printPlan(engine, review);
    throw new Error([...refusals, 'Nothing was changed.'].join('\n'));
  }
  const refused = refusedFindings(findings, facts, body.AllowEmptyVolumes ?? false);
  const consent = { yes, 'allow-destructive': allowDestructive };
  const trial = async (allowsDowntime: boolean) => {
    const kept = { ...body, KeepData: true, ...(allowsDowntime && { AllowDowntime: true }) };
    return (await previewRollback(engine, stack, kept, fileChoices)).refusals;
  };
  if (findings.length > 0)
    await reviewPlan(engine, review, consent, trial, refused.length === 0 ? [] : findings);
  await prepareBinds(engine, stack, binds);
  // The default target can change while the user reads the plan.
  return { ...body, To: release.RollbackTo ?? body.To };
}

/** Returns the output of `stack diff --release`, which shows what a rollback to that release would change. */
export async function rollbackDifference(
  engine: Engine,
  stack: string,
  to: number,
): Promise<Readonly<{ json: object; text: Styled; notes: readonly string[] }>> {
  const body = { To: to, AllowDestructive: false };
  const { release, steps, change, binds } = await previewRollback(engine, stack, body);
  const difference = await compareSpecs(engine, stack, change, [release.RollbackTo]);
  const findings = [...(await readPlan(engine, change)).findings, ...binds.findings];
  const notes = release.Warnings;
  const lines = [
    planText(engine, { stack, findings }),
    ...differenceText(difference),
    ...steps.map(({ kind, name }) => `${STEP_LABELS[kind][0]} ${name}`),
  ];
  return {
    notes,
    json: { steps, difference, notes, plan: findingsJson(findings) },
    text: steps.length === 0 ? 'No changes.\n' : asLines(lines),
  };
}
