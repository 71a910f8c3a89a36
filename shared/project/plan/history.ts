// Finds the changes that conflict with what happened to a stack before.

import type { GitSourceJson } from '../../docker/api/git.ts';
import { sameValue } from '../../model/equal.ts';
import { differenceAt, differencesOf, differingKeys, partsOf } from './differences.ts';
import { absentFrom, type Facts, type Transition, updatesOf } from './facts.ts';
import type { Difference, Finding, Storage } from './findings.ts';
import { isPersistent, placesOf } from './places.ts';
import type { ServiceView } from './service-view.ts';

const DEFAULT_ENV_FILE = '.env';

/**
 * Finds the later changes that a release would overwrite. A change that came with another release counts only if it is
 * reverted, because the user can have edited the files further after receiving that change.
 */
export function overwrittenChanges(
  transition: Transition,
  { earlierSpecs = [] }: Facts,
): Finding[] {
  const updates = updatesOf(transition);
  return earlierSpecs.flatMap(({ spec, changedBy }): Finding[] => {
    const update = updates.find(({ after }) => after.name === spec.name);
    if (update === undefined) return [];
    const [earlier, now, next] = [partsOf(spec), partsOf(update.before), partsOf(update.after)];
    const changedSince = new Set(differingKeys(earlier, now));
    const differences = differingKeys(now, next)
      .filter((key) => changedSince.has(key))
      .filter((key) => !changedBy || sameValue(earlier.get(key)?.value, next.get(key)?.value))
      .map((key) => differenceAt(key, now, next))
      .filter((difference) => isByUser(difference, update.before));
    const fields = { service: spec.name, differences, ...(changedBy && { changedBy }) };
    return differences.length === 0 ? [] : [{ code: 'change-overwritten', ...fields }];
  });
}

/** Returns the names of the services that a user has created, changed or removed between two points in time. */
export function changedServices(transition: Transition): string[] {
  const { before, after } = transition;
  const updated = updatesOf(transition).flatMap((one) =>
    differencesOf(one.before, one.after).some((each) => isByUser(each, one.before))
      ? one.after
      : [],
  );
  return [...absentFrom(after, before), ...updated, ...absentFrom(before, after)].map(
    ({ name }) => name,
  );
}

/** Reports whether a difference is more than a restart, a run of a job or a decision of the autoscaler. */
function isByUser({ setting }: Difference, { isAutoscaled }: ServiceView): boolean {
  return setting !== 'forced update' && (setting !== 'replicas' || !isAutoscaled);
}

/**
 * Finds the services that were removed, and that return without their volumes. A service that mounts some of its former
 * volumes and no new one is omitted, because its other volumes are usually the originals that `--keep-data` has left.
 */
export function unusedFormerVolumes(
  { before, after }: Transition,
  { formerVolumes = [] }: Facts,
): Finding[] {
  if (formerVolumes.length === 0) return [];
  const mounted = new Set(after.flatMap(placesOf).map(({ storage }) => storage.name));
  return absentFrom(after, before).flatMap((one): Finding[] => {
    const former = formerVolumes.flatMap(({ service, volume }) =>
      service === one.name ? volume : [],
    );
    const data = placesOf(one).filter(isPersistent);
    const isAsBefore =
      data.length > 0 && data.every(({ storage }) => former.includes(storage.name));
    const kept = [...new Set(former)]
      .filter((name) => !mounted.has(name))
      .map((name): Storage => ({ kind: 'volume', name, subpath: '' }));
    return isAsBefore || kept.length === 0
      ? []
      : [{ code: 'data-not-remounted', service: one.name, kept }];
  });
}

/** Finds the followed branch that a manual release pauses. */
export function pauseFindings(
  source: GitSourceJson | undefined,
  release: Finding<'git-paused'>['release'],
): Finding[] {
  if (source === undefined || source.Paused !== undefined) return [];
  return [{ code: 'git-paused', stack: source.Stack, branch: source.Settings.Branch, release }];
}

/** Finds a deployment that changes a stack with the variables of another environment, or without its variables. */
export function otherEnvFiles(transition: Transition, { envFiles }: Facts): Finding[] {
  if (envFiles === undefined || transition.before.length === 0) return [];
  const { before, after, imported = [] } = envFiles;
  // The stored values stand for an imported file, whether or not this directory has it.
  const notImported = (names: readonly string[]) => names.filter((one) => !imported.includes(one));
  const isDefault = after.every((name) => name === DEFAULT_ENV_FILE);
  const changesVariables = () =>
    updatesOf(transition).some((one) => !sameValue(one.before.env, one.after.env));
  const isOther =
    before === undefined
      ? !isDefault && changesVariables()
      : !sameValue(notImported(before), notImported(after)) && !(before.length === 0 && isDefault);
  return isOther ? [{ code: 'other-env-files', before, after }] : [];
}
