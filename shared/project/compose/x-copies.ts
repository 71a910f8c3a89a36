import { PLACE_COPIES_LABEL } from '../../labels/names.ts';
import { type Entry, PlaceError } from './reader.ts';

/** Chooses whether the replicas that mount a volume share one copy, or have one on each node. */
export const COPIES_KEY = 'x-copies';

/** Returns the label for the choice of a service's volumes, if one has any. `volumes` is the top-level section of the file. */
export function readCopies(service: Entry, volumes: Entry): Readonly<Record<string, string>> {
  const mounts = service.at('volumes').isGiven ? service.at('volumes').list : [];
  const [first, ...others] = mounts
    .map((mount) => {
      if (typeof mount.value === 'string') return mount.text.split(':')[0] ?? '';
      return mount.at('source').isGiven ? mount.at('source').text : '';
    })
    .map((source) => volumes.at(source).at(COPIES_KEY))
    .filter(({ isGiven }) => isGiven);
  if (first === undefined) return {};
  const other = others.find(({ text }) => text !== first.text);
  if (other !== undefined) {
    throw new PlaceError(
      other.path,
      `${service.path} also mounts a volume with "${COPIES_KEY}: ${first.text}", and its replicas cannot both run on one node and spread: use one value for both volumes`,
    );
  }
  return { [PLACE_COPIES_LABEL]: first.text };
}
