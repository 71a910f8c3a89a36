// Determines which data a workload writes, so that Docker and Shoal never write the same data at once.
import type { ContainerInspectJson } from '../../shared/docker/api/container.ts';
import type { VolumeJson } from '../../shared/docker/api/engine.ts';
import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import { isWithin } from '../../shared/model/volume/bind-paths.ts';
import { isDataPath, storageOf } from '../../shared/model/volume/classify.ts';
import { cleanTarget } from './convert-mounts.ts';

/** Data that a workload can write. A volume and its copy in Shoal count as the same data, because they would diverge. */
export type WrittenData = Readonly<{
  /** The kind of storage, followed by a name or path. One location contains another if it is a parent path. */
  location: string;
  description: string;
}>;

/** Matches the paths of disks and partitions. */
const BLOCK_DEVICE =
  /^\/dev\/((s|v|xv)d[a-z]|(nvme|mmcblk|md|dm-|loop|drbd|rbd|nbd)\d|(mapper|disk|zvol)\/)/;

type WritableMount = Readonly<{
  type: string;
  source: string;
  /** The driver's settings, if the mount specifies them. */
  declared?: Pick<VolumeJson, 'Driver' | 'Options'> | undefined;
}>;

/** Returns the data that a service can write. `volumes` are the existing volumes, which a mount can refer to by name. */
export function dataOfService(
  spec: ServiceSpecJson,
  volumes: readonly VolumeJson[],
): WrittenData[] {
  return (spec.TaskTemplate.ContainerSpec?.Mounts ?? [])
    .filter(({ ReadOnly }) => !ReadOnly)
    .flatMap(({ Type = 'bind', Source = '', VolumeOptions }) => {
      const config = VolumeOptions?.DriverConfig;
      const declared = config && { Driver: config.Name ?? '', Options: config.Options ?? null };
      return dataOf({ type: Type, source: Source, declared: declared ?? undefined }, volumes);
    });
}

export function dataOfContainer(
  { Mounts, HostConfig }: ContainerInspectJson,
  volumes: readonly VolumeJson[],
): WrittenData[] {
  const mounted = (Mounts ?? [])
    .filter(({ RW = true }) => RW)
    .flatMap(({ Type, Name, Source }) =>
      dataOf({ type: Type, source: Name || Source || '' }, volumes),
    );
  const devices = (HostConfig.Devices ?? [])
    .filter(({ CgroupPermissions = 'w' }) => CgroupPermissions.includes('w'))
    .flatMap(({ PathOnHost }) => hostPath(PathOnHost));
  return [...mounted, ...devices];
}

/** Returns the entries of `others` that are, contain or lie below an entry of `own`. */
export function overlapping(
  own: readonly WrittenData[],
  others: readonly WrittenData[],
): WrittenData[] {
  return others.filter(({ location: other }) =>
    own.some(({ location }) => isWithin(location, other) || isWithin(other, location)),
  );
}

/** Reports whether a container is running, or whether its daemon starts it after a restart although it was stopped. */
export function runsOrRestarts({ State, HostConfig }: ContainerInspectJson): boolean {
  const policy = HostConfig.RestartPolicy?.Name;
  const restarts = policy === 'always' || (policy === 'on-failure' && Boolean(State.ExitCode));
  return State.Running || (restarts && State.Status !== 'created');
}

function dataOf({ type, source, declared }: WritableMount, volumes: readonly VolumeJson[]) {
  if (type === 'bind') return hostPath(source);
  if (!['volume', 'cluster'].includes(type)) return [];
  const existing = volumes.find(({ Name }) => Name === source);
  // Another host can have a different volume with this name, so both definitions count.
  const definitions = [existing, declared].filter((one) => one !== undefined);
  return (definitions.length > 0 ? definitions : [{ Driver: '', Options: null }]).flatMap(
    ({ Driver: driver, Options }): WrittenData[] => {
      const driverOptions = Options ?? {};
      const { kind, name } = storageOf({ type, source, volume: { driver, driverOptions } });
      if (kind === 'memory' || kind === 'anonymous') return [];
      if (kind === 'path') return hostPath(name);
      // The address of a file server has several spellings, so only the exported path is compared.
      const device = cleanTarget(driverOptions.device?.replace(/^.*:(?=\/)/, ''));
      return [
        ...(source === ''
          ? []
          : [{ location: `volume/${source}`, description: `volume ${source}` }]),
        ...(driverOptions.device
          ? [
              {
                location: `device${device.replace(/\/$/, '')}`,
                description: `device ${driverOptions.device}`,
              },
            ]
          : []),
      ];
    },
  );
}

function hostPath(source: string): WrittenData[] {
  const path = cleanTarget(source);
  if (BLOCK_DEVICE.test(path))
    return [{ location: `device${path}`, description: `device ${path}` }];
  return isDataPath(path) ? [{ location: `path${path}`, description: `host path ${path}` }] : [];
}
