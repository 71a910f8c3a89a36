// Finds the changes that delete or hide written data, or that take it away from its service.

import { repositoryOf } from '../../docker/reference.ts';
import { hasComposeLifecycle } from '../../model/service/lifecycle.ts';
import { isWithin } from '../../model/volume/bind-paths.ts';
import { isScratchTarget } from '../../model/volume/classify.ts';
import { REPLICATED_DRIVER } from '../../model/volume/cluster-mounts.ts';
import { isAnonymousVolumeName, isBindVolumeName } from '../../model/volume/derived-volumes.ts';
import { absolutePath } from '../compose/paths.ts';
import { databaseOfView } from './database-kinds.ts';
import { absentFrom, type Facts, type Transition, type Update, updatesOf } from './facts.ts';
import type { Finding, Storage } from './findings.ts';
import { hasSeveralCopies } from './group-copies.ts';
import {
  contains,
  hasSameDriver,
  holdsData,
  isPerNode,
  isPersistent,
  isSame,
  type Place,
  placeAt,
  placeOf,
  placesOf,
  slotsOf,
} from './places.ts';
import { hasSeveralTasks, isJob, type MountView, type ServiceView } from './service-view.ts';

/** Reports whether any service mounts a place's data after the release. */
type IsMounted = (place: Place) => boolean;

/** Matches a path with a file extension. A spec does not show whether the source of a bind is a file. */
const FILE_NAME = /[^/]\.[a-z]{2,5}$/;

const isBind = ({ kind, name }: Storage) => kind === 'host-path' || isBindVolumeName(name);
const isBoundFile = (storage: Storage, target: string) => isBind(storage) && FILE_NAME.test(target);

export function dataFindings(transition: Transition, facts: Facts): Finding[] {
  const remaining = transition.after.flatMap(placesOf);
  const isMounted: IsMounted = (place) => remaining.some((other) => contains(other, place));
  return [
    ...updatesOf(transition).flatMap((update) => [
      ...changedMounts(update, facts),
      ...addedVolumes(update, facts),
      ...droppedAnonymousVolumes(update.before, update.after),
    ]),
    ...renamedServices(transition, facts, isMounted),
    ...absentFrom(transition.before, transition.after).flatMap((service): Finding[] => {
      const kept = placesOf(service)
        .filter((place) => holdsData(place, facts) && !isMounted(place))
        .map(({ storage }) => storage);
      return [
        ...(kept.length > 0 ? [{ code: 'data-left', service: service.name, kept } as const] : []),
        ...leftCopies(service, transition.after, facts),
        ...droppedAnonymousVolumes(service, undefined),
      ];
    }),
  ];
}

/** Finds the data of a removed service that other services mount, but not necessarily on the nodes of all its copies. */
function leftCopies(removed: ServiceView, after: readonly ServiceView[], facts: Facts): Finding[] {
  const isLeft = (place: Place) => {
    const users = after.flatMap((service) =>
      placesOf(service).flatMap((other) => (contains(other, place) ? { service, other } : [])),
    );
    if (users.length === 0 || users.some(({ service }) => service.mode === 'global')) return false;
    return (
      hasSeveralCopies(removed, place, facts) ||
      users.some(({ service, other }) => hasSeveralCopies(service, other, {}))
    );
  };
  const perNode = placesOf(removed)
    .filter((place) => holdsData(place, facts) && isPerNode(place) && isLeft(place))
    .map(({ storage }) => storage);
  return perNode.length > 0 ? [{ code: 'copies-left', service: removed.name, perNode }] : [];
}

/** Compares what each remaining slot sees at the paths of its data, and at the new mounts below those paths. */
function changedMounts(update: Update, facts: Facts): Finding[] {
  const { before, after } = update;
  const mounts = [...before.mounts, ...after.mounts];
  const hasTemplates = mounts.some(({ source }) => source.includes('{{'));
  const slots = slotsOf(before).slice(0, hasTemplates ? slotsOf(after).length : 1);
  const findings = [...new Set(mounts.map(({ target }) => target))].flatMap((path) =>
    slots.flatMap((slot) => {
      const now = placeAt(before, path, slot);
      return now && holdsData(now, facts) ? changeAt(now, update, facts) : [];
    }),
  );
  // Slots that share a volume have the same finding.
  return [...new Map(findings.map((one) => [JSON.stringify(one), one])).values()];
}

