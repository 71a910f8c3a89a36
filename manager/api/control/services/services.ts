import { ShoalError } from '../../../../shared/errors.ts';
import {
  type Service,
  ServiceSpec,
  type Task,
  TaskState,
  type UpdateStatus,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../../shared/ids.ts';
import { followsLoad } from '../../../../shared/model/autoscale/labels.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { routesOf } from '../../../../shared/model/http/routes.ts';
import { routesOfSpec } from '../../../../shared/model/http/service-routes.ts';
import { cronOf, hasSameSchedule } from '../../../../shared/model/jobs/cron-labels.ts';
import { cronProgressOf, isBlocked, withNextRun } from '../../../../shared/model/jobs/cron-runs.ts';
import { isJob } from '../../../../shared/model/jobs/jobs.ts';
import { checkLogPatterns } from '../../../../shared/model/logging/log-patterns.ts';
import { isForcedUpdate } from '../../../../shared/model/service/force-update.ts';
import { isDeployedByShoal } from '../../../../shared/model/service/lifecycle.ts';
import {
  explicitReplicas,
  replicasOf,
  withReplicas,
} from '../../../../shared/model/service/replicas.ts';
import { canaryRulesOf } from '../../../../shared/model/service/rollout-labels.ts';
import { isTerminal } from '../../../../shared/model/service/task-state.ts';
import { isScratchTarget, storageOf } from '../../../../shared/model/volume/classify.ts';
import { isAnonymousVolumeName } from '../../../../shared/model/volume/derived-volumes.ts';
import {
  asKeptMount,
  keepingMounts,
  taskSpecOf,
} from '../../../../shared/model/volume/kept-mounts.ts';
import { messageFields } from '../../../../shared/reasons/write.ts';
import {
  invalid,
  notFound,
  outOfSequence,
  precondition,
  unimplemented,
} from '../../../model/errors.ts';
import { find } from '../../../model/find.ts';
import { pendingCanaryOf } from '../../../model/services/canary.ts';
import { rollbackSpec } from '../../../model/services/earlier-spec.ts';
import { progressAfter, progressAfterUpdate } from '../../../model/services/pre-start.ts';
import { replicaTasks } from '../../../model/services/replica-tasks.ts';
import { restartsOnNode } from '../../../model/services/restart-request.ts';
import { replacesTasks } from '../../../model/services/spec-change.ts';
import { checkFeature, checkVersionGates } from '../../../model/version-gates.ts';
import { hasDatabaseFiles } from '../../../safety/database-servers.ts';
import { permittedSpec, type SpecChange } from '../../../safety/start.ts';
import { unrestoredMount } from '../../../safety/unrestored.ts';
import {
  isPausedByFailure,
  withFailedVersion,
  workingVersionOf,
} from '../../../safety/working-version.ts';
import { createAction, removeAction } from '../../../store/tables.ts';
import { nameConflict } from '../../../store/transaction.ts';
import type { ReadView } from '../../../store/types.ts';
import type { ControlDeps } from '../deps.ts';
import { checkCertificateSecrets } from '../ingress/certificates.ts';
import { checkRoutes, type InScope, scopedHostsOf } from '../ingress/routes.ts';
import { checkServiceSpec, completeServiceSpec } from '../validation/service-spec.ts';
import { checkRollbackMounts, resolveVolumeMounts } from '../volumes/volume-mounts.ts';
import { checkExecLimits } from './exec-limits.ts';
import { withKeptAddresses } from './kept-addresses.ts';
import { checkProtectedPorts } from './protected-ports.ts';
import { checkPortConflicts, resolveReferences } from './references.ts';
import { inheritedLogin, isFallbackLogin, isLoginFor } from './registry-login.ts';
import { type Counted, countedSpec } from './scaled-replicas.ts';
import { withTrialTask } from './trial-task.ts';
import { checkUpdateCapacity } from './update-capacity.ts';

/** The fields of `UpdateRequest` other than the new spec. */
export type ServiceUpdateOptions = Readonly<{
  version: number;
  rollback: boolean;
  /** The spec that a rollback applies instead of the previous one. */
  rollbackTo?: ServiceSpec;
  /** Source of the registry credentials if the new spec has none: `spec` (the default) or `previous-spec`. */
  registryAuthFrom: string;
  /** If true, a spec without `autoscale` removes the stored setting. Otherwise the stored setting is kept. */
  removeAutoscale: boolean;
  /** If true, the stored registry credentials are dropped when the service's image changes to another repository. */
  confinesLogin?: boolean;
  /** If true, a failed update is tried again even if only the replica count changes, and a port can lose its host address. */
  isDeployment?: boolean;
  /** If true, a forced update restarts the tasks that can keep their containers. */
  keepsContainers?: boolean | undefined;
  inScope?: InScope;
}>;

/**
 * Reports whether the spec publishes a fixed port, which must be checked against all other services under an exclusive
 * lock. Unlike name and version conflicts, port conflicts are not detected when the transaction is applied.
 */
export function claimsPorts(spec: ServiceSpec | undefined): boolean {
  return spec?.endpoint?.ports.some(({ publishedPort }) => publishedPort !== 0) ?? false;
}

/** Reports whether the spec has a fixed port, an HTTP route or the files of a database, which all need the exclusive lock. */
export function needsExclusiveLock(spec: ServiceSpec | undefined): boolean {
  return claimsPorts(spec) || routesOf(spec?.labels ?? {}).length > 0 || hasDatabaseFiles(spec);
}

/** Creates a service. If a rollback brings back a removed service, its `pre_start` steps do not run. */
export async function createService(
  { store, writer, random, clock, roots, isDeploymentCheck }: ControlDeps,
  given: ServiceSpec,
  signal?: AbortSignal,
  inScope?: InScope,
  options: Pick<ServiceUpdateOptions, 'rollback' | 'isDeployment'> = { rollback: false },
): Promise<string> {
  const { rollback } = options;
  const id = newId(random);
  // Docker generates a random name if none is given. Shoal derives the name from the id.
  const named = given.name === '' ? { ...given, name: `service-${id.slice(-8)}` } : given;
  const validated = validateService({ store, roots, clock }, named, id, inScope);
  if (!rollback) checkProtectedPorts(store, validated);
  const { spec, declaredReplicas } = countedSpec(validated, undefined, true);
  if (store.byName('service', spec.name) !== undefined) {
    throw new ShoalError('already-exists', nameConflict('service', spec.name));
  }
  const hasSchedule = cronOf(spec) !== undefined;
  const nowMs = clock.now();
  const service: Service = {
    id,
    meta: undefined,
    spec: permittedSpec(store, {
      before: undefined,
      after: spec,
      cause: causeOf(options.isDeployment || isDeploymentCheck),
    }),
    specVersion: 1,
    allocationError: '',
    rebalanced: [],
    declaredReplicas,
    // A scheduled job does not run on creation, only at its scheduled times.
    lastExecutionAtMs: isJob(spec) && !hasSchedule ? nowMs : undefined,
    cron: hasSchedule ? { followedUntilMs: nowMs, openRuns: [] } : undefined,
    ...automaticOrderOf(spec),
    ...scopedHostsOf(spec, undefined, inScope),
    automaticRebalancing: true,
    ...(spec.preStart &&
      !rollback && { preStart: progressAfter(0), updateStatus: startedUpdate(false, nowMs) }),
  };
  const required = checkVersionGates(store, 'service', spec);
  await writer.write([...required, createAction('service', service)], signal);
  return id;
}

export async function updateService(
  { store, writer, clock, roots, isDeploymentCheck }: ControlDeps,
  reference: string,
  given: ServiceSpec | undefined,
  options: ServiceUpdateOptions,
  signal?: AbortSignal,
): Promise<string> {
  const stored = find(store, 'service', reference);
  if (stored.meta?.version !== options.version) throw outOfSequence();
  const wanted = options.rollback ? (options.rollbackTo ?? rollbackSpec(store, stored)) : given;
  if (wanted === undefined) {
    throw options.rollback
      ? precondition(`service ${reference} does not have a previous spec`)
      : invalid('the new service spec is missing');
  }
  const bound =
    options.isDeployment || isDeploymentCheck
      ? wanted
      : withKeptAddresses(wanted, stored.spec, options.rollback);
  const kept = withAutoscale(withRegistryAuth(bound, stored, options), stored, options);
  const validated = validateService({ store, roots, clock }, kept, stored.id, options.inScope);
  checkUnchangeable(stored.spec, validated);
  if (options.rollback) checkRollbackMounts(wanted, validated);
  else checkProtectedPorts(store, validated, stored.spec);
  // Check the spec as the client sent it, because applying the defaults sets a missing replica count to 1.
  const hasExplicitCount = !options.rollback && explicitReplicas(wanted) !== undefined;
  const counted = countedSpec(validated, stored, hasExplicitCount);
  const staysPaused =
    !options.rollback && !options.isDeployment && isScaledAfterFailure(stored, counted.spec);
  const changed = updatedService(
    {
      ...(isPausedByFailure(stored) && !stored.preStart ? withFailedVersion(stored) : stored),
      ...(!options.rollback && withoutRetriedRuns(store, stored, counted.spec)),
      ...automaticOrderOf(counted.spec, stored.spec),
      ...scopedHostsOf(counted.spec, stored, options.inScope),
      ...keptMountsAfter(stored, counted.spec),
    },
    counted,
    options.rollback,
    clock.now(),
    { needsTarget: needsRollbackTarget(store, stored), staysPaused },
  );
  if (options.keepsContainers) checkFeature(store, 'restart-in-place');
  const isRestart =
    options.keepsContainers &&
    restartsOnNode(store, changed) &&
    stored.spec !== undefined &&
    isForcedUpdate(stored.spec, counted.spec);
  const updated =
    changed.specVersion === stored.specVersion
      ? changed
      : isRestart
        ? { ...changed, restartSpecVersion: changed.specVersion }
        : {
            ...changed,
            // The tasks are replaced now. A service without this marker keeps its tasks in place.
            automaticRebalancing: true,
            ...(options.keepsContainers === false &&
              restartsOnNode(store, changed) && { recreateSpecVersion: changed.specVersion }),
            workingVersion: workingVersionOf(store, stored, clock.now()),
          };
  // Jobs have no rolling updates.
  if (updated.specVersion !== stored.specVersion && !isJob(validated) && !isRestart) {
    checkUpdateCapacity(store, stored, counted.spec, options.rollback);
  }
  const required = checkVersionGates(store, 'service', counted.spec, stored.spec);
  const cause = causeOf(options.isDeployment || isDeploymentCheck);
  await writer.write([...required, ...withTrialTask(store, stored, updated, cause)], signal);
  return stored.id;
}

/**
 * Closes the runs of a scheduled job that only wait for a retry, if the change forces a new run. Without a limit in its
 * restart policy, a failing run would otherwise block every manual one.
 */
function withoutRetriedRuns(
  store: ReadView,
  stored: Service,
  spec: ServiceSpec,
): Pick<Service, 'cron'> | undefined {
  const { cron, spec: before } = stored;
  if (!cron || !before || !isForcedUpdate(before, spec) || !isBlocked(stored)) return undefined;
  const runs = Map.groupBy(replicaTasks(store, stored.id), (task) => task.jobIteration ?? 0);
  const isActive = ({ desiredState, status }: Task) =>
    desiredState === TaskState.RUNNING && !isTerminal(status?.state ?? TaskState.NEW);
  const isRetried = (tasks: readonly Task[] = []) =>
    tasks.some(({ desiredState }) => desiredState === TaskState.READY) && !tasks.some(isActive);
  return { cron: { ...cron, openRuns: cron.openRuns.filter((run) => !isRetried(runs.get(run))) } };
}

function causeOf(isOfRelease: boolean | undefined): SpecChange['cause'] {
  return isOfRelease ? 'release' : 'request';
}

/** Removes the service object. The orchestrator then stops the tasks, because their service no longer exists. */
export async function removeService(
  { store, writer }: ControlDeps,
  reference: string,
  signal?: AbortSignal,
): Promise<void> {
  const { id } = find(store, 'service', reference);
  await writer.write([removeAction('service', id)], signal).catch((error: unknown) => {
    throw error instanceof ShoalError && error.code === 'not-found'
      ? notFound('service', reference)
      : error;
  });
}

/** `docker stack deploy` removes the names that a deployment of Shoal has given to anonymous volumes. The slots keep those volumes. */
function keptMountsAfter(stored: Service, next: ServiceSpec): Pick<Service, 'keptMounts'> {
  if (!isDeployedByShoal(stored.spec?.labels ?? {}) || isDeployedByShoal(next.labels)) return {};
  const named = (taskSpecOf(stored)?.container?.mounts ?? []).filter(
    (mount) =>
      isAnonymousVolumeName(mount.source) &&
      storageOf(mount).kind === 'volume' &&
      !isScratchTarget(mount.target),
  );
  return { keptMounts: keepingMounts(stored, named.map(asKeptMount)).keptMounts };
}

/** Marks a service that gets its first HTTP route. A service that already has a route keeps its default order. */
function automaticOrderOf(
  spec: ServiceSpec,
  before?: ServiceSpec,
): Pick<Service, 'automaticOrder'> {
  if (routesOfSpec(spec).length === 0 || routesOfSpec(before).length > 0) return {};
  return { automaticOrder: true };
}

/** Returns the spec to store, after applying defaults, validating it and resolving its references. */
function validateService(
  deps: Pick<ControlDeps, 'store' | 'roots' | 'clock'>,
  given: ServiceSpec,
  ownId: string,
  inScope: InScope,
): ServiceSpec {
  const view = deps.store;
  const spec = completeServiceSpec(given);
  checkServiceSpec(spec);
  const stored = view.get('service', ownId);
  const [options, ...storedOptions] = [spec, stored?.spec, stored?.previousSpec].map(
    (each) => each?.task?.logDriver?.options,
  );
  checkLogPatterns('TaskSpec', options, ...storedOptions);
  const resolved = resolveVolumeMounts(view, resolveReferences(view, spec), stored);
  const unrestored = unrestoredMount(view, resolved, stored);
  if (unrestored !== undefined) throw precondition(unrestored);
  checkExecLimits(view, resolved, stored?.spec);
  checkPortConflicts(view, resolved, ownId, inScope);
  checkRoutes(view, resolved, stored, inScope);
  checkCertificateSecrets(deps, resolved, stored);
  return resolved;
}

function checkUnchangeable(stored: ServiceSpec | undefined, spec: ServiceSpec): void {
  if (stored === undefined) return;
  if (spec.name !== stored.name) throw unimplemented('renaming services is not supported');
  if (spec.mode?.$case !== stored.mode?.$case)
    throw unimplemented('service mode change is not allowed');
}

/** Carries over the stored registry credentials. They are redacted in responses, so a client cannot send them back. */
function withRegistryAuth(
  spec: ServiceSpec,
  stored: Service,
  { registryAuthFrom, rollback, confinesLogin = false }: ServiceUpdateOptions,
): ServiceSpec {
  const { task } = spec;
  if (task?.container === undefined) return spec;
  const { registryAuth: given, image } = task.container;
  if (given !== '' && !isFallbackLogin(given)) return spec;
  const sources = { '': stored.spec, spec: stored.spec, 'previous-spec': stored.previousSpec };
  if (!Object.hasOwn(sources, registryAuthFrom)) {
    throw invalid(
      `registryAuthFrom ${JSON.stringify(registryAuthFrom)} is unknown: expected spec or previous-spec`,
    );
  }
  const source = sources[registryAuthFrom as keyof typeof sources];
  if (source === undefined && !rollback) {
    throw precondition(`service ${stored.id} does not have a previous spec`);
  }
  const registryAuth = inheritedLogin(source?.task?.container, image, confinesLogin);
  if (registryAuth === '' || (given !== '' && !isLoginFor(registryAuth, image))) return spec;
  return { ...spec, task: { ...task, container: { ...task.container, registryAuth } } };
}

/** Keeps the stored `autoscale` field if the spec omits it, because clients that do not support the field drop it. */
function withAutoscale(
  spec: ServiceSpec,
  stored: Service,
  { rollback, removeAutoscale }: ServiceUpdateOptions,
): ServiceSpec {
  const autoscale = stored.spec?.autoscale;
  if (autoscale === undefined || spec.autoscale !== undefined) return spec;
  return rollback || removeAutoscale ? spec : { ...spec, autoscale };
}

/**
 * Returns the service with its new spec. Allocated ports and addresses are kept, and the allocator changes them if
 * necessary.
 */
function updatedService(
  stored: Service,
  { spec, declaredReplicas }: Counted,
  rollback: boolean,
  nowMs: number,
  { needsTarget, staysPaused }: Readonly<{ needsTarget: boolean; staysPaused: boolean }>,
): Service {
  const before = stored.spec ?? ServiceSpec.fromPartial({});
  // As in Docker, every update reruns a job, even if the spec is unchanged. Jobs have no rolling updates.
  if (cronOf(spec) !== undefined) return updatedCron(stored, spec, rollback, nowMs);
  const job = isJob(spec);
  const preStart = rollback ? undefined : progressAfterUpdate(stored, spec);
  const replaces = job || replacesTasks(before, spec) || preStart !== stored.preStart;
  const { heldBy } = stored.updateStatus ?? {};
  const isHeld = staysPaused || heldBy !== undefined || preStart !== undefined;
  if ((isHeld || isInCanaryRollout(stored)) && !replaces) {
    // Scaling or redeploying the same file does not affect an update that is paused, or waits for its steps or its promotion.
    const previousSpec = stored.previousSpec && withCountOf(stored.previousSpec, spec);
    return { ...stored, spec, declaredReplicas, previousSpec };
  }
  // A canary version that was never promoted does not become the rollback target.
  const isCanary = heldBy === 'canary' || pendingCanaryOf(stored) !== undefined;
  const wasTried = isCanary && !rollback && stored.previousSpec !== undefined;
  const keepsTarget = wasTried || (needsTarget && sameValue(before, spec));
  // A spec whose steps have not succeeded never becomes the rollback target, because a rollback runs no steps.
  const lastRunnable = rollback ? undefined : stored.previousSpec;
  return {
    ...stored,
    spec,
    declaredReplicas,
    preStart,
    previousSpec:
      stored.preStart !== undefined
        ? lastRunnable
        : keepsTarget
          ? (stored.previousSpec ?? before)
          : before,
    specVersion: replaces ? stored.specVersion + 1 : stored.specVersion,
    updateStatus: replaces && !job ? startedUpdate(rollback, nowMs) : undefined,
    lastExecutionAtMs: job ? nowMs : undefined,
    cron: undefined,
  };
}

/**
 * Reports whether a change scales a service whose update has failed. Continuing that update would give the added slots
 * the failed version. As in Swarm, scaling to zero and back tries the update again, unless the service is autoscaled.
 */
function isScaledAfterFailure(stored: Service, spec: ServiceSpec): boolean {
  const [from, to] = [replicasOf(stored.spec), replicasOf(spec)];
  if (stored.workingVersion === undefined || !isPausedByFailure(stored)) return false;
  return from !== to && (to !== 0 || followsLoad(spec));
}

/**
 * Reports whether an update that changes nothing must keep the previous spec. Otherwise, as in Docker, the previous spec
 * becomes equal to the current one, which is how automatic updaters detect that nothing changed. An unfinished update can
 * still need its rollback, and every deployment resubmits its jobs to run them again.
 */
function needsRollbackTarget(store: ReadView, { id, spec, updateStatus }: Service): boolean {
  if (spec !== undefined && isJob(spec)) return true;
  const isOpen = updateStatus !== undefined && !updateStatus.state.endsWith('completed');
  return isOpen && store.taskCounts(id, undefined).wanted > 0;
}

/**
 * Reports whether a service with canary rules is in an update or a rollback. Clearing its status would lose the rollback
 * target, and would treat the updated tasks as a new canary.
 */
function isInCanaryRollout({ spec, updateStatus }: Service): boolean {
  const isOpen = updateStatus !== undefined && !updateStatus.state.endsWith('completed');
  return isOpen && canaryRulesOf(spec?.labels ?? {}) !== undefined;
}

function withCountOf(spec: ServiceSpec, other: ServiceSpec): ServiceSpec {
  const replicas = replicasOf(other);
  return replicas === undefined ? spec : withReplicas(spec, replicas);
}

/**
 * Updates a scheduled job. The new spec applies to the next run, and only a forced update (`docker service update
 * --force`) starts a run immediately. A changed schedule takes effect from now, without catching up on earlier times.
 */
function updatedCron(
  stored: Service,
  spec: ServiceSpec,
  rollback: boolean,
  nowMs: number,
): Service {
  const before = stored.spec ?? ServiceSpec.fromPartial({});
  const { followedUntilMs, openRuns } = cronProgressOf(stored);
  const isSame = hasSameSchedule(before, spec);
  const updated = {
    ...stored,
    spec,
    previousSpec: sameValue(before, spec) ? (stored.previousSpec ?? before) : before,
    cron: { followedUntilMs: isSame ? followedUntilMs : nowMs, openRuns },
  };
  const isForced = !rollback && isForcedUpdate(before, spec);
  if (!isForced) return updated;
  if (isBlocked(updated)) {
    throw precondition(
      `the previous run of ${spec.name} has not finished: wait for it, or set cron.concurrency to replace or allow`,
    );
  }
  return withNextRun(updated, updated.cron.followedUntilMs, nowMs);
}

function startedUpdate(rollback: boolean, nowMs: number): UpdateStatus {
  return {
    state: rollback ? 'rollback_started' : 'updating',
    startedAtMs: nowMs,
    completedAtMs: 0,
    ...messageFields({ code: rollback ? 'rollback-requested' : 'update-running' }),
  };
}
