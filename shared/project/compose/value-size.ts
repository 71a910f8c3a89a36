import { type Entry, isTree, PlaceError } from './reader.ts';

/** The managers store no service of this size, so the limit never applies to a service that was read from a cluster. */
const MAX_VALUE_CHARACTERS = 1024 * 1024;

/** Rejects a value that cannot fit into a service's spec. The YAML writer overflows its stack on such a value. */
export function checkValueSizes(entry: Entry): void {
  const { value, path } = entry;
  if (typeof value === 'string' && value.length > MAX_VALUE_CHARACTERS) {
    throw new PlaceError(
      path,
      `is too large (${Math.ceil(value.length / 1024)} KiB): a variable or argument is limited to 128 KiB, and a whole service to 1 MiB. Pass the data as a file`,
    );
  }
  if (Array.isArray(value)) for (const each of entry.list) checkValueSizes(each);
  else if (isTree(value)) {
    for (const [key, each] of entry.entries)
      if (key !== 'build' && !key.startsWith('x-')) checkValueSizes(each);
  }
}
