import type { ReleaseJson } from '../../shared/docker/api/release.ts';
import { messageOf } from '../../shared/errors.ts';
import { isAnonymousVolumeName } from '../../shared/model/volume/derived-volumes.ts';
import type { Need } from '../../shared/project/compose/stack.ts';
import { isStanding, withoutGeneratedVolumes } from '../../shared/project/plan/brief.ts';
import { type CopyTrial, filledVolumes } from '../../shared/project/plan/carries.ts';
import { type Finding, ofClass } from '../../shared/project/plan/findings.ts';
import { findingText } from '../../shared/project/plan/text.ts';
import { changeLocation } from '../../shared/project/resolve/volume-locations.ts';
import { applyStep } from '../../shared/project/steps/apply.ts';
import { checkSteps, clusterFeatures } from '../../shared/project/steps/check-steps.ts';
import {
  changesService,
  checkRelease,
  type PlanFields,
  type ReleaseCheck,
  type ReleaseRequest,
} from '../../shared/project/steps/release.ts';
import { foreignVolumeText } from '../../shared/project/steps/release-limits.ts';
import { claimsOf, hasGeneratedName, type Step } from '../../shared/project/steps/steps.ts';
import {
  dependenciesOf,
  inDependencyOrder,
  isSettled,
  optionalServices,
  satisfied,
  unblocked,
  unreadyWarnings,
} from '../../shared/project/wait/order.ts';
import type { ServiceStates } from '../../shared/project/wait/service-state.ts';
import { isLegacyClusterWarning } from '../../shared/reasons/legacy.ts';
import { isOutsideError, missingFile } from '../../shared/reasons/outside.ts';
import { printable } from '../../shared/text/text.ts';
import type { Engine } from '../engine/io/engine.ts';
import { requiringSupport, unsupportedFlag } from '../engine/io/unsupported-flag.ts';
import { createOnce, repeat } from '../follow/io/repeat.ts';
import { printLine, warn } from '../output/io/output.ts';
import { type WatchOptions, watchServices } from '../service/io/service-watch.ts';
import { convertVolumes } from '../volume/io/replace.ts';
import { replaceVolumeSecrets } from '../volume/io/volume-update.ts';
import { type Consent, refusalError, reviewPlan } from './ask/review.ts';
import { expiryText, releasesOf, withoutReleases } from './history.ts';
import type { StackChange } from './plan/change.ts';
import { findingsOf } from './plan/findings.ts';
import { startFileChecks } from './release/file-checks.ts';
import { type FollowOptions, followRelease } from './release/follow.ts';
import { startDeployment } from './release/start.ts';
import { printReadyStack, printRelease } from './report/report.ts';
import { removeUnused } from './secrets/versions.ts';
import { STEP_LABELS } from './steps.ts';
import { uploadBlobs } from './upload.ts';

export type DeployOptions = FollowOptions &
  Pick<WatchOptions, 'withinMs'> &
  Pick<
    ReleaseRequest,
    'note' | 'atomic' | 'expiresInMs' | 'allowDowntime' | 'allowSharedVolumes' | 'timeoutMs'
  > &
  Readonly<{ consent: Consent }>;

type CheckOptions = Partial<
  Pick<DeployOptions, 'expiresInMs' | 'allowDowntime' | 'allowSharedVolumes' | 'consent'>
>;

/** `refusals` has a message for each step that the managers would reject, whatever the plan's findings are. */
export type CheckedChange = Pick<ReleaseCheck, 'refusals' | 'warnings'> &
  Readonly<{ findings: readonly Finding[] }>;

const isService = ({ kind }: Step) => kind === 'create' || kind === 'update';

/** Has the managers check a deployment, and computes its plan. Changes nothing. */
export async function checkChange(
  engine: Engine,
  change: StackChange,
  options: CheckOptions = {},
): Promise<CheckedChange> {
  const keepsData = options.consent?.['keep-data'];
  // An older leader would ignore the field, and start the services without their data.
  if (keepsData && !(await clusterFeatures(engine)).has('data-carries'))
    throw unsupportedFlag('--keep-data');
  const { refusals, warnings = [], facts } = await managersCheck(engine, change, options);
  return { refusals, warnings, findings: await findingsOf(engine, change, facts, keepsData) };
}

/** Returns the dry run of a deployment with `--keep-data`. */
export function copyTrial(engine: Engine, change: StackChange, options: CheckOptions): CopyTrial {
  return async (allowsDowntime) => {
    if (!(await clusterFeatures(engine)).has('data-carries'))
      return [unsupportedFlag('--keep-data').message];
    const consent = { ...options.consent, 'keep-data': true };
    const allowDowntime = allowsDowntime || options.allowDowntime;
    return (await managersCheck(engine, change, { ...options, consent, allowDowntime })).refusals;
  };
}

/**
 * Throws if a change is destructive, whatever its builds produce. The volumes of an image that is yet to be built are
 * unknown, so they do not count.
 */
