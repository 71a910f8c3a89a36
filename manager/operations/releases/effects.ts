// Writes the effects of a release's steps. Each effect is one transaction that also updates the release, so its version
// check rejects an effect that an earlier attempt or an earlier leader has already written.
import { merged } from '../../../shared/compose/merge.ts';
import type { Tree } from '../../../shared/compose/reader.ts';
import { isShoalError, type ShoalError } from '../../../shared/errors.ts';
import type { Release, ReleaseService, ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import type { AuditTrail } from '../../api/audit/audit-log.ts';
import type { ControlDeps } from '../../api/control/deps.ts';
import { precondition } from '../../model/errors.ts';
import { REQUIRE_RELEASES } from '../../model/releases.ts';
import { createAction, updateAction } from '../../store/tables.ts';
import { applyChange, callerOfAuthor, draftOf, undoCaller } from './changes.ts';
import { declaredSpec, specOf, storedReleases } from './history.ts';
import { Recorder } from './record.ts';
import { planUndo } from './rollback.ts';
import type { Failure } from './step.ts';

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
  const { kind, author } = release;
  const caller = kind === 'undo' ? undoCaller(author) : callerOfAuthor(author);
  const before = store.get('service', entry.serviceId);
  const draft = draftOf(deps);
  let serviceId: string;
  try {
    const spec = specToApply(deps, entry, declaredSpec(before));
    const change = { before, spec, isRollback: kind !== 'deploy', isComplete: true };
    serviceId = (await applyChange(draft, { caller }, change)) || entry.serviceId;
  } catch (error) {
    if (isShoalError(error)) return error;
    throw error;
  }
  const applied = release.services.filter((one) => one.applied > 0).length + 1;
  const services = release.services.map((one) =>
    one.name === entry.name ? { ...one, serviceId, applied } : one,
  );
  const progress = updateAction('release', { ...release, services });
  const subject = { action: entry.action, kind: 'service', name: entry.name, id: serviceId };
  await audit.follow(
    caller,
    () => subject,
    () => writer.write([REQUIRE_RELEASES, ...draft.actions, progress]),
  );
  return undefined;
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
  if (live === undefined || base === undefined || sameValue(live, base)) return spec;
  const trees = [live, base, spec] as unknown as [Tree, Tree, Tree];
  return merged(...trees) as unknown as ServiceSpec;
}

export function reportActions(release: Release, state: string, message: string): StoreAction[] {
  return [REQUIRE_RELEASES, updateAction('release', { ...release, state, message })];
}

export function finishActions(
  release: Release,
  warnings: readonly string[],
  nowMs: number,
): StoreAction[] {
  const services = release.services.map((one) => ({ ...one, baseSpecId: '', undoSpecId: '' }));
  const fields = { services, warnings: [...release.warnings, ...warnings], finishedAtMs: nowMs };
  return reportActions({ ...release, ...fields }, 'deployed', '');
}

/** Marks a release as failed. Its undo is created in the same transaction, so no leader sees one without the other. */
export async function fail(deps: ControlDeps, release: Release, failure: Failure): Promise<void> {
  const { store, writer, clock, random } = deps;
  const { stack, number, author, expiresAtMs } = release;
  const failed = updateAction('release', {
    ...release,
    state: 'failed',
    message: failure.message.slice(0, MAX_MESSAGE),
    failedService: failure.service,
    failedTaskId: failure.taskId,
    finishedAtMs: clock.now(),
  });
  if (!failure.undoes) {
    await writer.write([REQUIRE_RELEASES, failed]);
    return;
  }
  const files = draftOf(deps);
  const plan = await planUndo(files, draftOf(files), release, storedReleases(store, stack));
  const recorder = new Recorder(files.store, random, stack);
  const timeoutMs = Math.max(release.timeoutMs, MIN_UNDO_TIMEOUT_MS);
  const undo = recorder.release(plan, {
    number: number + 1,
    author,
    note: '',
    timeoutMs,
    expiresAtMs,
  });
  await recorder.write(writer, files.actions, [failed, createAction('release', undo)]);
}
