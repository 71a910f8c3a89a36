import { type Clock, sleep } from '../../../shared/clock.ts';
import { isShoalError } from '../../../shared/errors.ts';
import type { Cluster } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Consensus } from '../../raft/client/consensus.ts';
import type { ChangeBatch, ReadView } from '../../store/types.ts';

export type ClusterVersionsDeps = Readonly<{
  store: Pick<ReadView, 'cluster'> & {
    onCommit(listener: (batch: ChangeBatch) => void): () => void;
  };
  consensus: Pick<Consensus, 'readBarrier'>;
  clock: Clock;
}>;

const RETRY_MS = 1_000;

/**
 * Yields the current cluster object and then each new version. Intermediate versions can be skipped, but the latest is
 * always yielded. It starts only after this replica has caught up, because its earlier state may be long outdated.
 */
export async function* clusterVersions(
  { store, consensus, clock }: ClusterVersionsDeps,
  signal: AbortSignal,
): AsyncGenerator<Cluster, void, void> {
  let last: Cluster | undefined;
  let wake: () => void = () => undefined;
  const unsubscribe = store.onCommit(() => {
    if (store.cluster() !== last) wake();
  });
  const onAbort = () => wake();
  signal.addEventListener('abort', onAbort, { once: true });
  try {
    await catchUp({ consensus, clock }, signal);
    while (!signal.aborted) {
      const cluster = store.cluster();
      if (cluster !== undefined && cluster !== last) {
        last = cluster;
        yield cluster;
        continue;
      }
      const changed = Promise.withResolvers<void>();
      wake = changed.resolve;
      await changed.promise;
    }
  } finally {
    unsubscribe();
    signal.removeEventListener('abort', onAbort);
  }
}

/** Waits until this replica has caught up with a leader. */
export async function catchUp(
  { consensus, clock }: Omit<ClusterVersionsDeps, 'store'>,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    try {
      await consensus.readBarrier(signal);
      return;
    } catch (error) {
      if (signal.aborted || !isShoalError(error)) throw error;
      await sleep(clock, RETRY_MS, signal);
    }
  }
}
