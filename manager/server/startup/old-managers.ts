import { sameValue } from '../../../shared/model/equal.ts';
import { nodeVersionProblem, UPGRADE_NODE } from '../../../shared/upgrade-path.ts';
import type { ConsensusClient } from '../../raft/client/consensus-client.ts';
import type { WatchableStore } from '../../store/types.ts';
import { type ClusterVersionsDeps, catchUp } from './cluster-versions.ts';

/**
 * Keeps the managers whose descriptions are too old out of Raft, until the signal aborts. It starts only after this
 * replica has caught up, because outdated descriptions would cut the replica off from a leader that has been upgraded.
 */
export async function refuseOldManagers(
  deps: ClusterVersionsDeps & Readonly<{ store: Pick<WatchableStore, 'byKey' | 'onCommit'> }>,
  consensus: Pick<ConsensusClient, 'refuseUnversioned'>,
  signal: AbortSignal,
): Promise<void> {
  const { store } = deps;
  await catchUp(deps, signal).catch((error: unknown) => {
    if (!signal.aborted) throw error;
  });
  if (signal.aborted) return;
  let sent: Readonly<Record<string, string>> = {};
  const update = () => {
    const refusals: Record<string, string> = {};
    for (const { id, description } of store.byKey('node', 'raft', 'member')) {
      const problem = nodeVersionProblem(description);
      if (problem !== undefined) refusals[id] = `${problem}: ${UPGRADE_NODE}`;
    }
    if (!sameValue(refusals, sent)) consensus.refuseUnversioned(refusals);
    sent = refusals;
  };
  update();
  const unsubscribe = store.onCommit(({ changes }) => {
    if (changes.some(({ table }) => table === 'node')) update();
  });
  signal.addEventListener('abort', unsubscribe, { once: true });
}
