import { execFile } from 'node:child_process';
import { mkdirSync, readdirSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { promisify } from 'node:util';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { Mount } from '../../../shared/gen/containerd/types.ts';
import { syncDirectory } from '../../../shared/io/disk-sync.ts';
import { Limiter } from '../../../shared/limiter.ts';
import { layerFolders } from '../../containerd/io/snapshot-files.ts';
import type { ContainerMount } from '../types.ts';
import { folderIn } from './user-files.ts';

type VolumeMount = Extract<ContainerMount, { type: 'volume' }>;

const run = promisify(execFile);
/** Beside a volume's files while they are copied. Found there later, they did not all come. */
const COPYING = '.copying';

/**
 * Mounts layers by relative paths, for the kernel takes 4 KiB of options; in a mount namespace of its own, so that nothing
 * stays whatever happens. What is in the volume is never replaced. Its folder gets owner and mode as in the image.
 *
 * Containers that share the volume may put links in the way. So files are moved in whole, which needs the same file system,
 * or unpacked by the file tool; and nothing but the folder itself is described again. Files are synced before they are moved in,
 * because a volume that is not empty is never filled again.
 */
const COPY = `set -e
cd "$1"
case $2 in
*:*) mount -t overlay overlay -o "ro,lowerdir=$2" "$3"; root=$3 ;;
*) root=$1/$2 ;;
esac
rm -rf "$6"
mkdir "$6"
cp -a "$root/$4/." "$6/"
if [ "$(stat -c %d "$6")" = "$(stat -c %d "$5")" ]; then
  [ -z "$(ls -A "$6")" ] || sync -f "$6"
  find "$6" -mindepth 1 -maxdepth 1 -exec mv -n -t "$5" {} +
else
  [ -x "$7" ] || { echo "it is on another file system, which needs the file tool: install gcc and libc6-dev, then run "shoal setup"" >&2; exit 1; }
  "$7" export "$6" 0 | "$7" unpack "$5" / k -
  sync -f "$5"
fi
find "$6" -mindepth 1 -delete
cp -a --attributes-only "$6/." "$5/"
rm -rf "$6"`;

/**
 * Fills empty volumes with what the image has in their place, as Docker does: a program that is not root could not write to
 * them otherwise. One volume at a time, since tasks that start together share them.
 */
export class VolumeContents {
  readonly #view: string;
  readonly #tool: string;
  readonly #turns = new Limiter(1);

  /** `folder` is this object's own, and stays empty; `tool` is the path of the file tool. */
  constructor(folder: string, tool: string) {
    this.#view = folder;
    this.#tool = tool;
    mkdirSync(folder, { recursive: true, mode: 0o700 });
  }

  /** `root`: of the container that is about to mount them. */
  async fill(root: readonly Mount[], mounts: readonly ContainerMount[]): Promise<void> {
    const fresh = mounts.filter((mount) => mount.type === 'volume').filter(mayBeFilled);
    if (fresh.length === 0) return;
    const layers = layerFolders(root);
    await this.#turns.run(async () => {
      for (const mount of fresh) {
        const folder = folderIn(layers, mount.target);
        if (folder !== undefined && mayBeFilled(mount)) await this.#copy(layers, folder, mount);
      }
    });
  }

  async #copy(layers: readonly string[], folder: string, mount: VolumeMount): Promise<void> {
    const { source, name } = mount;
    const base = dirname(dirname(layers[0] ?? ''));
    const below = layers.map((layer) => relative(base, layer)).join(':');
    const copying = join(dirname(source), COPYING);
    const places = [base, below, this.#view, folder, source, copying, this.#tool];
    try {
      await run('unshare', ['--mount', 'sh', '-c', COPY, 'sh', ...places]);
      await Promise.all([source, dirname(source)].map(syncDirectory));
    } catch (error) {
      throw new ShoalError(
        'unavailable',
        `cannot copy the files of the image into volume ${name}: ${messageOf(error)}`,
        { cause: error },
      );
    }
  }
}

function mayBeFilled({ source, noCopy }: VolumeMount): boolean {
  if (noCopy === true) return false;
  return readdirSync(source).length === 0 || readdirSync(dirname(source)).includes(COPYING);
}
