import { createDirectory } from '../shared/io/disk-sync.ts';
import 'reflect-metadata'; // tsyringe does not load without this polyfill
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { container, type InjectionToken, instanceCachingFactory as once } from 'tsyringe';
import { aborted } from '../shared/async/abort.ts';
import { sealBackup } from '../shared/backups/io/sealed-backup.ts';
import { verifyBackup } from '../shared/backups/io/verify-backup.ts';
import { verifyImages } from '../shared/backups/io/verify-images.ts';
import { sleep } from '../shared/clock.ts';
import { messageOf } from '../shared/errors.ts';
import { consoleLog } from '../shared/io/console-log.ts';
import { lockHolder } from '../shared/io/directory-lock.ts';
import { systemClock, systemRandom } from '../shared/io/system.ts';
import type { Log } from '../shared/log.ts';
import { IdentityHolder } from '../shared/pki/identity.ts';
import { isIdentityLockedBy, readIdentity } from '../shared/pki/io/identity-files.ts';
import { rootDigest } from '../shared/pki/io/x509.ts';
import { parseUnlockKey } from '../shared/pki/unlock-key.ts';
import { trimWhenIdle } from '../shared/process/io/idle-trim.ts';
import type { ManagerStart } from '../shared/process/manager-start.ts';
import { RpcServer } from '../shared/rpc/io/server.ts';
import { runAllocator } from './allocator/runner.ts';
import { AuditLog } from './audit/audit-log.ts';
import { auditFile } from './audit/io/audit-file.ts';
import { imageBackups } from './backups/images/io/image-backups.ts';
import { nodeImages } from './backups/images/io/node-images.ts';
import { backupStoreOpener } from './backups/io/open-store.ts';
import { runBackups } from './backups/runner.ts';
import { runBackupVerification } from './backups/verification.ts';
import { localRoots } from './ca/io/roots.ts';
import { runRootRotation } from './ca/rotation.ts';
import { certificateLoop } from './certificates/io/loop.ts';
import { followCompaction } from './compaction.ts';
import { Control } from './control/control.ts';
import { runAlerts } from './events/alerts.ts';
import { sinkOpener } from './events/io/sinks.ts';
import { runEvents } from './events/runner.ts';
import { runVolumeAlerts } from './events/volume-alerts.ts';
import { runHostPool } from './host-pool/runner.ts';
import { superviseLeadership } from './leadership.ts';
import { openVolumeCopier } from './local-volumes/io/volume-copier.ts';
import { runLocalVolumes } from './local-volumes/runner.ts';
import { LogLock } from './log-lock.ts';
import { announceAddresses } from './members/announce.ts';
import type { ExternalSigner } from './model/external-signer.ts';
import type { LeaderDeps } from './model/loop.ts';
import { runCron } from './orchestrator/cron-runner.ts';
import { runOrchestrator } from './orchestrator/runner.ts';
import { runConfigCollector } from './orchestrator/superseded-configs.ts';
import { nodeClient } from './outbound/io/node-get.ts';
import { operatorProgram } from './outbound/io/operator-program.ts';
import type { Consensus } from './raft/client/consensus.ts';
import { logOpens } from './raft/io/log-owner.ts';
import { startWorkerConsensus } from './raft/io/start.ts';
import { runRebalancer } from './rebalancer/runner.ts';
import { createManagerServices } from './rpc/io/services.ts';
import { runScheduler } from './scheduler/runner.ts';
import { followCertificate } from './startup/io/follow-certificate.ts';
import { beginForcedRecovery, finishForcedRecovery } from './startup/io/forced-recovery.ts';
import { joinAt } from './startup/io/join.ts';
import { prepareRaftStart } from './startup/io/raft-start.ts';
import { Store } from './store/store.ts';
import { StoreWriter } from './store/writer.ts';
import { relayedController } from './volumes/io/relayed-controller.ts';
import { runReplication } from './volumes/replicated/runner.ts';
import { runVolumes } from './volumes/runner.ts';

/**
 * Time for which a removed member keeps responding to Raft messages. The leader that removed the member can fail before
 * it has persisted that the removal was committed, and then needs the removed member's vote again. The leader persists
 * the commit within two ticks.
 */
const REMOVED_LINGER_MS = 1_000;
const CATCH_UP_TIMEOUT_MS = 10_000;
const TRANSFER_TIMEOUT_MS = 2_000;
/**
 * A manager with more agent sessions than this never counts as idle, and leaves garbage collection to V8. Heartbeats
 * allocate continuously, and a full collection would pause all sessions.
 */
const IDLE_MAX_SESSIONS = 100;

