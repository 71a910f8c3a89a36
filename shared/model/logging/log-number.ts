import { parseSize } from '../../docker/size.ts';

/**
 * Parses the value of a numeric log option. `max-file` and `cache-max-file` are counts, and the other options are sizes
 * in bytes. Returns undefined if the value is invalid.
 */
export function logNumber(option: string, value: string): number | undefined {
  // A count must be an integer. It can have a unit, because stored services can have a count such as `1k`.
  if (option.endsWith('max-file') && !/^\+?\d+[kmgt]?b?$/i.test(value)) return undefined;
  return parseSize(value);
}