function changeAt(now: Place, update: Update, facts: Facts): Finding[] {
  const { before, after } = update;
  const { path, slot, storage: from } = now;
  const service = after.name;
  const next = placeAt(after, path, slot);
  if (next !== undefined && isSame(now, next)) {
    const isIgnored =
      from.name === next.storage.name &&
      now.mount.driver !== REPLICATED_DRIVER &&
      !hasSameDriver(now, next);
    return isIgnored ? [{ code: 'driver-ignored', service, volume: from.name }] : [];
  }
  const isInside = path !== now.mount.target;
  if (next !== undefined && isInside) {
    // The finding for the whole mount covers its directories.
    const around = placeAt(after, now.mount.target, slot);
    if (around === undefined || !isSame(placeOf(before, now.mount, slot), around)) return [];
    // A single file or a read-only mount inside a volume usually adds to it, for example its configuration.
    const { mount, storage: to } = next;
    if (to.kind !== 'temporary' && !isPersistent(next))
      return isBind(to) ? [] : [{ code: 'path-covered', service, path, to }];
    if (isBoundFile(to, mount.target)) return [{ code: 'path-covered', service, path, to }];
  }
  if (next !== undefined && takesPath(now, next, update)) {
    const isNew = next.storage.kind === 'temporary' || isMissing(next, facts);
    const stopped = before.replicas === 0 && { isStopped: true as const };
    return [{ code: 'data-replaced', service, path, from, to: next.storage, isNew, ...stopped }];
  }
  // If the image declares the path, each task gets an empty anonymous volume there.
  const isDeclared =
    (now.mount.isOfImage && after.image === before.image) ||
    facts.nextImageVolumes?.get(service)?.some((one) => absolutePath('/', one) === path);
  if (isDeclared && !isInside) {
    const to = { kind: 'temporary', name: 'anonymous volume', subpath: '' } as const;
    return [{ code: 'data-replaced', service, path, from, to, isNew: true }];
  }
  const moved = after.mounts.find((mount) => contains(placeOf(after, mount, slot), now));
  if (moved !== undefined)
    return [{ code: 'data-unmounted', service, path, from, movedTo: moved.target }];
  return [{ code: 'data-unmounted', service, path, from }];
}

const isMissing = ({ storage }: Place, facts: Facts) =>
  facts.storage?.get(storage.name) === 'missing';

/**
 * Reports whether other storage takes the path of `now`. That is not the case if the edit only uncovers an outer mount, or
 * mounts the same data further up.
 */
function takesPath(now: Place, next: Place, { before, after }: Update): boolean {
  if (next.mount.target === now.path) return true;
  const outer = placeOf(after, next.mount, next.slot);
  const isUnchanged = (mount: MountView) =>
    mount.target === outer.path &&
    (outer.storage.kind === 'temporary' || isSame(placeOf(before, mount, now.slot), outer));
  return !before.mounts.some(isUnchanged) && !contains(outer, now);
}

/** Returns the new volumes at paths whose files have so far been deleted with each task. */
export function newVolumesOf({ before, after }: Update): Place[] {
  if (before.replicas === 0 || isJob(before)) return [];
  return after.mounts
    .map((mount) => placeOf(after, mount, 1))
    .filter((place) => {
      const now = placeAt(before, place.path, 1);
      return isPersistent(place) && (now === undefined || isAnonymous(now.mount));
    });
}

/** Reports whether a path with persistent data has no mount afterwards, so that a `VOLUME` of the image can take it. */
export function vacatesPath({ before, after }: Update): boolean {
  return placesOf(before).some(
    (place) => isPersistent(place) && !after.mounts.some(({ target }) => target === place.path),
  );
}

const isAnonymous = ({ type, source, isReadOnly }: MountView) =>
  type === 'volume' && source === '' && !isReadOnly;