export async function refuseBeforeBuild(
  engine: Engine,
  preview: StackChange,
  options: CheckOptions & Pick<DeployOptions, 'reporting'>,
): Promise<void> {
  const { stack, builds, plan } = preview;
  const isBuilt = (service: string) => builds.some((one) => `${stack}_${one.service}` === service);
  const findings = (await checkChange(engine, preview, options)).findings.filter(
    (one) =>
      (one.code !== 'data-replaced' && one.code !== 'data-deleted') ||
      !(isBuilt(one.service) && isAnonymousVolumeName(one.to.name)),
  );
  if (ofClass(findings, 'destructive').length > 0)
    await reviewPlan(
      engine,
      { stack, files: plan.files, findings, isBrief: !options.reporting.isVerbose },
      {},
      copyTrial(engine, preview, options),
    );
}

async function managersCheck(
  engine: Engine,
  change: StackChange,
  { expiresInMs, allowDowntime, allowSharedVolumes, consent }: CheckOptions,
): Promise<Pick<ReleaseCheck, 'refusals'> & Partial<ReleaseCheck>> {
  const { stack, steps, needs, services, hasReleases, foreignVolumes } = change;
  const ordered = [
    ...steps.filter((step) => !isService(step)),
    ...inDependencyOrder(steps.filter(isService), needs),
  ];
  const refused = await checkSteps(engine, ordered);
  const refusals = refused.map(({ step, message }) =>
    printable(
      `cannot ${STEP_LABELS[step.kind][0]} ${step.name}: ${withRemedy(step, message)}${pruneAdvice(change, step)}`,
    ),
  );
  const plan = planFields(change, consent);
  const request = { steps, services, expiresInMs, allowSharedVolumes, allowDowntime, plan };
  if (hasReleases && refused.length > 0 && refused.every(({ step }) => pruneAdvice(change, step))) {
    // The same message names what else the suggested command would need.
    const removals = change.leftOver.map(({ Name: name }): Step => ({ kind: 'remove', name }));
    const pruned = await checkRelease(engine, stack, {
      ...request,
      steps: [...removals, ...steps],
    });
    refusals.push(...pruned.refusals.map((refusal) => `With --prune: ${refusal}`));
  }
  if (refusals.length > 0 || !hasReleases) return { refusals };
  if (foreignVolumes.length > 0 && (expiresInMs ?? (await releasesOf(engine, stack))[0]?.ExpiresAt))
    return { refusals: foreignVolumes.map((volume) => foreignVolumeText(stack, volume)) };
  const check = checkRelease(engine, stack, request);
  return requiringSupport({ 'allow-shared-volumes': allowSharedVolumes }, check);
}

/** Returns undefined unless the managers check plans. */
function planFields(
  { ownVolumes, plan }: StackChange,
  consent: Consent = {},
  findings: readonly Finding[] = [],
): PlanFields | undefined {
  const allowDestructive = consent['allow-destructive'] ?? false;
  const kept = { keepData: consent['keep-data'], findings };
  return ownVolumes && { ownVolumes, allowDestructive, envFiles: plan.envFiles, ...kept };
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
  const { kind, name } = missingFile(message) ?? {};
  return kind ? `${message}: create it with "shoal ${kind} create ${name} FILE"` : message;
}

/**
 * Has the managers check all steps, shows the plan, and creates the objects that the services need. Then records a release and follows
 * it. Finally removes outdated secrets and configs, unless the deployment has failed or is detached.
 */
export async function deploy(
  engine: Engine,
  change: StackChange,
  options: DeployOptions,
): Promise<void> {
  const { stack, steps, plan, outdated, storage } = change;
  checkReleaseOptions(change, options);
  const { refusals, findings } = await checkChange(engine, change, options);
  const { reporting } = options;
  const { isVerbose, advice } = reporting;
  const shown = findings.filter((one) => !isStanding(one) || advice.isDue(findingText(one)));
  const review = { stack, files: plan.files, findings: shown, isBrief: !isVerbose };
  if (refusals.length > 0) throw refusalError(engine, review, options.consent, refusals);
  await reviewPlan(engine, review, options.consent, copyTrial(engine, change, options));
  // The summary describes what a volume starts with unless it gets carried data.
  const filled = filledVolumes(findings);
  const summary = storage.summary.filter(({ volume = '' }) => !filled.includes(volume));
  for (const { text, isDeployed } of steps.length > 0 ? summary : []) {
    if (isVerbose) printLine(text);
    else if (!isDeployed) printLine(withoutGeneratedVolumes(text));
  }
  for (const step of steps.filter((each) => !changesService(each)))
    await run(engine, step, options.signal, isVerbose || !hasGeneratedName(step));
  for (const { kind, objects, current } of outdated) {
    if (kind === 'secret' && current !== undefined)
      await replaceVolumeSecrets(engine, new Set(objects.map(({ ID }) => ID)), current);
  }
  await uploadBlobs(engine, storage.shipments);
  for (const { volume, nodeId } of storage.adoptions.filter((one) => !filled.includes(one.volume)))
    await repeat(() => changeLocation(engine, volume, { Action: 'restored', Node: nodeId }));
  if (!change.hasReleaseConversions) await convertVolumes(engine, change.conversions);

  const withFileChecks = await startFileChecks(engine, plan.transition, options);
  const release = await recordRelease(engine, change, findings, options);
  const ended = release && (await withFileChecks(followRelease(engine, release, options)));
  const [[newest] = []] =
    ended === undefined
      ? await Promise.all([
          change.hasReleases ? releasesOf(engine, stack) : [],
          changeServices(engine, change, options),
        ])
      : [];
  for (const { kind, objects } of options.detach ? [] : outdated)
    await removeUnused(engine, kind, objects);
  if (ended !== undefined) await printRelease(engine, ended, reporting);
  else if (!options.detach) await printReadyStack(engine, stack, newest, reporting);
}

