import { join } from 'node:path';
import { sealBackup } from '../../../shared/backups/io/sealed-backup.ts';
import { verifyBackup } from '../../../shared/backups/io/verify-backup.ts';
import { verifyImages } from '../../../shared/backups/io/verify-images.ts';
import { messageOf } from '../../../shared/errors.ts';
import { systemClock as clock, systemRandom as random } from '../../../shared/io/system.ts';
import { rootDigest } from '../../../shared/pki/io/x509.ts';
import { resolve } from '../../../shared/process/open.ts';
import { certificateLoop } from '../../integrations/certificates/io/loop.ts';
import { runAlerts } from '../../integrations/events/alerts.ts';
import { sinkOpener } from '../../integrations/events/io/sinks.ts';
import { runEvents } from '../../integrations/events/runner.ts';
import { runVolumeAlerts } from '../../integrations/events/volume-alerts.ts';
import { nodeClient } from '../../integrations/outbound/io/node-get.ts';
import { operatorProgram } from '../../integrations/outbound/io/operator-program.ts';
import type { LeaderDeps } from '../../model/loop.ts';
import { runRootRotation } from '../../nodes/ca/rotation.ts';
import { runMesh } from '../../nodes/mesh/runner.ts';
import { imageBackups } from '../../operations/backups/images/io/image-backups.ts';
import { nodeImages } from '../../operations/backups/images/io/node-images.ts';
import { backupStoreOpener } from '../../operations/backups/io/open-store.ts';
import { runBackups } from '../../operations/backups/runner.ts';
import { runBackupVerification } from '../../operations/backups/verification.ts';
import { runHostPool } from '../../operations/host-pool/runner.ts';
import { openVolumeCopier } from '../../operations/local-volumes/io/volume-copier.ts';
import { runLocalVolumes } from '../../operations/local-volumes/runner.ts';
import { runMaintenance } from '../../operations/maintenance/runner.ts';
import { runAllocator } from '../../scheduling/allocator/runner.ts';
import { runCron } from '../../scheduling/orchestrator/cron-runner.ts';
import { runOrchestrator } from '../../scheduling/orchestrator/runner.ts';
import { runConfigCollector } from '../../scheduling/orchestrator/superseded-configs.ts';
import { runRebalancer } from '../../scheduling/rebalancer/runner.ts';
import { runScheduler } from '../../scheduling/scheduler/runner.ts';
import { relayedController } from '../../scheduling/volumes/io/relayed-controller.ts';
import { runReplication } from '../../scheduling/volumes/replicated/runner.ts';
import { runVolumes } from '../../scheduling/volumes/runner.ts';
import { SERVICES } from '../rpc/open.ts';
import { CONSENSUS, IDENTITY, type ManagerContext, STORE, WRITER } from '../startup/open.ts';
import { type LeaderLoop, superviseLeadership } from './leadership.ts';

const TRANSFER_TIMEOUT_MS = 2_000;

/** Creates the control loops that run while this manager is the leader. */
export function openLeader({ start, log }: ManagerContext) {
  const identity = resolve(IDENTITY);
  const store = resolve(STORE);
  const writer = resolve(WRITER);
  const consensus = resolve(CONSENSUS);
  const services = resolve(SERVICES);
  const deps: LeaderDeps = { store, writer, clock, random, log };
  const controller = relayedController({ identity, node: (id) => store.get('node', id) });
  const program =
    start.hostProgram === undefined
      ? undefined
      : operatorProgram('host provisioning program', start.hostProgram, log);
  const openStore = backupStoreOpener(store, clock, join(start.stateDir, 'backup.partial'));
  const getFromNode = nodeClient(identity);
  const backUpImages = imageBackups({ store, nodes: nodeImages(identity, clock), log });
  const copier = openVolumeCopier({ store, getFromNode });
  const loops: readonly LeaderLoop[] = [
    ...services.leaderLoops,
    { name: 'root-rotation', run: (signal) => runRootRotation(deps, rootDigest, signal) },
    { name: 'allocator', run: (signal) => runAllocator(deps, signal) },
    { name: 'mesh', run: (signal) => runMesh(deps, signal) },
    { name: 'orchestrator', run: (signal) => runOrchestrator(deps, signal) },
    { name: 'cron', run: (signal) => runCron(deps, signal) },
    { name: 'scheduler', run: (signal) => runScheduler(deps, signal) },
    { name: 'replication', run: (signal) => runReplication(deps, signal) },
    { name: 'volumes', run: (signal) => runVolumes({ ...deps, controller }, signal) },
    { name: 'config-collector', run: (signal) => runConfigCollector(deps, signal) },
    { name: 'local-volumes', run: (signal) => runLocalVolumes({ ...deps, copier }, signal) },
    { name: 'rebalancer', run: (signal) => runRebalancer(deps, signal) },
    { name: 'maintenance', run: (signal) => runMaintenance({ ...deps, consensus }, signal) },
    { name: 'host-pool', run: (signal) => runHostPool({ ...deps, program, rootDigest }, signal) },
    {
      name: 'events',
      run: (signal) =>
        runEvents(
          { ...deps, openSink: sinkOpener(store, clock), alertSinks: services.alertSinks },
          signal,
        ),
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
  ];

  return {
    run: (signal: AbortSignal) => superviseLeadership(consensus, loops, clock, log, signal),
    /** Transfers leadership, so that the other managers do not have to wait for an election timeout. */
    async resign(): Promise<void> {
      const { isLeader, members } = consensus.status();
      if (!isLeader || members.length <= 1) return;
      await consensus
        .transferLeadership(undefined, AbortSignal.timeout(TRANSFER_TIMEOUT_MS))
        .catch((error) => {
          log.warn('failed to transfer Raft leadership', { error: messageOf(error) });
        });
    },
  };
}
