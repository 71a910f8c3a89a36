// Finds the data that a placement group leaves behind. A node has one volume with a name, so a group whose members have
// separate copies of a volume continues with only one of them.

import { PLACE_GROUP_LABEL } from '../../labels/names.ts';
import { sharesOneCopy } from '../../model/volume/copies.ts';
import { absentFrom, type Facts, type Transition } from './facts.ts';
import type { Finding } from './findings.ts';
import { holdsData, isPerNode, isPersistent, type Place, placeAt, placesOf } from './places.ts';
import { hasSeveralTasks, type ServiceView } from './service-view.ts';

/** A local volume that a service writes to now, and that it has to share with the other members of its group afterwards. */
export type JoinedVolume = Readonly<{
  /** The present version of the service. It is a removed service if a new member takes over the volume. */
  owner: ServiceView;
  place: Place;
  /** The names of the services that can bring another copy into the group. */
  others: readonly string[];
}>;

/** Returns one finding for each mount whose copy is not the only one in the group, because any of the copies can prevail. */
export function groupCopyFindings(transition: Transition, facts: Facts): Finding[] {
  const { volumeCopies = [] } = facts;
  if (volumeCopies.length === 0) return [];
  return joinedVolumes(transition).flatMap(({ owner, place, others }): Finding[] => {
    const copies = volumeCopies.filter(({ volume }) => volume === place.storage.name);
    const own = copies.find(({ service }) => service === owner.name);
    if (own === undefined || !holdsData(place, facts)) return [];
    const rivals = copies
      .filter(({ service, nodeId }) => others.includes(service) && nodeId !== own.nodeId)
      .map(({ service, nodeName }) => ({ service, node: nodeName }));
    if (rivals.length === 0) return [];
    const stopped = owner.replicas === 0 && { isStopped: true as const };
    const fields = { path: place.path, data: place.storage, node: own.nodeName, others: rivals };
    return [{ code: 'copy-replaced', service: owner.name, ...fields, ...stopped }];
  });
}

/** Returns the volumes whose copies the plan compares. A release that adds no service to a placement group has none. */
export function joinedVolumes({ before, after }: Transition): JoinedVolume[] {
  const live = new Map(before.map((service) => [service.name, service]));
  const removed = absentFrom(before, after);
  return [...Map.groupBy(after, groupOf)].flatMap(([group, members]) => {
    if (group === undefined) return [];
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
      const isPeer = (name: string) => earlier !== undefined && groupOf(live.get(name)) === earlier;
      const others = names.filter((name) => name !== owner.name && !isPeer(name));
      return others.length === 0 ? [] : [{ owner, place, others }];
    });
  });
}

const nameOf = ({ name }: ServiceView) => name;

/** Returns the placement group of a service. The label has no effect on a service that can run on several nodes. */
function groupOf(service: ServiceView | undefined): string | undefined {
  if (service?.replicas === undefined) return undefined;
  const runsOnOneNode = !hasSeveralTasks(service) || sharesOneCopy(service.labels);
  return runsOnOneNode ? service.labels[PLACE_GROUP_LABEL] : undefined;
}

/** Returns the written local volumes that a service keeps. `dataFindings` reports those whose path gets other storage. */
function keptPlaces(before: ServiceView, after: ServiceView): Place[] {
  const mounted = placesOf(after).map(({ storage }) => storage.name);
  return placesOf(before).filter((place) => {
    const { kind, name } = place.storage;
    const isLocal = kind === 'volume' && isPerNode(place) && isPersistent(place);
    const isReplaced = (placeAt(after, place.path, place.slot)?.storage.name ?? name) !== name;
    return isLocal && mounted.includes(name) && !isReplaced;
  });
}
