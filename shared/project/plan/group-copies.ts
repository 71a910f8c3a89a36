// Finds the data that is left behind when services or replicas start to share one copy. A node has one volume with a name,
// so they continue with only one of their copies.

import { PLACE_GROUP_LABEL } from '../../labels/names.ts';
import { sharesOneCopy } from '../../model/volume/copies.ts';
import { absentFrom, type Facts, type Transition, updatesOf } from './facts.ts';
import type { Finding } from './findings.ts';
import { commonPlaces, hasSeparateCopies, stayingPlaces } from './one-copy.ts';
import { constrainedPaths } from './placement.ts';
import {
  holdsData,
  isOfSlot,
  isPerNode,
  isPersistent,
  isSame,
  type Place,
  placeAt,
  placesOf,
} from './places.ts';
import { hasSeveralTasks, type ServiceView } from './service-view.ts';

/** Local storage that a service writes to now, and of which it has to share one copy afterwards. */
type JoinedVolume = Readonly<{
  /** The present version of the service. It is a removed service if a new member takes over the volume. */
  owner: ServiceView;
  place: Place;
  /** The names of the services that can bring another copy. They include the owner if its replicas are joined. */
  others: readonly string[];
}>;

/** Returns one finding for each mount whose copy is not the only one, because any of the copies can prevail. */
export function groupCopyFindings(transition: Transition, facts: Facts): Finding[] {
  const { volumeCopies = [] } = facts;
  if (volumeCopies.length === 0) return [];
  const joinedCopiesOf = (name: string, volume: string) => {
    const copies = volumeCopies.filter((one) => one.service === name && one.volume === volume);
    const next = transition.after.find((one) => one.name === name);
    if (next === undefined || !hasSeveralTasks(next)) return copies.slice(0, 1);
    // Without the label, replicas keep their several copies, also in a group.
    return copies.length === 1 || sharesOneCopy(next.labels) ? copies : [];
  };
  return joinedVolumes(transition).flatMap(({ owner, place, others }): Finding[] => {
    const [own] = joinedCopiesOf(owner.name, place.storage.name);
    if (own === undefined || !holdsData(place, facts)) return [];
    const rivals = others
      .flatMap((name) => joinedCopiesOf(name, place.storage.name))
      .filter(({ nodeId }) => nodeId !== own.nodeId)
      .map(({ service, nodeName }) => ({ service, node: nodeName }));
    if (rivals.length === 0) return [];
    const stopped = owner.replicas === 0 && { isStopped: true as const };
    const fields = { path: place.path, data: place.storage, node: own.nodeName, others: rivals };
    return [{ code: 'copy-replaced', service: owner.name, ...fields, ...stopped }];
  });
}

/**
 * Finds the copies that a renamed service does not inherit, because it has fewer replicas or runs on one node. The managers
 * cannot report them afterwards, because their service is gone.
 */
export function successorFindings({ before, after }: Transition, facts: Facts): Finding[] {
  const created = absentFrom(after, before);
  const removed = absentFrom(before, after).filter((one) => !hasSeparateCopies(one));
  return removed.flatMap((now) => {
    const { name: service, replicas = 0 } = now;
    const inheritsAll = (one: ServiceView) =>
      (one.replicas ?? replicas) >= replicas && !sharesOneCopy(one.labels) && !groupOf(one);
    const places = commonPlaces(now).filter(isPersistent);
    return places.flatMap((place): Finding[] => {
      const { path, storage: data } = place;
      const [own, ...others] = (facts.volumeCopies ?? [])
        .filter((one) => one.service === service && one.volume === data.name)
        .map(({ nodeName: node }) => ({ service, node }));
      const heirs = created.filter((one) => placesOf(one).some((next) => isSame(next, place)));
      const successor = heirs.some(inheritsAll) ? undefined : heirs[0]?.name;
      if (own === undefined || others.length === 0 || successor === undefined) return [];
      return [{ code: 'copy-replaced', service, path, data, node: own.node, others, successor }];
    });
  });
}

