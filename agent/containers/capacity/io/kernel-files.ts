import { readTextOrEmpty } from '../../../host/process/io/processes.ts';
import type { CgroupMounts } from '../../runtime/cgroups/cgroup.ts';
import { cgroupFile } from '../../runtime/cgroups/io/cgroup-files.ts';
import type { KernelFiles } from '../reading.ts';

/** Reads synchronously, because neither procfs nor cgroupfs waits for a disk. */
export function kernelFiles(mounts: CgroupMounts): KernelFiles {
  return {
    cgroupVersion: mounts.version,
    proc: (name) => readTextOrEmpty(`/proc/${name}`),
    cgroup: (controller, path, file) => readTextOrEmpty(cgroupFile(mounts, controller, path, file)),
  };
}
