// Decides whether the remaining servers could get the images of a service.

import { digestOfName, qualifyReference } from '../../shared/docker/reference.ts';
import type { Service, Task } from '../../shared/gen/shoal/v1/objects.ts';
import { addressOf } from '../../shared/net/address.ts';
import { taskReason } from '../../shared/reasons/read.ts';
import { isDown } from '../model/nodes/node-state.ts';
import type { ownEndpoints } from '../model/nodes/own-endpoints.ts';
import { replicaTasks } from '../model/services/replica-tasks.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { nameOf } from '../model/volumes/locations/bindings.ts';
import { hasStarted } from '../model/volumes/locations/volume-set.ts';
import { imagesOfService } from '../store/image-keys.ts';
import type { ReadView } from '../store/types.ts';
import { type Doubt, doubt } from './server-doubts.ts';

type ImageFacts = Readonly<{ view: ReadView; endpointOf: ReturnType<typeof ownEndpoints> }>;

/** Returns the nodes that are the only source of an image of a service, because the image is in no registry. */
export function soleImageHolders(view: ReadView, { spec }: Service): string[] {
  return imagesOfService({ spec }).flatMap((image) => {
    const [only, second] = holdersOf(view, image).filter((node) => !isDown(node));
    return only && !second ? only.id : [];
  });
}

/** Returns why another node may fail to pull the images of a service after the loss of the node of its task. */
export function pullDoubts(
  { view, endpointOf }: ImageFacts,
  owner: Service,
  { nodeId }: Task,
): Doubt[] {
  const service = nameOf(owner);
  const others = replicaTasks(view, owner.id).filter(
    (task) => task.nodeId !== nodeId && !isDown(view.get('node', task.nodeId)),
  );
  return imagesOfService({ spec: owner.spec }).flatMap((image) => {
    const tried = others.filter(({ spec }) => spec?.container?.image === image);
    // Nodes also get images from each other.
    if (holdersOf(view, image).length > 0 || tried.some(hasStarted)) return [];
    const failed = tried.find(({ status }) => taskReason(status)?.code === 'image-missing');
    if (failed)
      return doubt('image-refused', { service, nodeId, node: hostnameOf(view, failed.nodeId) });
    const registry = qualifyReference(image).domain;
    const url = URL.parse(`https://${registry}`);
    const own = url ? endpointOf(addressOf(url)) : undefined;
    return own?.kind === 'caller' ||
      own?.nodeIds.every((id) => id === nodeId || isDown(view.get('node', id)))
      ? doubt('image-source', { service, nodeId, node: hostnameOf(view, nodeId), registry })
      : [];
  });
}

function holdersOf(view: ReadView, image: string) {
  return view.byKey('node', 'image', digestOfName(image) ?? image);
}