/** Returns the storage whose copies the plan compares. It is empty unless a release extends a group or joins replicas. */
export function joinedVolumes(transition: Transition): JoinedVolume[] {
  const { before, after } = transition;
  const live = new Map(before.map((service) => [service.name, service]));
  const removed = absentFrom(before, after);
  const joined = updatesOf(transition).flatMap(({ before: now, after: next }) =>
    sharesOneCopy(next.labels) &&
    !sharesOneCopy(now.labels) &&
    (hasSeveralTasks(now) || now.replicas === 0)
      ? now.name
      : [],
  );
  const sets = Map.groupBy(after, (one) => groupOf(one) ?? (joined.includes(one.name) && one));
  return [...sets].flatMap(([key, members]) => {
    if (key === false) return [];
    const owned = members.flatMap((member) => {
      const now = live.get(member.name);
      // A new service can be a removed one with another name.
      return (now ? [now] : removed).flatMap((owner) =>
        keptPlaces(owner, member).map((place) => ({ owner, place })),
      );
    });
    const names = [...new Set([...members, ...owned.map(({ owner }) => owner)].map(nameOf))];
    const unique = new Map(owned.map((one) => [`${one.owner.name}:${one.place.path}`, one]));
    return [...unique.values()].flatMap(({ owner, place }) => {
      const earlier = groupOf(owner);
      const isPeer = (name: string) =>
        name === owner.name || (earlier !== undefined && groupOf(live.get(name)) === earlier);
      const others = names.filter((name) => joined.includes(name) || !isPeer(name));
      return others.length === 0 ? [] : [{ owner, place, others }];
    });
  });
}

/** Returns the services whose copies can change the plan, by the name of the volume or the host path. */
export function copiesInQuestion(transition: Transition): Map<string, Set<string>> {
  const reduced = transition.before.filter((now) => {
    const next = transition.after.find(({ name }) => name === now.name);
    const isReduced = next === undefined || (next.replicas ?? 0) < (now.replicas ?? 0);
    return (
      isReduced && hasSeveralTasks(now) && !hasSeparateCopies(now) && !sharesOneCopy(now.labels)
    );
  });
  const uses = [
    ...joinedVolumes(transition).map(({ owner, place, others }) => ({
      place,
      owners: [owner.name, ...others],
    })),
    ...reduced.flatMap((now) =>
      commonPlaces(now)
        .filter(isPersistent)
        .map((place) => ({ place, owners: [now.name] })),
    ),
    ...updatesOf(transition).flatMap((update) =>
      stayingPlaces(update).map((place) => ({ place, owners: [update.before.name] })),
    ),
    ...constrainedPaths(transition),
  ];
  const byName = Map.groupBy(uses, ({ place }) => place.storage.name);
  return new Map(
    [...byName].map(([name, all]) => [name, new Set(all.flatMap(({ owners }) => owners))]),
  );
}

/** Reports whether the replicas of a service can have data in several copies of a place. */
export function hasSeveralCopies(service: ServiceView, place: Place, facts: Facts): boolean {
  if (!isPerNode(place) || isOfSlot(service, place)) return false;
  const copies = (facts.volumeCopies ?? []).filter(
    (one) => one.service === service.name && one.volume === place.storage.name,
  );
  return hasSeparateCopies(service) || copies.length > 1;
}

const nameOf = ({ name }: ServiceView) => name;

/** Returns the placement group of a service. The label has no effect on replicas with separate copies. */
function groupOf(service: ServiceView | undefined): string | undefined {
  return service && !hasSeparateCopies(service) ? service.labels[PLACE_GROUP_LABEL] : undefined;
}

/** Returns the written local storage that a service keeps. `dataFindings` reports those whose path gets other storage. */
function keptPlaces(before: ServiceView, after: ServiceView): Place[] {
  const mounted = placesOf(after).map(({ storage }) => storage.name);
  return placesOf(before).filter((place) => {
    const { name } = place.storage;
    const isLocal = isPerNode(place) && isPersistent(place);
    const isReplaced = (placeAt(after, place.path, place.slot)?.storage.name ?? name) !== name;
    return isLocal && mounted.includes(name) && !isReplaced;
  });
}
