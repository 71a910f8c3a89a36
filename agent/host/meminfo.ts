/** Returns a field of /proc/meminfo in bytes, or NaN if it is missing. */
export function meminfoBytes(meminfo: string, name: 'MemTotal' | 'MemAvailable'): number {
  return 1024 * Number(new RegExp(`^${name}:\\s+(\\d+) kB`, 'm').exec(meminfo)?.[1]);
}
