import type { ContainerInspectJson } from '../../shared/docker/api/container.ts';
import type { MountJson } from '../../shared/docker/api/service-spec.ts';
import { absolutePath } from '../../shared/project/compose/paths.ts';

/** Returns a mount target in the form in which inspect lists it, without a trailing slash. */
export const cleanTarget = (target = ''): string => absolutePath('/', target);

/**
 * Returns `Binds` and `Mounts` that give a new container the same volumes as the original. The generated names of
 * anonymous volumes appear only in the top-level `Mounts` of the inspect output. `inherited` lists the targets that
 * `VolumesFrom` provides.
 */
export function convertMounts(
  { HostConfig, Mounts }: ContainerInspectJson,
  inherited: ReadonlySet<string>,
): Readonly<{ Binds: readonly string[]; Mounts: readonly MountJson[] }> {
  // An entry of Binds without a colon is an anonymous volume. It is added to Mounts below.
  const binds = (HostConfig.Binds ?? []).filter((bind) => bind.includes(':'));
  const own = (HostConfig.Mounts ?? []).map((mount): MountJson => {
    if (mount.Type !== 'volume' || mount.Source) return mount;
    const point = Mounts?.find(({ Destination }) => Destination === cleanTarget(mount.Target));
    if (!point?.Name) return mount;
    return {
      ...mount,
      Source: point.Name,
      VolumeOptions: { ...mount.VolumeOptions, NoCopy: true },
    };
  });
  const declared = new Set(
    [
      ...binds.map((bind) => bind.split(':')[1]),
      ...own.map(({ Target }) => Target),
      ...Object.keys(HostConfig.Tmpfs ?? {}),
      ...inherited,
    ].map(cleanTarget),
  );
  // The remaining mounts come from `VOLUME`, from `-v /path`, or from `--volumes-from` of a container that no longer
  // exists.
  const others = (Mounts ?? [])
    .filter(({ Destination }) => !declared.has(Destination))
    .flatMap(({ Type, Name = '', Source = '', Driver, Destination, RW = true }): MountJson[] => {
      const common = { Type, Target: Destination, ReadOnly: !RW };
      if (Type === 'bind') return [{ ...common, Source }];
      if (Type !== 'volume') return [];
      const driver = Driver && Driver !== 'local' ? { DriverConfig: { Name: Driver } } : {};
      // Without NoCopy, a volume that the application emptied would be filled from the image again.
      return [{ ...common, Source: Name, VolumeOptions: { NoCopy: true, ...driver } }];
    });
  return { Binds: binds, Mounts: [...own, ...others] };
}
