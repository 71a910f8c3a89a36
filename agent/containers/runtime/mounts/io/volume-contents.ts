import { mkdirSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { KeyedLock } from '../../../../../shared/async/keyed-lock.ts';
import { messageOf, ShoalError } from '../../../../../shared/errors.ts';
import type { Mount } from '../../../../../shared/gen/containerd/types.ts';
import { SYNC_DIRECTORIES } from '../../../../../shared/io/coreutils.ts';
import { runCheckedOnPath } from '../../../../../shared/io/run-on-path.ts';
import { layerDirectories } from '../../../../host/containerd/io/snapshot-files.ts';
import { resolveDirectoryIn } from '../../spec/io/user-files.ts';
import type { ContainerMount } from '../../types.ts';
import { canFreeze } from './container-root.ts';

type VolumeMount = Extract<ContainerMount, { type: 'volume' }>;

/**
 * Staging directory next to a volume's data, used while an image's files are copied into the volume. A leftover one
 * means that the copy was interrupted.
 */
export const COPYING = '.copying';
/**
 * The list of the copied files, next to a volume's data. It shows later whether a container has changed them. Each entry is
 * `TYPE:INODE:SIZE:MTIME PATH` and a zero byte. Files beyond the limit of the list count as changed.
 */
export const COPIED_FILES = 'image-files';
const MAX_LISTED_FILES = 20_000;
/** Allows for copying a large image to a slow server. */
const COPY_TIMEOUT_MS = 3_600_000;

/**
 * Script that copies an image directory into a volume. It runs in its own mount namespace, so no mounts can leak. Layer
 * paths are relative because the kernel limits mount options to 4 KiB. Existing files in the volume are never replaced.
 * The volume's root gets the owner and mode from the image.
 *
 * Containers that share the volume can insert symlinks. Top-level entries are therefore renamed into place. If the
 * volume is on another file system, the helper binary in `native/file-tool` unpacks them instead. Afterwards, only
 * the attributes of the root directory are changed. Files are synced before they are moved, because a non-empty volume
 * is never populated again. Some network and FUSE file systems cannot sync a directory, so they are synced as a whole.
 */
const COPY = `set -e
${SYNC_DIRECTORIES}
cd "$1"
case $2 in
*:*) mount -t overlay overlay -o "ro,lowerdir=$2" "$3"; root=$3 ;;
*) root=$1/$2 ;;
esac
rm -rf "$6"
mkdir "$6"
cp -a "$root/$4/." "$6/"
[ -z "$8" ] || rmdir "$5/$8" 2>/dev/null || true
if [ "$(stat -c %d "$6")" = "$(stat -c %d "$5")" ]; then
  [ -z "$9" ] || find "$6" -mindepth 1 -printf '%y:%i:%s:%Ts %P\\0' | head -z -n ${MAX_LISTED_FILES} >"$9"
  [ -z "$(ls -A "$6")" ] || sync -f "$6"
  find "$6" -mindepth 1 -maxdepth 1 -exec mv -n -t "$5" {} +
else
  "$7" export "$6" 0 | "$7" unpack "$5" / k -
  sync -f "$5"
fi
find "$6" -mindepth 1 -delete
cp -a --attributes-only "$6/." "$5/"
rm -rf "$6"
sync_directories "$5" "\${6%/*}" 2>/dev/null || sync -f "$5" "\${6%/*}"`;

/** Script that prints nothing if the staging directory `$2` exists or the volume `$1` has at most the empty directory `$3`. */
const PROBE =
  '[ -e "$2" ] || exec find "$1/" -mindepth 1 -maxdepth 1 ! "(" -name "$3" -type d -empty ")" -print -quit';

/**
 * Populates empty volumes with the image's files at the mount target, as Docker does. Without this, a non-root process
 * could not write to them. Each volume has a lock, because tasks that start together can share it.
 */
export class VolumeContents {
  readonly #view: string;
  readonly #tool: string;
  readonly #locks = new KeyedLock();

  /**
   * Takes exclusive ownership of `directory`, which is only used as a mount point. `tool` is the path of the binary
   * built from `native/file-tool`.
   */
  constructor(directory: string, tool: string) {
    this.#view = directory;
    this.#tool = tool;
    mkdirSync(directory, { recursive: true, mode: 0o700 });
  }

  /**
   * Populates the empty volumes among `mounts`. `root` is the root file system of the container that will mount them.
   */
  async populate(
    root: readonly Mount[],
    mounts: readonly ContainerMount[],
    signal: AbortSignal,
  ): Promise<void> {
    for (const mount of mounts) {
      if (mount.type !== 'volume' || !(await canPopulate(mount, signal))) continue;
      const layers = layerDirectories(root);
      await this.#locks.run(
        mount.source,
        async () => {
          const directory = resolveDirectoryIn(layers, mount.target);
          if (directory !== undefined && (await canPopulate(mount, signal)))
            await this.#copy(layers, directory, mount, signal);
        },
        signal,
      );
    }
  }

  async #copy(
    layers: readonly string[],
    directory: string,
    mount: VolumeMount,
    signal: AbortSignal,
  ): Promise<void> {
    const { source, name } = mount;
    const base = dirname(dirname(layers[0] ?? ''));
    const below = layers.map((layer) => relative(base, layer)).join(':');
    const copying = join(dirname(source), stagingName(mount));
    const paths = [
      base,
      below,
      this.#view,
      directory,
      source,
      copying,
      this.#tool,
      ignoredName(mount),
      mount.clusterVolume === undefined ? join(dirname(source), COPIED_FILES) : '',
    ];
    try {
      // Unmounts propagate into the namespace, so a copy that blocks keeps no other volume mounted.
      await runCheckedOnPath(
        source,
        'unshare',
        ['--mount', '--propagation=slave', 'sh', '-c', COPY, 'sh', ...paths],
        { timeoutMs: COPY_TIMEOUT_MS, killsGroup: true, signal },
      );
    } catch (error) {
      signal.throwIfAborted();
      throw new ShoalError(
        'unavailable',
        `cannot copy image files into volume ${name}: ${messageOf(error)}`,
        { cause: error },
      );
    }
  }
}

/** The volumes of a CSI driver share their parent directory, so each needs its own staging directory. */
function stagingName({ clusterVolume }: VolumeMount): string {
  return clusterVolume === undefined ? COPYING : `${COPYING}-${clusterVolume.id}`;
}

/**
 * Returns the name of an empty directory that does not count as content. A new ext4 file system has one. It is removed
 * when the volume is populated, because PostgreSQL rejects it, and e2fsck creates it again when it needs it.
 */
function ignoredName({ clusterVolume }: VolumeMount): string {
  return clusterVolume === undefined ? '' : 'lost+found';
}

async function canPopulate(mount: VolumeMount, signal: AbortSignal): Promise<boolean> {
  const { source, noCopy } = mount;
  if (noCopy === true) return false;
  // A frozen volume would block one of Node's few I/O threads.
  if (canFreeze(mount, source)) {
    const staging = join(dirname(source), stagingName(mount));
    return (
      (await runCheckedOnPath(
        source,
        'sh',
        ['-c', PROBE, 'sh', source, staging, ignoredName(mount)],
        {
          signal,
        },
      )) === ''
    );
  }
  if ((await readdir(source)).length === 0) return true;
  return (await readdir(dirname(source))).includes(stagingName(mount));
}
