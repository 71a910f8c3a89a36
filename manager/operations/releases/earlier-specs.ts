// Finds the changes of a stack that the author of a new release may not know about.
import type { Release, ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import type { EarlierSpec } from '../../../shared/gen/shoal/v1/releases.ts';
import { kindOf, stateOf } from '../../model/services/releases.ts';
import type { ReadView } from '../../store/types.ts';
import { declaredSpec, isEquivalent, servicesOf, specOf } from './history.ts';
import { mergedSpec } from './merge.ts';

/** Returns the last recorded spec of each service that was changed outside of a release. `history` is newest first. */
export function beforeOutsideChanges(view: ReadView, history: readonly Release[]): EarlierSpec[] {
  return [...servicesOf(view, history[0]?.stack ?? '')].flatMap(([name, service]) => {
    // An edit in the dashboard records the other services as it finds them, with their changes.
    const release = history.find((one) => !one.isEdit || hasChanged(one, name));
    const entry = release?.services.find((one) => one.name === name);
    if (release === undefined || entry === undefined) return [];
    // Unless the release has succeeded, a service can still have its earlier spec, or have rolled back to it.
    const isUnapplied = entry.action !== 'keep' && entry.applied === 0;
    const specs = (isUnapplied ? [entry.baseSpecId] : [entry.specId, entry.baseSpecId]).flatMap(
      (id) => specOf(view, id) ?? [],
    );
    const [spec] = specs;
    const isUnchanged = specs.some((one) => isEquivalent(one, declaredSpec(service)));
    return spec === undefined || isUnchanged ? [] : [{ spec, release: 0, user: '' }];
  });
}

/**
 * Returns the specs from before the releases of other users and the edits in the dashboard, which the files of `user` can
 * lack. Those files are assumed to descend from the user's last deployment, or else from anyone's last deployment.
 */
export function beforeOtherReleases(
  view: ReadView,
  history: readonly Release[],
  user: string,
): EarlierSpec[] {
  const fromFiles = history.filter(
    (one) => kindOf(one) === 'deploy' && !one.isEdit && stateOf(one) === 'deployed',
  );
  const base = fromFiles.find(({ author }) => author?.name === user) ?? fromFiles[0];
  if (base === undefined) return [];
  const later = history.filter(
    (one) =>
      one.number > base.number &&
      kindOf(one) !== 'undo' &&
      // Every deployment reads the stored values.
      !one.appliesValues &&
      (one.isEdit || one.author?.name !== user),
  );
  return base.services.flatMap(({ name }) => {
    const changer = later.find((one) => hasChanged(one, name));
    if (changer === undefined) return [];
    const live = declaredSpec(view.byName('service', name));
    const [before, after] = [recordedSpec(view, base, name), recordedSpec(view, changer, name)];
    if (!live || !before || !after) return [];
    // The changes since that release stay in the result, so that they are not attributed to it.
    const spec = mergedSpec(live, after, before, 'live');
    return [{ spec, release: changer.number, user: changer.author?.name ?? '' }];
  });
}

function hasChanged({ services }: Release, name: string): boolean {
  return services.some((one) => one.name === name && one.applied > 0);
}

function recordedSpec(view: ReadView, release: Release, name: string): ServiceSpec | undefined {
  return specOf(view, release.services.find((one) => one.name === name)?.specId ?? '');
}
