import type { Ready } from '../core/types.ts';
import type { NodeApplying } from './node-applying.ts';
import { DiskFullError, type NodeStorage } from './ports.ts';

/** Persists a `Ready`. Returns true on success and false if the disk is full. */
export function persistReady(
  { hardState, snapshot, entries, mustSync }: Ready,
  storage: NodeStorage,
  applying: NodeApplying,
): boolean {
  if (hardState === undefined && snapshot === undefined && entries.length === 0) return true;
  try {
    storage.append(
      {
        ...(hardState === undefined ? {} : { hardState }),
        ...(snapshot === undefined
          ? {}
          : { snapshot: { meta: snapshot, body: applying.bodyOf(snapshot) } }),
        entries,
      },
      { lazy: !mustSync },
    );
    return true;
  } catch (error) {
    if (error instanceof DiskFullError) return false;
    throw error;
  }
}
