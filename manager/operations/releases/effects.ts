// Writes the effects of a release's steps. Each effect is one transaction that also updates the release, so its version
// check rejects an effect that an earlier attempt or an earlier leader has already written.

import type { ReleaseState } from '../../../shared/docker/api/release.ts';
import { isShoalError, type ShoalError } from '../../../shared/errors.ts';
import type {
  Release,
  ReleaseService,
  Service,
  ServiceSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import type { AuditTrail } from '../../api/audit/audit-log.ts';
import type { ControlDeps } from '../../api/control/deps.ts';
import { precondition } from '../../model/errors.ts';
import { isRecreation, kindOf, stateAction } from '../../model/services/releases.ts';
import { hostPathRefusal } from '../../model/version-gates.ts';
import type { Handover } from '../../safety/writers.ts';
import { createAction, updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import type { Visited } from './address-results.ts';
import { applyChange, callerOfAuthor, draftOf } from './changes.ts';
import { declaredSpec, specOf, storedReleases } from './history.ts';
import { incompleteDataWarnings } from './initializing.ts';
import { withInheritedMounts } from './kept-mounts.ts';
import { leftPathActions } from './left-copies.ts';
import { mergedSpec } from './merge.ts';
import { keepsSteps } from './pending-steps.ts';
import { Recorder, releaseId } from './record.ts';
import { identityActions, withCarriedMounts } from './retirement.ts';
import { planUndo } from './rollback.ts';
import type { FoundSources } from './sources.ts';
import type { Failure } from './step.ts';
import { withVerdict } from './verdict.ts';
import { failedVersions, withMigrationMarks } from './working-versions.ts';

const MAX_MESSAGE = 4000;
/** An undo waits at least this long, so that a short timeout of the failed release does not fail the undo too. */
const MIN_UNDO_TIMEOUT_MS = 900_000;

export type EffectDeps = ControlDeps & Readonly<{ audit: AuditTrail }>;

/** Applies one change and marks it as applied. Returns the error if the change is refused, and writes nothing then. */
export async function applyEntry(
  deps: EffectDeps,
  release: Release,
  entry: ReleaseService,
): Promise<ShoalError | undefined> {
  const { store, writer, audit } = deps;
  const caller = callerOfAuthor(release.author);
  const before = store.get('service', entry.serviceId);
  const draft = draftOf(deps);
  let serviceId: string;
  try {
    const spec = specToApply(deps, entry, declaredSpec(before));
    const replaced = replacedSpecs(deps, release, entry);
    // A rollback cancels the outstanding steps, which here belong to another change.
    const isRollback =
      kindOf(release) === 'undo' ? !keepsSteps(before, spec) : kindOf(release) !== 'deploy';
    const change = { before, spec, isRollback, isComplete: true, replaced };
    serviceId = (await applyChange(draft, { caller }, change)) || entry.serviceId;
  } catch (error) {
    if (isShoalError(error)) return error;
    throw error;
  }
  const applied = release.services.filter((one) => one.applied > 0).length + 1;
  const recorder = new Recorder(store, deps.random, release.stack);
  const removed = entry.action === 'remove' && removedFields(store, recorder, entry, before);
  const services = release.services.map((one) =>
    one.name === entry.name ? { ...one, ...removed, serviceId, applied } : one,
  );
  const warnings = [
    ...release.warnings,
    ...incompleteDataWarnings(store, before, draft.store.get('service', serviceId)),
  ];
  const progress = updateAction('release', { ...release, services, warnings });
  const changes = withInheritedMounts(store, release, entry, draft.actions);
  const actions = withMigrationMarks(store, { ...release, services }, changes);
  const identities = identityActions(store, release, entry, deps.clock.now());
  const next = draft.store.get('service', serviceId)?.spec;
  const choice = { copyId: release.id, nowMs: deps.clock.now() };
  const paths = leftPathActions(store, before?.spec, next, choice);
  const refusal = hostPathRefusal(store, `the host paths of service ${entry.name}`);
  if (paths.length > 0 && refusal !== undefined) return refusal;
  const writes = [...withCarryMark(release, entry, actions), ...identities, ...paths];
  const subject = { action: entry.action, kind: 'service', name: entry.name, id: serviceId };
  await audit.follow(
    caller,
    () => subject,
    () => recorder.write(writer, [], [...writes, progress]),
  );
  return undefined;
}

/** Adds `carriedSpecVersion` to the update of a service whose data was carried over, so that its earlier mounts are never used again. */
function withCarryMark(
  release: Release,
  { name, serviceId }: ReleaseService,
  actions: readonly StoreAction[],
): readonly StoreAction[] {
  const isWriter = release.carries.some(({ writers }) => writers.includes(name));
  if (!isWriter && !release.carries.some(({ takers }) => takers.includes(name))) return actions;
  const marked = actions.map((one) => {
    const object = one.action?.$case === 'update' ? one.action.value.kind : undefined;
    if (object?.$case !== 'service' || object.value.id !== serviceId) return one;
    const { spec, previousSpec, specVersion } = object.value;
    return updateAction('service', {
      ...object.value,
      previousSpec: withCarriedMounts(release, previousSpec, spec),
      ...(isWriter && { carriedSpecVersion: specVersion }),
    });
  });
  return marked;
}

/**
 * Removes a service whose update cannot precede the handover of its data, and turns that update into a creation. Unlike
 * a lower replica count, a removal stops the tasks of every kind of service, and nothing can start them again.
 */
export async function stopEntry(
  deps: EffectDeps,
  release: Release,
  entry: ReleaseService,
  { to, data }: Handover,
): Promise<ShoalError | undefined> {
  const { store, writer, audit, random } = deps;
  const { name, serviceId } = entry;
  const caller = callerOfAuthor(release.author);
  const before = store.get('service', serviceId);
  const live = declaredSpec(before);
  const draft = draftOf(deps);
  const recorder = new Recorder(store, random, release.stack);
  const recreation = { ...entry, action: 'create', serviceId: '' };
  try {
    recreation.specId = recorder.idOf(specToApply(deps, entry, live));
    const change = { before, spec: undefined, isRollback: false, isComplete: true };
    await applyChange(draft, { caller }, change);
  } catch (error) {
    if (isShoalError(error)) return error;
    throw error;
  }
  Object.assign(recreation, removedFields(store, recorder, entry, before));
  const progress = updateAction('release', {
    ...release,
    services: release.services.map((one) => (one.name === name ? recreation : one)),
    warnings: [
      ...release.warnings,
      `${name} is removed and created again, so that ${to} can take over ${data}`,
      ...incompleteDataWarnings(store, before, undefined),
    ],
  });
  await audit.follow(
    caller,
    () => ({ action: 'remove', kind: 'service', name, id: serviceId }),
    () => recorder.write(writer, [], [...draft.actions, progress]),
  );
  return undefined;
}

/** Records the last spec of a service that is being removed, so that an undo keeps the changes that others have made. */
function removedFields(
  view: ReadView,
  recorder: Recorder,
  { baseSpecId, undoSpecId }: ReleaseService,
  service: Service | undefined,
): Pick<ReleaseService, 'baseSpecId' | 'undoSpecId' | 'keptMounts'> {
  const live = declaredSpec(service);
  const [base, undo] = [specOf(view, baseSpecId), specOf(view, undoSpecId)];
  return {
    ...(service?.keptMounts && { keptMounts: service.keptMounts }),
    baseSpecId: recorder.idOf(live ?? base),
    undoSpecId: recorder.idOf(live && base && undo && mergedSpec(live, base, undo, 'live')),
  };
}

/** Returns the specs whose restricted settings a change can restore, because its own release has removed them. */
function replacedSpecs({ store }: ControlDeps, release: Release, entry: ReleaseService) {
  const { stack, number } = release;
  const failed =
    kindOf(release) === 'undo' ? store.get('release', releaseId(stack, number - 1)) : undefined;
  const undone = failed?.services.find(({ name }) => name === entry.name);
  const ids = [undone?.undoSpecId ?? '', isRecreation(entry) ? entry.baseSpecId : ''];
  return ids.map((id) => specOf(store, id));
}

/** Returns the release's spec for a service. Changes that others have made since the release was recorded are kept. */
function specToApply(
  { store }: ControlDeps,
  { action, specId, baseSpecId }: ReleaseService,
  live: ServiceSpec | undefined,
): ServiceSpec | undefined {
  if (action === 'remove') return undefined;
  const [spec, base] = [specOf(store, specId), specOf(store, baseSpecId)];
  if (spec === undefined) throw precondition('its spec is missing from the release');
  return live && base ? mergedSpec(live, base, spec, 'release') : spec;
}

export function reportActions(
  release: Release,
  state: ReleaseState,
  message: string,
): StoreAction[] {
  return [stateAction(release, state, message)];
}

export function finishActions(
  release: Release,
  warnings: readonly string[],
  nowMs: number,
): StoreAction[] {
  const services = release.services.map((one) => ({ ...one, baseSpecId: '', undoSpecId: '' }));
  const fields = { services, warnings: [...release.warnings, ...warnings], finishedAtMs: nowMs };
  const baseline = { workingAddresses: [], respondingAddresses: [] };
  return reportActions({ ...release, ...fields, ...baseline }, 'deployed', '');
}

/** Marks a release as failed. Its undo is created in the same transaction, so no leader sees one without the other. */
export async function fail(
  deps: ControlDeps,
  release: Release,
  failure: Failure,
  found: FoundSources,
  visited?: Visited,
): Promise<void> {
  const { store, writer, clock, random } = deps;
  const { stack, number, author, expiresAtMs, expiresVolumes, allowDowntime } = release;
  const fields = {
    failedService: failure.service,
    failedTaskId: failure.taskId,
    finishedAtMs: clock.now(),
  };
  const stopped = { ...release, ...fields };
  const message = failure.message.slice(0, MAX_MESSAGE);
  if (!failure.undoes) {
    const ended = withVerdict(store, stopped, 'failed', visited);
    const { actions, warnings } = failedVersions(store, ended);
    const warned = { ...ended, warnings: [...ended.warnings, ...warnings] };
    await writer.write([stateAction(warned, 'failed', message), ...actions]);
    return;
  }
  const files = draftOf(deps);
  const plan = await planUndo(files, draftOf(files), stopped, storedReleases(store, stack), found);
  const ended = withVerdict(store, stopped, { undo: plan.entries }, visited);
  const failed = stateAction(ended, 'failed', message);
  const recorder = new Recorder(files.store, random, stack);
  const timeoutMs = Math.max(release.timeoutMs, MIN_UNDO_TIMEOUT_MS);
  const undo = recorder.release(plan, {
    number: number + 1,
    author,
    note: '',
    timeoutMs,
    expiresAtMs,
    expiresVolumes,
    allowDowntime,
  });
  await recorder.write(writer, files.actions, [failed, createAction('release', undo)]);
}