const token = <T>(name: string) => Symbol(name) as InjectionToken<T>; // The cast lets resolve() infer T.
const START = token<ManagerStart>('Start');
const LOG = token<Log>('Log');
const IDENTITY = token<IdentityHolder>('Identity');
const STORE = token<Store>('Store');
const CONSENSUS = token<Consensus>('Consensus');
const WRITER = token<StoreWriter>('Writer');
const CONTROL = token<Control>('Control');
const AUDIT = token<AuditLog>('Audit');

container.register(LOG, {
  useFactory: once((c) =>
    consoleLog('info', { program: 'manager', node: c.resolve(START).nodeId }),
  ),
});
container.register(STORE, { useFactory: once(() => new Store()) });
container.register(WRITER, {
  useFactory: once(
    (c) =>
      new StoreWriter({
        consensus: c.resolve(CONSENSUS),
        store: c.resolve(STORE),
        clock: systemClock,
        random: systemRandom,
      }),
  ),
});
let cfssl: Promise<ExternalSigner> | undefined;
function external(): Promise<ExternalSigner> {
  cfssl ??= import('./ca/io/cfssl-signer.ts').then(
    ({ CfsslSigner }) => new CfsslSigner(container.resolve(IDENTITY), systemClock),
  );
  return cfssl;
}
container.register(CONTROL, {
  useFactory: once(
    (c) =>
      new Control({
        store: c.resolve(STORE),
        writer: c.resolve(WRITER),
        consensus: c.resolve(CONSENSUS),
        clock: systemClock,
        random: systemRandom,
        log: c.resolve(LOG),
        rootDigest,
        roots: localRoots,
        external,
      }),
  ),
});

container.register(AUDIT, {
  useFactory: once((c) => {
    const file = auditFile(join(c.resolve(START).stateDir, 'audit'), c.resolve(LOG));
    return new AuditLog(file, systemClock, c.resolve(LOG));
  }),
});

