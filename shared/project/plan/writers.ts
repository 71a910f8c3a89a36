// Finds the changes of the tasks that use a service's data: their number, their nodes and their image.

import {
  digestOfName,
  isSameImageName,
  repositoryOf,
  withoutDigest,
} from '../../docker/reference.ts';
import { PLACE_COPIES_LABEL } from '../../labels/names.ts';
import { hasCacheVolumes, isScratchTarget } from '../../model/volume/classify.ts';
import { isSharedMount } from '../../model/volume/shared-mounts.ts';
import { databaseOfView, versionOf } from './database-kinds.ts';
import { absentFrom, type Facts, type Transition, type Update, updatesOf } from './facts.ts';
import type { Finding, Storage } from './findings.ts';
import { hasSeveralCopies } from './group-copies.ts';
import { commonPlaces, hasSeparateCopies } from './one-copy.ts';
import { untiedData } from './placement.ts';
import {
  contains,
  holdsData,
  isOfSlot,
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
        ...fewerReplicas(update, data, facts),
        ...emptyReplicas(update, stillUsed),
        ...untiedData(update, stillUsed),
        ...otherImage(update, [...stillUsed, ...next.filter(isRegained)]),
      ];
    }),
    ...otherWriters(transition, facts),
  ];
}

const storageOf = (places: readonly Place[]): Storage[] => places.map(({ storage }) => storage);

const isMarkedShared = ({ labels }: ServiceView, { mount }: Place) =>
  isSharedMount(labels, mount.target);

function fewerReplicas({ before, after }: Update, data: readonly Place[], facts: Facts): Finding[] {
  const { name: service, replicas: to } = after;
  const from = before.replicas ?? 'global';
  if (to === undefined || isJob(after) || (from !== 'global' && to >= from)) return [];
  // The autoscaler keeps its count, so the count in the spec has no effect.
  if (before.isAutoscaled && after.isAutoscaled && to > 0) return [];
  const kept = data.filter((place) => to === 0 || (place.slot > to && isOfSlot(before, place)));
  const perNode = data.filter((place) => to > 0 && hasSeveralCopies(before, place, facts));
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

/** Finds the `data` of a single task that its new replicas lack on other nodes. A label shows that the user expects that. */
function emptyReplicas({ before, after }: Update, data: readonly Place[]): Finding[] {
  const { name: service, labels } = after;
  if (hasSeveralTasks(before) || !hasSeparateCopies(after)) return [];
  if (PLACE_COPIES_LABEL in labels || hasCacheVolumes(labels)) return [];
  const missing = commonPlaces(after).filter(
    (next) => !isScratchTarget(next.path) && data.some((now) => isSame(now, next)),
  );
  return missing.length === 0
    ? []
    : [{ code: 'empty-replicas', service, data: storageOf(missing) }];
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
      return [
        { code: 'second-writer', service: service.name, data: place.storage, other: other.name },
      ];
    });
  });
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
