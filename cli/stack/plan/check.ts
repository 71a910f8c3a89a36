import type { CopyTrial } from '../../../shared/project/plan/carries.ts';
import type { Finding } from '../../../shared/project/plan/findings.ts';
import {
  type CheckApi,
  checkSteps,
  orderedSteps,
} from '../../../shared/project/steps/check-steps.ts';
import {
  checkRelease,
  type PlanFields,
  type ReleaseCheck,
} from '../../../shared/project/steps/release.ts';
import { foreignVolumeText } from '../../../shared/project/steps/release-limits.ts';
import { claimsOf, type Step } from '../../../shared/project/steps/steps.ts';
import { isOutsideError, missingFile, missingNetwork } from '../../../shared/reasons/outside.ts';
import { printable } from '../../../shared/text/text.ts';
import type { Engine } from '../../engine/io/engine.ts';
import type { Consent } from '../ask/review.ts';
import { releasesOf } from '../history.ts';
import type { DeployOptions } from '../options.ts';
import { STEP_LABELS } from '../steps.ts';
import type { StackChange } from './change.ts';
import { findingsOf } from './findings.ts';

type CheckOptions = Partial<
  Pick<DeployOptions, 'expiresInMs' | 'allowDowntime' | 'allowSharedVolumes' | 'consent'>
>;

/** `refusals` has a message for each input that cannot be applied and each step that the managers would reject, whatever the plan's findings are. */
export type CheckedChange = Pick<ReleaseCheck, 'refusals' | 'warnings'> &
  Readonly<{ findings: readonly Finding[] }>;

/** Has the managers check a deployment, and computes its plan. Changes nothing. */
export async function checkChange(
  engine: Engine,
  change: StackChange,
  options: CheckOptions = {},
): Promise<CheckedChange> {
  const keepsData = options.consent?.['keep-data'];
  const check = managersCheck(engine, change, options);
  const facts = check.then((result) => result.facts);
  const [{ refusals, warnings = [] }, findings] = await Promise.all([
    check,
    findingsOf(engine, change, facts, keepsData),
  ]);
  return {
    refusals: [...change.refusals, ...refusals],
    warnings,
    findings,
  };
}

/** Returns the dry run of a deployment with `--keep-data`. */
export function copyTrial(engine: Engine, change: StackChange, options: CheckOptions): CopyTrial {
  return async (allowsDowntime) => {
    const consent = { ...options.consent, 'keep-data': true };
    const allowDowntime = allowsDowntime || options.allowDowntime;
    return (await managersCheck(engine, change, { ...options, consent, allowDowntime })).refusals;
  };
}

async function managersCheck(
  engine: Engine,
  change: StackChange,
  { expiresInMs, allowDowntime, allowSharedVolumes, consent }: CheckOptions,
): Promise<Pick<ReleaseCheck, 'refusals'> & Partial<ReleaseCheck>> {
  const { stack, steps, needs, services, foreignVolumes } = change;
  const plan = planFields(change, consent);
  const request = { steps, services, expiresInMs, allowSharedVolumes, allowDowntime, plan };
  // The two checks run together. The result or error of the second one counts only if no step is refused.
  const api = withSharedReads(engine);
  const ofSteps = checkSteps(api, orderedSteps(steps, needs));
  const ofRelease = checkRelease(api, stack, request);
  await Promise.allSettled([ofSteps, ofRelease]);
  const refused = await ofSteps;
  const refusals = refused.map(({ step, message }) =>
    printable(
      `cannot ${STEP_LABELS[step.kind][0]} ${step.name}: ${withRemedy(step, message)}${pruneAdvice(change, step)}`,
    ),
  );
  if (refused.length > 0 && refused.every(({ step }) => pruneAdvice(change, step))) {
    // The same message names what else the suggested command would need.
    const removals = change.leftOver.map(({ Name: name }): Step => ({ kind: 'remove', name }));
    const pruned = await checkRelease(engine, stack, {
      ...request,
      steps: [...removals, ...steps],
    });
    refusals.push(...pruned.refusals.map((refusal) => `With --prune: ${refusal}`));
  }
  if (refusals.length > 0) return { refusals };
  if (foreignVolumes.length > 0 && (expiresInMs ?? (await releasesOf(engine, stack))[0]?.ExpiresAt))
    return { refusals: foreignVolumes.map((volume) => foreignVolumeText(stack, volume)) };
  return ofRelease;
}

/** Both checks need each changed service, which is therefore read only once. */
function withSharedReads(engine: Engine): CheckApi {
  const reads = new Map<string, Promise<unknown>>();
  return {
    post: (path, body) => engine.post(path, body),
    getForUpdate<T>(path: string) {
      const read = reads.get(path) ?? engine.getForUpdate(path);
      reads.set(path, read);
      return read as Promise<T>;
    },
  };
}

/** Returns the fields with which the managers check the plan of a deployment. */
export function planFields(
  { ownVolumes, planInput }: StackChange,
  consent: Consent = {},
  findings: readonly Finding[] = [],
): PlanFields {
  const allowDestructive = consent['allow-destructive'] ?? false;
  const kept = { keepData: consent['keep-data'], findings };
  return { ownVolumes, allowDestructive, envFiles: planInput.envFiles, ...kept };
}

/** Returns the remedy if a service that has left the files still has a port or a route that a step needs. */
function pruneAdvice({ leftOver, specs }: StackChange, { name }: Step): string {
  const wanted = claimsOf(specs.find(({ Name }) => Name === name));
  const holders = leftOver
    .filter((spec) => claimsOf(spec).some((claim) => wanted.includes(claim)))
    .map(({ Name }) => Name);
  return holders.length === 0
    ? ''
    : `. The Compose files no longer have ${holders.join(', ')}. To remove such services, add --prune`;
}

/** Adds the remedy to the managers' errors that have Docker's wording. */
function withRemedy(step: Step, message: string): string {
  if (isOutsideError('mode-change', message))
    return `${message}: deploy.mode, x-cron and service_completed_successfully decide the mode. To change it, run "shoal service rm ${step.name}", which keeps its named volumes, and deploy again`;
  const network = missingNetwork(message);
  if (network !== undefined)
    return `${message}: create it with "shoal network create ${network}", or remove "external" from the network`;
  const { kind, name } = missingFile(message) ?? {};
  return kind ? `${message}: create it with "shoal ${kind} create ${name} FILE"` : message;
}
