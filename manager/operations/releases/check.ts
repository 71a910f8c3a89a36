import type { Caller } from '../../../shared/access/caller.ts';
import { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  type CheckDeploymentRequest,
  type CheckDeploymentResponse,
  Deployment,
} from '../../../shared/gen/shoal/v1/releases.ts';
import type { ControlDeps } from '../../api/control/deps.ts';
import { checkPermission } from '../../api/control/permissions/method-permissions.ts';
import { toStoreObject } from '../../store/tables.ts';
import { requestedCarries } from './carries.ts';
import { carryRefusals } from './carry-client.ts';
import { isAuthorized, subjectOfSpec } from './changes.ts';
import { foreignVolumeWarnings, startFirstWarnings } from './data-checks.ts';
import { deletedCopies } from './deleted-copies.ts';
import { dataRefusals, entriesOf } from './deployment.ts';
import { beforeOtherReleases, beforeOutsideChanges } from './earlier-specs.ts';
import { protectsGroups } from './group-renames.ts';
import { historyOf } from './history.ts';
import { withMountsOfTasks } from './kept-mounts.ts';
import { type Entry, refusalText } from './plan.ts';
import {
  factsFor,
  formerVolumesOf,
  leftOverAmong,
  readableEntries,
  sourcesInQuestion,
} from './plan-facts.ts';
import { removedVolumes, removedVolumeWarnings } from './removed-volumes.ts';
import { retiredRefusals, withoutRetiredData } from './retirement.ts';
import { localSources, type SourceDeps, storageStates } from './sources.ts';

/**
 * Returns the refusals and warnings of a deployment and the facts for its plan, before the client has created anything for
 * it. Changes that the caller is not allowed to make are omitted, so that the result reveals nothing about other teams' volumes.
 */
export async function checkDeployment(
  deps: SourceDeps & Pick<ControlDeps, 'store'>,
  caller: Caller,
  request: CheckDeploymentRequest,
  signal?: AbortSignal,
): Promise<CheckDeploymentResponse> {
  const { stack, deployment = Deployment.create() } = request;
  const { store } = deps;
  const actor = { caller };
  for (const { name, spec } of deployment.changes) {
    const subject = spec ?? store.byName('service', name)?.spec;
    checkPermission(caller, 'read', subjectOfSpec(subject));
  }
  const history = historyOf(store, stack);
  const [newest] = history;
  const isTemporary = (deployment.expiresInMs ?? newest?.expiresAtMs ?? 0) > 0;
  const facts = { stack, newest, isTemporary, protectsGroups: protectsGroups(request) };
  const entries = entriesOf(store, deployment, facts);
  const isAllowed = ({ live, spec }: Entry) => {
    const after = spec && toStoreObject('service', { ...(live ?? Service.create()), spec });
    return isAuthorized({ store }, actor, live && toStoreObject('service', live), after);
  };
  const refusals = dataRefusals(store, entries, deployment, facts)
    .filter(({ entry }) => isAllowed(entry))
    .map(({ entry, error }) => refusalText(entry, error.message));
  const allowed = entries.filter((entry) => entry.action === 'keep' || isAllowed(entry));
  const warnings = [
    ...foreignVolumeWarnings(store, stack, allowed, deployment),
    ...startFirstWarnings(store, allowed),
  ];
  if (request.allowDestructive === undefined) return { refusals, warnings, facts: undefined };

  const { watched, isEdit } = deployment;
  const readable = readableEntries(caller, entries);
  // A caller who cannot make a change learns nothing about the sources that it would mount.
  const known = new Set(
    withMountsOfTasks(
      readable.map((one) => (allowed.includes(one) ? one : { ...one, spec: undefined })),
    )
      .flatMap((one) => [one.live?.spec, one.spec])
      .flatMap((spec) => (spec ? localSources(spec) : [])),
  );
  const leftOver = leftOverAmong(readable, watched);
  const sources = sourcesInQuestion(readable, { leftOver }).filter((one) => known.has(one));
  const specs = allowed.flatMap(({ action, spec }) => (action === 'keep' ? [] : spec));
  const [states, deleted, removed] = await Promise.all([
    storageStates(deps, sources, signal),
    deletedCopies(deps, specs, signal),
    removedVolumes(deps, caller, request.keepData ? [] : specs, signal),
  ]);
  warnings.push(...removedVolumeWarnings(removed));
  const storage = withoutRetiredData(store, entries, states);
  const carryFacts = request.keepData ? { storage, leftOver } : undefined;
  const retired = request.allowDestructive
    ? []
    : retiredRefusals(store, allowed, deleted, carryFacts);
  for (const { entry, error } of retired) refusals.push(refusalText(entry, error.message));
  if (request.keepData && allowed.length === entries.length) {
    const carried = requestedCarries(store, caller, entries, { storage, leftOver }, request);
    // After another refusal, no node is asked, because the caller may be unable to mount the volume.
    const ofCopies =
      refusals.length > 0 ? carried.refusals : await carryRefusals(deps, carried, storage, signal);
    for (const { entry, error } of ofCopies) refusals.push(refusalText(entry, error.message));
  }
  const earlier = [
    ...beforeOutsideChanges(store, history),
    // An edit starts from the files of the newest release.
    ...(isEdit ? [] : beforeOtherReleases(store, history, caller.name)),
  ];
  const envFiles = readable.some(({ live }) => live) ? newest?.envFiles : undefined;
  const formerVolumes = formerVolumesOf(store, allowed);
  return {
    refusals,
    warnings,
    facts: {
      ...factsFor(store, caller, readable, storage, earlier, false),
      envFiles,
      formerVolumes,
    },
  };
}
