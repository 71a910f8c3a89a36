import { createAction, updateAction } from '../../manager/store/tables.ts';
import type { ReadView, Writer } from '../../manager/store/types.ts';
import { Volume, VolumeClaim } from '../../shared/gen/shoal/v1/objects.ts';
import { ClaimState } from '../../shared/gen/shoal/v1/storage.ts';
import type { MessageInitShape } from './types.ts';

type Cluster = Readonly<{ store: ReadView; writer: Writer }>;

export function storedVolume({ store }: Pick<Cluster, 'store'>, name: string): Volume {
  const volume = store.byName('volume', name);
  if (volume === undefined) throw new Error(`volume ${name} does not exist`);
  return volume;
}

/** Records what the leader would record after the driver has created or expanded a volume and finished its snapshots. */
export async function provision(
  cluster: Cluster,
  name: string,
  changes: MessageInitShape<typeof Volume> = {},
): Promise<void> {
  const volume = storedVolume(cluster, name);
  const capacityBytes = volume.spec?.requiredBytes ?? 0;
  const snapshots = volume.snapshots
    .filter(({ pendingDelete }) => !pendingDelete)
    .map((each) => ({
      ...each,
      ready: true,
      sizeBytes: capacityBytes,
      driverSnapshotId: 'snap-1',
    }));
  const next = { ...volume, info: { volumeId: 'disk-1', capacityBytes }, snapshots, ...changes };
  await cluster.writer.write([updateAction('volume', Volume.fromPartial(next))]);
}

export async function publishOn(cluster: Cluster, name: string, nodeId: string): Promise<void> {
  const volumeId = storedVolume(cluster, name).id;
  const claim = { id: `${volumeId}/${nodeId}`, volumeId, nodeId, state: ClaimState.PUBLISHED };
  await cluster.writer.write([createAction('claim', VolumeClaim.fromPartial(claim))]);
}