function addedVolumes(update: Update, facts: Facts): Finding[] {
  const { before, after } = update;
  const declared = facts.imageVolumes?.get(before.name)?.map((path) => absolutePath('/', path));
  const anonymous = [
    ...before.mounts.filter(isAnonymous).map(({ target }) => target),
    ...(declared ?? []).filter((path) => !before.mounts.some(({ target }) => target === path)),
  ];
  const isStopped = facts.stopped?.includes(before.name) ?? false;
  return newVolumesOf(update).flatMap(({ path, mount, storage: to }): Finding[] => {
    // The managers do not check the tasks, so they would refuse the change of an anonymous volume in the spec.
    if (isStopped && !before.mounts.some(({ target }) => target === path)) return [];
    const fields = { service: after.name, path, to };
    // The first deployment after a scale-down to one replica names the volume. If a task has written to it, the node has kept it.
    // A database always writes, so its node has not been able to keep the volume.
    const isNamed = isAnonymousVolumeName(to.name) && hasComposeLifecycle(before.labels);
    const isKept = facts.keepsWrittenVolumes && !databaseOfView(before);
    if (isNamed && isKept && anonymous.includes(path)) return [];
    // The anonymous volumes of several replicas hold scratch data, which every update deletes.
    if (anonymous.includes(path) && !hasSeveralTasks(before))
      return [{ code: 'data-deleted', ...fields }];
    if (anonymous.some((other) => isWithin(other, path) || isWithin(path, other)))
      return [{ code: 'path-covered', ...fields }];
    const isNewInImage = mount.isOfImage && declared !== undefined;
    // If the volume only moves to this path, `changeAt` reports it.
    const isMoved = before.mounts.some(({ source }) => source === mount.source);
    return isNewInImage || isMoved || isBoundFile(to, path) || before.hasReadOnlyRoot
      ? []
      : [{ code: 'path-covered', ...fields }];
  });
}

function droppedAnonymousVolumes(before: ServiceView, after: ServiceView | undefined): Finding[] {
  if (before.replicas === 0 || isJob(before) || hasSeveralTasks(before)) return [];
  return before.mounts.filter(isAnonymous).flatMap(({ target: path }): Finding[] => {
    const next = after && placeAt(after, path, 1);
    const isKept = next?.mount.target === path && (isAnonymous(next.mount) || isPersistent(next));
    return isKept ? [] : [{ code: 'anonymous-volume-dropped', service: before.name, path }];
  });
}

/**
 * The names of anonymous volumes and of images' volumes contain the service's name. A file does not show a rename, so a new
 * service counts as one if it has the image and the path of a service that has left the file.
 */
function renamedServices(
  { before, after }: Transition,
  facts: Facts,
  isMounted: IsMounted,
): Finding[] {
  const isLeftOver = ({ name }: ServiceView) => facts.leftOver?.includes(name) ?? false;
  const formers = [...absentFrom(before, after), ...before.filter(isLeftOver)];
  return absentFrom(after, before).flatMap((service) =>
    placesOf(service).flatMap((next) =>
      formers.flatMap((former): Finding[] => {
        const now = placeAt(former, next.path, next.slot);
        if (now?.mount.target !== next.path || !holdsData(now, facts) || !isPersistent(next))
          return [];
        const isSimilar =
          repositoryOf(former.image) === repositoryOf(service.image) ||
          [now, next].every(({ storage }) => isAnonymousVolumeName(storage.name));
        if (!isSimilar || isSame(now, next) || (isMounted(now) && !isLeftOver(former))) return [];
        // The service of an inactive profile is still in the file.
        const isAnonymous =
          isAnonymousVolumeName(now.storage.name) &&
          !isScratchTarget(now.path) &&
          !facts.inactiveProfiles?.has(former.name);
        const places = {
          path: next.path,
          from: now.storage,
          to: next.storage,
          ...(isAnonymous && { isAnonymous }),
        };
        return [{ code: 'service-renamed', service: service.name, former: former.name, ...places }];
      }),
    ),
  );
}
