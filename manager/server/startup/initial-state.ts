import type { Clock } from '../../../shared/clock.ts';
import type { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';
import { StoreTransaction } from '../../../shared/gen/shoal/v1/store.ts';
import { newId } from '../../../shared/ids.ts';
import { CURRENT_FORMAT } from '../../../shared/migrations/format.ts';
import type { ManagerStart } from '../../../shared/process/manager-start.ts';
import type { Random } from '../../../shared/random.ts';
import { drillActions } from '../../api/control/backups/drill.ts';
import { restoredObjects } from '../../api/control/backups/restored.ts';
import { bootstrapObjects } from '../../api/control/cluster/bootstrap.ts';
import { beginRecovery } from '../../api/recovery/begin.ts';
import { holdServicesWithData } from '../../api/recovery/hold-restored.ts';
import { abandonActions } from '../../operations/maintenance/actions.ts';
import type { ConsensusStart } from '../../raft/io/start.ts';
import { distrustActions } from '../../scheduling/volumes/recovery.ts';
import { migrationEntry } from '../../store/migration.ts';
import type { Store } from '../../store/store.ts';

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
  const objects = bootstrapObjects({ start, bootstrap, raftId, random });
  apply(deps, 'create the cluster', BOOTSTRAP_INDEX, objects);
  return { kind: 'bootstrap', member: memberOf(start, raftId), index: BOOTSTRAP_INDEX };
}

/**
 * Loads a backup into the store and migrates it. The log starts above the backup's index, so that object versions never
 * decrease.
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
  // This manager is the only one, so the migration waits for no other.
  if (store.format < CURRENT_FORMAT) store.apply(index + 1, migrationEntry(CURRENT_FORMAT));
  const raftId = newId(random);
  apply(deps, 'restore the cluster', store.index + 1, [
    ...restoredObjects(store, start, raftId, hostname),
    ...distrustActions(store, deps.clock.now()),
  ]);
  const abandoned = abandonActions(store);
  if (abandoned.length > 0) apply(deps, 'cancel the maintenance plan', store.index + 1, abandoned);
  if (drill)
    apply(
      deps,
      'isolate the drill',
      store.index + 1,
      drillActions(store, start.nodeId, drill.rootKeyPem),
    );
  if (recovery) {
    const context = { nowMs: deps.clock.now(), newId: () => newId(random) };
    const actions = beginRecovery(store, recovery, context);
    apply(deps, 'hold the services of the restored cluster', store.index + 1, actions);
  } else {
    const holds = holdServicesWithData(store);
    if (holds.length > 0) apply(deps, 'hold the services that have data', store.index + 1, holds);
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

/** Throws if the store rejects the transaction. Otherwise, a drill could start without its isolation, for example. */
function apply(
  { store, clock, random }: InitialStateDeps,
  purpose: string,
  index: number,
  actions: StoreTransaction['actions'],
): void {
  const transaction = StoreTransaction.fromPartial({
    id: newId(random),
    atMs: clock.now(),
    actions,
  });
  let rejection: string | undefined;
  const unsubscribe = store.onOutcome((_id, outcome) => {
    if (outcome.kind === 'rejected') rejection = outcome.message;
  });
  store.apply(index, StoreTransaction.encode(transaction).finish());
  unsubscribe();
  if (rejection !== undefined) throw new Error(`cannot ${purpose}: ${rejection}`);
}
