import type { ClusterVolumeJson } from '../../../shared/docker/api/cluster-volume.ts';
import type { VolumeJson } from '../../../shared/docker/api/engine.ts';
import type { Flags, Values } from '../../command-line/command.ts';
import { parseTimeoutMs } from '../../command-line/timeout-flag.ts';
import { type Engine, isNotFound } from '../../engine/io/engine.ts';
import { follow } from '../../follow/io/follow.ts';
import { warn } from '../../output/io/output.ts';

export const WAIT_FLAGS = {
  detach: { short: 'd', about: 'Exit once the request is stored, without waiting for the driver' },
  timeout: { value: 'DURATION', about: 'Maximum time to wait for the driver (default: 2m)' },
} as const satisfies Flags;

/** An operation that the leader carries out. The volume is undefined once it has been deleted. */
export type Operation = Readonly<{
  /** Completes "timed out waiting for ...". */
  subject: string;
  isDone(volume: ClusterVolumeJson | undefined): boolean;
  problemOf?(volume: ClusterVolumeJson): string | undefined;
}>;

export function volumePath(name: string): string {
  return `/volumes/${encodeURIComponent(name)}`;
}

/** Returns the cluster part of a volume. Throws if the volume is local. */
export function clusterPartOf({ Name, ClusterVolume }: VolumeJson): ClusterVolumeJson {
  if (ClusterVolume !== undefined) return ClusterVolume;
  throw new Error(`${Name} is a local volume: this command applies only to cluster volumes`);
}

/**
 * Returns a function that waits for an operation and prints each new problem. The flags are validated at once, before
 * the caller changes anything. The function returns false if `--detach` is set.
 */
export function waiter(engine: Engine, flags: Values<typeof WAIT_FLAGS>) {
  const timeoutMs = parseTimeoutMs(flags.timeout ?? '2m');
  return async (id: string, { subject, isDone, problemOf }: Operation): Promise<boolean> => {
    if (flags.detach) return false;
    const deadlineMs = performance.now() + timeoutMs;
    let shown: string | undefined;
    return follow({ subject, check: `shoal volume inspect ${id}` }, async () => {
      const volume = await findClusterVolume(engine, id);
      if (isDone(volume)) return true;
      if (volume === undefined)
        throw new Error(`the volume was removed while waiting for ${subject}`);
      const problem = problemOf?.(volume) ?? volume.Problem;
      if (problem !== undefined && problem !== shown) warn(problem);
      shown = problem;
      if (performance.now() >= deadlineMs) {
        throw new Error(
          `timed out waiting for ${subject}. The request remains stored: follow it with "shoal volume inspect"`,
        );
      }
      return undefined;
    });
  };
}

/** Returns the cluster part of a volume, or undefined if the volume is local or does not exist. */
export async function findClusterVolume(
  engine: Engine,
  id: string,
): Promise<ClusterVolumeJson | undefined> {
  try {
    return (await engine.get<VolumeJson>(volumePath(id))).ClusterVolume;
  } catch (error) {
    if (isNotFound(error)) return undefined;
    throw error;
  }
}
