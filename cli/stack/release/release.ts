// Step 6 of a deployment records a release and follows it.

import type { ReleaseJson } from '../../../shared/docker/api/release.ts';
import { changesService } from '../../../shared/project/steps/release.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { printLine, warn } from '../../output/io/output.ts';
import { expiryText, releasesOf } from '../history.ts';
import type { DeployOptions } from '../options.ts';
import { planFields } from '../plan/check.ts';
import type { Planned } from '../plan/plan.ts';
import type { Outcome } from '../report/report.ts';
import { removeUnused } from '../secrets/versions.ts';
import { startFileChecks } from './file-checks.ts';
import { followRelease } from './follow.ts';
import { startDeployment } from './start.ts';
import { finishUnchanged } from './unchanged.ts';

/** Also removes outdated secrets and configs, unless the deployment has failed or is detached. */
export async function release(
  engine: Engine,
  planned: Planned,
  options: DeployOptions,
): Promise<Outcome> {
  const { change } = planned;
  const { stack } = change;
  const withFileChecks = await startFileChecks(engine, change.planInput.transition, options);
  const recorded = await recordRelease(engine, planned, options);
  const following = { ...options, shownWarnings: planned.warnings };
  const ended = recorded && (await withFileChecks(followRelease(engine, recorded, following)));
  const [[newest] = []] =
    ended === undefined
      ? await Promise.all([releasesOf(engine, stack), finishUnchanged(engine, change, options)])
      : [];
  for (const { kind, objects } of options.detach ? [] : change.outdated)
    await removeUnused(engine, kind, objects);
  // A restart for outdated files changes no spec, so the managers record no release for it.
  return { stack, ended, newest: change.binds.restarts.length > 0 ? undefined : newest };
}

/** Returns undefined if the stack already matches its newest release. */
async function recordRelease(
  engine: Engine,
  { change, findings }: Planned,
  options: DeployOptions,
): Promise<ReleaseJson | undefined> {
  const { timeoutMs, note, expiresInMs, allowDowntime, allowSharedVolumes } = options;
  const atomic = (await options.unattended?.isAtomic(change)) ?? options.atomic;
  const { stack, newest, steps, services, needs, source } = change;
  if (services.length === 0 && !steps.some(changesService)) return undefined;
  options.signal.throwIfAborted();
  const { Release, Warnings } = await startDeployment(engine, stack, newest?.Number ?? 0, {
    ...{ steps, services, needs, source, note, atomic, expiresInMs, allowDowntime, timeoutMs },
    expiresVolumes: options.expiresVolumes,
    allowSharedVolumes,
    prunes: change.prunes,
    skipped: change.skipped,
    conversions: change.conversions,
    plan: planFields(change, options.consent, findings),
    loginFor: (image) => engine.loginFor(image),
  });
  for (const warning of Warnings) warn(warning);
  const { ExpiresAt, ExpiresVolumes } =
    Release ?? (expiresInMs === undefined ? newest : (await releasesOf(engine, stack))[0]) ?? {};
  const when = ExpiresAt && expiryText(ExpiresAt, Date.now(), ExpiresVolumes);
  if (when && expiresInMs) printLine(`Stack ${stack} expires ${when}`);
  else if (when) warn(`stack ${stack} expires ${when}: to keep it, deploy with --expires never`);
  return Release;
}
