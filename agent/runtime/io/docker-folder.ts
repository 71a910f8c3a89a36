// The parts of Docker's data folder that containers look for.
import { existsSync, lstatSync, mkdirSync, symlinkSync } from 'node:fs';
import { posix } from 'node:path';

const DOCKER_FOLDER = '/var/lib/docker';
/** In the folder of each container. */
export const MOUNT_ID_FILE = 'mount-id';

type Bind = Readonly<{ source: string; readOnly: boolean }>;

/**
 * The source of a bind that asks for Docker's data on a host without it: monitors read the whole folder, and backups and
 * dashboards its volumes, which lie alike in `own`. A writable bind of the whole folder stays as it is: an engine in a container
 * would overwrite our state.
 */
export function dockerFolderSource(
  { source, readOnly }: Bind,
  { own, docker = DOCKER_FOLDER }: Readonly<{ own: string; docker?: string }>,
): string {
  const rest = posix.relative(docker, source);
  const isOurs = rest === '' ? readOnly : `${rest}/`.startsWith('volumes/');
  if (!isOurs || existsSync(`${docker}/volumes`)) return source;
  mkdirSync(`${own}/volumes`, { recursive: true, mode: 0o755 });
  return posix.join(own, rest);
}

/** Advice for a missing source that only Docker has; empty for all others. */
export function dockerFolderAdvice(source: string): string {
  const rest = posix.relative(DOCKER_FOLDER, source);
  if (rest === '') return ": bind it read-only to get Shoal's data folder";
  if (!`${rest}/`.startsWith('containers/')) return '';
  return ': Shoal has no JSON files of logs: read logs through /var/run/docker.sock, or set a log driver';
}

/**
 * cAdvisor reports no container unless it can read `image/DRIVER/layerdb/mounts/ID/mount-id` below `DockerRootDir`. The link is
 * relative, because it reads the host's files below `/rootfs`.
 */
export function linkLayerRecords(own: string, containerFolders: string): void {
  const records = `${own}/image/overlayfs/layerdb`;
  if (lstatSync(`${records}/mounts`, { throwIfNoEntry: false })) return;
  mkdirSync(records, { recursive: true, mode: 0o700 });
  symlinkSync(posix.relative(records, containerFolders), `${records}/mounts`);
}
