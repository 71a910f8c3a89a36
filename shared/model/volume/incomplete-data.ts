import { isPersistentMount, type MountFields } from './classify.ts';

/** Returns the mounts whose data a task can change, and which outlive the task. */
export function writtenMounts<T extends MountFields>(mounts: readonly T[] = []): T[] {
  return mounts.filter((mount) => isPersistentMount(mount));
}

/** Describes the effect of stopping a task before it has been healthy, or during its import. Returns undefined if the task has no data. */
export function incompleteDataText(
  mounts: readonly MountFields[] | undefined,
  isImporting = false,
): string | undefined {
  const targets = writtenMounts(mounts).map(({ target }) => target);
  if (targets.length === 0) return undefined;
  const volumes = `${targets.length === 1 ? 'volume' : 'volumes'} at ${targets.join(', ')}`;
  return `stopped before it ${isImporting ? 'listened on its port' : 'was healthy'}, so its ${volumes} may be incomplete`;
}

/** Describes a task that has failed while it filled the empty mounts at `targets`. */
export function failedFirstWritesText(targets: readonly string[]): string {
  const volumes = `${targets.length === 1 ? 'volume' : 'volumes'} at ${targets.join(', ')}`;
  return `has failed during its first writes to the empty ${volumes}, so the data there may be incomplete`;
}
