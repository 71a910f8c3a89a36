// Finds the changes of the tasks that use a service's data: their number, their nodes and their image.

import {
  digestOfName,
  isSameImageName,
  repositoryOf,
  withoutDigest,
} from '../../docker/reference.ts';
import { PLACE_COPIES_LABEL } from '../../labels/names.ts';
import { hasCacheVolumes } from '../../model/volume/classify.ts';
import { sharesOneCopy } from '../../model/volume/copies.ts';
import { isAnonymousVolumeName, isBindVolumeName } from '../../model/volume/derived-volumes.ts';
import { isSharedMount } from '../../model/volume/shared-mounts.ts';
import { databaseOfView, versionOf } from './database-kinds.ts';
import { absentFrom, type Facts, type Transition, type Update, updatesOf } from './facts.ts';
import type { Finding, Storage } from './findings.ts';
import {
  contains,
  holdsData,
  isOfSlot,
  isPerNode,
  isPersistent,
  isSame,
  type Place,
  placesOf,
} from './places.ts';
import { hasSeveralTasks, isJob, type ServiceView } from './service-view.ts';

/** Matches the image of a build, whose tag is the start of its ID. */
const BUILT_IMAGE = /:[0-9a-f]{12}@/;

export function writerFindings(transition: Transition, facts: Facts): Finding[] {
  return [
    ...updatesOf(transition).flatMap((update) => {
      const data = placesOf(update.before).filter((place) => holdsData(place, facts));
      const next = placesOf(update.after);
      const stillUsed = data.flatMap((now) => {
        if (next.some((other) => isSame(now, other))) return now;
        const copy = next.find(({ path, slot }) => path === now.path && slot === now.slot);
        return facts.keepsData && copy && isPersistent(copy) ? copy : [];
      });
      const isRegained = (place: Place) =>
        isPersistent(place) &&
        facts.storage?.get(place.storage.name) === 'written' &&
        !stillUsed.some((other) => isSame(place, other));
      return [
        ...fewerReplicas(update, data),
        ...(hasSeveralTasks(update.before) ? [] : sharedByReplicas(update.after, stillUsed)),
        ...otherNodes(update, stillUsed),
        ...otherImage(update, [...stillUsed, ...next.filter(isRegained)]),
      ];
    }),
    ...renamedWithMoreReplicas(transition, facts),
    ...otherWriters(transition, facts),
    ...transition.after.flatMap((after) => changedCopies(transition, after, facts)),
  ];
}

const storageOf = (places: readonly Place[]): Storage[] => places.map(({ storage }) => storage);

const isMarkedShared = ({ labels }: ServiceView, { mount }: Place) =>
  isSharedMount(labels, mount.target);

function fewerReplicas({ before, after }: Update, data: readonly Place[]): Finding[] {
  const { name: service, replicas: to } = after;
  const from = before.replicas ?? 'global';
  if (to === undefined || isJob(after) || (from !== 'global' && to >= from)) return [];
  // The autoscaler keeps its count, so the count in the spec has no effect.
  if (before.isAutoscaled && after.isAutoscaled && to > 0) return [];
  const kept = data.filter((place) => to === 0 || (place.slot > to && isOfSlot(before, place)));
  const isSpread = to > 0 && !sharesOneCopy(before.labels);
  const perNode = data.filter((place) => isSpread && isPerNode(place) && !isOfSlot(before, place));
  return [
    {
      code: 'fewer-replicas',
      service,
      from,
      to,
      kept: storageOf(kept),
      perNode: storageOf(perNode),
    },
  ];
}

/** Finds the `data` of a single writer that the replicas of a service write. */
function sharedByReplicas(after: ServiceView, data: readonly Place[]): Finding[] {
  if (!hasSeveralTasks(after)) return [];
  // The choice of the copies shows that the user expects several writers, which is still wrong for a database.
  if (PLACE_COPIES_LABEL in after.labels && databaseOfView(after) === undefined) return [];
  return placesOf(after)
    .filter((next) => isPersistent(next) && data.some((now) => isSame(now, next)))
    .filter((next) => !isOfSlot(after, next) && !isMarkedShared(after, next))
    .map((next) => ({
      code: 'second-writer',
      service: after.name,
      data: next.storage,
      isPerNode: isPerNode(next) && !sharesOneCopy(after.labels),
    }));
}

