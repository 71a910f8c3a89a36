import { closeSync, mkdirSync, openSync, readdirSync, readFileSync, rmdirSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import type { Mount } from '../../../../shared/gen/containerd/types.ts';
import { runChecked, runCheckedSync } from '../../../../shared/io/run-program.ts';
import { hasMountAt } from '../../../host/disk/mountinfo.ts';
import type { FileTool } from '../../../host/file-tool/io/file-tool.ts';
import type { OciMount } from '../oci.ts';
import type { ContainerMount } from '../types.ts';

/** Timeout for one mount. The server of a network volume may not respond. */
export const MOUNT_MS = 60_000;

/** Calls `use` with the root directory of a running container. The path stays valid if the container exits. */
export async function withRunningRoot<T>(
  pid: number,
  use: (root: string) => Promise<T>,
): Promise<T> {
  const directory = openSync(`/proc/${pid}/root`, 'r');
  try {
    // Use the PID rather than /proc/self, so that child processes can use the path too.
    return await use(`/proc/${process.pid}/fd/${directory}`);
  } finally {
    closeSync(directory);
  }
}

/** Temporarily mounts the file systems of stopped containers, each in its own directory. */
export class StoppedRoots {
  readonly #directory: string;
  readonly #tool: FileTool;

  /** Takes exclusive ownership of `directory` and unmounts anything that a crash left in it. */
  constructor(directory: string, tool: FileTool) {
    this.#directory = directory;
    this.#tool = tool;
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    for (const name of readdirSync(directory)) {
      const left = join(directory, name);
      if (isMounted(left)) runCheckedSync('umount', ['--lazy', left]);
      rmdirSync(left);
    }
  }

  /** Mounts `root` and then `binds` in order, calls `use` with the result, and unmounts everything. */
  async withMounted<T>(
    root: readonly Mount[],
    binds: readonly OciMount[],
    options: Readonly<{ id: string; readOnly: boolean }>,
    use: (root: string) => Promise<T>,
  ): Promise<T> {
    const directory = join(this.#directory, options.id);
    mkdirSync(directory, { recursive: true });
    try {
      for (const mount of root) await mountLayers(mount, directory);
      for (const { source, destination, options } of binds) {
        // Mount through the helper binary in `agent/host/file-tool`, which resolves the mount destination safely.
        // Running containers that share a volume with this container can insert symlinks into that path.
        const mode = options.includes('ro') ? 'ro' : 'rw';
        await this.#tool.read(
          ['mount', directory, source, destination, mode],
          AbortSignal.timeout(MOUNT_MS),
        );
      }
      if (options.readOnly) await runChecked('mount', ['-o', 'remount,bind,ro', directory]);
      return await use(directory);
    } finally {
      // A lazy unmount also detaches all submounts. `--recursive` would resolve each by its path, which may now contain
      // a symlink.
      if (isMounted(directory)) await runChecked('umount', ['--lazy', directory]);
      rmdirSync(directory);
    }
  }
}

/** Mounts a snapshot at `directory`. Layer paths are made relative because the kernel limits mount options to 4 KiB. */
export async function mountLayers(
  { type, source, options }: Mount,
  directory: string,
): Promise<void> {
  if (type === 'bind') {
    await runChecked('mount', ['--bind', source, directory]);
    return;
  }
  const upper = options.find((option) => option.startsWith('upperdir='))?.slice('upperdir='.length);
  const base = dirname(dirname(upper ?? source));
  const short = options.map((option) => {
    const [, name, paths] = /^(upperdir|workdir|lowerdir)=(.*)$/.exec(option) ?? [];
    if (name === undefined || paths === undefined) return option;
    return `${name}=${paths
      .split(':')
      .map((path) => relative(base, path))
      .join(':')}`;
  });
  await runChecked('mount', ['-t', type, source, '-o', short.join(','), directory], { cwd: base });
}

/** Reports whether a mount is a volume with its own file system at `root`, which can stop responding. */
export function canFreeze(mount: ContainerMount, root: string): boolean {
  return mount.type === 'volume' && (mount.clusterVolume !== undefined || isMounted(root));
}

export function isMounted(directory: string): boolean {
  return hasMountAt(readFileSync('/proc/self/mountinfo', 'utf8'), directory);
}
