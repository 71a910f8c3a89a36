import type { Container, Runtime } from '../runtime/types.ts';

/** Removes the anonymous volumes of removed containers. */
export interface AnonymousVolumes {
  /** Removes those of the given volumes that are anonymous. Named volumes are kept. */
  removeAnonymous(names: readonly string[]): Promise<void>;
}

/** Removes a container and its anonymous volumes, as Docker does for a task. */
export async function removeWithVolumes(
  { runtime, volumes }: { runtime: Pick<Runtime, 'list' | 'remove'>; volumes: AnonymousVolumes },
  id: string,
): Promise<void> {
  const names = exclusiveVolumes(await runtime.list(), id);
  await runtime.remove(id, { force: true });
  if (names.length > 0) await volumes.removeAnonymous(names);
}

/** Returns the volumes that only this container uses. This excludes volumes shared through `--volumes-from`. */
export function exclusiveVolumes(containers: readonly Container[], id: string): string[] {
  const volumesOf = ({ config }: Container) =>
    config.mounts.flatMap((mount) => (mount.type === 'volume' ? [mount.name] : []));
  const own = containers.filter(({ config }) => config.id === id).flatMap(volumesOf);
  if (own.length === 0) return own;
  const others = new Set(containers.filter(({ config }) => config.id !== id).flatMap(volumesOf));
  return own.filter((name) => !others.has(name));
}
