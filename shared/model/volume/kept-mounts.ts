// A task's anonymous volume, or the volume for a `VOLUME` of its image, is deleted with the task until the task writes to it.
// Its node then names it after the slot, and the managers add a *kept mount* for that name to the tasks of the service.
import { Mount, type Service, type Task, type TaskSpec } from '../../gen/shoal/v1/objects.ts';
import { ANONYMOUS_VOLUME_LABEL, IMAGE_VOLUME_LABEL, STACK_LABEL } from '../../labels/names.ts';
import { normalizedPath } from './bind-paths.ts';
import { hasCacheVolumes, storageOf } from './classify.ts';
import { anonymousVolumeSource, isAnonymousVolumeName, isKeptVolume } from './derived-volumes.ts';

type Owner = Pick<Task, 'serviceId' | 'serviceName' | 'serviceLabels'>;

const taskSpecs = new WeakMap<Service, TaskSpec | undefined>();

/**
 * Returns the kept mount of a service for a normalized path. The name contains the service's id, so that a service that is
 * removed and created again starts without the data, as in Docker.
 */
export function keptMountOf(owner: Owner, target: string, isOfImage: boolean): Mount {
  const { serviceId, serviceName, serviceLabels } = owner;
  const source = anonymousVolumeSource(serviceName, serviceId.slice(0, 12), target);
  const stack = serviceLabels[STACK_LABEL];
  const labels = {
    [ANONYMOUS_VOLUME_LABEL]: '',
    ...(isOfImage && { [IMAGE_VOLUME_LABEL]: 'true' }),
    ...(stack !== undefined && { [STACK_LABEL]: stack }),
  };
  return Mount.fromPartial({ type: 'volume', source, target, volume: { labels } });
}

export function isKeptMount({ source, volume }: Mount): boolean {
  return isKeptVolume(source, volume?.labels);
}

/** Returns the kept mounts that apply to new tasks. A service that declares its volumes to be caches has none. */
export function keptMountsOf({ spec, keptMounts }: Service): readonly Mount[] {
  return keptMounts === undefined || hasCacheVolumes(spec?.labels) ? [] : keptMounts.mounts;
}

/** Returns the spec of a service's new tasks, which is its task template with its kept mounts. */
export function taskSpecOf(service: Service): TaskSpec | undefined {
  if (service.keptMounts === undefined) return service.spec?.task;
  if (!taskSpecs.has(service))
    taskSpecs.set(service, withKeptMounts(service.spec?.task, keptMountsOf(service)));
  return taskSpecs.get(service);
}

/**
 * Returns a spec with kept mounts. A kept mount takes the place of an anonymous volume, even of one that a deployment has named.
 * That of an image is added unless the spec mounts something at its path. The result is the same if `spec` already has some of them.
 */
export function withKeptMounts(
  spec: TaskSpec | undefined,
  kept: readonly Mount[] = [],
): TaskSpec | undefined {
  if (spec?.container === undefined || kept.length === 0) return spec;
  const keptAt = ({ target }: Mount) => kept.find((one) => one.target === normalizedPath(target));
  const isAdded = (mount: Mount) => isOfImage(mount) && isAnonymous(mount) && keptAt(mount);
  const listed = spec.container.mounts.filter((mount) => !isAdded(mount));
  const own = listed.map((mount) => {
    const found = isAnonymous(mount) ? keptAt(mount) : undefined;
    if (found === undefined) return mount;
    const { [IMAGE_VOLUME_LABEL]: _, ...added } = found.volume?.labels ?? {};
    const volume = { ...mount.volume, labels: { ...mount.volume?.labels, ...added } };
    return Mount.fromPartial({ ...mount, source: found.source, volume });
  });
  const added = kept.flatMap((one): Mount[] => {
    if (listed.some((mount) => keptAt(mount) === one)) return [];
    const isDeclared =
      isOfImage(one) || spec.container?.mounts.some((mount) => keptAt(mount) === one);
    const labels = { ...one.volume?.labels, [IMAGE_VOLUME_LABEL]: 'true' };
    return isDeclared ? [Mount.fromPartial({ ...one, volume: { labels } })] : [];
  });
  return { ...spec, container: { ...spec.container, mounts: [...own, ...added] } };
}

/** Returns a service with more kept mounts. Each replaces an earlier one at its path. */
export function keepingMounts(service: Service, added: readonly Mount[]): Service {
  if (added.length === 0) return service;
  const all = [...(service.keptMounts?.mounts ?? []), ...added];
  const mounts = [...new Map(all.map((mount) => [mount.target, mount])).values()];
  return { ...service, keptMounts: { mounts } };
}

/** Returns a kept mount for the volumes of a mount that a deployment has named. */
export function asKeptMount({ source, target, volume }: Mount): Mount {
  const labels = { ...volume?.labels, [ANONYMOUS_VOLUME_LABEL]: '' };
  return Mount.fromPartial({
    type: 'volume',
    source,
    target: normalizedPath(target),
    volume: { labels },
  });
}

const isOfImage = ({ volume }: Mount): boolean => volume?.labels[IMAGE_VOLUME_LABEL] !== undefined;

function isAnonymous(mount: Mount): boolean {
  const { kind, name } = storageOf(mount);
  return kind === 'volume' ? isAnonymousVolumeName(name) : kind === 'anonymous' && name === '';
}
