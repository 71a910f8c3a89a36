import type { CreatedReleaseJson, ReleaseJson } from '../../docker/api/release.ts';
import { ShoalError } from '../../errors.ts';
import { filledVolumes } from '../plan/carries.ts';
import { byClass, type Finding } from '../plan/findings.ts';
import { type Allowed, type Lifted, withOverrides } from '../preview/overrides.ts';
import { readPlan } from '../preview/read-plan.ts';
import { changeLocation } from '../resolve/volume-locations.ts';
import { applyStep, type ClusterApi } from '../steps/apply.ts';
import { checkSteps, orderedSteps } from '../steps/check-steps.ts';
import {
  changesService,
  checkRelease,
  type PlanFields,
  type ReleaseCheck,
  type ReleaseRequest,
  submitRelease,
} from '../steps/release.ts';
import type { Step } from '../steps/steps.ts';
import { storePending } from '../values/generation.ts';
import type { PreparedEdit } from './prepare-edit.ts';

/** The parts of an edit that are submitted. */
type Submission = Pick<
  PreparedEdit,
  | 'stack'
  | 'afterRelease'
  | 'steps'
  | 'services'
  | 'needs'
  | 'adoptions'
  | 'ownVolumes'
  | 'pendingValues'
> &
  Readonly<{ source: PreparedEdit['source'] | undefined }>;

export type EditReview = Pick<ReleaseCheck, 'refusals' | 'warnings'> &
  Readonly<{
    findings: readonly Finding[];
    /** `refusals` omits these. */
    lifted: Lifted;
  }>;

type Choices = Allowed & Pick<PlanFields, 'keepData' | 'findings' | 'appliesValues'>;

type ApplyOptions = Choices &
  Readonly<{
    /** Called before each step. */
    onStep?: (step: Step) => void;
    /** Records the release. The default is `submitRelease`. */
    submit?: (request: ReleaseRequest) => Promise<CreatedReleaseJson>;
  }>;

const OVERRIDES = ['allowSharedVolumes', 'allowDowntime', 'allowDestructive'] as const;

/** Returns the plan of an edit's changes, with the reasons why the managers would reject it and with their warnings. */
export async function reviewEdit(
  api: ClusterApi,
  edit: PreparedEdit,
  keepData = false,
): Promise<EditReview> {
  const { specs, networks } = edit;
  const { facts, ...check } = await withOverrides(OVERRIDES, (allowed) =>
    checkEdit(api, edit, { ...allowed, keepData }),
  );
  const { findings } = await readPlan(api, {
    ...specs,
    networks,
    reported: facts,
    keepsData: keepData,
  });
  return { ...check, findings: byClass([...(edit.valueFindings ?? []), ...findings]) };
}

async function checkEdit(
  api: ClusterApi,
  edit: Submission,
  choices: Choices,
): Promise<ReleaseCheck> {
  const { stack, steps, services, needs } = edit;
  const refused = await checkSteps(api, orderedSteps(steps, needs));
  if (refused.length > 0)
    return {
      refusals: refused.map(({ step, message }) => `${step.name}: ${message}`),
      warnings: [],
    };
  return checkRelease(api, stack, { steps, services, ...fieldsOf(edit, choices) });
}

function fieldsOf(
  { ownVolumes }: Submission,
  {
    allowDestructive = false,
    allowDowntime,
    allowSharedVolumes,
    keepData,
    findings,
    appliesValues,
  }: Choices,
) {
  const plan = { ownVolumes, allowDestructive, keepData, findings, appliesValues, isEdit: true };
  return { allowDowntime, allowSharedVolumes, plan };
}

/**
 * Checks all steps of an edit, creates the objects that the services need, and submits the release.
 * Returns undefined if no release was recorded.
 */
export async function applyEdit(
  api: ClusterApi,
  edit: Submission,
  {
    onStep = () => undefined,
    submit = (request) => submitRelease(api, edit.stack, request),
    ...choices
  }: ApplyOptions = {},
): Promise<ReleaseJson | undefined> {
  const { stack, steps, services, needs, source, adoptions } = edit;
  const { refusals } = await checkEdit(api, edit, choices);
  if (refusals.length > 0) throw new ShoalError('failed-precondition', refusals.join('\n'));
  if (!(await storePending(api, stack, edit.pendingValues ?? {})))
    throw new ShoalError(
      'failed-precondition',
      'another deployment has stored other values for x-generate in the meantime, so nothing was changed',
    );
  for (const step of steps.filter((each) => !changesService(each))) {
    onStep(step);
    await applyStep(api, step, false);
  }
  const filled = filledVolumes(choices.findings ?? []);
  for (const { volume, nodeId } of adoptions.filter((one) => !filled.includes(one.volume)))
    await changeLocation(api, volume, { Action: 'restored', Node: nodeId });
  const first = orderedSteps(steps, needs).find(changesService);
  if (first !== undefined) onStep(first);

  const request = { steps, services, needs, source, ...fieldsOf(edit, choices) };
  return (await submit({ ...request, afterRelease: edit.afterRelease })).Release;
}
