// The records of deleted volumes. They keep a later volume with the same name apart from the old copies and backups.

import { parseBackupName } from '../../../../shared/backups/names.ts';
import {
  type PendingDeletion,
  type VolumeDeletion,
  VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { usesOfVolume } from '../../../../shared/model/volume/service-volumes.ts';
import type { HostVolume } from '../../../../shared/volumes/node-report.ts';
import { createAction, updateAction } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';

type View = Pick<ReadView, 'get' | 'all' | 'byKey'>;

const idOf = (volume: string) => `deleted:${volume}`;

/** Returns the last deletion of a volume with this name. */
export function deletionOf(view: Pick<View, 'get'>, volume: string): VolumeDeletion | undefined {
  return view.get('location', idOf(volume))?.deletion;
}

/** Returns the deletions that a node has not confirmed yet. */
export function unfinishedDeletions(view: View): VolumeDeletion[] {
  return view.byKey('location', 'state', 'deleting').flatMap(({ deletion }) => deletion ?? []);
}

/** Returns the nodes that can still have a deleted copy of a volume. No task can mount that name there. */
export function deletingNodes(view: Pick<View, 'get'>, volume: string): string[] {
  return deletionOf(view, volume)?.pending.map(({ nodeId }) => nodeId) ?? [];
}

export function deletingText(volume: string): string {
  return `a deleted copy of volume ${volume} is still being removed`;
}

/** Returns the last scheduled backup of any volume with this name, or an empty string. */
export function lastBackupName(view: View, volume: string): string {
  const [cluster] = view.all('cluster');
  const [last] = (cluster?.backupStatus?.lastOfVolumes ?? [])
    .filter((name) => name.includes(volume))
    .flatMap((name) => parseBackupName(name) ?? [])
    .filter((one) => one.volume === volume)
    .sort((a, b) => b.atMs - a.atMs);
  return last?.name ?? deletionOf(view, volume)?.lastBackup ?? '';
}

/** Returns the actions that record a deletion. The unfinished parts of an earlier one continue. */
export function deletionActions(
  view: View,
  volume: string,
  atMs: number,
  added: readonly PendingDeletion[] = [],
): StoreAction[] {
  const earlier = deletionOf(view, volume);
  const pending = new Map(earlier?.pending.map((one) => [one.nodeId, one]));
  // No task has used the name on a node that is still pending, so the earlier entry covers its copies.
  for (const one of added) if (!pending.has(one.nodeId)) pending.set(one.nodeId, one);
  const lastBackup = lastBackupName(view, volume);
  return storeDeletion(view, { volume, atMs, lastBackup, pending: [...pending.values()] });
}

export function storeDeletion(view: View, deletion: VolumeDeletion): StoreAction[] {
  const id = idOf(deletion.volume);
  const stored = view.get('location', id);
  return [
    stored === undefined
      ? createAction('location', { ...VolumeLocation.fromPartial({ id }), deletion })
      : updateAction('location', { ...stored, deletion }),
  ];
}

/**
 * Reports whether a copy whose label names the stack `label` belongs to another stack than `stack`. A restored backup keeps
 * the label of its origin, so the name of the volume decides first.
 */
export function isForeignCopy(volume: string, label: string | undefined, stack: string): boolean {
  if (!label || label === stack) return false;
  return !volume.startsWith(`${stack}_`) || volume.startsWith(`${label}_`);
}

/** Returns the volume of which a node's volume is a copy. A set-aside copy that a service mounts is a volume of its own. */
export function dataNameOf(view: View, { name, instance }: HostVolume): string {
  if (!instance?.setAsideFrom) return name;
  const facts = { services: view.all('service'), locations: [] };
  return usesOfVolume(facts, name).length === 0 ? instance.setAsideFrom : name;
}
