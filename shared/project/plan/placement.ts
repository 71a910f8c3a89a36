// Finds the data that the new constraints of a service can separate it from.

import { PLACE_VOLUME_LABEL } from '../../labels/names.ts';
import { hasCacheVolumes } from '../../model/volume/classify.ts';
import { absentFrom, type Facts, type Transition, type Update } from './facts.ts';
import type { Finding } from './findings.ts';
import { hasSeparateCopies } from './one-copy.ts';
import { isOfSlot, isPerNode, isPersistent, type Place, placesOf } from './places.ts';
import type { ServiceView } from './service-view.ts';

/** A host path of a service that is new or gets a new constraint. `owners` are the services that can have written to it. */
type ConstrainedPath = Readonly<{ service: string; place: Place; owners: readonly string[] }>;

export function constrainedPaths({ before, after }: Transition): ConstrainedPath[] {
  const removed = absentFrom(before, after).map(({ name }) => name);
  return after.flatMap((next) => {
    const now = before.find(({ name }) => name === next.name);
    if (next.replicas === undefined || !isRestricted(now?.constraints ?? [], next)) return [];
    const owners = now ? [now.name] : [next.name, ...removed];
    return placesOf(next)
      .filter((place) => place.storage.kind === 'host-path' && isPersistent(place))
      .map((place) => ({ service: next.name, place, owners }));
  });
}

/** A host path never moves, so a service that cannot run on its node starts without the data. */
export function leftPathFindings(transition: Transition, { volumeCopies = [] }: Facts): Finding[] {
  const excluded = volumeCopies.filter(({ isExcluded }) => isExcluded);
  if (excluded.length === 0) return [];
  return constrainedPaths(transition).flatMap(({ service, place, owners }): Finding[] => {
    const nodes = excluded
      .filter((one) => one.volume === place.storage.name && owners.includes(one.service))
      .map(({ nodeName }) => nodeName);
    const fields = { service, path: place.path, data: place.storage, nodes: [...new Set(nodes)] };
    return nodes.length === 0 ? [] : [{ code: 'host-path-left', ...fields }];
  });
}

/** Finds the `data` that neither moves with its tasks nor keeps them on its node. */
export function untiedData({ before, after }: Update, data: readonly Place[]): Finding[] {
  const { labels, replicas } = after;
  if (!isRestricted(before.constraints, after)) return [];
  const isTied = (place: Place) =>
    replicas !== undefined &&
    !hasCacheVolumes(labels) &&
    (place.storage.kind === 'volume' || labels[PLACE_VOLUME_LABEL]?.trim() !== 'prefer') &&
    (!hasSeparateCopies(after) || isOfSlot(before, place));
  const kept = data.filter((place) => isPerNode(place) && !isTied(place)).map((one) => one.storage);
  return kept.length === 0 ? [] : [{ code: 'data-stays-behind', service: after.name, kept }];
}

function isRestricted(earlier: readonly string[], { constraints }: ServiceView): boolean {
  return constraints.some((one) => !earlier.some((other) => implies(other, one)));
}

/** Reports whether every node that meets one constraint meets the other. A bind's constraint lists node ids. */
function implies(one: string, other: string): boolean {
  const [a = '', b = ''] = [one, other].map((text) => text.replaceAll(' ', ''));
  const [ids, allowed] = [a, b].map((text) => /^node\.id==(.*)$/.exec(text)?.[1]?.split('|'));
  return ids && allowed ? ids.every((id) => allowed.includes(id)) : a === b;
}