/** Finds the data of a removed service with one replica that the replicas of a new service write, as after a rename. */
function renamedWithMoreReplicas({ before, after }: Transition, facts: Facts): Finding[] {
  const data = absentFrom(before, after)
    .filter((one) => !hasSeveralTasks(one))
    .flatMap(placesOf)
    .filter((place) => holdsData(place, facts));
  return absentFrom(after, before).flatMap((service) => {
    // `changedCopies` reports the volumes of any new service whose replicas share one copy.
    const reported = sharesOneCopy(service.labels) ? replicaPlaces(service) : [];
    const others = data.filter((place) => !reported.some((one) => isSame(one, place)));
    return sharedByReplicas(service, others);
  });
}

/** Finds the named volumes of which the replicas start or cease to write a copy on each node. */
function changedCopies(transition: Transition, after: ServiceView, facts: Facts): Finding[] {
  const { name: service, labels } = after;
  const before = transition.before.find(({ name }) => name === service);
  const earlier = before ? spreadPlaces(before) : [];
  const isDatabase = databaseOfView(after) !== undefined;
  if (sharesOneCopy(labels)) {
    const kept = placesOf(after);
    const data = earlier.filter(
      (one) => holdsData(one, facts) && kept.some((it) => isSame(one, it)),
    );
    // `sharedByReplicas` reports a database that had one replica.
    const corrupted =
      isDatabase && (before === undefined || earlier.length > 0) ? replicaPlaces(after) : [];
    return [
      ...(data.length > 0
        ? [{ code: 'copies-given-up', service, data: storageOf(data) } as const]
        : []),
      ...corrupted
        .filter((place) => !isMarkedShared(after, place))
        .map(
          ({ storage }): Finding => ({
            code: 'second-writer',
            service,
            data: storage,
            isPerNode: false,
          }),
        ),
    ];
  }
  const added = spreadPlaces(after)
    .filter((one) => !earlier.some((it) => it.path === one.path))
    .filter((one) => !transition.before.flatMap(spreadPlaces).some((it) => isSame(it, one)));
  if (added.length === 0 || PLACE_COPIES_LABEL in labels) return [];
  return [{ code: 'separate-copies', service, data: storageOf(added), isDatabase }];
}

/** Returns the named volumes of which several replicas write a copy on each of their nodes. */
function spreadPlaces(service: ServiceView): Place[] {
  return sharesOneCopy(service.labels) ? [] : replicaPlaces(service);
}

/** Returns the named volumes that several replicas write under one name. A global service is meant to do that. */
function replicaPlaces(service: ServiceView): Place[] {
  const { mode, labels } = service;
  if (mode !== 'replicated' || !hasSeveralTasks(service)) return [];
  if (hasCacheVolumes(labels)) return [];
  return placesOf(service).filter((place) => {
    const { kind, name } = place.storage;
    const isNamed = kind === 'volume' && !isAnonymousVolumeName(name) && !isBindVolumeName(name);
    const isOwn = name.includes('{{') || isOfSlot(service, place);
    return isNamed && isPersistent(place) && isPerNode(place) && !isOwn;
  });
}

