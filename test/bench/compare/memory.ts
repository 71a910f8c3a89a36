import { sum } from '../scale/measure.ts';

/**
 * Returns the memory that a host holds for its processes, given their `/proc/PID/smaps`. This is their anonymous memory,
 * and each mapped file once. The proportional set size would be too low, because it divides a file among all test hosts.
 */
export function heldMiB(smaps: readonly string[]): number {
  const anonymousKiB: number[] = [];
  const fileKiB = new Map<string, number>();
  for (const mapping of smaps.flatMap((text) => text.split(/^(?=[\da-f]+-[\da-f]+ )/m))) {
    const field = (name: string) =>
      Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(mapping)?.[1] ?? 0);
    const [, , offset, device, inode] = mapping.split(/\s+/, 5);
    const part = `${device} ${inode} ${offset}`;
    anonymousKiB.push(field('Anonymous'));
    fileKiB.set(part, Math.max(fileKiB.get(part) ?? 0, field('Rss') - field('Anonymous')));
  }
  return sum([...anonymousKiB, ...fileKiB.values()]) / 1024;
}