async function main(): Promise<void> {
  const stop = new AbortController();
  for (const name of ['SIGTERM', 'SIGINT'] as const)
    process.once(name, () => stop.abort(new Error(name)));
  const start = JSON.parse(await text(process.stdin)) as ManagerStart;
  container.register(START, { useValue: start });
  const log = container.resolve(LOG);
  const kek = start.unlockKey === undefined ? undefined : parseUnlockKey(start.unlockKey);
  const identity = new IdentityHolder(await readIdentity(start.certificateDir, kek));
  container.register(IDENTITY, { useValue: identity });
  const store = container.resolve(STORE);
  followCertificate({ identity, store, log }, start.certificateDir, kek);

  await using cleanup = new AsyncDisposableStack();
  const raftDir = join(start.stateDir, 'raft');
  await createDirectory(raftDir, 0o700);
  await beginForcedRecovery(start);
  const startup = { store, identity, clock: systemClock, random: systemRandom, log };
  const consensus = await startWorkerConsensus({
    directory: raftDir,
    ...(kek === undefined ? {} : { kek }),
    listen: start.raftListenAddress,
    advertise: start.raftAdvertiseAddress,
    identity,
    start: prepareRaftStart(startup, start, raftDir, stop.signal),
    stateMachine: store,
    log: log.with({ part: 'raft' }),
    fatal: die,
  });
  container.register(CONSENSUS, { useValue: consensus });
  cleanup.defer(() => consensus.close());
  consensus.onStatus(({ removed }) => {
    // Exit when removed. After a restart, the manager deletes its log and rejoins if its node still has the manager
    // role.
    if (removed) stop.abort(new Error('this manager was removed from the cluster'));
  });

  const writer = container.resolve(WRITER);
  // The RPC services read from this replica, so let it catch up with the cluster first.
  await consensus
    .readBarrier(AbortSignal.any([stop.signal, AbortSignal.timeout(CATCH_UP_TIMEOUT_MS)]))
    .catch((error) => {
      log.warn('starting without a Raft leader', { error: messageOf(error) });
    });
  await finishForcedRecovery({ store, writer, consensus, clock: systemClock }, start, stop.signal);
  const logLock = new LogLock(
    { store, consensus, clock: systemClock },
    {
      logOpens: (key) => logOpens(raftDir, key),
      setKek: (key) => consensus.setKek(key),
      isTlsLockedBy: (key) => isIdentityLockedBy(start.certificateDir, key),
    },
    kek,
  );
  const services = createManagerServices({
    external,
    callPlugin: async (...call) => {
      const { DOCKER_PLUGIN_DIRECTORIES, PluginClient } = await import(
        '../shared/plugins/io/plugin-client.ts'
      );
      return new PluginClient(DOCKER_PLUGIN_DIRECTORIES, { isSecret: true }).call(...call);
    },
    identity,
    store,
    writer,
    consensus,
    control: container.resolve(CONTROL),
    audit: container.resolve(AUDIT),
    clock: systemClock,
    random: systemRandom,
    log,
    proxies: start.proxies,
    agentProcess: () => lockHolder(dirname(start.socketPath)),
    tlsKeys: (signal) => logLock.tlsKeys(signal),
  });
  const mayRecover = (certificatePem: string) => services.authority.mayRecover(certificatePem);
  const server = new RpcServer({ identity, log, mayRecover });
  services.register(server);
  const shutdown = new AbortController();
  const running = services.run(shutdown.signal);
  const deps: LeaderDeps = { store, writer, clock: systemClock, random: systemRandom, log };
  const controller = relayedController({ identity, node: (id) => store.get('node', id) });
  const program =
    start.hostProgram === undefined
      ? undefined
      : operatorProgram('host provisioning program', start.hostProgram, log);
  const openStore = backupStoreOpener(store, systemClock, join(start.stateDir, 'backup.partial'));
  const getFromNode = nodeClient(identity);
  const backUpImages = imageBackups({ store, nodes: nodeImages(identity, systemClock), log });
  const copier = openVolumeCopier({ store, getFromNode });
  const leading = superviseLeadership(
    consensus,
    [
      ...services.leaderLoops,
      {
        name: 'root-rotation',
        run: (signal) => runRootRotation(deps, rootDigest, signal),
      },
      { name: 'allocator', run: (signal) => runAllocator(deps, signal) },
      { name: 'orchestrator', run: (signal) => runOrchestrator(deps, signal) },
      { name: 'cron', run: (signal) => runCron(deps, signal) },
      { name: 'scheduler', run: (signal) => runScheduler(deps, signal) },
      { name: 'replication', run: (signal) => runReplication(deps, signal) },
      {
        name: 'volumes',
        run: (signal) => runVolumes({ ...deps, controller }, signal),
      },
      { name: 'config-collector', run: (signal) => runConfigCollector(deps, signal) },
      { name: 'local-volumes', run: (signal) => runLocalVolumes({ ...deps, copier }, signal) },
      { name: 'rebalancer', run: (signal) => runRebalancer(deps, signal) },
      {
        name: 'host-pool',
        run: (signal) => runHostPool({ ...deps, program, rootDigest }, signal),
      },
      {
        name: 'events',
        run: (signal) => runEvents({ ...deps, openSink: sinkOpener(store, systemClock) }, signal),
      },
      {
        name: 'backups',
        run: (signal) =>
          runBackups(
            { ...deps, store, consensus, openStore, getFromNode, backUpImages, seal: sealBackup },
            signal,
          ),
      },
      {
        name: 'backup-verification',
        run: (signal) =>
          runBackupVerification({ ...deps, openStore, verify: verifyBackup, verifyImages }, signal),
      },
      { name: 'certificates', run: certificateLoop(deps, start, services.liveness) },
      { name: 'volume-alerts', run: (signal) => runVolumeAlerts({ ...deps, getFromNode }, signal) },
      { name: 'alerts', run: (signal) => runAlerts({ ...deps, consensus }, signal) },
    ],
    systemClock,
    log,
    shutdown.signal,
  );
  const announcing = announceAddresses(
    {
      consensus,
      nodeId: start.nodeId,
      address: start.advertiseAddress,
      raftAddress: start.raftAdvertiseAddress,
      remotes: start.mode.kind === 'run' ? start.mode.remotes : [],
      joinHere: (request, signal) => services.members.join(request, signal),
      joinAt: (target, request, signal) => joinAt(identity, target, request, signal),
      clock: systemClock,
      log,
    },
    shutdown.signal,
  );
  const following = Promise.all([
    followCompaction({ store, consensus, clock: systemClock }, consensus, shutdown.signal),
    logLock.run(shutdown.signal),
  ]);
  await server.listen(start.listenAddress);
  await server.listenLocal(start.socketPath);
  trimWhenIdle(() => services.dispatcher.nodes().length > IDLE_MAX_SESSIONS);
  log.info('manager is up', { address: start.advertiseAddress });

  await aborted(stop.signal);
  log.info('manager is shutting down');
  // Transfer leadership, so that the other managers do not have to wait for an election timeout.
  if (consensus.status().isLeader && consensus.status().members.length > 1) {
    await consensus
      .transferLeadership(undefined, AbortSignal.timeout(TRANSFER_TIMEOUT_MS))
      .catch((error) => {
        log.warn('failed to transfer Raft leadership', { error: messageOf(error) });
      });
  }
  shutdown.abort(new Error('the manager is shutting down'));
  await Promise.all([leading, running, announcing, following]);
  await server.close();
  await container.resolve(AUDIT).close();
  if (consensus.status().removed) await sleep(systemClock, REMOVED_LINGER_MS);
}

function die(error: Error): never {
  process.stderr.write(`shoal-manager: ${error.stack ?? error.message}\n`);
  process.exit(1);
}

main().then(
  () => process.exit(0),
  (error) => die(error instanceof Error ? error : new Error(messageOf(error))),
);
