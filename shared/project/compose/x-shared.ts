import { sharedMountLabels } from '../../model/volume/shared-mounts.ts';
import type { Entry } from './reader.ts';

/** Marks a volume, or one mount in the long syntax, as safe for an old and a new task to write at once. */
export const SHARED_KEY = 'x-shared';

/** Returns the label that lists the marked mounts of a service. `volumes` is the top-level section of the file. */
export function readSharedMounts(service: Entry, volumes: Entry): Readonly<Record<string, string>> {
  const mounts = service.at('volumes').isGiven ? service.at('volumes').list : [];
  const targets = mounts.flatMap((mount) => {
    const isShort = typeof mount.value === 'string';
    const [source = '', target] = isShort
      ? mount.text.split(':')
      : ['source', 'target'].map((key) => (mount.at(key).isGiven ? mount.at(key).text : ''));
    const marks = [...(isShort ? [] : [mount]), volumes.at(source)].map((one) =>
      one.at(SHARED_KEY),
    );
    return target && marks.find(({ isGiven }) => isGiven)?.flag ? target : [];
  });
  return sharedMountLabels(targets);
}
