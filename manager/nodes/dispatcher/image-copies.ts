import { digestOfName, repositoryOf } from '../../../shared/docker/reference.ts';
import type { ServiceImage } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { type Node, NodeAvailability } from '../../../shared/gen/shoal/v1/objects.ts';
import { takesTraffic } from '../../model/nodes/items.ts';
import { isJoining } from '../../model/nodes/node-state.ts';
import { imagesOfService } from '../../store/image-keys.ts';
import type { ReadView } from '../../store/types.ts';

/** Number of live nodes that must have an image that is in no registry. */
const COPIES = 2;

export type PlannedImage = Readonly<{
  image: ServiceImage;
  /** True if the image is in no registry and too few live nodes have it, even if no node can take a copy. */
  lacksCopies: boolean;
}>;

/**
 * Returns the state of an image that services or their releases need, or undefined if no spec names it. The result depends only on the
 * store, so all managers choose the same nodes for the copies.
 */
export function planImage(view: ReadView, key: string): PlannedImage | undefined {
  const uses =
    view.countByKey('service', 'image', key) + view.countByKey('releaseSpec', 'image', key);
  if (uses === 0) return undefined;
  const holders = view.byKey('node', 'image', key);
  const isUnpublished = holders.length > 0;
  const missing = isUnpublished ? COPIES - holders.filter(servesImages).length : 0;
  const copyTo = missing > 0 ? copyTargets(view, holders, missing) : [];
  const reference = copyTo.length > 0 ? copyReference(view, key) : '';
  const isDisposable = holders.some(({ description }) =>
    description?.images?.disposable.includes(key),
  );
  return {
    image: { key, isUnpublished, isDisposable, copyTo, reference },
    lacksCopies: missing > 0,
  };
}

/** Reports whether other nodes can download images from the node. */
export function servesImages(node: Node | undefined): boolean {
  return (node?.description?.imagePort ?? 0) > 0 && takesTraffic(node);
}

/** Returns the properties of a node that `planImage` depends on, other than the node's images. */
export function copyFactsOf(node: Node | undefined): readonly unknown[] {
  const architecture = node?.description?.platform?.architecture;
  return node ? [servesImages(node), acceptsCopies(node), rankOf(node), architecture] : [];
}

/** Chooses the nodes that copy an image, and prefers the architecture of the nodes that have it. */
function copyTargets(view: ReadView, holders: readonly Node[], count: number): string[] {
  const architectureOf = ({ description }: Node) => description?.platform?.architecture;
  const architectures = new Set(holders.map(architectureOf));
  const isForeign = (node: Node) => Number(!architectures.has(architectureOf(node)));
  return [...view.all('node')]
    .filter((node) => acceptsCopies(node) && !holders.includes(node))
    .sort((a, b) => isForeign(a) - isForeign(b) || rankOf(a) - rankOf(b) || (a.id < b.id ? -1 : 1))
    .slice(0, count)
    .map(({ id }) => id);
}

function acceptsCopies(node: Node): boolean {
  const { images, diskPressure } = node.description ?? {};
  return servesImages(node) && images !== undefined && !diskPressure && !isJoining(node);
}

/**
 * Ranks active nodes first, and managers first among those. Managers are trusted with the data of all services, node
 * autoscaling does not remove them, and nodes of every version request missing images from them.
 */
function rankOf({ spec, managerStatus }: Node): number {
  return (spec?.availability === NodeAvailability.ACTIVE ? 0 : 2) + (managerStatus ? 0 : 1);
}

/** Returns `repository@digest` for a digest that a service or a release names. */
function copyReference(view: ReadView, digest: string): string {
  const retained = view
    .byKey('releaseSpec', 'image', digest)
    .map(({ service }) => ({ spec: service }));
  const [first = ''] = [...view.byKey('service', 'image', digest), ...retained]
    .flatMap(imagesOfService)
    .filter((reference) => digestOfName(reference) === digest)
    .sort();
  return `${repositoryOf(first)}@${digest}`;
}
