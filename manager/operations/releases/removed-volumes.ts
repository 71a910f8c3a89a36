// Finds the volumes that a deployment mounts again after their data was removed, as by a prune after `stack rm`.

import type { Caller } from '../../../shared/access/caller.ts';
import { can } from '../../../shared/access/can.ts';
import type { ServiceSpec, VolumeLocation } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { isAnonymousVolumeName } from '../../../shared/model/volume/derived-volumes.ts';
import { usesOfVolume } from '../../../shared/model/volume/service-volumes.ts';
import { isVolumeName } from '../../../shared/model/volume/volume-name.ts';
import { formerCopies, isSettled } from '../../model/volumes/locations/copies.ts';
import { deletionActions, lastBackupName } from '../../model/volumes/locations/deletions.ts';
import { transferredData } from '../../model/volumes/locations/identity.ts';
import { removeAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { localSources, type SourceDeps, storageStates } from './sources.ts';

/** `records` are outdated, because no node has the volume. `lastBackup` is empty if none is known. */
export type RemovedVolume = Readonly<{
  volume: string;
  records: readonly VolumeLocation[];
  lastBackup: string;
}>;

/** Returns the volumes of `specs` that had data, and that no node has any more. Call it without the control API's lock. */
export async function removedVolumes(
  deps: SourceDeps,
  caller: Caller,
  specs: readonly (ServiceSpec | undefined)[],
  signal?: AbortSignal,
): Promise<RemovedVolume[]> {
  const { store } = deps;
  const candidates = [...new Set(specs.flatMap((spec) => (spec ? localSources(spec) : [])))]
    .filter(
      (name) => isVolumeName(name) && can(caller, 'use', { kind: 'volume', name, labels: {} }),
    )
    .map((volume) => ({
      volume,
      records: store.byKey('location', 'volume', volume),
      lastBackup: lastBackupName(store, volume),
    }))
    .filter(({ records, lastBackup }) => records.length > 0 || lastBackup !== '')
    // A record without a node is an operator's choice to start empty.
    .filter(({ records }) =>
      records.every((one) => one.nodeId && !one.move && isSettled(store, one)),
    )
    .filter(({ volume }) => !isInUse(store, volume));
  const states = await storageStates(
    deps,
    candidates.map(({ volume }) => volume),
    signal,
  );
  return candidates.filter(({ volume }) => states.get(volume) === 'missing');
}

export function removedVolumeWarnings(removed: readonly RemovedVolume[]): string[] {
  return (
    removed
      // The leader removes an empty anonymous volume itself.
      .filter(({ volume, lastBackup }) => lastBackup !== '' || !isAnonymousVolumeName(volume))
      .map(({ volume, lastBackup }) => {
        const remedy = `. To restore that data, run "shoal backup restore ${lastBackup} --replace" once the services exist`;
        return `volume ${volume} starts empty, because its earlier data was deleted${lastBackup && remedy}`;
      })
  );
}

/** Returns the actions that remove records of one name. If no copy remains, a later volume starts a new series of backups. */
export function forgetActions(
  view: ReadView,
  volume: string,
  records: readonly VolumeLocation[],
  nowMs: number,
): StoreAction[] {
  // The backups of a retired volume still protect the data, which has another name now.
  const isRetired = transferredData(view).some(({ retired }) =>
    retired.some(({ source }) => source === volume),
  );
  const isLast =
    isVolumeName(volume) &&
    !isRetired &&
    view.countByKey('location', 'volume', volume) === records.length &&
    !isInUse(view, volume);
  const hasBackups = isLast && view.cluster()?.spec?.backupSchedule?.target;
  return [
    ...(hasBackups ? deletionActions(view, volume, nowMs) : []),
    ...records
      .flatMap((one) => [one, ...formerCopies(view, one)])
      .map(({ id, meta }) => removeAction('location', id, meta?.version)),
  ];
}

/** Reports whether a service mounts a local volume with this name, or a cluster volume has the name. */
export function isInUse(view: ReadView, volume: string): boolean {
  const facts = { services: view.all('service'), locations: [] };
  return view.byName('volume', volume) !== undefined || usesOfVolume(facts, volume).length > 0;
}
