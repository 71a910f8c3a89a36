import { join } from 'node:path';
import { sleep } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import { createDirectory } from '../../../shared/io/disk-sync.ts';
import { systemClock as clock, systemRandom as random } from '../../../shared/io/system.ts';
import type { Log } from '../../../shared/log.ts';
import { IdentityHolder } from '../../../shared/pki/identity.ts';
import { isIdentityLockedBy, readIdentity } from '../../../shared/pki/io/identity-files.ts';
import { parseUnlockKey } from '../../../shared/pki/unlock-key.ts';
import type { ManagerStart } from '../../../shared/process/manager-start.ts';
import { provide, resolve, token } from '../../../shared/process/open.ts';
import { KeptSnapshot } from '../../operations/migration/io/kept-snapshot.ts';
import type { Consensus } from '../../raft/client/consensus.ts';
import { logOpens } from '../../raft/io/log-owner.ts';
import { startWorkerConsensus } from '../../raft/io/start.ts';
import { Store } from '../../store/store.ts';
import { StoreWriter } from '../../store/writer.ts';
import { followCompaction } from './compaction.ts';
import { followCertificate } from './io/follow-certificate.ts';
import { beginForcedRecovery, finishForcedRecovery } from './io/forced-recovery.ts';
import { prepareRaftStart } from './io/raft-start.ts';
import { LogLock } from './log-lock.ts';
import { refuseOldManagers } from './old-managers.ts';

/**
 * Time for which a removed member keeps responding to Raft messages. The leader that removed the member can fail before
 * it has persisted that the removal was committed, and then needs the removed member's vote again. The leader persists
 * the commit within two ticks.
 */
const REMOVED_LINGER_MS = 1_000;
const CATCH_UP_TIMEOUT_MS = 10_000;

/** The values that `main.ts` passes to every subsystem. */
export type ManagerContext = Readonly<{ start: ManagerStart; log: Log }>;

export const IDENTITY = token<IdentityHolder>('Identity');
export const STORE = token<Store>('Store');
export const CONSENSUS = token<Consensus>('Consensus');
export const WRITER = token<StoreWriter>('Writer');
export const LOG_LOCK = token<LogLock>('LogLock');
export const KEPT_SNAPSHOT = token<KeptSnapshot>('KeptSnapshot');

/** Loads the node's identity, starts Raft and registers this manager's replica of the store. Disposing the result stops Raft. */
export async function openReplica(
  context: ManagerContext & Readonly<{ stop: AbortController; fatal: (error: Error) => never }>,
) {
  const { start, log, stop, fatal } = context;
  const kek = start.unlockKey === undefined ? undefined : parseUnlockKey(start.unlockKey);
  const identity = new IdentityHolder(await readIdentity(start.certificateDir, kek));
  const store = new Store();
  followCertificate({ identity, store, log }, start.certificateDir, kek);
  const keptSnapshot = new KeptSnapshot({ store, clock, log }, start.stateDir, kek);
  // A restored backup is itself the state before its migration.
  if (start.mode.kind !== 'restore') store.beforeMigration(() => keptSnapshot.saveInBackground());

  const raftDir = join(start.stateDir, 'raft');
  await createDirectory(raftDir, 0o700);
  await beginForcedRecovery(start);
  const consensus = await startWorkerConsensus({
    directory: raftDir,
    ...(kek === undefined ? {} : { kek }),
    listen: start.raftListenAddress,
    advertise: start.raftAdvertiseAddress,
    movedPeers: start.mode.kind === 'run' ? start.mode.movedPeers : undefined,
    identity,
    start: prepareRaftStart({ store, identity, clock, random, log }, start, raftDir, stop.signal),
    stateMachine: store,
    log: log.with({ part: 'raft' }),
    fatal,
  });
  consensus.onStatus(({ removed }) => {
    // Exit when removed. After a restart, the manager deletes its log and rejoins if its node still has the manager
    // role.
    if (removed) stop.abort(new Error('this manager was removed from the cluster'));
  });
  provide(IDENTITY, () => identity);
  provide(STORE, () => store);
  provide(KEPT_SNAPSHOT, () => keptSnapshot);
  provide(CONSENSUS, () => consensus);
  provide(WRITER, () => new StoreWriter({ consensus, store, clock, random }));
  provide(
    LOG_LOCK,
    () =>
      new LogLock(
        { store, consensus, clock },
        {
          logOpens: (key) => logOpens(raftDir, key),
          setKek: (key) => consensus.setKek(key),
          beforeChange: (key) => keptSnapshot.setKey(key),
          isTlsLockedBy: (key) => isIdentityLockedBy(start.certificateDir, key),
        },
        kek,
      ),
  );
  const [writer, logLock] = [resolve(WRITER), resolve(LOG_LOCK)];

  return {
    /** Catches up with the cluster. Call it before the RPC services read from this replica. */
    async catchUp(): Promise<void> {
      await consensus
        .readBarrier(AbortSignal.any([stop.signal, AbortSignal.timeout(CATCH_UP_TIMEOUT_MS)]))
        .catch((error) => log.warn('starting without a Raft leader', { error: messageOf(error) }));
      await finishForcedRecovery({ store, writer, consensus, clock }, start, stop.signal);
    },
    /** Applies the cluster's compaction and autolock settings, and refuses managers that are too old, until the signal aborts. */
    followSettings: (signal: AbortSignal) =>
      Promise.all([
        followCompaction({ store, consensus, clock }, consensus, signal),
        refuseOldManagers({ store, consensus, clock }, consensus, signal),
        logLock.run(signal),
      ]),
    async lingerIfRemoved(): Promise<void> {
      if (consensus.status().removed) await sleep(clock, REMOVED_LINGER_MS);
    },
    [Symbol.asyncDispose]: () => consensus.close(),
  };
}
