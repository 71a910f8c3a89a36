import {
  chmodSync,
  chownSync,
  closeSync,
  existsSync,
  lstatSync,
  mkdirSync,
  openSync,
  symlinkSync,
  utimesSync,
} from 'node:fs';
import { join } from 'node:path';
import type { Mount } from '../../../../../shared/gen/containerd/types.ts';
import { layerDirectories } from '../../../../host/containerd/io/snapshot-files.ts';
import { containerContexts, type SelinuxContexts } from '../../security/selinux.ts';
import type { ContainerConfig } from '../../types.ts';

/** An empty marker file in the root directory, which programs use to detect that they run in a container. */
const MARK = '.dockerenv';

/** Adds /etc/mtab and then the marker file /.dockerenv to a new container's writable layer. */
export function markRoot(mounts: readonly Mount[]): void {
  const [own, ...lower] = layerDirectories(mounts);
  if (own === undefined) return;
  linkMountTable(own, lower);
  try {
    closeSync(openSync(join(own, MARK), 'wx', 0o755));
  } catch (error) {
    // /.dockerenv can already exist if the image has it and the snapshotter copies the lower layers.
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
}

/** Links /etc/mtab to /proc/mounts, as Docker does. `df` and the getmntent function read that path. */
function linkMountTable(own: string, lower: readonly string[]): void {
  const stat = (layer: string, path: string) =>
    lstatSync(join(layer, path), { throwIfNoEntry: false });
  // Give up if the writable layer already has /etc, or if the image's /etc is not a directory. A symlink there could
  // redirect the write to the host.
  if (stat(own, 'etc') !== undefined) return;
  const original = lower.map((layer) => stat(layer, 'etc')).find((found) => found !== undefined);
  if (original !== undefined && !original.isDirectory()) return;
  const etc = join(own, 'etc');
  mkdirSync(etc);
  symlinkSync('/proc/mounts', join(etc, 'mtab'));
  // The new /etc in the writable layer hides the owner, mode and times of the image's /etc, so copy them.
  chownSync(etc, original?.uid ?? 0, original?.gid ?? 0);
  chmodSync(etc, original?.mode ?? 0o755);
  if (original !== undefined) utimesSync(etc, original.atime, original.mtime);
}

/**
 * Reports whether a container's writable layer has the marker file /.dockerenv, which is missing after a crash during
 * the container's creation. Also true if there is no layer.
 */
export function isMarked(mounts: readonly Mount[]): boolean {
  const [own] = layerDirectories(mounts);
  return own === undefined || existsSync(join(own, MARK));
}

/** Returns the root mounts with a `context` option that gives all files the container's SELinux label. */
export function labelledMounts(
  mounts: readonly Mount[],
  ofHost: SelinuxContexts | undefined,
  config: ContainerConfig,
): readonly Mount[] {
  const contexts = containerContexts(ofHost, config);
  if (contexts === undefined) return mounts;
  const context = `context="${contexts.files}"`;
  return mounts.map((mount) =>
    mount.type === 'bind' ? mount : { ...mount, options: [...mount.options, context] },
  );
}