/** Rejects the options that the release would be refused for, before anything is created. */
function checkReleaseOptions(
  { stack, hasReleases, isNew, newest }: StackChange,
  { atomic, expiresInMs, note }: DeployOptions,
): void {
  if (!hasReleases) {
    if (atomic || expiresInMs) throw withoutReleases(atomic ? '--atomic' : '--expires');
    if (note) warn('the note is not recorded, because not all managers support stack releases');
  } else if (expiresInMs && !isNew && !newest?.ExpiresAt) {
    throw new Error(`stack ${stack} is permanent, so it cannot expire: use another name`);
  }
}

/** Returns undefined if the cluster has no releases, or if the stack already matches its newest release. */
async function recordRelease(
  engine: Engine,
  change: StackChange,
  findings: readonly Finding[],
  {
    signal,
    timeoutMs,
    note,
    atomic,
    expiresInMs,
    allowDowntime,
    allowSharedVolumes,
    consent,
  }: DeployOptions,
): Promise<ReleaseJson | undefined> {
  const { stack, hasReleases, newest, steps, services, needs, source } = change;
  if (!hasReleases || (services.length === 0 && !steps.some(changesService))) return undefined;
  signal.throwIfAborted();
  const { Release, Warnings } = await startDeployment(engine, stack, newest?.Number ?? 0, {
    ...{ steps, services, needs, source, note, atomic, expiresInMs, allowDowntime, timeoutMs },
    allowSharedVolumes,
    conversions: change.hasReleaseConversions ? change.conversions : [],
    plan: planFields(change, consent, findings),
    loginFor: (image) => engine.loginFor(image),
  });
  for (const warning of Warnings) warn(warning);
  const { ExpiresAt } =
    Release ?? (expiresInMs === undefined ? newest : (await releasesOf(engine, stack))[0]) ?? {};
  const when = ExpiresAt && expiryText(ExpiresAt, Date.now());
  if (when && expiresInMs) printLine(`Stack ${stack} expires ${when}`);
  else if (when) warn(`stack ${stack} expires ${when}: to keep it, deploy with --expires never`);
  return Release;
}

/**
 * Changes each service after its dependencies, and then waits until all are ready. This is how a deployment without a
 * release runs, and it stops when the client does.
 */
async function changeServices(
  engine: Engine,
  { steps, needs, services }: StackChange,
  { detach, withinMs, signal }: DeployOptions,
): Promise<void> {
  const updated = new Set(steps.filter(({ kind }) => kind === 'update').map(({ name }) => name));
  const optional = optionalServices(needs);
  const watch = { withinMs, signal, updated, optional };
  for (const step of steps.filter(({ kind }) => kind === 'remove')) await run(engine, step, signal);
  let waiting = steps.filter(isService);
  while (waiting.length > 0) {
    const ready = await firstReady(engine, unblocked(waiting, needs), needs, watch);
    for (const step of ready) await run(engine, step, signal);
    waiting = waiting.filter((step) => !ready.includes(step));
  }
  if (detach) return;
  const states = await watchServices(engine, services, watch, (all) => isSettled(all, optional));
  for (const warning of unreadyWarnings(states)) warn(warning);
}

async function run(engine: Engine, step: Step, signal: AbortSignal, isShown = true): Promise<void> {
  signal.throwIfAborted();
  if (isShown) printLine(`${STEP_LABELS[step.kind][1]} ${step.name}`);
  try {
    const apply = () => applyStep(engine, step, false);
    const response = await (changesService(step) ? apply() : createOnce(apply));
    // Print only the warnings about images and routes. Warnings about the Compose file were printed before the deployment.
    for (const warning of response?.Warnings ?? [])
      if (isLegacyClusterWarning(warning)) warn(warning);
  } catch (error) {
    throw new Error(`cannot ${STEP_LABELS[step.kind][0]} ${step.name}: ${messageOf(error)}`, {
      cause: error,
    });
  }
}

/** Waits until the dependencies of at least one step are satisfied, and returns all such steps. */
async function firstReady(
  engine: Engine,
  steps: readonly Step[],
  needs: readonly Need[],
  watch: WatchOptions,
): Promise<readonly Step[]> {
  const free = satisfied(steps, needs, new Map());
  if (free.length > 0) return free;
  const isOver = (states: ServiceStates) => satisfied(steps, needs, states).length > 0;
  const states = await watchServices(engine, dependenciesOf(steps, needs), watch, isOver);
  return satisfied(steps, needs, states);
}
