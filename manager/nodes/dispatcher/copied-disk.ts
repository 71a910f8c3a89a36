// Records what a server has found out about its own disk: that it is a clone, or that it has returned from a snapshot.

import type { CopiedDisk, CopiedDiskResponse } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { RESTORED_LABEL } from '../../../shared/labels/names.ts';
import { isHostPath } from '../../../shared/model/volume/bind-paths.ts';
import { afterRollback } from '../../../shared/replication/transitions.ts';
import { contendedWrite } from '../../model/loop/contended-write.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { unknownNode } from '../../model/nodes/unknown-node.ts';
import { isActive } from '../../model/volumes/locations/volume-set.ts';
import type { Consensus } from '../../raft/client/consensus.ts';
import { volumesOfTask } from '../../safety/written-data.ts';
import { newSecret, recordActions } from '../../scheduling/volumes/replicated/records.ts';
import { updateAction } from '../../store/tables.ts';

type Deps = Pick<LeaderDeps, 'store' | 'writer' | 'clock' | 'random'> &
  Readonly<{ consensus: Pick<Consensus, 'status'> }>;

const MAX_TEXT = 64;
const MAX_VOLUMES = 20;
/** Limits the writes that a node can cause. */
const MIN_INTERVAL_MS = 10_000;

export async function recordCopiedDisk(
  deps: Deps,
  nodeId: string,
  { duplicate }: CopiedDisk,
  signal: AbortSignal,
): Promise<CopiedDiskResponse> {
  const { store, writer, clock, consensus } = deps;
  await contendedWrite(deps, signal, async () => {
    const node = store.get('node', nodeId);
    if (node === undefined) throw unknownNode(store, nodeId);
    if (duplicate === undefined)
      return void (await writer.write(restoredActions(deps, node), signal));
    const seenAtMs = clock.now();
    if (Math.abs(seenAtMs - (node.duplicate?.seenAtMs ?? 0)) < MIN_INTERVAL_MS) return;
    const [hostname, address] = [
      duplicate.hostname.slice(0, MAX_TEXT),
      duplicate.address.slice(0, MAX_TEXT),
    ];
    await writer.write(
      [updateAction('node', { ...node, duplicate: { hostname, address, seenAtMs } })],
      signal,
    );
  });
  const voters = consensus.status().members.filter(({ learner }) => !learner);
  const others = voters.filter(({ member, active }) => active && member.nodeId !== nodeId);
  return { mayRejoin: others.length > voters.length / 2 };
}

function restoredActions({ store, random }: Deps, node: Node): StoreAction[] {
  const { id, spec } = node;
  const copies = store.byKey('volume', 'copy', id).flatMap((volume) => {
    const record = volume.replication;
    if (!record?.formatted || !record.copies.includes(id)) return [];
    return [{ volume, next: afterRollback(record, id, newSecret(random)) }];
  });
  const names = [
    ...(spec?.labels[RESTORED_LABEL]?.split(',') ?? []),
    ...store
      .byKey('location', 'node', id)
      .flatMap((one) => (one.nodeId === id && !isHostPath(one.volume) ? one.volume : [])),
    ...[...store.tasksOfNode(id)].filter(isActive).flatMap(volumesOfTask),
    ...copies.flatMap(({ volume, next }) => (next.unverified ? (volume.spec?.name ?? '') : [])),
  ];
  const volumes = [...new Set(names.filter(Boolean))].sort().slice(0, MAX_VOLUMES).join();
  const labeled = spec && { ...spec, labels: { ...spec.labels, [RESTORED_LABEL]: volumes } };
  return [
    updateAction('node', { ...node, spec: labeled }),
    ...copies.flatMap(({ volume, next }) => recordActions(store, volume, next)),
  ];
}
