// Describes the files of an image that the mounts of its task hide.

import type { HiddenFilesJson } from '../../docker/api/image-files.ts';
import { below } from '../../model/volume/bind-paths.ts';
import { isBindVolumeName } from '../../model/volume/derived-volumes.ts';
import type { ServiceView } from './service-view.ts';

/** The part of `HiddenFilesJson` that a comparison of two images needs. */
export type HiddenFiles = Readonly<{
  Mounts: readonly Readonly<
    Pick<HiddenFilesJson['Mounts'][number], 'Target' | 'Files'> & {
      SearchedDepth?: number | undefined;
    }
  >[];
}>;

/** `paths` are relative to `target`. */
type StaleVolume = Readonly<{ target: string; paths: readonly string[] }>;

export const STALE_VOLUME_REMEDY =
  "because a volume gets the image's files only while it is empty. Mount the volume only at the directories with data, or copy the files to it at each start";

const MAX_NAMED = 3;

function listed(paths: readonly string[]): string {
  const more = paths.length > MAX_NAMED ? ` and ${paths.length - MAX_NAMED} more` : '';
  return paths.slice(0, MAX_NAMED).join(', ') + more;
}

/** Returns the targets of the volumes that start with the image's files. A bind replaces those files on purpose. */
function populatedTargets({ mounts }: ServiceView): string[] {
  return mounts.flatMap(({ type, source, target }) =>
    ['volume', 'cluster'].includes(type) && source !== '' && !isBindVolumeName(source)
      ? target
      : [],
  );
}

/** Returns the targets of the volumes that start with the image's files in both versions of a service. */
export function keptTargets(before: ServiceView, after: ServiceView): string[] {
  return populatedTargets(before).filter((target) => populatedTargets(after).includes(target));
}

/**
 * Returns each volume at `targets` that hides changes of a new image. `before` is the result for a task of the old image. A
 * file that is hidden in the same version in both was changed by the program, and not by the image.
 */
export function staleVolumes(
  targets: readonly string[],
  before: HiddenFiles,
  after: HiddenFiles,
): StaleVolume[] {
  return after.Mounts.flatMap(({ Target, Files }) => {
    if (!targets.includes(Target)) return [];
    // The old image has had no directory there if its result lacks the mount.
    const old = before.Mounts.find((one) => one.Target === Target);
    const versions = new Map(old?.Files.map(({ Path, Version }) => [Path, Version]));
    const paths = Files.filter(({ Path, Version }) => versions.get(Path) !== Version)
      .map(({ Path }) => below(Target, Path))
      .filter((path) => path.split('/').length <= (old?.SearchedDepth ?? Infinity));
    return paths.length === 0 ? [] : { target: Target, paths };
  });
}

/** Returns a warning for each result of `staleVolumes`. */
export function staleVolumeWarnings(
  service: string,
  targets: readonly string[],
  before: HiddenFiles,
  after: HiddenFiles,
): string[] {
  return staleVolumes(targets, before, after).map(
    ({ target, paths }) =>
      `${service} does not see what its new image has changed in ${target} (${listed(paths)}), ${STALE_VOLUME_REMEDY}`,
  );
}

/** Returns a hint for a failed task whose working directory is a mount that lacks directories of the image. */
export function hiddenDirectoryHints(service: string, { Mounts }: HiddenFilesJson): string[] {
  return Mounts.flatMap(({ Target, HasWorkingDirectory, Files }) => {
    const paths = Files.flatMap(({ Path, Version }) => (Version === 0 ? Path : []));
    return HasWorkingDirectory && paths.length > 0
      ? `a task of ${service} has failed, and its mount at ${Target} hides ${listed(paths)} of the image. If the program needs those files, remove the mount`
      : [];
  });
}
