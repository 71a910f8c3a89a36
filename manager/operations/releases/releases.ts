import type { Caller } from '../../../shared/access/caller.ts';
import type { ReleaseState } from '../../../shared/docker/api/release.ts';
import { isShoalError, ShoalError } from '../../../shared/errors.ts';
import type { Release, ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  type CancelReleaseRequest,
  type CancelReleaseResponse,
  type CheckDeploymentRequest,
  type CheckDeploymentResponse,
  type CreateReleaseRequest,
  type CreateReleaseResponse,
  type DeleteStackDataRequest,
  type Deployment,
  type GetStackValuesRequest,
  type ListReleasesRequest,
  type ListReleasesResponse,
  type ListStackDataRequest,
  type PruneReleasesRequest,
  type ReleaseStatus,
  type RemoveReleasesRequest,
  type RemoveReleasesResponse,
  Rollback,
  type StackData,
  type StackValuesResponse,
  type UpdateStackValuesRequest,
} from '../../../shared/gen/shoal/v1/releases.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { preStartSteps, stepTimeoutMs } from '../../../shared/model/service/pre-start.ts';
import type { Facts } from '../../../shared/project/plan/facts.ts';
import { refusalText as destructiveText, findingText } from '../../../shared/project/plan/text.ts';
import { MAX_EXPIRY_MS, noteProblem } from '../../../shared/project/steps/release-limits.ts';
import type { NodeReport } from '../../../shared/volumes/node-report.ts';
import type { AuditTrail } from '../../api/audit/audit-log.ts';
import type { Control } from '../../api/control/control.ts';
import type { ControlDeps } from '../../api/control/deps.ts';
import { checkPermission, subjectOf } from '../../api/control/permissions/method-permissions.ts';
import type { NodeListeners } from '../../api/control/permissions/rules.ts';
import { invalid, precondition } from '../../model/errors.ts';
import { gitReleaseOf, unfollowActions } from '../../model/services/git-sources.ts';
import { isRunning, kindOf, stateOf } from '../../model/services/releases.ts';
import { valuesRevision } from '../../model/services/stack-values.ts';
import { identityRecord } from '../../model/volumes/locations/identity.ts';
import { locationActions } from '../../model/volumes/locations/records.ts';
import { createAction, updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { splitActions } from '../../store/writer.ts';
import { requestedCarries } from './carries.ts';
import { carryRefusals } from './carry-client.ts';
import {
  type Actor,
  applyChange,
  authorOf,
  canChange,
  type Draft,
  draftOf,
  subjectOfSpec,
} from './changes.ts';
import { checkDeployment } from './check.ts';
import { checkSource, storeSource } from './compose-files.ts';
import { deletedCopies } from './deleted-copies.ts';
import { planDeployment } from './deployment.ts';
import { beforeOutsideChanges } from './earlier-specs.ts';
import { reportActions } from './effects.ts';
import { protectsGroups } from './group-renames.ts';
import {
  declaredSpec,
  historyOf,
  isEquivalent,
  isUpdating,
  servicesOf,
  specOf,
  specsOf,
} from './history.ts';
import { checkRefusals, type Entry, keptEntry, type Plan, refusalText } from './plan.ts';
import {
  destructiveFindings,
  factsFor,
  factsOfDeployment,
  readableEntries,
  sourcesInQuestion,
} from './plan-facts.ts';
import { checkPreconditions } from './preconditions.ts';
import { Recorder } from './record.ts';
import {
  forgetActions,
  isInUse,
  type RemovedVolume,
  removedVolumes,
  removedVolumeWarnings,
} from './removed-volumes.ts';
import { collect, historyRemoval } from './retention.ts';
import { retiredRefusals, retiredReturns, withoutRetiredData } from './retirement.ts';
import { planRollback, type RollbackRequest } from './rollback.ts';
import {
  type FoundSources,
  lookUpSources,
  type SourceDeps,
  type StorageStates,
  storageStates,
} from './sources.ts';
import { dataDeletion, disowned, stackDataOf, surveyNodes } from './stack-data.ts';
import { stackVolumes } from './stack-volumes.ts';
import { statusOf } from './status.ts';
import { isConverted, plannedConversions } from './transfers.ts';
import { readValues, updateValues, valuesAfterRemoval, valuesFate } from './values.ts';
import { withVerdict } from './verdict.ts';

export type ReleasesDeps = Pick<ControlDeps, 'store' | 'consensus' | 'clock'> &
  Pick<SourceDeps, 'getFromNode'> &
  Readonly<{
    control: Pick<Control, 'exclusively'>;
    audit: AuditTrail;
    /** Reads the listening ports of this manager's node. */
    readListeners?: () => Promise<NodeListeners>;
  }>;

/** Implements the calls on releases for one caller. The calls only record releases, and `runner.ts` executes them. */
export class Releases {
  readonly #deps: ReleasesDeps;
  readonly #caller: Caller;

  constructor(deps: ReleasesDeps, caller: Caller) {
    this.#deps = deps;
    this.#caller = caller;
  }

  async list(request: ListReleasesRequest, signal?: AbortSignal): Promise<ListReleasesResponse> {
    const { store, consensus } = this.#deps;
    const { stack, number, withSpecs, withSource } = request;
    await consensus.readBarrier(signal);
    const releases = historyOf(store, stack).flatMap((release, index) => {
      if (number !== 0 && release.number !== number) return [];
      return (
        statusOf(store, this.#caller, release, { isNewest: index === 0, withSpecs, withSource }) ??
        []
      );
    });
    return { releases };
  }

  async create(
    request: CreateReleaseRequest,
    signal?: AbortSignal,
  ): Promise<CreateReleaseResponse> {
    const { store, control, consensus, audit, readListeners } = this.#deps;
    const { stack, plan } = request;
    checkRequest(request);
    await consensus.readBarrier(signal);
    const caller = this.#caller;
    const rollback = plan?.$case === 'rollback' ? plan.value : undefined;
    if (rollback) readableHistory(store, caller, stack);
    const found = rollback ? await lookUpSources(this.#deps, stack, signal) : new Map();
    if (rollback?.dryRun)
      return this.#dryRun(
        request,
        { ...rollback, found, keepData: request.keepData, protectsGroups: protectsGroups(request) },
        signal,
      );
    const specs =
      plan?.$case === 'deployment'
        ? plan.value.changes.map(({ spec }) => spec)
        : store.byKey('releaseSpec', 'stack', stack).map(({ service }) => service);
    const deleted = await deletedCopies(this.#deps, specs, signal);
    const removed =
      rollback || request.keepData ? [] : await removedVolumes(this.#deps, caller, specs, signal);
    await this.#forget(removed, signal);
    const listeners = caller.role === 'operator' ? await readListeners?.() : undefined;
    const action = rollback ? 'rollback' : 'deploy';
    const attempt = (storage?: StorageStates) =>
      control.exclusively(
        (deps) =>
          create(deps, { caller, listeners }, request, { found, deleted, removed, storage }),
        signal,
      );
    const record = async (): Promise<CreateReleaseResponse> => {
      let outcome = await attempt();
      // The nodes are asked without the lock, and only if the release would otherwise be refused.
      if (outcome.inQuestion)
        outcome = await attempt(await storageStates(this.#deps, outcome.inQuestion, signal));
      return { release: outcome.release, refusals: [], facts: undefined };
    };
    return audit.follow(caller, () => ({ action, kind: 'stack', name: stack, id: '' }), record);
  }

  async check(
    request: CheckDeploymentRequest,
    signal?: AbortSignal,
  ): Promise<CheckDeploymentResponse> {
    await this.#deps.consensus.readBarrier(signal);
    return checkDeployment(this.#deps, this.#caller, request, signal);
  }

  /** Ends the release in progress where it is. This requires the permission to change all of its services. */
  async cancel(
    { stack }: CancelReleaseRequest,
    signal?: AbortSignal,
  ): Promise<CancelReleaseResponse> {
    const { store, control, consensus, audit } = this.#deps;
    const caller = this.#caller;
    await consensus.readBarrier(signal);
    const cancel = async ({ writer, clock }: ControlDeps) => {
      const [newest] = readableHistory(store, caller, stack);
      if (newest === undefined || !isRunning(newest))
        throw precondition(`stack ${stack} has no release in progress: see "shoal stack history"`);
      checkOwner(store, caller, newest);
      const ended = { ...withVerdict(store, newest, 'stopped'), finishedAtMs: clock.now() };
      await writer.write(reportActions(ended, 'cancelled', `cancelled by ${caller.name}`));
      const stored = store.get('release', newest.id);
      const options = { isNewest: true, withSpecs: false };
      return { release: stored && statusOf(store, caller, stored, options) };
    };
    return audit.follow(
      caller,
      () => ({ action: 'cancel', kind: 'stack', name: stack, id: '' }),
      () => control.exclusively(cancel, signal),
    );
  }

  /** Removes the releases that a history of `keep` releases would not retain. Requires the same permission as `remove`. */
  async prune(
    { stack, keep }: PruneReleasesRequest,
    signal?: AbortSignal,
  ): Promise<RemoveReleasesResponse> {
    const { store, control, consensus, audit } = this.#deps;
    if (keep < 1) throw invalid('a stack must keep at least one release');
    await consensus.readBarrier(signal);
    const prune = async (deps: ControlDeps) => {
      const [newest] = readableHistory(store, this.#caller, stack);
      if (newest === undefined)
        throw precondition(`stack ${stack} has no releases: see "shoal stack ls"`);
      checkOwner(store, this.#caller, newest);
      if (isRunning(newest))
        throw precondition(
          `stack ${stack} has a release in progress: wait for it, or run "shoal stack cancel ${stack}"`,
        );
      const draft = draftOf(deps);
      await collect(draft, stack, keep);
      const removed = historyOf(store, stack).length - historyOf(draft.store, stack).length;
      if (draft.actions.length > 0) await deps.writer.write(draft.actions);
      return { removed };
    };
    return audit.follow(
      this.#caller,
      () => ({ action: 'prune', kind: 'stack', name: stack, id: '' }),
      () => control.exclusively(prune, signal),
    );
  }

  /** Removes a stack's history. This requires the permission to change all services of its newest release. */
  async remove(
    { stack }: RemoveReleasesRequest,
    signal?: AbortSignal,
  ): Promise<RemoveReleasesResponse> {
    const { store, control, consensus, audit } = this.#deps;
    await consensus.readBarrier(signal);
    if (historyOf(store, stack).length === 0) return { removed: 0 };
    const remove = async ({ writer }: ControlDeps) => {
      const history = historyOf(store, stack);
      if (history[0]) checkOwner(store, this.#caller, history[0]);
      const external = disowned(store, stack);
      const records = locationActions(external.map((one) => identityRecord(store, one)));
      await writer.write([
        ...historyRemoval(store, stack),
        ...unfollowActions(store, stack),
        ...records,
        ...valuesAfterRemoval(store, stack),
      ]);
      return { removed: history.length };
    };
    return audit.follow(
      this.#caller,
      () => ({ action: 'remove', kind: 'stack', name: stack, id: '' }),
      () => control.exclusively(remove, signal),
    );
  }

  async listData(
    { stack, detail }: ListStackDataRequest,
    signal?: AbortSignal,
  ): Promise<StackData> {
    const { store, consensus } = this.#deps;
    checkStackName(stack);
    if (detail !== 'pending' && detail !== 'names' && detail !== 'sizes')
      throw invalid(`invalid detail ${JSON.stringify(detail)}: expected names, sizes or pending`);
    await consensus.readBarrier(signal);
    if (detail === 'pending') return stackDataOf(store, this.#caller, stack, [], []);
    const reports = await surveyNodes(this.#deps, detail, signal);
    const volumes = stackVolumes(store, this.#caller, stack, reports);
    const values = valuesFate(store, this.#caller, stack, volumes, reports);
    return stackDataOf(store, this.#caller, stack, volumes, reports, values);
  }

  /**
   * Removes a stack's history and services, and records the deletion of its own volumes. This requires the permission to
   * change all of those services. A volume that the caller is not allowed to change is kept.
   */
  async deleteData(
    { stack, fingerprint }: DeleteStackDataRequest,
    signal?: AbortSignal,
  ): Promise<StackData> {
    const { store, control, consensus, audit } = this.#deps;
    const caller = this.#caller;
    checkStackName(stack);
    await consensus.readBarrier(signal);
    const remove = async (deps: ControlDeps, reports: readonly NodeReport[]) => {
      const [newest] = historyOf(store, stack);
      if (newest) checkOwner(store, caller, newest);
      const draft = draftOf(deps);
      await draft.writer.write([...historyRemoval(store, stack), ...unfollowActions(store, stack)]);
      for (const before of servicesOf(store, stack).values())
        await applyChange(
          draft,
          { caller },
          { before, spec: undefined, isRollback: false, isComplete: false },
        );
      const volumes = stackVolumes(store, caller, stack, reports);
      const values = valuesFate(store, caller, stack, volumes, reports);
      const data = stackDataOf(store, caller, stack, volumes, reports, values);
      if (data.fingerprint !== fingerprint)
        throw precondition(
          `the services or the volumes of stack ${stack} have changed since they were listed, so nothing was removed: run the command again`,
        );
      const deletion = [
        ...dataDeletion(store, stack, volumes, reports, deps.clock.now()),
        ...valuesAfterRemoval(store, stack, values),
      ];
      // The services go first. If a later transaction fails, the remaining volumes are kept.
      for (const batch of splitActions([...draft.actions, ...deletion]))
        await deps.writer.write(batch);
      return { ...data, pending: stackDataOf(store, caller, stack, [], []).pending };
    };
    const record = async () => {
      const reports = await surveyNodes(this.#deps, 'names', signal);
      return control.exclusively((deps) => remove(deps, reports), signal);
    };
    const subject = { action: 'remove-with-volumes', kind: 'stack', name: stack, id: '' };
    return audit.follow(caller, () => subject, record);
  }

  async getValues(
    { stack }: GetStackValuesRequest,
    signal?: AbortSignal,
  ): Promise<StackValuesResponse> {
    await this.#deps.consensus.readBarrier(signal);
    return readValues(this.#deps.store, this.#caller, stack);
  }

  async updateValues(
    request: UpdateStackValuesRequest,
    signal?: AbortSignal,
  ): Promise<StackValuesResponse> {
    const { store, control, consensus, audit } = this.#deps;
    const { stack } = request;
    checkStackName(stack);
    await consensus.readBarrier(signal);
    await audit.follow(
      this.#caller,
      () => ({ action: 'change-values', kind: 'stack', name: stack, id: '' }),
      () => control.exclusively((deps) => updateValues(deps, this.#caller, request), signal),
    );
    return { values: undefined, revision: valuesRevision(store, stack), obstacle: '' };
  }

  /** Records that volumes were removed from their nodes, so that new volumes continue neither their records nor their backups. */
  async #forget(removed: readonly RemovedVolume[], signal?: AbortSignal): Promise<void> {
    const { store, control } = this.#deps;
    for (const { volume, records } of removed) {
      await control.exclusively(async ({ writer, clock }) => {
        const isUnchanged = records.every((one) => store.get('location', one.id) === one);
        const actions = forgetActions(store, volume, records, clock.now());
        if (actions.length > 0 && isUnchanged && !isInUse(store, volume))
          await writer.write(actions);
      }, signal);
    }
  }

  async #dryRun(
    request: CreateReleaseRequest,
    rollback: RollbackRequest,
    signal?: AbortSignal,
  ): Promise<CreateReleaseResponse> {
    const { store, control } = this.#deps;
    const {
      release,
      entries,
      refusals: all,
    } = await control.exclusively((deps) => this.#preview(deps, request, rollback), signal);
    const readable = readableEntries(this.#caller, entries);
    const refusals = all
      .filter(({ entry }) => readable.some(({ name }) => name === entry.name))
      .map(({ entry, error }) => refusalText(entry, error.message));
    if (request.allowDestructive === undefined) return { release, refusals, facts: undefined };
    const states = await storageStates(this.#deps, sourcesInQuestion(readable), signal);
    const storage = withoutRetiredData(store, entries, states);
    const earlier = beforeOutsideChanges(store, historyOf(store, request.stack));
    const isOwner = entries.every(({ spec, live }) => canChange(this.#caller, spec ?? live?.spec));
    if (request.keepData) {
      const carried = requestedCarries(store, this.#caller, entries, { storage }, request);
      // Other readers get only their missing permissions, and nothing about the data on the nodes.
      const refused = isOwner
        ? await carryRefusals(this.#deps, carried, storage, signal)
        : carried.refusals.filter(
            ({ entry, error }) =>
              error.code === 'permission-denied' &&
              readable.some(({ name }) => name === entry.name),
          );
      refusals.push(...refused.map(({ entry, error }) => refusalText(entry, error.message)));
    }
    return {
      release,
      refusals,
      facts: factsFor(store, this.#caller, readable, storage, earlier, true),
    };
  }

  /** Plans a rollback without authorizing its changes, so that every reader of a release can compare it with the stack. */
  async #preview(deps: ControlDeps, request: CreateReleaseRequest, rollback: RollbackRequest) {
    const { stack, note, timeoutMs } = request;
    const history = readableHistory(deps.store, this.#caller, stack);
    const files = draftOf(deps);
    const author = authorOf(this.#caller);
    const caller = { ...this.#caller, role: 'admin', scope: [] } as const;
    const { refusals = [], ...plan } = await planRollback(
      files,
      undefined,
      { caller },
      history,
      rollback,
    );
    const recorder = new Recorder(files.store, deps.random, stack);
    const number = (history[0]?.number ?? 0) + 1;
    const entries = plan.entries.map((one) => withNewNetworksNamed(one, deps.store, files.store));
    const fields = { number, author, note, timeoutMs, expiresAtMs: 0 };
    const release = recorder.release({ ...plan, entries }, fields);
    await recorder.write(files.writer, [], []);
    const options = { isNewest: false, withSpecs: true };
    return { release: statusOf(files.store, this.#caller, release, options), entries, refusals };
  }
}

/** Refers to the networks that exist only in a draft by their names, because a client cannot look up their ids. */
function withNewNetworksNamed(entry: Entry, view: ReadView, draft: ReadView): Entry {
  const { spec } = entry;
  if (spec?.task === undefined) return entry;
  const networks = spec.task.networks.map((one) => {
    const name = draft.get('network', one.target)?.spec?.name;
    return name === undefined || view.get('network', one.target) ? one : { ...one, target: name };
  });
  return { ...entry, spec: { ...spec, task: { ...spec.task, networks } } };
}

/** The nodes' reports. `storage` is undefined until it has been requested. */
type NodeReports = Readonly<{
  found: FoundSources;
  deleted: ReadonlySet<string>;
  removed: readonly RemovedVolume[];
  storage: StorageStates | undefined;
}>;

/** With `inQuestion`, nothing was recorded, because the result depends on whether those sources hold data. */
type Outcome = Readonly<{ release?: ReleaseStatus | undefined; inQuestion?: readonly string[] }>;

async function create(
  deps: ControlDeps,
  actor: Actor,
  request: CreateReleaseRequest,
  { found, deleted, removed, storage: states }: NodeReports,
): Promise<Outcome> {
  const { stack, note, allowDowntime, keepData, plan: wanted } = request;
  const { store, writer, clock, random } = deps;
  const { caller } = actor;
  const history =
    wanted?.$case === 'rollback' ? readableHistory(store, caller, stack) : historyOf(store, stack);
  const [newest] = history;
  const files = draftOf(deps);
  // Remove what an earlier stack with this name has left.
  if (newest === undefined) await files.writer.write(historyRemoval(store, stack));
  const deployment = wanted?.$case === 'deployment' ? wanted.value : undefined;
  if (deployment) checkPreconditions(store, caller, stack, history, deployment);
  const expiresAtMs = expiryOf(deps, stack, newest, deployment);
  // Each new period of the expiry needs its own consent.
  const deletes = deployment?.expiresInMs === undefined ? newest : deployment;
  const expiresVolumes = (expiresAtMs > 0 && deletes?.expiresVolumes) || undefined;
  const rollback = wanted?.$case === 'rollback' ? wanted.value : Rollback.create();
  const facts = {
    stack,
    newest,
    isTemporary: expiresAtMs > 0,
    protectsGroups: protectsGroups(request),
  };
  const planned = deployment
    ? await planDeployment(draftOf(files), actor, deployment, facts)
    : await planRollback(files, draftOf(files), actor, history, {
        ...rollback,
        ...facts,
        found,
        keepData,
      });
  const known = deployment ? factsOfDeployment(planned.entries, deployment) : {};
  const storage = states && withoutRetiredData(store, planned.entries, states);
  if (keepData && !storage) return { inQuestion: sourcesInQuestion(planned.entries, known) };
  const carryFacts = keepData && storage ? { ...known, storage } : undefined;
  const returns = request.allowDestructive
    ? retiredReturns(store, planned.entries, deleted, carryFacts)
    : [];
  const warnings = [
    ...(planned.warnings ?? []),
    ...removedVolumeWarnings(removed),
    ...returns.map(({ entry, text }) => `${entry.name}: ${text}`),
  ];
  const warned = { ...planned, warnings };
  const carried = carryFacts ? withCarries(store, caller, warned, carryFacts, request) : warned;
  const recorder = new Recorder(files.store, random, stack);
  const plan = {
    ...(allowDowntime ? watchingUpdates(carried) : carried),
    conversions: plannedConversions(deps, caller, deployment?.conversions ?? []),
    ...(deployment && (await sourceFields(files, actor, recorder, request, warned))),
  };
  const timeoutMs = request.timeoutMs + (request.addsStepTimeouts ? stepsTimeoutMs(plan) : 0);
  checkAuthor(store, caller, plan, newest, expiresAtMs);
  // The override applies to all services of the stack.
  for (const { live } of allowDowntime ? plan.entries : [])
    if (live) checkPermission(caller, 'change', subjectOfSpec(live.spec));
  if (request.allowDestructive === false) {
    // Only the nodes can determine whether a volume is empty.
    const allowsEmpty = rollback.allowEmptyVolumes && storage !== undefined;
    const rules = { storage: storage ?? new Map(), allowsEmpty, keepsData: keepData };
    const destructive = destructiveFindings(store, caller, plan.entries, rules);
    if (destructive.length > 0 && !storage) return { inQuestion: sourcesInQuestion(plan.entries) };
    const refusal = destructiveText(destructive);
    if (refusal) throw precondition([...destructive.map(findingText), refusal].join('\n'));
    checkRefusals(retiredRefusals(store, plan.entries, deleted, carryFacts));
  }
  const statusFor = (id: string) => {
    const release = store.get('release', id);
    return release && statusOf(store, caller, release, { isNewest: true, withSpecs: false });
  };

  if (newest !== undefined && isRedundant(store, plan, newest, { timeoutMs, allowDowntime })) {
    // The files can change without an effect on the services, as with a new comment.
    const sourceId = (ownsAll(caller, plan) && plan.sourceId) || newest.sourceId;
    const isFromFiles =
      deployment && request.allowDestructive !== undefined && ownsAll(caller, plan);
    const { ownVolumes = [], envFiles } = isFromFiles ? plan : newest;
    const updated = { ...newest, expiresAtMs, expiresVolumes, sourceId, ownVolumes, envFiles };
    const joined = isRunning(newest) ? gitReleaseOf(store, caller, newest).actions : [];
    if (!sameValue(updated, newest) || joined.length > 0)
      await recorder.write(writer, files.actions, [updateAction('release', updated), ...joined]);
    return { release: isRunning(newest) ? statusFor(newest.id) : undefined };
  }
  const baseline = newest === undefined ? baselineOf(plan) : undefined;
  const fields = {
    author: authorOf(caller),
    note,
    timeoutMs,
    expiresAtMs,
    expiresVolumes,
    allowDowntime,
  };
  const isReviewed = request.allowDestructive !== undefined;
  const number = (newest?.number ?? (baseline ? 1 : 0)) + 1;
  const release = recorder.release(plan, { ...fields, number, ...(isReviewed && { isReviewed }) });
  const { commit, actions: ofGit } = gitReleaseOf(store, caller, release);
  const actions = [createAction('release', { ...release, commit }), ...ofGit];
  if (baseline) {
    const first = { number: 1, author: undefined, note: '', timeoutMs, expiresAtMs: 0 };
    actions.unshift(createAction('release', recorder.release(baseline, first)));
  }
  if (newest) {
    const end = {
      state: 'superseded' satisfies ReleaseState,
      message: '',
      finishedAtMs: clock.now(),
    };
    const previous = isRunning(newest)
      ? { ...withVerdict(store, newest, 'stopped'), ...end }
      : newest;
    actions.unshift(updateAction('release', { ...previous }));
  }
  await recorder.write(writer, files.actions, actions);
  return { release: statusFor(release.id) };
}

/** Adds the copies for `keepData` to a plan. Throws if one of them is refused. */
function withCarries(
  view: ReadView,
  caller: Caller,
  plan: Plan,
  facts: Facts,
  request: CreateReleaseRequest,
): Plan {
  const { entries, carries, refusals } = requestedCarries(
    view,
    caller,
    plan.entries,
    facts,
    request,
  );
  checkRefusals(refusals);
  return { ...plan, entries, carries };
}

/** Stores the source of a deployment. If that is refused, the deployment continues with a warning. */
async function sourceFields(
  files: Draft,
  actor: Actor,
  recorder: Recorder,
  { stack, source }: CreateReleaseRequest,
  plan: Plan,
): Promise<Pick<Plan, 'sourceId' | 'warnings'>> {
  // Other users later edit these files, so they must come from someone who controls all services.
  if (source === undefined || !ownsAll(actor.caller, plan)) return {};
  try {
    return { sourceId: await storeSource(files, actor, recorder, stack, source) };
  } catch (error) {
    if (!isShoalError(error)) throw error;
    const warning = `the Compose files are not stored for the dashboard: ${error.message}`;
    return { warnings: [...(plan.warnings ?? []), warning] };
  }
}

function ownsAll(caller: Caller, { entries }: Plan): boolean {
  return entries
    .flatMap(({ spec, live }) => spec ?? live?.spec ?? [])
    .every((spec) => canChange(caller, spec));
}

/** Makes a release wait for all unfinished updates of its stack, because its override ends with it. */
function watchingUpdates(plan: Plan): Plan {
  const entries = plan.entries.map((one) =>
    one.action === 'keep' && isUpdating(one.live) ? { ...one, isWatched: true } : one,
  );
  return { ...plan, entries };
}

/** Returns the longest time that the `pre_start` steps of one service can take. A rollback runs no steps. */
function stepsTimeoutMs({ kind, entries }: Plan): number {
  const totalMs = ({ spec }: Entry) =>
    preStartSteps(spec).reduce((sum, one) => sum + stepTimeoutMs(one), 0);
  return kind === 'deploy' ? Math.max(0, ...entries.map(totalMs)) : 0;
}

function checkStackName(stack: string): void {
  if (!/^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,127}$/.test(stack))
    throw invalid('invalid stack name: use up to 128 letters, digits, ".", "-" and "_"');
}

function checkRequest({ stack, note, timeoutMs, plan, source }: CreateReleaseRequest): void {
  checkStackName(stack);
  const problem = noteProblem(note);
  if (problem !== undefined) throw invalid(problem);
  if (timeoutMs < 0) throw invalid('the timeout cannot be negative');
  if (plan === undefined) throw invalid('the request has neither a deployment nor a rollback');
  if (source !== undefined) checkSource(source);
  const expiresInMs = plan.$case === 'deployment' ? (plan.value.expiresInMs ?? 0) : 0;
  if (expiresInMs < 0 || expiresInMs > MAX_EXPIRY_MS)
    throw invalid('the expiry must be in the future, and at most ten years away');
  if (plan.$case === 'deployment' && plan.value.expiresVolumes && expiresInMs === 0)
    throw invalid('the volumes can expire only together with the stack');
}

function readableHistory(view: ReadView, caller: Caller, stack: string): Release[] {
  const history = historyOf(view, stack);
  const options = { isNewest: false, withSpecs: false };
  if (history.some((release) => statusOf(view, caller, release, options))) return history;
  throw new ShoalError('not-found', `stack ${stack} has no releases`);
}

function expiryOf(
  { store, clock }: ControlDeps,
  stack: string,
  newest: Release | undefined,
  deployment: Deployment | undefined,
): number {
  const current = newest?.expiresAtMs ?? 0;
  const expiresInMs = deployment?.expiresInMs;
  if (expiresInMs === undefined) return current;
  if (expiresInMs === 0) return 0;
  if (current === 0 && servicesOf(store, stack).size > 0)
    throw precondition(`stack ${stack} is permanent, so it cannot expire: use another name`);
  return clock.now() + expiresInMs;
}

/** Checks the effects that a release has besides its own changes, which the dry run has authorized. */
function checkAuthor(
  view: ReadView,
  caller: Caller,
  { entries }: Plan,
  newest: Release | undefined,
  expiresAtMs: number,
): void {
  const specs = entries.map(({ spec, live }) => spec ?? live?.spec);
  if (specs.length === 0) throw invalid('the stack has no services');
  if (!specs.some((spec) => canChange(caller, spec)))
    checkPermission(caller, 'change', subjectOfSpec(specs[0]));
  // The new release ends the one in progress, and its undo can revert what an earlier release has changed.
  const inherits = entries.some(
    (one) => !isEquivalent(one.undoSpec, declaredSpec(one.live)) && one.action === 'keep',
  );
  if (newest && (isRunning(newest) || inherits || expiresAtMs !== newest.expiresAtMs))
    checkOwner(view, caller, newest);
}

/** Throws ShoalError `permission-denied` unless the caller is allowed to change all services of a release. */
function checkOwner(view: ReadView, caller: Caller, release: Release): void {
  const specs = [...specsOf(view, release).values()];
  for (const spec of specs) checkPermission(caller, 'change', subjectOfSpec(spec));
  if (specs.length === 0)
    checkPermission(
      caller,
      'change',
      subjectOf(view, { kind: { $case: 'release', value: release } }),
    );
}

/**
 * Reports whether a plan repeats the newest release. A repeated request joins a release in progress. After a successful
 * release, it is redundant if the stack still matches, even if it would run jobs again.
 */
function isRedundant(
  view: ReadView,
  plan: Plan,
  newest: Release,
  { timeoutMs, allowDowntime }: Pick<Release, 'timeoutMs' | 'allowDowntime'>,
): boolean {
  const recorded = new Map(newest.services.map(({ name, specId }) => [name, specOf(view, specId)]));
  const planned = new Map<string, ServiceSpec | undefined>(
    plan.entries.map((one) => [one.name, one.spec]),
  );
  const names = [...recorded.keys(), ...planned.keys()];
  if (!names.every((name) => isEquivalent(recorded.get(name), planned.get(name)))) return false;
  const keysOf = (all: Plan['conversions'] = []) =>
    all.map(({ volume, convertTo }) => `${volume} ${convertTo}`).sort();
  const open = isRunning(newest) ? newest.conversions.filter((one) => !isConverted(view, one)) : [];
  if (!sameValue(keysOf(plan.conversions), keysOf(open))) return false;
  if (!isRunning(newest)) {
    const unblocks = allowDowntime && plan.entries.some(({ live }) => isUpdating(live));
    // Only a new release ends the problem of the failure that an automatic rollback has reverted.
    const hasSucceeded = stateOf(newest) === 'deployed' && kindOf(newest) !== 'undo';
    const retries = plan.kind === 'rollback' && plan.entries.some((one) => one.action === 'update');
    return hasSucceeded && changesNothing(plan) && !unblocks && !retries;
  }
  // A change that the release has applied can have been reverted since.
  const pending = new Set(
    newest.services.filter((one) => !one.applied && one.action !== 'keep').map(({ name }) => name),
  );
  const entries = plan.entries.filter(({ name }) => !pending.has(name));
  const isSameRequest =
    kindOf(newest) === plan.kind &&
    newest.allowDowntime === allowDowntime &&
    newest.atomic === (plan.atomic ?? false) &&
    newest.timeoutMs === timeoutMs;
  return isSameRequest && changesNothing({ entries });
}

function changesNothing({ entries }: Pick<Plan, 'entries'>): boolean {
  return entries.every(({ live, spec }) => isEquivalent(declaredSpec(live), spec));
}

/** Returns a release with the present state of a stack that has no history, so that a rollback can return to it. */
function baselineOf(plan: Plan): Plan | undefined {
  const entries = plan.entries.flatMap(({ name, live, runsOnce }) =>
    live ? [{ ...keptEntry(name, live), runsOnce }] : [],
  );
  if (entries.length === 0 || changesNothing(plan)) return undefined;
  return { kind: 'baseline', state: 'deployed', entries };
}
