import type { WrittenFilesJson } from '../../docker/api/written-files.ts';

const MAX_NAMED = 3;

export function writtenFilesPath(containerId: string): string {
  return `/containers/${containerId}/written-files`;
}

/** Returns the mount points of the volumes that can hold data. */
export function dataVolumesOf({ Volumes, EmptyVolumes = [] }: WrittenFilesJson): string[] {
  return Volumes.filter((target) => !EmptyVolumes.includes(target));
}

/**
 * Describes the data that a task's replacement on another node would lack. Returns undefined only if there is none.
 * `named` has the targets of the task's named volumes. Any other volume is deleted with the task.
 */
export function unmountedDataText(
  report: WrittenFilesJson,
  named: readonly string[],
): string | undefined {
  const { Directories, Complete } = report;
  const paths = Directories.map(({ Path }) => Path);
  if (paths.length > 0) {
    const more = paths.length > MAX_NAMED ? ` and ${paths.length - MAX_NAMED} more` : '';
    return `has written files outside its mounts, in ${paths.slice(0, MAX_NAMED).join(', ')}${more}`;
  }
  const anonymous = dataVolumesOf(report).find((target) => !named.includes(target));
  if (anonymous !== undefined) return `has an anonymous volume at ${anonymous}`;
  return Complete ? undefined : 'has changed too many files to check them';
}
