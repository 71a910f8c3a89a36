import { contains, type MountEntry, parseMountinfo } from '../../../../shared/linux/mountinfo.ts';

/**
 * Maps each propagation mode to mountinfo tags. To support the mode, the host mount of the source must have at least
 * one of the tags.
 */
const REQUIRED_PROPAGATION: Readonly<Record<string, readonly string[]>> = {
  shared: ['shared'],
  rshared: ['shared'],
  slave: ['shared', 'master'],
  rslave: ['shared', 'master'],
};

/**
 * Returns Docker's error message if the mount that contains `source` does not support the requested propagation.
 * `mountinfo` is the contents of /proc/self/mountinfo.
 */
export function propagationProblem(
  source: string,
  propagation: string,
  mountinfo: string,
): string | undefined {
  const needed = REQUIRED_PROPAGATION[propagation];
  if (needed === undefined) return undefined;
  const { point = '/', tags = [] } = mountOf(source, mountinfo) ?? {};
  if (tags.some((tag) => needed.includes(tag.split(':')[0] ?? ''))) return undefined;
  const kind = needed.includes('master') ? 'shared or slave' : 'shared';
  return `path ${source} is mounted on ${point} but it is not a ${kind} mount`;
}

/** Returns the options `nosuid`, `nodev` and `noexec` of the mount that contains `source`. */
export function restrictionsOf(source: string, mountinfo: string): string[] {
  const options = mountOf(source, mountinfo)?.options.split(',') ?? [];
  return options.filter((option) => /^no(suid|dev|exec)$/.test(option));
}

/** Returns the innermost visible mount that contains `path`. */
function mountOf(path: string, mountinfo: string): MountEntry | undefined {
  return parseMountinfo(mountinfo)
    .filter(({ point }) => contains(point, path))
    .sort((a, b) => a.point.length - b.point.length)
    .at(-1);
}
