// Decides whether the remaining servers could get the images of a service.

import { digestOfName, qualifyReference } from '../../shared/docker/reference.ts';
import type { Node, Service } from '../../shared/gen/shoal/v1/objects.ts';
import type { NodeFinder } from '../model/nodes/node-finder.ts';
import { isDown, meetsPlacement, takesNewTasks } from '../model/nodes/node-state.ts';
import { architectureOf } from '../model/nodes/platform.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { nameOf } from '../model/volumes/locations/bindings.ts';
import { imageKeyOfTask, imagesOfService } from '../store/image-keys.ts';
import type { ReadView } from '../store/types.ts';
import { type Doubt, doubt } from './server-doubts.ts';

type ImageFacts = Readonly<{ view: ReadView; schedulable: NodeFinder }>;

/**
 * Returns the nodes that are the only source of an image of a service, because the image is in no registry. `runnerId` is a node
 * that runs the service. It is the last source if all nodes that have reported the image are down.
 */
export function soleImageHolders(view: ReadView, { spec }: Service, runnerId?: string): string[] {
  return imagesOfService({ spec }).flatMap((image) => {
    const holders = view.byKey('node', 'image', digestOfName(image) ?? image);
    const [only, second] = holders.filter((node) => !isDown(node));
    return holders.length > 0 && !second ? (only?.id ?? runnerId ?? []) : [];
  });
}

/**
 * Returns a doubt if a new task of a service would need a registry after the loss of a node. The registry can be down by then,
 * and the service's login can have expired. Without `runnerId`, the lost node is the only one that has the image, if there is one.
 */
export function pullDoubts(
  { view, schedulable }: ImageFacts,
  owner: Service,
  runnerId?: string,
): Doubt[] {
  const { task } = owner.spec ?? {};
  const [image, key] = [task?.container?.image ?? '', imageKeyOfTask(task)];
  if (view.countByKey('node', 'image', key) > 0) return [];
  const holders = view.byKey('node', 'storedImage', key).filter((node) => !isDown(node));
  const nodeId = runnerId ?? (holders.length === 1 ? holders[0]?.id : undefined);
  if (nodeId === undefined) return [];
  const isPinned = digestOfName(image) !== undefined;
  const canRun = (node: Node) =>
    node.id !== nodeId && takesNewTasks(node) && meetsPlacement(task?.placement, node);
  // Nodes download only digests from each other, and a node has only its own platform of an image.
  const canPassOn = (holder: Node) =>
    isPinned &&
    holder.id !== nodeId &&
    Boolean(holder.description?.imagePort) &&
    schedulable
      .candidates(task?.placement?.constraints ?? [])
      .some((node) => architectureOf(node) === architectureOf(holder) && canRun(node));
  if (holders.some(canRun) || holders.some(canPassOn)) return [];
  const subject = { service: nameOf(owner), nodeId, node: hostnameOf(view, nodeId) };
  return isPinned
    ? [doubt('image-source', { ...subject, registry: qualifyReference(image).domain })]
    : [doubt('image-unpinned', subject)];
}
