import { digestOfName, repositoryOf } from '../../../shared/docker/reference.ts';
import type { ServiceImage } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import {
  type Node,
  NodeAvailability,
  type Placement,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { blockingNode, supports } from '../../../shared/version-gates/support.ts';
import { takesTraffic } from '../../model/nodes/items.ts';
import { isJoining, meetsPlacement } from '../../model/nodes/node-state.ts';
import { architectureOf } from '../../model/nodes/platform.ts';
import { imagesOfService, runningTaskSpecs } from '../../store/image-keys.ts';
import type { ReadView } from '../../store/types.ts';

/** Number of live nodes that must have an image. */
const COPIES = 2;

export type PlannedImage = Readonly<{
  image: ServiceImage;
  /** True if too few live nodes have the image, even if no node can take a copy. */
  lacksCopies: boolean;
}>;

type Copies = Readonly<{ targets: readonly Node[]; lacksCopies: boolean }>;

const NO_COPIES: Copies = { targets: [], lacksCopies: false };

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
  const wantsReport =
    !isUnpublished && view.countByKey('service', 'runningImage', key) > 0 && copiesPulled(view);
  const pullers = wantsReport ? view.byKey('node', 'storedImage', key).filter(servesImages) : [];
  const { targets, lacksCopies } = isUnpublished
    ? copiesOfUnpublished(view, key, holders)
    : copiesOfPulled(view, key, pullers);
  const copyTo = targets.map(({ id }) => id);
  const reference = copyTo.length > 0 ? copyReference(view, key) : '';
  const isDisposable = holders.some(({ description }) =>
    description?.images?.disposable.includes(key),
  );
  return {
    image: {
      key,
      isUnpublished,
      isDisposable,
      copyTo,
      reference,
      ...(wantsReport && { wantsReport, isScarce: pullers.length < COPIES }),
    },
    lacksCopies,
  };
}

/** Reports whether the cluster keeps a second copy of the images that it has pulled from registries. */
export function copiesPulled(view: ReadView): boolean {
  const managers = view.byKey('node', 'raft', 'member').filter(({ description }) => description);
  return view.count('node') > 1 && blockingNode(managers, 'image-copies') === undefined;
}

/** Reports whether other nodes can download images from the node. */
export function servesImages(node: Node | undefined): boolean {
  return (node?.description?.imagePort ?? 0) > 0 && takesTraffic(node);
}

/** Returns the properties of a node that `planImage` depends on, other than the node's images. */
export function copyFactsOf(node: Node | undefined): readonly unknown[] {
  if (node === undefined) return [];
  const { hostname, platform, engineLabels } = node.description ?? {};
  const ofPlacement = [
    hostname,
    platform,
    engineLabels,
    node.spec?.labels,
    node.certificateRole,
    node.status?.address,
  ];
  return [servesImages(node), acceptsCopies(node), acceptsPulled(node), rankOf(node), ofPlacement];
}

/** Chooses the nodes that copy an image that is in no registry, and prefers the architecture of the nodes that have it. */
function copiesOfUnpublished(view: ReadView, key: string, holders: readonly Node[]): Copies {
  const live = holders.filter(servesImages);
  if (live.length >= COPIES) return NO_COPIES;
  const architectures = new Set(holders.map(architectureOf));
  const candidates = [...view.all('node')].filter(
    (node) => acceptsCopies(node) && !holders.includes(node),
  );
  const ranked = rankBy(candidates, (node) => [
    // Without a live source, every other node would fail too.
    Number(live.length > 0 && hasFailedCopy(node, key)),
    Number(!architectures.has(architectureOf(node))),
    rankOf(node),
  ]);
  return { targets: ranked.slice(0, COPIES - live.length), lacksCopies: true };
}

/**
 * Chooses the nodes that copy an image from a registry. The copy goes to a node on which the task could run, and otherwise to a
 * manager. Other workers never receive it, because the image can be private. `live` has the nodes that can send it.
 */
function copiesOfPulled(view: ReadView, key: string, live: readonly Node[]): Copies {
  // The first pull is left to a task, which has the service's login.
  if (live.length === 0) return NO_COPIES;
  if (live.length >= COPIES && new Set(live.map(architectureOf)).size === 1) return NO_COPIES;
  const firstId = live.map(({ id }) => id).reduce((a, b) => (a < b ? a : b));
  const targets: Node[] = [];
  let lacksCopies = false;
  for (const placement of placementsOf(view, key)) {
    const holders = new Set([...live, ...targets]);
    const fits = (node: Node) => meetsPlacement(placement, node);
    // A node has only its own platform of a multi-platform image.
    const fitting = [...holders].filter(fits);
    const architectures = new Set((fitting.length > 0 ? fitting : live).map(architectureOf));
    const isNative = (node: Node) => architectures.has(architectureOf(node));
    if ([...holders].filter(isNative).length >= COPIES) continue;
    lacksCopies = true;
    const candidates = [...view.all('node')]
      .filter((node) => acceptsPulled(node) && !holders.has(node))
      .filter((node) => fits(node) || (node.managerStatus !== undefined && isNative(node)));
    const [best] = rankBy(candidates, (node) => [
      Number(hasFailedCopy(node, key)),
      Number(!isActive(node)),
      Number(!fits(node)),
      Number(!isNative(node)),
      // The next node in the order of the ids spreads the copies like the tasks, and lets the versions of an image share layers.
      Number(node.id < firstId),
    ]);
    if (best !== undefined) targets.push(best);
  }
  return { targets, lacksCopies };
}

/** Returns the distinct placements of the tasks that name an image by its digest, in the same order on every manager. */
function placementsOf(view: ReadView, digest: string): (Placement | undefined)[] {
  const placements = view
    .byKey('service', 'runningImage', digest)
    .flatMap(runningTaskSpecs)
    .filter(({ container }) => digestOfName(container?.image ?? '') === digest)
    .map(
      ({ placement }) =>
        [JSON.stringify([placement?.constraints, placement?.platforms]), placement] as const,
    );
  return [...new Map(placements)].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, one]) => one);
}

/** Sorts nodes by their first penalty that differs, and then by id. Each penalty is a single digit. */
function rankBy(nodes: readonly Node[], penaltiesOf: (node: Node) => readonly number[]): Node[] {
  return nodes
    .map((node) => ({ node, order: `${penaltiesOf(node).join('')} ${node.id}` }))
    .sort((a, b) => (a.order < b.order ? -1 : 1))
    .map(({ node }) => node);
}

function hasFailedCopy({ description }: Node, key: string): boolean {
  return description?.images?.failedCopies.includes(key) ?? false;
}

function acceptsPulled(node: Node): boolean {
  const { features, diskWarning } = node.description ?? {};
  return acceptsCopies(node) && !diskWarning && supports(features, 'image-copies');
}

function isActive({ spec }: Node): boolean {
  return spec?.availability === NodeAvailability.ACTIVE;
}

function acceptsCopies(node: Node): boolean {
  const { images, diskPressure } = node.description ?? {};
  return servesImages(node) && images !== undefined && !diskPressure && !isJoining(node);
}

/**
 * Ranks active nodes first, and managers first among those. Managers are trusted with the data of all services, node
 * autoscaling does not remove them, and nodes of every version request missing images from them.
 */
function rankOf(node: Node): number {
  return (isActive(node) ? 0 : 2) + (node.managerStatus ? 0 : 1);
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
