import { uncompressedArchive } from '../../../shared/backups/io/archive-compression.ts';
import { sealBackup } from '../../../shared/backups/io/sealed-backup.ts';
import { verifyBackup } from '../../../shared/backups/io/verify-backup.ts';
import { verifyImages } from '../../../shared/backups/io/verify-images.ts';
import { messageOf } from '../../../shared/errors.ts';
import { fileSystemTypeOf } from '../../../shared/io/file-systems.ts';
import { systemClock as clock, systemRandom as random } from '../../../shared/io/system.ts';
import { rootDigest } from '../../../shared/pki/io/x509.ts';
import { resolve } from '../../../shared/process/open.ts';
import { addressProviderOpener } from '../../integrations/addresses/io/open.ts';
import { certificatePorts } from '../../integrations/certificates/io/ports.ts';
import { dnsPorts } from '../../integrations/dns/io/open.ts';
import { sinkOpener } from '../../integrations/events/io/sinks.ts';
import { nodeClient } from '../../integrations/outbound/io/node-get.ts';
import { operatorProgram } from '../../integrations/outbound/io/operator-program.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { imageBackups } from '../../operations/backups/images/io/image-backups.ts';
import { pruneImages } from '../../operations/backups/images/io/image-retention.ts';
import { nodeImages } from '../../operations/backups/images/io/node-images.ts';
import { backupStoreOpener } from '../../operations/backups/io/open-store.ts';
import { openVolumeCopier } from '../../operations/local-volumes/io/volume-copier.ts';
import {
  openVolumeReplacer,
  UNPACK_MS,
} from '../../operations/local-volumes/replace/io/volume-replacer.ts';
import { relayedController } from '../../scheduling/volumes/io/relayed-controller.ts';
import { SERVICES } from '../rpc/open.ts';
import {
  CONSENSUS,
  IDENTITY,
  KEPT_SNAPSHOT,
  type ManagerContext,
  STORE,
  WRITER,
} from '../startup/open.ts';
import { superviseLeadership } from './leadership.ts';
import { leaderLoops } from './loops.ts';

const TRANSFER_TIMEOUT_MS = 2_000;

/** Creates the control loops that run while this manager is the leader. */
export function openLeader({ start, log }: ManagerContext) {
  const identity = resolve(IDENTITY);
  const store = resolve(STORE);
  const writer = resolve(WRITER);
  const consensus = resolve(CONSENSUS);
  const services = resolve(SERVICES);
  const deps: LeaderDeps = { store, writer, clock, random, log };
  const getFromNode = nodeClient(identity);
  const openStore = backupStoreOpener(store, clock, start.stateDir, start.diskPressure);
  const loops = leaderLoops({
    ...deps,
    ...services.shared,
    store,
    consensus,
    rootDigest,
    getFromNode,
    controller: relayedController({ identity, node: (id) => store.get('node', id) }),
    copier: openVolumeCopier({ store, getFromNode }),
    program:
      start.hostProgram === undefined
        ? undefined
        : operatorProgram('host provisioning program', start.hostProgram, log),
    openSink: sinkOpener(store, clock),
    openStore,
    replacer: openVolumeReplacer({
      store,
      getFromNode,
      sendToNode: nodeClient(identity, UNPACK_MS),
      openStore,
    }),
    backUpImages: imageBackups({ store, nodes: nodeImages(identity, clock), log }),
    backupHost: { nodeId: start.nodeId, fileSystemTypeOf },
    pruneImages: (run, signal) => pruneImages(run, undefined, signal),
    migration: {
      keepSnapshot: () => resolve(KEPT_SNAPSHOT).save(),
      commit: (format, signal) => writer.migrate(format, signal),
    },
    seal: sealBackup,
    uncompress: uncompressedArchive,
    verify: verifyBackup,
    verifyImages,
    openAddressProvider: addressProviderOpener(deps, start),
    ...dnsPorts(deps, start),
    certificates: certificatePorts(deps, start, services.liveness),
  });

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
