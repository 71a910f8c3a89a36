import type { ConsensusClient } from '../../raft/client/consensus-client.ts';
import { DEFAULT_COMPACTION } from '../../raft/node/compaction.ts';
import { type ClusterVersionsDeps, clusterVersions } from './cluster-versions.ts';

/** Applies the cluster's log compaction settings whenever they change. */
export async function followCompaction(
  deps: ClusterVersionsDeps,
  consensus: ConsensusClient,
  signal: AbortSignal,
): Promise<void> {
  try {
    for await (const { spec } of clusterVersions(deps, signal)) {
      if (spec === undefined) continue;
      consensus.setCompaction({
        snapshotEveryEntries: spec.snapshotInterval || DEFAULT_COMPACTION.snapshotEveryEntries,
        trailingEntries: spec.logEntriesForSlowFollowers,
      });
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}
