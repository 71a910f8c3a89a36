// Emulates the parts of Docker's data directory that containers commonly mount.

import { existsSync, lstatSync, mkdirSync, symlinkSync } from 'node:fs';
import { posix } from 'node:path';
import { canHang } from '../../../../../shared/io/file-systems.ts';

const DOCKER_DATA_ROOT = '/var/lib/docker';
/** Name of a file in each container's directory. See `linkLayerRecords`. */
export const MOUNT_ID_FILE = 'mount-id';

type Bind = Readonly<{ source: string; readOnly: boolean }>;

/**
 * Redirects a bind mount of Docker's data directory to Shoal's data directory `own`, on a host without Docker.
 * Monitoring tools mount the whole directory. Backup tools and dashboards mount the volumes, which have the same layout
 * in Shoal's directory. A writable mount of the whole directory is not redirected, because a Docker daemon in the
 * container would overwrite Shoal's state.
 */
export function dockerDataRootSource(
  { source, readOnly }: Bind,
  { own, docker = DOCKER_DATA_ROOT }: Readonly<{ own: string; docker?: string }>,
): string {
  const rest = posix.relative(docker, source);
  const isOurs = rest === '' ? readOnly : `${rest}/`.startsWith('volumes/');
  if (!isOurs || canHang(`${docker}/volumes`) || existsSync(`${docker}/volumes`)) return source;
  mkdirSync(`${own}/volumes`, { recursive: true, mode: 0o755 });
  return posix.join(own, rest);
}

/** Returns a hint for a missing bind source that only Docker provides, or an empty string for any other source. */
export function dockerDataRootHint(source: string): string {
  const rest = posix.relative(DOCKER_DATA_ROOT, source);
  if (rest === '') return ": mount this path read-only to get Shoal's data directory instead";
  if (!`${rest}/`.startsWith('containers/')) return '';
  return ': Shoal does not write JSON log files: read logs through /var/run/docker.sock, or set a log driver';
}

/**
 * Links Docker's layer record path to the container directories. cAdvisor reports a container only if it can read
 * `image/DRIVER/layerdb/mounts/ID/mount-id` under `DockerRootDir`. The link is relative because cAdvisor sees the
 * host's files under `/rootfs`.
 */
export function linkLayerRecords(own: string, containerDirectories: string): void {
  const records = `${own}/image/overlayfs/layerdb`;
  if (lstatSync(`${records}/mounts`, { throwIfNoEntry: false })) return;
  mkdirSync(records, { recursive: true, mode: 0o700 });
  symlinkSync(posix.relative(records, containerDirectories), `${records}/mounts`);
}
