// A file declares a volume of `x-replicate` like a local one. The managers set the driver of its mounts.
import type { MountJson, ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { STACK_LABEL } from '../../labels/names.ts';
import { localSourceOf, replicatedNameOf } from '../../model/volume/auto-replication.ts';
import { REPLICATED_DRIVER } from '../../model/volume/cluster-mounts.ts';
import { mountsOf } from './bind-records.ts';

/** A mount of a volume with `driver: replicated` in the file has no labels. */
export function isResolvedMount({ VolumeOptions: options }: MountJson): boolean {
  return options?.DriverConfig?.Name === REPLICATED_DRIVER && STACK_LABEL in (options.Labels ?? {});
}

/** Returns a running service as its file declares it. */
export function withDeclaredMounts(spec: ServiceSpecJson): ServiceSpecJson {
  return withMounts(spec, (mount) => {
    if (!isResolvedMount(mount)) return mount;
    const { DriverConfig: _, ...VolumeOptions } = mount.VolumeOptions ?? {};
    return { ...mount, Source: localSourceOf(mount.Source ?? ''), VolumeOptions };
  });
}

/** Returns a service as the managers store it once the volumes with these names are replicated. */
export function withResolvedMounts(
  spec: ServiceSpecJson,
  names: ReadonlySet<string>,
): ServiceSpecJson {
  return withMounts(spec, (mount) => {
    const Source = replicatedNameOf(mount.Source ?? '');
    if (mount.Type !== 'volume' || !names.has(Source)) return mount;
    const DriverConfig = { Name: REPLICATED_DRIVER };
    return { ...mount, Source, VolumeOptions: { ...mount.VolumeOptions, DriverConfig } };
  });
}

function withMounts(spec: ServiceSpecJson, change: (mount: MountJson) => MountJson) {
  const { TaskTemplate } = spec;
  const Mounts = mountsOf(spec).map(change);
  if (Mounts.length === 0) return spec;
  const ContainerSpec = { ...TaskTemplate.ContainerSpec, Mounts };
  return { ...spec, TaskTemplate: { ...TaskTemplate, ContainerSpec } };
}