/** Finds the services that start to write data which another service continues to write. */
function otherWriters(transition: Transition, facts: Facts): Finding[] {
  const writesOf = (service: ServiceView | undefined) =>
    service && service.replicas !== 0 ? placesOf(service).filter(isPersistent) : [];
  const overlaps = (place: Place, others: readonly Place[]) =>
    others.some((other) => contains(other, place) || contains(place, other));
  const removed = absentFrom(transition.before, transition.after);
  const writers = transition.after
    .filter((after) => !isJob(after))
    .map((after) => {
      const before = transition.before.find(({ name }) => name === after.name);
      // A new service can be a removed one with another name.
      const earlier = (before ? [before] : removed)
        .flatMap(writesOf)
        .filter((place) => holdsData(place, facts));
      const kept = writesOf(after).filter((place) => overlaps(place, earlier));
      return { name: after.name, kept: kept.filter((place) => !isMarkedShared(after, place)) };
    });
  const created = absentFrom(transition.after, transition.before);
  // A new service is no additional writer if a removed one has written there for each of the new ones.
  const isSuccessor = (service: ServiceView, place: Place) => {
    const count = (services: readonly ServiceView[]) =>
      services
        .filter((one) => isJob(one) === isJob(service) && overlaps(place, writesOf(one)))
        .reduce((sum, { replicas = 1 }) => sum + replicas, 0);
    return created.includes(service) && count(created) <= count(removed);
  };
  return transition.after.flatMap((service) => {
    const earlier = writesOf(transition.before.find(({ name }) => name === service.name));
    return writesOf(service).flatMap((place): Finding[] => {
      if (overlaps(place, earlier) || isMarkedShared(service, place)) return [];
      const other = writers.find(
        ({ name, kept }) => name !== service.name && overlaps(place, kept),
      );
      if (other === undefined || isSuccessor(service, place)) return [];
      const fields = { data: place.storage, isPerNode: isPerNode(place), other: other.name };
      return [{ code: 'second-writer', service: service.name, ...fields }];
    });
  });
}

/** The managers record the node of a volume that belongs to one slot, and keep the slot's tasks with that volume. */
function otherNodes({ before, after }: Update, data: readonly Place[]): Finding[] {
  const isRestricted = after.constraints.some(
    (one) => !before.constraints.some((earlier) => implies(earlier, one)),
  );
  const isTracked = (place: Place) =>
    place.storage.kind === 'volume' &&
    after.replicas !== undefined &&
    !hasCacheVolumes(after.labels) &&
    (!hasSeveralTasks(after) || sharesOneCopy(after.labels) || isOfSlot(before, place));
  if (!isRestricted) return [];
  const kept = storageOf(data.filter((place) => isPerNode(place) && !isTracked(place)));
  return kept.length === 0 ? [] : [{ code: 'data-stays-behind', service: after.name, kept }];
}

/** Reports whether every node that meets one constraint meets the other. A bind's constraint lists node ids. */
function implies(one: string, other: string): boolean {
  const [a = '', b = ''] = [one, other].map((text) => text.replaceAll(' ', ''));
  const [ids, allowed] = [a, b].map((text) => /^node\.id==(.*)$/.exec(text)?.[1]?.split('|'));
  return ids && allowed ? ids.every((id) => allowed.includes(id)) : a === b;
}

function otherImage({ before, after }: Update, data: readonly Place[]): Finding[] {
  const [from, to] = [before.image, after.image];
  const [a, b] = [digestOfName(from), digestOfName(to)];
  const isSameImage = a && b ? a === b : isSameImageName(withoutDigest(from), withoutDigest(to));
  if (data.length === 0 || isSameImage) return [];
  if (BUILT_IMAGE.test(from) && BUILT_IMAGE.test(to)) return [];
  const kind = databaseOfView(after);
  const isDatabase = kind !== undefined;
  const [[major, minor], [nextMajor, nextMinor]] = [versionOf(from), versionOf(to)];
  const isSameMajor =
    repositoryOf(from) === repositoryOf(to) && major !== undefined && major === nextMajor;
  // MySQL, MariaDB, MongoDB and Redis also convert their files for a new minor version.
  if (isSameMajor && (!isDatabase || kind?.hasStableMinors || minor === nextMinor)) return [];
  const upgrade = isDatabase && !isSameMajor && { isDatabaseUpgrade: true as const };
  return [
    { code: 'image-with-data', service: after.name, from, to, data: storageOf(data), ...upgrade },
  ];
}
