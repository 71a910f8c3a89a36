import { execFile, execFileSync } from 'node:child_process';
import {
  closeSync,
  existsSync,
  fstatSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  rmdirSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { lstat } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { ContainerConfig, ContainerMount } from '../types.ts';
import { isMounted } from './container-root.ts';
import { openBeneath } from './open-beneath.ts';

const run = promisify(execFile);

/**
 * Mounts subpaths of volumes and images safely. Anyone who can write to a volume could replace the subpath with a
 * symlink to host files. The subpath is therefore opened without following links that escape it, and bind-mounted at a
 * private path that the container then mounts.
 */
export class Subpaths {
  readonly #directory: string;

  /** Takes exclusive ownership of `directory` and unmounts anything that a crash left in it. */
  constructor(directory: string) {
    this.#directory = directory;
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    for (const name of readdirSync(directory)) unmount(join(directory, name));
  }

  /**
   * Bind-mounts each volume or image subpath at a private host path, and returns the container's mounts with those
   * paths as sources. `release` unmounts the paths, which does not affect a container that has already mounted them.
   */
  async pin({ id, mounts }: Pick<ContainerConfig, 'id' | 'mounts'>): Promise<{
    mounts: readonly ContainerMount[];
    release: () => Promise<void>;
  }> {
    const mountPoints: string[] = [];
    const release = async () => {
      for (const mountPoint of mountPoints.splice(0)) unmount(mountPoint);
    };
    const held: ContainerMount[] = [];
    try {
      for (const [index, mount] of mounts.entries()) {
        const whole = subpathOf(mount);
        if (whole === undefined) {
          held.push(mount);
          continue;
        }
        const mountPoint = join(this.#directory, `${id}-${index}`);
        // An existing mount point is left over from an earlier container start whose cleanup failed.
        if (existsSync(mountPoint)) unmount(mountPoint);
        await bindMount(whole, mountPoint, mountPoints);
        held.push({ ...mount, source: mountPoint } as ContainerMount);
      }
      return { mounts: held, release };
    } catch (error) {
      await release();
      throw error;
    }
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

async function bindMount({ root, subpath, name }: Part, mountPoint: string, mountPoints: string[]) {
  // Load the path into the kernel's cache, because the synchronous lookup would block shoald on a frozen replicated volume.
  // That lookup reports any error.
  await Promise.allSettled([lstat(join(root, subpath))]);
  let file: number;
  try {
    file = openBeneath(root, subpath, { isRoot: false });
  } catch (error) {
    const missing = (error as NodeJS.ErrnoException).code === 'ENOENT';
    const why = missing ? 'no such file or directory' : messageOf(error);
    throw new ShoalError('invalid-argument', `cannot access path ${subpath} of ${name}: ${why}`, {
      cause: error,
    });
  }
  try {
    if (fstatSync(file).isDirectory()) mkdirSync(mountPoint);
    else writeFileSync(mountPoint, '', { flag: 'wx' });
    mountPoints.push(mountPoint);
    const opened = `/proc/${process.pid}/fd/${file}`;
    await run('mount', ['--no-canonicalize', '--rbind', opened, mountPoint]);
    await run('mount', ['--make-rprivate', mountPoint]);
  } finally {
    closeSync(file);
  }
}

function unmount(mountPoint: string): void {
  if (isMounted(mountPoint)) execFileSync('umount', ['--lazy', mountPoint]);
  if (lstatSync(mountPoint).isDirectory()) rmdirSync(mountPoint);
  else unlinkSync(mountPoint);
}
