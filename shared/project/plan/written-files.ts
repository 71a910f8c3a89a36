// Compares a release with the files that the running tasks have written outside their mounts.

import { isWithin } from '../../model/volume/bind-paths.ts';
import { databaseOfView } from './database-kinds.ts';
import { replacesTasks } from './differences.ts';
import { absentFrom, type Facts, type Transition, updatesOf } from './facts.ts';
import type { Finding } from './findings.ts';
import { placeAt } from './places.ts';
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
 * a new mount at a path where the tasks are known to have written nothing.
 */
export function withWrittenFiles(
  findings: readonly Finding[],
  transition: Transition,
  { writtenFiles }: Facts,
): Finding[] {
  if (writtenFiles === undefined) return [...findings];
  const overlap = (a: string, b: string) => isWithin(a, b) || isWithin(b, a);
  const isRefuted = ({ service, path }: Finding<'path-covered'>) => {
    const before = transition.before.find(({ name }) => name === service);
    const written = writtenFiles.get(service);
    // A database can have its data only in memory so far.
    if (!before || !written?.isComplete || databaseOfView(before)) return false;
    const anonymous = written.volumes.filter(
      (one) => !before.mounts.some(({ source, target }) => target === one && source !== ''),
    );
    const paths = [...anonymous, ...written.directories.map((one) => one.path)];
    return placeAt(before, path, 1) === undefined && !paths.some((one) => overlap(one, path));
  };
  const kept = findings.filter((one) => one.code !== 'path-covered' || !isRefuted(one));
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
