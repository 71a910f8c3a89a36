// Finds the services whose replicas have to run on one node, because they share one copy of their data.

import {
  PLACE_GROUP_LABEL,
  PLACE_PREFIX,
  PLACE_VOLUME_LABEL,
  STACK_LABEL,
} from '../../labels/names.ts';
import { isWithin } from '../../model/volume/bind-paths.ts';
import { hasCacheVolumes, isScratchTarget } from '../../model/volume/classify.ts';
import {
  defaultsToOneCopy,
  hasChosenSeparateCopies,
  sharesOneCopy,
} from '../../model/volume/copies.ts';
import { isBindVolumeName } from '../../model/volume/derived-volumes.ts';
import type { OneCopyObstacle } from '../../model/volume/one-copy-text.ts';
import { databaseKindOf, databaseOfView, dataDirectoryOf } from './database-kinds.ts';
import { type Facts, type Transition, type Update, updatesOf } from './facts.ts';
import type { Finding } from './findings.ts';
import { isOfSlot, isPerNode, isPersistent, isSame, type Place, placesOf } from './places.ts';
import { type Capacity, hasSeveralTasks, type ServiceView } from './service-view.ts';

/** Reports whether the replicas of a service get the copy of whichever node they run on. */
export function hasSeparateCopies(service: ServiceView): boolean {
  const { labels, replicas, maxReplicasPerNode } = service;
  if (replicas === undefined) return true;
  const hasOneCopy = sharesOneCopy(labels) || defaultsToOneCopy(labels, maxReplicasPerNode);
  return hasSeveralTasks(service) && !hasOneCopy;
}

/** Returns the places of which each node can have a copy under one name for all slots. */
export function commonPlaces(service: ServiceView): Place[] {
  return placesOf(service).filter(
    (place) => isPerNode(place) && !isOfSlot(service, place) && !place.storage.name.includes('{{'),
  );
}

/** Reports each limit once, in the release that causes it. */
export function oneCopyFindings({ before, after }: Transition, facts: Facts): Finding[] {
  return after.flatMap((next): Finding[] => {
    const place = tyingPlace(next, facts);
    // The managers refuse a second server on a database's files, with a remedy that fits a database.
    if (place === undefined || hasDatabaseFiles(next, place)) return [];
    const data = place.storage;
    const now = before.find(({ name }) => name === next.name);
    const isNew =
      now === undefined ||
      !hasSeveralTasks(now) ||
      (sharesOneCopy(next.labels) && !sharesOneCopy(now.labels)) ||
      (tyingPlace(now, facts) === undefined &&
        !commonPlaces(now).some(({ storage }) => storage.name === data.name));
    const obstacle = obstacleOf(next, facts);
    const fields = { service: next.name, data };
    if (obstacle === undefined) return isNew ? [{ code: 'one-node', ...fields }] : [];
    const isWorse = isNew || obstacleOf(now, facts) !== obstacle || countOf(next) > countOf(now);
    return isWorse ? [{ code: 'replicas-cannot-fit', ...fields, obstacle }] : [];
  });
}

/** Returns the places of replicas that share one copy now, and get only one of the two settings that make them spread. */
export function stayingPlaces({ before, after }: Update): Place[] {
  const { labels, replicas = 0, maxReplicasPerNode = 0 } = after;
  const count = Math.min(before.replicas ?? 0, replicas);
  if (count < 2 || after.mode !== 'replicated' || hasCacheVolumes(labels)) return [];
  if (hasSeparateCopies(before) || !hasSeparateCopies(after)) return [];
  const isLimited = maxReplicasPerNode > 0 && maxReplicasPerNode < count;
  if (isLimited === canLeaveCopy(after)) return [];
  return commonPlaces(after).filter(
    (place) =>
      !isScratchTarget(place.path) && commonPlaces(before).some((now) => isSame(now, place)),
  );
}

export function stayingFindings(transition: Transition, facts: Facts): Finding[] {
  return updatesOf(transition).flatMap((update): Finding[] => {
    const { before, after } = update;
    const place = stayingPlaces(update).find(({ storage: { name } }) => {
      const { length } = (facts.volumeCopies ?? []).filter(
        (one) => one.service === before.name && one.volume === name,
      );
      // Only copies with data are listed, but a named volume also ties its replicas while it is empty.
      return length === 1 || (length === 0 && tyingPlace(before, facts)?.storage.name === name);
    });
    const waits = !canLeaveCopy(after);
    return place
      ? [{ code: 'replicas-stay', service: after.name, data: place.storage, waits }]
      : [];
  });
}

const canLeaveCopy = ({ labels }: ServiceView): boolean =>
  hasChosenSeparateCopies(labels) || labels[PLACE_VOLUME_LABEL]?.trim() === 'prefer';

function hasDatabaseFiles(service: ServiceView, { mount }: Place): boolean {
  const kind = databaseKindOf(service);
  const directory = kind && dataDirectoryOf(service, kind).path;
  return directory !== undefined && !mount.isReadOnly && isWithin(mount.target, directory);
}

/** Returns the storage that keeps the replicas of a service on one node, if any. */
export function tyingPlace(service: ServiceView, { remotePaths }: Facts = {}): Place | undefined {
  const { mode, labels } = service;
  if (mode !== 'replicated' || !hasSeveralTasks(service) || hasSeparateCopies(service))
    return undefined;
  const places = commonPlaces(service).filter(
    ({ storage }) => !remotePaths?.includes(storage.name),
  );
  const isDatabase = databaseOfView(service) !== undefined;
  const data = places.filter(
    (place) =>
      (place.storage.kind === 'volume' || isPersistent(place)) &&
      !isScratchTarget(place.mount.target, isDatabase),
  );
  const named = data.find(({ storage }) => !isBindVolumeName(storage.name));
  return sharesOneCopy(labels) || PLACE_GROUP_LABEL in labels ? (named ?? data[0]) : named;
}

/** Returns the number of replicas, or the maximum of the autoscaling labels. */
const countOf = ({ replicas = 1, labels }: ServiceView): number =>
  Math.max(replicas, Number(labels['autoscale.max']) || 0);

function obstacleOf(service: ServiceView, { capacities }: Facts): OneCopyObstacle | undefined {
  const { name, labels, hasHostPort, reservations } = service;
  if (hasHostPort) return 'host-port';
  const apart = (labels[`${PLACE_PREFIX}apart`] ?? '')
    .split(',')
    .map((one) => one.trim().split(/\s/)[0]);
  const isApart = apart.some((one) => name === one || name === `${labels[STACK_LABEL]}_${one}`);
  if (isApart || service.maxReplicasPerNode === 1) return 'anti-affinity';
  const count = countOf(service);
  const fits = ({ nanoCpus, memoryBytes }: Capacity) =>
    reservations.nanoCpus * count <= nanoCpus && reservations.memoryBytes * count <= memoryBytes;
  return capacities?.length && !capacities.some(fits) ? 'reservations' : undefined;
}
