import type { Clock } from '../../../shared/clock.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { afterRestore } from '../../../shared/replication/transitions.ts';
import type { Consensus } from '../../raft/client/consensus.ts';
import type { ReadView, Writer } from '../../store/types.ts';
import { recordActions } from './records.ts';

const BARRIER_TIMEOUT_MS = 60_000;

type Deps = Readonly<{
  store: ReadView;
  writer: Writer;
  consensus: Pick<Consensus, 'readBarrier'>;
  clock: Clock;
}>;

/**
 * Marks every replicated volume as unverified after `--force-new-cluster`, because this manager's log can lack committed
 * changes. It must finish before the manager serves any node.
 */
export async function distrustRecords(
  { store, writer, consensus, clock }: Deps,
  signal: AbortSignal,
): Promise<void> {
  await consensus.readBarrier(AbortSignal.any([signal, AbortSignal.timeout(BARRIER_TIMEOUT_MS)]));
  for (const action of distrustActions(store, clock.now())) await writer.write([action], signal);
}

/** Returns one update for each replicated volume, which marks its record as possibly outdated. */
export function distrustActions(view: ReadView, nowMs: number): StoreAction[] {
  return [...view.sorted('volume')].flatMap((volume) =>
    volume.replication ? recordActions(view, volume, afterRestore(volume.replication, nowMs)) : [],
  );
}
