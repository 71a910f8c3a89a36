import { digestOfName } from '../../../shared/docker/reference.ts';
import { ShoalError } from '../../../shared/errors.ts';
import type { ImageSources } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { type Node, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { joinHostPort } from '../../../shared/model/network/host-port.ts';
import { peerAddress } from '../../../shared/model/network/mesh.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { type Random, randomInt } from '../../../shared/random.ts';
import { displayName } from '../../model/find.ts';
import { isHeld, takesTraffic } from '../../model/nodes/items.ts';
import { architectureOf } from '../../model/nodes/platform.ts';
import type { ReadView } from '../../store/types.ts';
import { planImage } from './image-copies.ts';
import { standbyTasks } from './standby-tasks.ts';

/**
 * Maximum number of nodes to return as sources of an image. With a few nodes, one is likely to be reachable and the
 * response stays small.
 */
const MAX_HOLDERS = 4;

export type FoundSources = Omit<ImageSources, 'ticket'> & Readonly<{ digest: string | undefined }>;

/**
 * Returns the peers from which a node can fetch the image of a task. Considers only the nodes that run tasks of the
 * same service or that report the image. All managers choose the same node to pull from the registry (`puller`) at the same store index. Throws
 * ShoalError `permission-denied` unless the task is meant to run on this node, or would fail over to it.
 */
export function imageSources(
  view: ReadView,
  nodeId: string,
  taskId: string,
  random: Random,
): FoundSources {
  const task = view.get('task', taskId);
  const isStandby =
    task?.nodeId !== nodeId && standbyTasks(view, nodeId).some(({ id }) => id === taskId);
  if (
    task === undefined ||
    (task.nodeId !== nodeId && !isStandby) ||
    !isHeld(task) ||
    !isWanted(task.desiredState)
  ) {
    throw new ShoalError('permission-denied', `task ${taskId} is not running on node ${nodeId}`);
  }
  // A task that waits for the image of its successor is running, so it has its own.
  const image = task.nextImage?.image ?? imageOf(task);
  const digest = digestOfName(image);
  // The node also fetches shipped files from the managers' nodes.
  if (digest === undefined)
    return { digest, holders: [], managers: managersOf(view, nodeId), puller: '', downHolders: [] };
  const architecture = view.get('node', nodeId)?.description?.platform?.architecture;
  const holders = new Set(reportersOf(view, digest, nodeId));
  let first = task;
  for (const other of view.tasksOfService(task.serviceId)) {
    if (other.nodeId === nodeId || imageOf(other) !== image) continue;
    const node = view.get('node', other.nodeId);
    const address = addressOf(node);
    if (address === undefined) continue;
    if (hadImage(other)) holders.add(address);
    else if (
      isHeld(other) &&
      other.id < first.id &&
      node?.description?.platform?.architecture === architecture
    ) {
      first = other;
    }
  }
  return {
    digest,
    holders: pickHolders([...holders], random),
    managers: managersOf(view, nodeId),
    puller: first === task ? '' : (addressOf(view.get('node', first.nodeId)) ?? ''),
    downHolders: downReportersOf(view, digest),
  };
}

/**
 * Returns the peers from which a node can fetch its copy of an image. Throws ShoalError
 * `permission-denied` unless the node is meant to copy the image.
 */
export function copySources(
  view: ReadView,
  nodeId: string,
  digest: string,
  random: Random,
): FoundSources {
  if (!planImage(view, digest)?.image.copyTo.includes(nodeId)) {
    throw new ShoalError(
      'permission-denied',
      `node ${nodeId} is not meant to copy image ${digest}`,
    );
  }
  const reporters = reportersOf(view, digest, nodeId);
  // If all nodes that reported the image are down, the nodes that ran it can still have it.
  const holders = reporters.length > 0 ? reporters : runnersOf(view, digest, nodeId);
  const managers = managersOf(view, nodeId);
  const downHolders = downReportersOf(view, digest);
  return { digest, holders: pickHolders(holders, random), managers, puller: '', downHolders };
}

/** Returns the addresses of the other live nodes that report an image. A pull stores only the platform of its own node. */
function reportersOf(view: ReadView, digest: string, nodeId: string): string[] {
  const own = view.get('node', nodeId);
  const pullers = view
    .byKey('node', 'storedImage', digest)
    .filter((node) => own && architectureOf(node) === architectureOf(own));
  return [...view.byKey('node', 'image', digest), ...pullers].flatMap((node) =>
    node.id === nodeId ? [] : (addressOf(node) ?? []),
  );
}

/** Returns the names of some nodes that have reported the image, and are down. */
function downReportersOf(view: ReadView, digest: string): string[] {
  const down = view.byKey('node', 'image', digest).filter((node) => !takesTraffic(node));
  return down.slice(0, MAX_HOLDERS).map((node) => displayName('node', node));
}

/** Returns the addresses of the other live nodes that have created a task's container from an image. */
function runnersOf(view: ReadView, digest: string, nodeId: string): string[] {
  const addresses = view
    .byKey('service', 'image', digest)
    .flatMap(({ id }) => [...view.tasksOfService(id)])
    .filter((task) => task.nodeId !== nodeId && hadImage(task))
    .filter((task) => digestOfName(imageOf(task)) === digest)
    .flatMap((task) => addressOf(view.get('node', task.nodeId)) ?? []);
  return [...new Set(addresses)];
}

function managersOf(view: ReadView, nodeId: string): string[] {
  const found: string[] = [];
  for (const node of view.all('node')) {
    const address = node.managerStatus === undefined ? undefined : addressOf(node);
    if (node.id !== nodeId && address !== undefined) found.push(address);
  }
  return found;
}

function imageOf(task: Task): string {
  return task.spec?.container?.image ?? '';
}

/** Reports whether the task's container has been created, which implies that its node has the image. */
function hadImage({ status }: Task): boolean {
  const state = status?.state ?? TaskState.NEW;
  return state >= TaskState.READY && state <= TaskState.FAILED;
}

/** Returns the address of the node's image server, or undefined if the node is down or serves no images. */
function addressOf(node: Node | undefined): string | undefined {
  const port = node?.description?.imagePort ?? 0;
  const host = peerAddress(node);
  return port === 0 || host === '' || !takesTraffic(node) ? undefined : joinHostPort(host, port);
}

/** Returns up to `MAX_HOLDERS` consecutive entries from a random offset, to spread the load. */
function pickHolders(all: readonly string[], random: Random): string[] {
  const start = randomInt(random, 0, Math.max(1, all.length));
  return [...all.slice(start), ...all.slice(0, start)].slice(0, MAX_HOLDERS);
}
