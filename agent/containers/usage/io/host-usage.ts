import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import { readStateFile } from '../../../../shared/io/state-file.ts';
import type { Shape } from '../../../../shared/json/shape.ts';
import type { CgroupMounts } from '../../runtime/cgroups/cgroup.ts';
import { type Counters, countersOf } from '../counters.ts';
import type { StateFile } from '../recorder.ts';
import { unreclaimableBytes } from '../size.ts';

/** Reads the counters of a cgroup. The files are not kept open, because they are read only once a minute. */
export function readCounters(
  mounts: CgroupMounts,
  cgroup: string | undefined,
): Counters | undefined {
  if (cgroup === undefined) return undefined;
  return countersOf(mounts.version, (controller, file) => read(mounts, controller, cgroup, file));
}

/** Reads the memory of a cgroup without page cache. */
export function readSize(mounts: CgroupMounts, cgroup: string | undefined): number | undefined {
  if (cgroup === undefined) return undefined;
  return unreclaimableBytes(mounts.version, read(mounts, 'memory', cgroup, 'memory.stat'));
}

function read(mounts: CgroupMounts, controller: string, cgroup: string, file: string): string {
  const root = mounts.version === 2 ? mounts.root : mounts.roots[controller];
  try {
    return root === undefined ? '' : readFileSync(join(root, cgroup, file), 'utf8');
  } catch {
    return ''; // The kernel lacks this file, or the cgroup has been removed.
  }
}

export function usageFile<T>(path: string, shape: Shape): StateFile<T> {
  const remedy = 'the history starts again, and no action is needed';
  return {
    load: () => readStateFile<T>(path, shape, remedy),
    save: (state) => replaceFile(path, JSON.stringify(state)),
  };
}
