const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];

/**
 * Formats a size in the largest fitting binary unit with up to one decimal, such as 1.5MiB. `space` precedes the unit.
 */
export function byteText(bytes: number, space: '' | ' ' = ''): string {
  let rest = bytes;
  let unit = 0;
  while (rest >= 1024 && unit < UNITS.length - 1) {
    rest /= 1024;
    unit++;
  }
  return `${Math.round(rest * 10) / 10}${space}${UNITS[unit]}`;
}
