import { join } from 'node:path';
import { readTextOrEmpty } from '../../../host/process/io/processes.ts';
import type { CgroupMounts } from '../../runtime/cgroups/cgroup.ts';
import type { KernelFiles } from '../reading.ts';

/** Reads synchronously, because neither procfs nor cgroupfs waits for a disk. */
export function kernelFiles(mounts: CgroupMounts): KernelFiles {
  return {
    cgroupVersion: mounts.version,
    proc: (name) => readTextOrEmpty(`/proc/${name}`),
    cgroup(controller, path, file) {
      const root = mounts.version === 2 ? mounts.root : mounts.roots[controller];
      return root === undefined ? '' : readTextOrEmpty(join(root, path, file));
    },
  };
}
