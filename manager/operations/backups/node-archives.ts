import {
  type Consistency,
  DEFAULT_MAX_PAUSE_MS,
} from '../../../shared/backups/volume-selection.ts';
import { backupFrames } from '../../../shared/backups/wire.ts';
import type { Clock } from '../../../shared/clock.ts';
import type { VolumeRowJson } from '../../../shared/docker/api/volume-overview.ts';
import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import { ClaimState } from '../../../shared/gen/shoal/v1/storage.ts';
import type { Log } from '../../../shared/log.ts';
import { nextFramedArchive, VOLUME_BACKUP_PATH } from '../../../shared/volumes/backup-stream.ts';
import { checkResponse, locationOf, type NodeGet } from '../../../shared/volumes/node-report.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import type { ReadView } from '../../store/types.ts';
import { renewLease } from './lease.ts';
import type { SelectedVolume } from './pause-groups.ts';

export type NodeArchivesDeps = Readonly<{
  store: ReadView;
  clock: Clock;
  log: Log;
  getFromNode: NodeGet;
}>;

/** Yields the compressed archive of one volume of a group. `fileName` is the backup that receives it. */
export type ReadArchive = (
  volume: SelectedVolume,
  fileName: string,
  warn: (text: string) => void,
) => AsyncGenerator<Uint8Array>;

/**
 * Returns a function that reads the archives of a group, which must be read in order. The first call sends the request
 * to the node. Aborting the signal closes the connection, which resumes the containers.
 */
export function nodeArchives(
  deps: NodeArchivesDeps,
  group: readonly SelectedVolume[],
  maxPauseMs: number,
  signal: AbortSignal,
): ReadArchive {
  const { store, getFromNode } = deps;
  const request = async ({ row, consistency }: SelectedVolume, lease: string) => {
    const query = new URLSearchParams(
      group.map(({ row: { ID, Name } }): [string, string] =>
        ID === '' ? ['name', Name] : ['id', ID],
      ),
    );
    if (consistency === 'pause') {
      query.set('maxPauseMs', String(maxPauseMs || DEFAULT_MAX_PAUSE_MS));
      query.set('lease', lease);
    }
    query.set('compression', 'zstd');
    const node = locationOf(sourceNode(store, row, consistency));
    const response = await getFromNode(node, `${VOLUME_BACKUP_PATH}?${query}`, signal);
    await checkResponse(response);
    if (consistency === 'pause') void renewLease(deps, node, lease, signal);
    return backupFrames(response.chunks as AsyncIterable<Uint8Array>);
  };
  let frames: AsyncIterator<Uint8Array> | undefined;
  return async function* (volume, fileName, warn) {
    frames ??= await request(volume, fileName);
    for await (const chunk of nextFramedArchive(frames, warn)) {
      if (chunk.length > 0) yield chunk; // The node sends empty chunks while it copies the volume.
    }
    sourceNode(store, volume.row, volume.consistency); // Another node can have attached the volume meanwhile.
  };
}

/** Returns the node that sends a volume. Throws if no node can. */
export function sourceNode(
  view: ReadView,
  { ID, Nodes }: VolumeRowJson,
  consistency: Consistency,
): Node {
  if (view.get('volume', ID)?.spec?.access?.block)
    throw new Error('the volume is a block device: use the snapshots of its driver');
  const claims = ID === '' ? [] : view.byKey('claim', 'volume', ID);
  if (claims.length > 1 && consistency === 'pause') {
    throw new Error(
      'several nodes use the volume, so it cannot be paused: use the mode "live", or a snapshot',
    );
  }
  const ids =
    ID === ''
      ? Nodes.map((node) => node.ID)
      : claims.filter(({ state }) => state === ClaimState.PUBLISHED).map(({ nodeId }) => nodeId);
  if (ids.length === 0) throw new Error('no running task has the volume mounted');
  const node = ids.map((id) => view.get('node', id)).find((one) => !isDown(one));
  if (node === undefined) throw new Error('the node that has the volume is down');
  return node;
}
