import type { Clock } from '../../shared/clock.ts';
import type { RaftMember } from '../../shared/gen/shoal/v1/peer.ts';
import { StoreTransaction } from '../../shared/gen/shoal/v1/store.ts';
import { newId } from '../../shared/ids.ts';
import type { ManagerStart } from '../../shared/process/manager-start.ts';
import type { Random } from '../../shared/random.ts';
import { drillActions } from '../control/backups/drill.ts';
import { restoredObjects } from '../control/backups/restored.ts';
import { bootstrapObjects } from '../control/cluster/bootstrap.ts';
import type { ConsensusStart } from '../raft/io/start.ts';
import { beginRecovery } from '../recovery/begin.ts';
import type { Store } from '../store/store.ts';
import { distrustActions } from '../volumes/recovery.ts';

export type InitialStateDeps = Readonly<{ store: Store; clock: Clock; random: Random }>;

type Mode<Kind> = Extract<ManagerStart['mode'], { kind: Kind }>;

/** The index of the snapshot with which a new cluster's log starts. */
const BOOTSTRAP_INDEX = 1;

/** Writes the initial objects of a new cluster to the store, from which the log's first snapshot is taken. */
export function bootstrapCluster(
  deps: InitialStateDeps,
  start: ManagerStart,
  bootstrap: Mode<'bootstrap'>['bootstrap'],
): ConsensusStart {
  const { random } = deps;
  const raftId = newId(random);
  apply(deps, BOOTSTRAP_INDEX, bootstrapObjects({ start, bootstrap, raftId, random }));
  return { kind: 'bootstrap', member: memberOf(start, raftId), index: BOOTSTRAP_INDEX };
}

/**
 * Loads a backup into the store and starts the log above the backup's index, so that object versions never decrease.
 */
export function restoreCluster(
  deps: InitialStateDeps,
  start: ManagerStart,
  { index, chunks, hostname, drill, recovery }: Mode<'restore'>['restore'],
): ConsensusStart {
  const { store, random } = deps;
  store.restore(
    index,
    chunks.map((chunk) => Buffer.from(chunk, 'base64')),
  );
  const raftId = newId(random);
  apply(deps, index + 1, [
    ...restoredObjects(store, start, raftId, hostname),
    ...distrustActions(store, deps.clock.now()),
  ]);
  if (drill) apply(deps, index + 2, drillActions(store, start.nodeId, drill.rootKeyPem));
  if (recovery) {
    const context = { nowMs: deps.clock.now(), newId: () => newId(random) };
    apply(deps, store.index + 1, beginRecovery(store, recovery, context));
    // The store drops a rejected transaction, and the services would then start without their data.
    if (store.cluster()?.recovery?.backup !== recovery.backup)
      throw new Error('cannot hold the services of the restored cluster');
  }
  return { kind: 'bootstrap', member: memberOf(start, raftId), index: store.index };
}

/** Returns this manager's entry in the Raft membership. */
export function memberOf(start: ManagerStart, raftId: string): RaftMember {
  return {
    raftId,
    nodeId: start.nodeId,
    address: start.advertiseAddress,
    raftAddress: start.raftAdvertiseAddress,
  };
}

function apply(
  { store, clock, random }: InitialStateDeps,
  index: number,
  actions: StoreTransaction['actions'],
): void {
  const transaction = StoreTransaction.fromPartial({
    id: newId(random),
    atMs: clock.now(),
    actions,
  });
  store.apply(index, StoreTransaction.encode(transaction).finish());
}
