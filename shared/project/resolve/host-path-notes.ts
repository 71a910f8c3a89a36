import { databaseOfImage } from '../../model/service/databases.ts';
import { isWithin } from '../../model/volume/bind-paths.ts';
import { isDataPath } from '../../model/volume/classify.ts';
import { replacesTasks } from '../plan/differences.ts';
import type { Transition } from '../plan/facts.ts';
import type { ServiceView } from '../plan/service-view.ts';

/**
 * Warns about the services that keep their tasks, although they mount files of the project as host paths. A deployment does
 * not compare those files. `ignored` are the services that run again anyway, or that are not part of the deployment.
 */
export function hostPathNotes(
  { before, after }: Transition,
  directory: string,
  ignored: readonly string[],
): string[] {
  return after.flatMap((service) => {
    const { name } = service;
    const old = before.find((one) => one.name === name);
    if (old === undefined || replacesTasks(old, service) || ignored.includes(name)) return [];
    const paths = projectPaths(service, directory);
    if (paths.length === 0) return [];
    return `Shoal does not check or apply edits of the host ${paths.length === 1 ? 'path' : 'paths'} ${paths.join(', ')}. If ${name} reads the files only when it starts, run "shoal service restart ${name}"`;
  });
}

/** Omits system paths, and the data directory of a database, which nobody edits. */
function projectPaths({ image, mounts }: ServiceView, directory: string): string[] {
  const paths = mounts
    .filter(({ type, source }) => type === 'bind' && isWithin(directory, source))
    .filter(
      ({ source, isReadOnly }) => isDataPath(source) && (isReadOnly || !databaseOfImage(image)),
    )
    .map(({ source }) => source);
  return [...new Set(paths)];
}
