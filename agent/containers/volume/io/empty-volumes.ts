import { hasFiles, PROBE_TIMEOUT_MS } from '../../../../shared/io/user-paths.ts';
import { isHostPath } from '../../../../shared/model/volume/bind-paths.ts';
import { isGeneratedName } from '../../../../shared/model/volume/derived-volumes.ts';
import type { Container } from '../../runtime/types.ts';
import { canHaveUnsavedData, writesOfContainer } from '../container-writes.ts';

/** Returns the mount points of a container's local volumes that hold no data. A volume that cannot be read is omitted. */
export async function emptyVolumesOf(
  container: Container,
  signal: AbortSignal,
  isUnwritten?: (volume: string) => Promise<boolean>,
): Promise<string[]> {
  const options = { timeoutMs: PROBE_TIMEOUT_MS, signal };
  const isEmpty = async (name: string, directory: string) =>
    !canHaveUnsavedData(container) &&
    (!(await hasFiles(directory, options).catch(() => true)) ||
      (isGeneratedName(name) && (await isUnwritten?.(name).catch(() => false))));
  const targets: string[] = [];
  for (const { name, target, directory, isData } of writesOfContainer(container.config))
    if (!isHostPath(name) && (!isData || (await isEmpty(name, directory)))) targets.push(target);
  return targets;
}
