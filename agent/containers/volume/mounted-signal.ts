import { ShoalError } from '../../../shared/errors.ts';
import type { Runtime } from '../runtime/types.ts';
import { mountedClusterVolumes } from './cluster-mounts.ts';

/**
 * Returns a signal that aborts with `signal`, or when the last container of a cluster volume has exited. The node then
 * unmounts the volume, which a backup or restore must not prevent. Abort `signal` to stop watching.
 */
export function whileMounted(
  runtime: Pick<Runtime, 'list' | 'events'>,
  volumeId: string,
  signal: AbortSignal,
): AbortSignal {
  const unused = new AbortController();
  const within = AbortSignal.any([signal, unused.signal]);
  const watch = async () => {
    for await (const { kind } of runtime.events(within)) {
      if (kind !== 'exit' && kind !== 'resync') continue;
      if (mountedClusterVolumes(await runtime.list()).has(volumeId)) continue;
      throw new ShoalError('failed-precondition', 'the last task that used the volume has stopped');
    }
  };
  watch().catch((error) => unused.abort(error));
  return within;
}
