// The service label that lists the mounts which a Compose file marks with `x-shared`. The label is not part of the task
// spec, so a change replaces no task.
import { SHARED_MOUNTS_LABEL } from '../../labels/names.ts';
import { groupOfSource } from './cluster-mounts.ts';

type Labels = Readonly<Record<string, string>>;
/** The fields of a stored mount that are read here. The dashboard imports this file, and cannot import generated code. */
type Mount = Readonly<{ type: string; source: string; readOnly: boolean }>;

/** Returns the label for the mounts with the given targets, or no label if there are none. */
export function sharedMountLabels(targets: readonly string[]): Labels {
  return targets.length === 0 ? {} : { [SHARED_MOUNTS_LABEL]: targets.toSorted().join(',') };
}

/** Reports whether a service's labels mark its mount at `target` as shared. */
export function isSharedMount(labels: Labels, target: string): boolean {
  const pathOf = (text: string) => text.trim().replace(/\/+$/, '');
  const marked = labels[SHARED_MOUNTS_LABEL]?.split(',') ?? [];
  return marked.some((one) => pathOf(one) === pathOf(target));
}

/** Reports whether a mount can have a second writer. A tmpfs, an unnamed volume and a volume of a group belong to one task. */
export function isWritable({ type, source, readOnly }: Mount): boolean {
  return !readOnly && type !== 'tmpfs' && source !== '' && groupOfSource(source) === undefined;
}
