// Adds the anonymous volumes that nodes have kept to a transition. The specs of their services do not name them.

import { repositoryOf } from '../../docker/reference.ts';
import { STACK_LABEL } from '../../labels/names.ts';
import { hasCacheVolumes } from '../../model/volume/classify.ts';
import {
  anonymousVolumeSource,
  isAnonymousVolumeName,
} from '../../model/volume/derived-volumes.ts';
import { absentFrom, type Facts, type KeptVolume, type Transition } from './facts.ts';
import type { MountView, ServiceView } from './service-view.ts';

/**
 * Returns the transition with the mounts that the tasks have. A new service that resembles one which has left the file
 * gets its own volumes at the same paths, to which `--keep-data` can copy.
 */
export function withKeptVolumes(
  transition: Transition,
  { keptVolumes = [], leftOver = [] }: Pick<Facts, 'keptVolumes' | 'leftOver'>,
): Transition {
  if (keptVolumes.length === 0) return transition;
  const { before, after } = transition;
  const keptOf = ({ name }: ServiceView) => keptVolumes.filter(({ service }) => service === name);
  const formers = [
    ...absentFrom(before, after),
    ...before.filter((one) => leftOver.includes(one.name)),
  ];
  const created = absentFrom(after, before);
  const inherited = (service: ServiceView) =>
    formers.flatMap((former) =>
      keptOf(former).flatMap((kept) => {
        const isSameImage = repositoryOf(former.image) === repositoryOf(service.image);
        const areBuilt = [former, service].every(hasBuiltImage);
        const own = service.mounts.find(({ target }) => target === kept.target);
        const needsName = own ? own.source === '' : isSameImage || areBuilt;
        const source = renamedSource(service, kept.target);
        return needsName && service.mode === 'replicated' ? { ...kept, source } : [];
      }),
    );
  return {
    before: before.map((one) => withKept(one, keptOf(one))),
    after: after.map((one) => withKept(one, created.includes(one) ? inherited(one) : keptOf(one))),
  };
}

/** Returns the template for the volumes to which the kept volumes of a renamed service are copied. */
export function renamedSource(
  { name, labels }: Pick<ServiceView, 'name' | 'labels'>,
  target: string,
): string {
  const stack = labels[STACK_LABEL] ?? '';
  return anonymousVolumeSource(stack, name.slice(stack.length + 1), target);
}

/** Reports whether an image is named after its service, as a built one is. It then changes its name with the service. */
function hasBuiltImage({ name, image }: ServiceView): boolean {
  const words = (text: string) => text.toLowerCase().replace(/[^a-z0-9]+/g, '-');
  return words(repositoryOf(image)).endsWith(words(name));
}

/** Follows the rules of `withKeptMounts`. */
function withKept(service: ServiceView, kept: readonly KeptVolume[]): ServiceView {
  if (hasCacheVolumes(service.labels)) return service;
  const own = service.mounts.map((mount) => {
    const found = kept.find(({ target }) => target === mount.target);
    return found && isAnonymous(mount) ? { ...mount, source: found.source } : mount;
  });
  const plain = { subpath: '', isReadOnly: false, driver: '', driverOptions: {}, options: {} };
  const added = kept
    .filter(({ target, isOfImage }) => isOfImage && !own.some((mount) => mount.target === target))
    .map(({ source, target }) => ({ ...plain, type: 'volume', source, target, isOfImage: true }));
  const mounts = [...own, ...new Map(added.map((mount) => [mount.target, mount])).values()];
  return { ...service, mounts };
}

function isAnonymous({ type, source, driver, driverOptions }: MountView): boolean {
  const isPlain = type === 'volume' && driver === '' && Object.keys(driverOptions).length === 0;
  return isPlain && (source === '' || isAnonymousVolumeName(source));
}
