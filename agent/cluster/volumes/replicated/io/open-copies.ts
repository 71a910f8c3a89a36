import { join } from 'node:path';
import type { ReplicationSupport } from '../../../../../shared/gen/shoal/v1/replication.ts';
import type { StoreSettings } from '../../../../../shared/model/volume/backing-store.ts';
import { namesIn } from '../../../../host/process/io/processes.ts';
import { Copies } from '../copies.ts';
import { isVolumeId } from '../names.ts';
import type { BackingStore } from '../ports.ts';
import { StandbyImages } from '../standby-images.ts';
import { deviceMeter } from './device-meter.ts';
import { FileStore, freeInDirectory } from './file-store.ts';
import { DrbdKernel } from './kernel.ts';
import { LinuxCopy } from './linux-copy.ts';
import { freeInGroup, LvmStore } from './lvm-store.ts';
import { managerCalls } from './managers.ts';
import { PeerFile } from './peer-file.ts';
import type { ReplicationDeps } from './replication-deps.ts';

export function openCopies(
  deps: ReplicationDeps,
  onChange: () => void,
  onAllocation: () => void,
  support: () => ReplicationSupport,
) {
  const { nodeId, paths, settings, clock, log } = deps;
  const managers = managerCalls(deps.identity, deps.managers);
  const standby = new StandbyImages({
    list: async (signal) => (await managers.standbyImages(signal)).images,
    pull: deps.pull,
    clock,
    log,
  });
  const kernel = new DrbdKernel(
    paths,
    { wake: (id) => copies.wake(id), fence: (id, signal) => copies.fence(id, signal) },
    log,
  );
  const copies: Copies = new Copies({
    nodeId,
    leftovers: namesIn(paths.replicatedRun).filter(isVolumeId),
    device: (volumeId) =>
      new LinuxCopy({
        nodeId,
        tunnelRange: deps.tunnelRange,
        volumeId,
        directory: join(paths.replicatedRun, volumeId),
        helper: paths.drbdHelper,
        peerFile: new PeerFile(join(paths.replicatedState, `${volumeId}.json`)),
        store: storeOf(settings, volumeId),
        prepareKernel: () => kernel.prepare(),
        onAllocation,
      }),
    meter: (volumeId) => deviceMeter(join(paths.replicatedRun, volumeId)),
    storeFreeBytes: () => Math.max(0, support().freeBytes - (support().reservedBytes ?? 0)),
    propose: managers.propose,
    onAssigned: () => standby.refresh(),
    onChange,
    onIdle() {
      kernel.close();
      standby.stop();
      managers.close();
    },
    clock,
    log,
  });
  return { copies, standby };
}

export async function freeSpace({
  settings: { volumeGroup, directory },
  pressure,
}: ReplicationDeps): Promise<Pick<ReplicationSupport, 'freeBytes' | 'reservedBytes'>> {
  if (volumeGroup === '') return freeInDirectory(directory, pressure ?? {});
  return { freeBytes: await freeInGroup(volumeGroup) };
}

function storeOf({ volumeGroup, directory }: StoreSettings, volumeId: string): BackingStore {
  return volumeGroup === ''
    ? new FileStore(directory, volumeId)
    : new LvmStore(volumeGroup, volumeId);
}
