import { aborted } from '../../../shared/async/abort.ts';
import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import { CURRENT_FORMAT } from '../../../shared/migrations/format.ts';
import { blockingNode, supports } from '../../../shared/version-gates/support.ts';
import { FORMAT_FEATURE } from '../../model/version-gates.ts';
import type { Consensus } from '../../raft/client/consensus.ts';
import type { ReadView } from '../../store/types.ts';

export type MigrationDeps = Readonly<{
  store: ReadView;
  consensus: Pick<Consensus, 'status'>;
  migration: Readonly<{
    /** Resolves once a snapshot of the current state is durable on this manager. */
    keepSnapshot(): Promise<void>;
    commit(format: number, signal: AbortSignal): Promise<unknown>;
  }>;
  clock: Clock;
  log: Log;
}>;

const CHECK_INTERVAL_MS = 1_000;
/** Long, because each attempt writes the whole state, and the usual cause of a failure is a full disk. */
const RETRY_MS = 30_000;

/** Runs the leader loop that migrates the store to the current format once all managers support it. */
export async function runMigration(deps: MigrationDeps, signal: AbortSignal): Promise<void> {
  const { store, clock, log } = deps;
  while (store.format < CURRENT_FORMAT && !signal.aborted) {
    try {
      await migrateIfSupported(deps, signal);
      await sleepOrAbort(clock, CHECK_INTERVAL_MS, signal);
    } catch (error) {
      if (signal.aborted) return;
      log.warn("cannot migrate the cluster's state, retrying", { error: messageOf(error) });
      await sleepOrAbort(clock, RETRY_MS, signal);
    }
  }
  await aborted(signal);
}

async function migrateIfSupported(deps: MigrationDeps, signal: AbortSignal): Promise<void> {
  const { store, migration, log } = deps;
  if (!isSupported(deps)) return;
  await migration.keepSnapshot();
  // No await may separate this check from the proposal, because a manager of the previous release could join.
  if (!isSupported(deps)) return;
  const from = store.format;
  await migration.commit(CURRENT_FORMAT, signal);
  log.info("migrated the cluster's state", { from, format: CURRENT_FORMAT });
}

/** Raft members are checked separately, because a member keeps receiving the log for a while after its node is removed. */
function isSupported({ store, consensus }: MigrationDeps): boolean {
  const members = consensus.status().members.map(({ member }) => store.get('node', member.nodeId));
  return (
    members.every((node) => supports(node?.description?.features, FORMAT_FEATURE)) &&
    blockingNode(store.all('node'), FORMAT_FEATURE) === undefined
  );
}
