import type { MountJson } from '../../docker/api/service-spec.ts';

/** The values of `bind.recursive` with their API fields. `enabled` is the default and has no field. */
export const BIND_RECURSIVE = [
  ['disabled', 'NonRecursive'],
  ['writable', 'ReadOnlyNonRecursive'],
  ['readonly', 'ReadOnlyForceRecursive'],
] as const;

/** Reports whether a mount has tmpfs options, which only the Compose key `tmpfs` can express. */
export function hasTmpfsOptions({ TmpfsOptions }: MountJson): boolean {
  return (TmpfsOptions?.Options?.length ?? 0) > 0;
}
