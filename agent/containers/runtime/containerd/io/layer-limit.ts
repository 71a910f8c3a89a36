import { isShoalError, ShoalError } from '../../../../../shared/errors.ts';
import type { Mount } from '../../../../../shared/gen/containerd/types.ts';
import type { FileTool } from '../../../../host/file-tool/io/file-tool.ts';

/** Docker's error message, which users search for. */
const UNSUPPORTED =
  "--storage-opt is supported only for overlay over xfs with 'pquota' mount option";
/** First XFS quota project ID. It is far above the small IDs that administrators assign manually. */
const FIRST_PROJECT = 0x5348_0000;

/**
 * Sets a size limit on a new container's writable layer. `mounts` belong to its snapshot, which must still be empty.
 */
export async function limitLayer(
  tool: FileTool,
  mounts: readonly Mount[],
  bytes: number,
): Promise<void> {
  const directories = writableDirectories(mounts);
  // containerd never reuses snapshot numbers, so they make unique project IDs.
  const [, number] = /\/snapshots\/(\d+)(?:\/|$)/.exec(directories[0] ?? '') ?? [];
  if (number === undefined) throw new ShoalError('invalid-argument', UNSUPPORTED);
  const project = String(FIRST_PROJECT + Number(number));
  try {
    await tool.read(
      ['limit', String(bytes), project, ...directories],
      new AbortController().signal,
    );
  } catch (error) {
    if (!isShoalError(error, 'invalid-argument')) throw error;
    throw new ShoalError('invalid-argument', UNSUPPORTED, { cause: error });
  }
}

/**
 * Returns the directories that the quota must cover. overlayfs creates files in its work directory and then moves them
 * to the layer.
 */
function writableDirectories(mounts: readonly Mount[]): string[] {
  return mounts.flatMap(({ type, source, options }) =>
    type === 'bind'
      ? [source]
      : ['upperdir=', 'workdir='].flatMap((name) => {
          const option = options.find((each) => each.startsWith(name));
          return option === undefined ? [] : [option.slice(name.length)];
        }),
  );
}
