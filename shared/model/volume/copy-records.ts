// Reads the records of the copies of local volumes and host paths.
import { CopyState, type VolumeLocation } from '../../gen/shoal/v1/objects.ts';

/** Reports whether a record is that of a copy which tasks use or return to. */
export function isCurrentCopy({ state, volume }: VolumeLocation): boolean {
  return state === CopyState.CURRENT && volume !== '';
}

/** Reports whether tasks have continued without a copy that has data. */
export function isLeftCopy({ state }: VolumeLocation): boolean {
  return state === CopyState.LEFT;
}

/** Returns the records that describe a series of backups, by their state. */
export function recordsByState(
  records: readonly VolumeLocation[],
): Readonly<Record<'current' | 'left' | 'abandoned', VolumeLocation[]>> {
  return {
    current: records.filter(isCurrentCopy),
    left: records.filter(isLeftCopy),
    abandoned: records.filter(({ state }) => state === CopyState.ABANDONED),
  };
}

/** Reports whether the node of a copy has yet to check, mark or discard it. */
export function awaitsNode({ state }: VolumeLocation): boolean {
  return (
    state === CopyState.UNCHECKED || state === CopyState.OUTDATED || state === CopyState.STAGED
  );
}

/** Returns the names of the services that use a copy, including those that were removed. */
export function boundServices({ bindings }: VolumeLocation): string[] {
  return [...new Set(bindings.map(({ service }) => service))];
}

/** Reports whether a service uses a copy. With `slot`, only that slot counts. */
export function isBoundTo({ bindings }: VolumeLocation, service: string, slot?: number): boolean {
  return bindings.some((one) => one.service === service && (slot ?? one.slot) === one.slot);
}

/** Returns the copies among `records` that tasks have left for `current`, newest first. */
export function leftCopiesAmong(
  records: readonly VolumeLocation[],
  current: Pick<VolumeLocation, 'id'>,
): VolumeLocation[] {
  return records
    .filter((one) => isLeftCopy(one) && one.succession?.currentId === current.id)
    .sort((a, b) => (b.succession?.sequence ?? 0) - (a.succession?.sequence ?? 0));
}
