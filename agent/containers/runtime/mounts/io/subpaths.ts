import {
  closeSync,
  fstatSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  realpathSync,
  rmdirSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { isShoalError, messageOf, ShoalError } from '../../../../../shared/errors.ts';
import { requireResponding } from '../../../../../shared/io/user-paths.ts';
import { detach, runMount } from '../../../../host/disk/io/mount-commands.ts';
import type { FileTool } from '../../../../host/file-tool/io/file-tool.ts';
import type { ContainerConfig, ContainerMount } from '../../types.ts';
import { canFreeze, isMounted } from './container-root.ts';
import { openBeneath } from './open-beneath.ts';

/**
 * Mounts subpaths of volumes and images safely. Anyone who can write to a volume could replace the subpath with a
 * symlink to host files. The subpath is therefore opened without following links that escape it, and bind-mounted at a
 * private path that the container then mounts.
 */
export class Subpaths {
  readonly #directory: string;
  readonly #tool: FileTool;
  readonly #cleaned: Promise<unknown>;

  /** Takes exclusive ownership of `directory` and unmounts anything that a crash left in it. */
  constructor(directory: string, tool: FileTool) {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    this.#directory = realpathSync(directory); // The mount table has real paths.
    this.#tool = tool;
    // A leftover that cannot be removed affects only the container that it belongs to.
    this.#cleaned = Promise.allSettled(
      readdirSync(directory).map((name) => unmount(join(this.#directory, name))),
    );
  }

  /**
   * Bind-mounts each volume or image subpath at a private host path, and returns the container's mounts with those
   * paths as sources. `release` unmounts the paths, which does not affect a container that has already mounted them.
   */
  async pin(
    { id, mounts }: Pick<ContainerConfig, 'id' | 'mounts'>,
    signal?: AbortSignal,
  ): Promise<{
    mounts: readonly ContainerMount[];
    release: () => Promise<void>;
  }> {
    const mountPoints: string[] = [];
    const release = async () => {
      for (const mountPoint of mountPoints.splice(0)) await unmount(mountPoint);
    };
    const held: ContainerMount[] = [];
    await this.#cleaned;
    try {
      for (const [index, mount] of mounts.entries()) {
        const whole = subpathOf(mount);
        if (whole === undefined) {
          held.push(mount);
          continue;
        }
        const mountPoint = join(this.#directory, `${id}-${index}`);
        // An existing mount point is left over from an earlier container start whose cleanup failed.
        await unmount(mountPoint);
        mountPoints.push(mountPoint);
        // A child process looks up the subpath if the file system can be frozen.
        if (mount.type === 'volume' && canFreeze(mount, whole.root))
          await this.#bindWithTool(whole, mountPoint, signal);
        else {
          await requireResponding(whole.root, { signal });
          await bindMount(whole, mountPoint);
        }
        held.push({ ...mount, source: mountPoint } as ContainerMount);
      }
      return { mounts: held, release };
    } catch (error) {
      await release();
      throw error;
    }
  }

  async #bindWithTool(
    part: Part,
    mountPoint: string,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    await this.#tool
      .readAt(part.root, ['bind', part.root, part.subpath, mountPoint], signal)
      .catch((error) => {
        throw isShoalError(error, 'invalid-argument') ? accessError(part, error) : error;
      });
  }
}

type Part = Readonly<{ root: string; subpath: string; name: string }>;

function subpathOf(mount: ContainerMount): Part | undefined {
  if (mount.type === 'volume' && mount.subpath) {
    const { source, subpath, name } = mount;
    return { root: source.slice(0, -subpath.length - 1), subpath, name: `volume ${name}` };
  }
  if (mount.type === 'image' && mount.subpath !== '' && mount.source !== undefined) {
    return { root: mount.source, subpath: mount.subpath, name: `image ${mount.image}` };
  }
  return undefined;
}

function accessError({ subpath, name }: Part, cause: unknown): ShoalError {
  const isMissing = (cause as NodeJS.ErrnoException).code === 'ENOENT';
  const why = isMissing ? 'no such file or directory' : messageOf(cause);
  const message = `cannot access path ${subpath} of ${name}: ${why}`;
  return new ShoalError('invalid-argument', message, { cause });
}

async function bindMount(part: Part, mountPoint: string): Promise<void> {
  let file: number;
  try {
    file = openBeneath(part.root, part.subpath, { isRoot: false });
  } catch (error) {
    throw accessError(part, error);
  }
  try {
    if (fstatSync(file).isDirectory()) mkdirSync(mountPoint);
    else writeFileSync(mountPoint, '', { flag: 'wx' });
    const opened = `/proc/${process.pid}/fd/${file}`;
    await runMount(['--no-canonicalize', '--rbind', opened, mountPoint]);
    await runMount(['--make-rprivate', mountPoint]);
  } finally {
    closeSync(file);
  }
}

async function unmount(mountPoint: string): Promise<void> {
  if (isMounted(mountPoint)) await detach(mountPoint);
  removeMountPoint(mountPoint);
}

function removeMountPoint(path: string): void {
  const found = lstatSync(path, { throwIfNoEntry: false });
  if (found?.isDirectory()) rmdirSync(path);
  else if (found !== undefined) unlinkSync(path);
}
