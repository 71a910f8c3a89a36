// Releases the version that a stack runs with its current stored values. It is an edit of the release's source that changes no
// file, so it needs neither the project nor a build.

import { ShoalError } from '../../shared/errors.ts';
import { applyEdit, reviewEdit } from '../../shared/project/edit/apply-edit.ts';
import { readDeployed } from '../../shared/project/edit/deployed.ts';
import { EditPreparer, type PreparedEdit } from '../../shared/project/edit/prepare-edit.ts';
import {
  reportValues,
  runningSource,
  type ValueState,
} from '../../shared/project/edit/value-changes.ts';
import type { Finding } from '../../shared/project/plan/findings.ts';
import { changesService, type ReleaseRequest } from '../../shared/project/steps/release.ts';
import { noteOf } from '../../shared/project/steps/release-limits.ts';
import { readValues, type StoredValues } from '../../shared/project/values/stored.ts';
import { pack } from '../../shared/shipped/io/package.ts';
import { printable } from '../../shared/text/text.ts';
import type { Engine } from '../engine/io/engine.ts';
import { useRegistryLogins } from '../image/io/use-logins.ts';
import { printLine, warn } from '../output/io/output.ts';
import { type Consent, refusalError, reviewPlan } from './ask/review.ts';
import { withoutPasswordChanges } from './passwords/findings.ts';
import { type FollowOptions, followRelease } from './release/follow.ts';
import { startDeployment } from './release/start.ts';
import { report } from './report/report.ts';
import { contentVersion } from './secrets/io/content-version.ts';

export type ApplyOptions = FollowOptions &
  Pick<ReleaseRequest, 'note' | 'atomic' | 'allowDowntime' | 'allowSharedVolumes'> &
  Readonly<{
    consent: Consent;
    /** Can throw to refuse the release. */
    review?: (findings: readonly Finding[]) => void;
    /** Called when the plan is accepted, directly before the release is submitted. */
    onAccepted?: () => Promise<void>;
  }>;

export type PreparedValues = Readonly<{
  edit: PreparedEdit;
  /** The names of the values that the edit applies. */
  pending: readonly string[];
  /** Whether one of these values is rotated, so that the leader changes it in a database too. */
  isRotation: boolean;
  /** A warning for each changed value that the edit cannot apply, and for each stored value that stays overridden. */
  warnings: readonly string[];
}>;

/**
 * Computes the release for the stored values, or for `given` in their place. Changes nothing. Throws ShoalError
 * `failed-precondition` if the stack has no running version, or if that version is invalid with these values.
 */
export async function prepareValues(
  engine: Engine,
  stack: string,
  given?: StoredValues,
): Promise<PreparedValues> {
  const [deployed, values] = await Promise.all([
    readDeployed(engine, stack),
    given ?? readValues(engine, stack),
  ]);
  if (values.Legacy === undefined)
    throw new ShoalError(
      'failed-precondition',
      `cannot apply the values of stack ${stack} until all managers run Shoal 0.8.0: deploy the stack instead`,
    );
  const source = runningSource(deployed);
  await useRegistryLogins(engine, {}, values.Logins);
  const preparer = new EditPreparer(engine, { pack, contentVersion }, deployed, source, values);
  const { edit, errors } = await preparer.prepare(source);
  if (edit === undefined)
    throw new ShoalError(
      'failed-precondition',
      [`cannot apply the values of stack ${stack}:`, ...errors].join('\n'),
    );
  const { states } = reportValues(deployed, source, values);
  const named = (state: ValueState) =>
    [...states].flatMap(([name, own]) => (own === state ? name : []));
  const [left, overridden] = [named('needs-deployment'), named('overridden')];
  const deploy = deployed.git ? `shoal git sync --stack ${stack}` : 'shoal deploy';
  const warnings = [
    left.length > 0 &&
      `the change of ${left.join(', ')} needs a build or the project's files: to apply it fully, run "${deploy}"`,
    overridden.length > 0 &&
      `the last deployment has overridden the stored ${overridden.join(', ')}, and the services keep its values`,
    ...edit.unsetVariables.map((name) => `the variable ${name} is not set, so it is empty`),
  ];
  const pending = named('pending');
  const isRotation = pending.some((name) => values.Rotated?.includes(name));
  return { edit, pending, isRotation, warnings: warnings.filter((one) => one !== false) };
}

/** Shows the plan of prepared values, releases them, and reports the result. Throws if the release is refused or fails. */
export async function releaseValues(
  engine: Engine,
  { edit, pending, isRotation, warnings }: PreparedValues,
  options: ApplyOptions,
): Promise<void> {
  const { stack } = edit;
  const { consent, atomic, timeoutMs, allowDowntime = false, allowSharedVolumes = false } = options;
  const keepData = consent['keep-data'];
  for (const warning of warnings) warn(printable(warning));
  // If pending values change no service, the managers only record them in the source of the running release.
  if (pending.length === 0 && !edit.steps.some(changesService))
    return printLine(`Stack ${stack} has no pending values that change a service`);
  const { refusals, warnings: shownWarnings, ...plan } = await reviewEdit(engine, edit, keepData);
  const findings = isRotation ? withoutPasswordChanges(plan.findings) : plan.findings;
  options.review?.(findings);
  const review = { stack, findings, isBrief: !options.reporting.isVerbose };
  if (refusals.length > 0) throw await refusalError(engine, review, consent, refusals);
  for (const warning of shownWarnings) warn(warning);
  if (findings.length > 0) await reviewPlan(engine, review, consent);
  options.signal.throwIfAborted();
  const note = options.note ?? noteOf(`Apply ${pending.join(', ') || 'the stored values'}`);
  const loginFor = (image: string) => engine.loginFor(image);
  const recorded = await applyEdit(engine, edit, {
    ...{ allowDowntime, allowSharedVolumes, keepData, findings },
    allowDestructive: consent['allow-destructive'] ?? false,
    appliesValues: true,
    async submit(request) {
      await options.onAccepted?.();
      return startDeployment(engine, stack, edit.afterRelease ?? 0, {
        ...request,
        note,
        atomic,
        timeoutMs,
        loginFor,
      });
    },
  });
  const ended = recorded && (await followRelease(engine, recorded, { ...options, shownWarnings }));
  await report(engine, { stack, ended }, options);
}
