import type { ContainerConfig } from '../types.ts';

/** The location of a container's cgroup. */
export type CgroupLocation = Readonly<{
  /** Path relative to the root of each hierarchy. */
  path: string;
  /** Value of `cgroupsPath` in the OCI spec. */
  specified: string;
  /** Whether the cgroup is a scope that systemd creates in a slice. */
  isScope: boolean;
}>;

const SLICE = '.slice';
const PREFIX = 'shoal';

/**
 * Returns the location of a container's cgroup. `parent` is used if the container sets no cgroup parent. If the cgroup
 * parent is a systemd slice, the container gets a scope in that slice and is subject to its limits.
 */
export function cgroupLocation(
  { id, cgroupParent = '' }: Pick<ContainerConfig, 'id' | 'cgroupParent'>,
  parent: string,
): CgroupLocation {
  if (isSlice(cgroupParent)) {
    const path = `${slicePath(cgroupParent)}/${PREFIX}-${id}.scope`;
    return { path, specified: `${cgroupParent}:${PREFIX}:${id}`, isScope: true };
  }
  const path = `${cgroupParent || parent}/${id}`;
  return { path, specified: path, isScope: false };
}

/** Converts the `cgroupsPath` of an OCI spec to a cgroup path. */
export function cgroupPath(specified: string): string {
  const [slice = '', prefix, id] = specified.split(':');
  return id === undefined ? specified : `${slicePath(slice)}/${prefix}-${id}.scope`;
}

/** Reports whether `name` is the name of a systemd slice rather than a path. */
export function isSlice(name: string): boolean {
  return !name.startsWith('/') && name.endsWith(SLICE) && name.length > SLICE.length;
}

/** Returns the cgroup path of a slice. For example, `a-b.slice` is nested in `a.slice`. */
function slicePath(name: string): string {
  const parts = name.slice(0, -SLICE.length).split('-').filter(Boolean);
  return parts.map((_, index) => `/${parts.slice(0, index + 1).join('-')}${SLICE}`).join('');
}
