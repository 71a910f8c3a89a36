// Compares a release with the files that the running tasks have written outside their mounts.

import { anonymousVolumes } from '../../model/container/written-files.ts';
import { isWithin } from '../../model/volume/bind-paths.ts';
import { absolutePath } from '../compose/paths.ts';
import { databaseOfView } from './database-kinds.ts';
import { replacesTasks } from './differences.ts';
import { absentFrom, type Facts, type Transition, updatesOf, type WrittenFiles } from './facts.ts';
import { byClass, type Finding } from './findings.ts';
import { withKeptVolumes } from './kept-volumes.ts';
import { isPersistent, placeAt, placesOf } from './places.ts';
import { blockersOf } from './questions.ts';
import { isJob, type ServiceView } from './service-view.ts';

/** Returns the current versions of the services whose containers a release deletes. */
export function replacedServices(transition: Transition): ServiceView[] {
  const updated = updatesOf(transition).filter(
    ({ before, after }) => after.replicas === 0 || replacesTasks(before, after),
  );
  return [
    ...updated.map(({ before }) => before),
    ...absentFrom(transition.before, transition.after),
  ].filter((service) => !isJob(service) && service.replicas !== 0);
}

/**
 * Adds the files that the release deletes to the findings, unless a finding already names them. Removes the findings about
 * a new mount or a dropped anonymous volume at a path where the tasks are known to have written nothing.
 */
export function withWrittenFiles(
  findings: readonly Finding[],
  transition: Transition,
  { writtenFiles }: Facts,
): Finding[] {
  if (writtenFiles === undefined) return [...findings];
  const kept = findings.flatMap((one): Finding[] => {
    if (one.code !== 'path-covered' && one.code !== 'anonymous-volume-dropped') return [one];
    const before = transition.before.find(({ name }) => name === one.service);
    const written = writtenFiles.get(one.service);
    if (!before || !written) return [one];
    const { path } = one;
    const paths = [
      ...anonymousVolumesOf(before, written),
      ...written.directories.map((each) => each.path),
    ];
    const hasFiles = paths.some((other) => isWithin(other, path) || isWithin(path, other));
    // A database can have its data only in memory so far.
    const isDatabase = databaseOfView(before) !== undefined;
    const isEmpty = !hasFiles && written.isComplete && !isDatabase;
    if (one.code === 'anonymous-volume-dropped') return isEmpty ? [] : [one];
    const place = placeAt(before, path, 1);
    if (isEmpty && place === undefined) return [];
    const isLost =
      !(place && isPersistent(place)) &&
      (hasFiles || (isDatabase && !placesOf(before).some(isPersistent)));
    return [isLost ? { ...one, deletesData: true } : one];
  });
  const isNamed = (service: string, path: string) =>
    kept.some((one) => {
      if (one.code === 'path-covered') return one.service === service && isWithin(one.path, path);
      const isEmptied = one.code === 'database-emptied' || one.code === 'database-outside-volume';
      return isEmptied && one.service === service;
    });
  const deleted = replacedServices(transition).flatMap(({ name: service }): Finding[] => {
    const { directories: all = [], isComplete = true } = writtenFiles.get(service) ?? {};
    const directories = all.filter(({ path }) => !isNamed(service, path));
    return directories.length === 0
      ? []
      : [{ code: 'files-deleted', service, directories, isComplete }];
  });
  return [...kept, ...deleted];
}

/** Adds the anonymous volumes with files that the replaced tasks take with them, unless a finding already names them. */
export function withAnonymousVolumes(
  findings: readonly Finding[],
  transition: Transition,
  facts: Facts,
): Finding[] {
  const { writtenFiles } = facts;
  const dropped = replacedServices(withKeptVolumes(transition, facts)).flatMap((before) => {
    const { name: service } = before;
    const written = writtenFiles?.get(service);
    const isNamed = (path: string) =>
      blockersOf(findings).some(
        (one) => 'path' in one && one.service === service && one.path === path,
      );
    return [...new Set(written ? anonymousVolumesOf(before, written) : [])]
      .filter((path) => !isNamed(path))
      .map((path): Finding => ({ code: 'anonymous-volume-dropped', service, path }));
  });
  return byClass([...findings, ...dropped]);
}

function anonymousVolumesOf({ mounts }: ServiceView, { volumes }: WrittenFiles): string[] {
  const named = mounts.flatMap(({ source, target }) => (source === '' ? [] : target));
  return anonymousVolumes(volumes, named).map((path) => absolutePath('/', path));
}
