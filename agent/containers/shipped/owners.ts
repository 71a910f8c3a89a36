// Chooses the owners and modes of committed files in a volume. Git stores no owner, so they belong to the service that writes them.

import type { ShippedEntry } from '../../../shared/shipped/archive.ts';
import { DATA_DIRECTORY_MODE } from '../../../shared/shipped/committed.ts';
import { volumePathOf } from '../../../shared/shipped/io/fingerprints.ts';
import { type Attributes, type ShippedRecord, treeOf, type Writer } from './record.ts';

/**
 * Returns the owner of the committed files once a task with the user `starting` has started. The first service keeps them, so
 * that two services with different users do not take them from each other. Root can write to them in any case.
 */
export function nextWriter(
  current: Writer | undefined,
  starting: Writer | undefined,
): Writer | undefined {
  if (starting === undefined || starting.uid === 0) return current;
  return current === undefined || ['', starting.service].includes(current.service)
    ? starting
    : current;
}

/**
 * Gives the committed entries to `writer`. Without one, they keep the owners of the version in `record`. They also keep its
 * modes, which a deployment from outside Git can have chosen so that the service can write.
 */
export function withOwners(
  entries: readonly ShippedEntry[],
  record: ShippedRecord | undefined,
  writer: Writer | undefined,
): ShippedEntry[] {
  const shipped = treeOf(record?.attributes ?? []);
  const shippedAt = (path: string): Attributes | undefined => {
    const [mode, uid = 0, gid = 0] =
      shipped.get(volumePathOf({ path }))?.split(':').map(Number) ?? [];
    return mode === undefined ? undefined : { mode, uid, gid };
  };
  return entries.map((entry) => {
    if (!entry.isCommitted) return entry;
    const earlier = shippedAt(entry.path);
    const owner = earlier ?? shippedAt('') ?? entry;
    // Another service can write through the group.
    const { uid, gid } = writer === undefined || writer.uid === owner.uid ? owner : writer;
    const keepsMode =
      earlier !== undefined &&
      entry.mode !== DATA_DIRECTORY_MODE &&
      (earlier.mode & 0o100) === (entry.mode & 0o100);
    return { ...entry, uid, gid, mode: keepsMode ? earlier.mode : entry.mode };
  });
}
