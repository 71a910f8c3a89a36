// The data of a service that only one server has. It comes from the nodes' inventories.

import type { NodeContents, Service, Task } from '../../shared/gen/shoal/v1/objects.ts';
import { isHostPath } from '../../shared/model/volume/bind-paths.ts';
import { isDataMount, isDataPath, storageOf } from '../../shared/model/volume/classify.ts';
import { clusterMounts } from '../../shared/model/volume/cluster-mounts.ts';
import { isOnFileServer } from '../../shared/model/volume/file-servers.ts';
import { unwrittenOn } from '../../shared/model/volume/unwritten.ts';
import type { InventoryItem } from '../../shared/volumes/inventory.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { nameOf } from '../model/volumes/locations/bindings.ts';
import { leftCopies } from '../model/volumes/locations/copies.ts';
import { copiesOfService, type ServiceCopy } from '../model/volumes/locations/service-copies.ts';
import { hasStarted, isActive } from '../model/volumes/locations/volume-set.ts';
import { nodeInventory, storageOfTask } from '../safety/inventory.ts';
import type { ReadView } from '../store/types.ts';
import { type Doubt, doubt } from './server-doubts.ts';

export type ServerData = Readonly<{
  /**
   * `copy` is a replicated volume that has one current copy. `left` is a copy that its service no longer uses, and `files` is
   * storage that is deleted with its task.
   */
  kind: 'volume' | 'path' | 'copy' | 'left' | 'files';
  nodeId: string;
  name: string;
  /** 0 if no backup would outlive the node. */
  backupAtMs: number;
  /** Set for a mount of a running task that has no content yet. */
  isEmpty?: true;
  /** Set if all replicas of the service use this copy. */
  isOnlyCopy?: true;
}>;

/** A node's items by service, its volumes without a service, and the reason why it can have more. */
type NodeData = Readonly<{
  items: ReadonlyMap<string, InventoryItem[]>;
  unused: readonly InventoryItem[];
  unknown: string | undefined;
}>;

/** Reads the inventory of each node at most once. */
export class ServerInventories {
  readonly #view: ReadView;
  readonly #fresh: ReadonlyMap<string, NodeContents>;
  readonly #searchedIds: readonly string[];
  readonly #nodes = new Map<string, NodeData>();

  /**
   * `fresh` has the nodes' present answers, by node id. The nodes in `searchedIds` are searched for the data of every service,
   * and the others only if a task or a record leads to them.
   */
  constructor(
    view: ReadView,
    searchedIds: readonly string[],
    fresh: ReadonlyMap<string, NodeContents> = new Map(),
  ) {
    this.#view = view;
    this.#searchedIds = searchedIds;
    this.#fresh = fresh;
  }

  /** Returns the data of a service, and what is unknown about it. `tasks` are its current and past tasks. */
  of(service: Service, tasks: readonly Task[]): Readonly<{ data: ServerData[]; doubts: Doubt[] }> {
    const view = this.#view;
    const name = nameOf(service);
    const started = tasks.filter((task) => task.nodeId !== '' && hasStarted(task));
    // The data of a removed node was moved or given up, unless a record still leads the service there.
    const taskNodeIds = started.map(({ nodeId }) => nodeId).filter((id) => view.get('node', id));
    const copies = copiesOfService(view, service);
    const own = new Set([
      ...taskNodeIds,
      ...copies.flatMap(({ copy }) =>
        [copy, ...leftCopies(view, copy)].flatMap(({ nodeId }) => nodeId || []),
      ),
      ...clusterMounts(service.spec?.task).flatMap(
        ({ source }) => view.byName('volume', source)?.replication?.copies ?? [],
      ),
    ]);
    const nodes = [...new Set([...own, ...this.#searchedIds])].map((id) => this.#ofNode(id));
    const items = [
      ...nodes.flatMap((node) => node.items.get(name) ?? []),
      // A slot that a scale-down has removed mounts its volume again when it returns.
      ...copies.flatMap(({ copy }) =>
        this.#ofNode(copy.nodeId)
          .unused.filter((item) => item.name === copy.volume)
          .map((item): InventoryItem => ({ ...item, role: 'left' })),
      ),
    ];
    const held = items.flatMap((item) => dataOf(view, item, name));
    const empty = emptyMounts(view, copies, started.filter(isActive), held);
    const data = [...held, ...empty].map((one): ServerData => {
      const isOnly = copies.some(
        ({ copy, isShared }) => isShared && copy.volume === one.name && copy.nodeId === one.nodeId,
      );
      return isOnly ? { ...one, isOnlyCopy: true } : one;
    });
    const unreported = [...own].flatMap((nodeId) => {
      const why = isDown(view.get('node', nodeId)) ? undefined : this.#ofNode(nodeId).unknown;
      return why ? doubt('data-unreported', { nodeId, node: hostnameOf(view, nodeId), why }) : [];
    });
    const doubts = [
      ...lostData(view, name, held),
      ...mountDoubts(view, service, data, started),
      ...unreported,
    ];
    const unsearched = items.some(({ kind, content }) => kind === 'files' && content === 'unknown');
    return {
      data,
      doubts: unsearched ? [...doubts, doubt('files-unsearched', { service: name })] : doubts,
    };
  }

  #ofNode(nodeId: string): NodeData {
    const known = this.#nodes.get(nodeId);
    if (known !== undefined) return known;
    const inventory = nodeInventory(this.#view, nodeId, this.#fresh.get(nodeId));
    const items = new Map<string, InventoryItem[]>();
    for (const item of inventory.items)
      for (const service of item.services)
        items.set(service, [...(items.get(service) ?? []), item]);
    const unused = inventory.items.filter(
      ({ kind, role }) => kind === 'volume' && role === 'unused',
    );
    const found = { items, unused, unknown: inventory.unknown };
    this.#nodes.set(nodeId, found);
    return found;
  }
}

function dataOf(view: ReadView, item: InventoryItem, service: string): ServerData[] {
  const { kind, nodeId, name, role, content, elsewhere } = item;
  if (elsewhere.nodeIds.length > 0 || (kind === 'files' && content === 'unknown')) return [];
  const data = { nodeId, name, backupAtMs: elsewhere.backupAtMs };
  if (kind === 'replicated') return [{ ...data, kind: 'copy' }];
  if (kind !== 'files' && kind !== 'anonymous' && role !== 'left') return [{ ...data, kind }];
  // The service has already continued without these.
  if (isDown(view.get('node', nodeId))) return [];
  if (role === 'left') return [{ ...data, kind: 'left' }];
  return [
    {
      ...data,
      kind: 'files',
      name: `${kind === 'files' ? name : 'an anonymous volume'} in ${service}`,
    },
  ];
}

/** Returns the copies for which the service would wait, and the unrecorded mounts of its tasks, if the inventory omits them as empty. */
function emptyMounts(
  view: ReadView,
  copies: readonly ServiceCopy[],
  tasks: readonly Task[],
  held: readonly ServerData[],
): ServerData[] {
  const recorded = copies
    .filter(({ data, hasSlot }) => hasSlot && !data.isScratch)
    .map(({ copy: { volume: name, nodeId } }) => ({ name, nodeId }));
  const unrecorded = tasks.flatMap((task) => {
    const { nodeId } = task;
    const isRecorded = (name: string) =>
      copies.some(({ copy }) => copy.volume === name && copy.nodeId === nodeId);
    return storageOfTask(view, task).flatMap(({ name, isDisposable }) =>
      isDisposable || isRecorded(name) ? [] : { name, nodeId },
    );
  });
  const known = new Set(held.map(({ nodeId, name }) => `${nodeId} ${name}`));
  return [...recorded, ...unrecorded].flatMap(({ name, nodeId }): ServerData[] => {
    const node = view.get('node', nodeId);
    // A volume that has only its image's files is created again elsewhere.
    const isReplaceable = unwrittenOn(node, name) !== undefined || isOnFileServer(node, name);
    if (isReplaceable || isDown(node) || known.has(`${nodeId} ${name}`)) return [];
    const kind = isHostPath(name) ? 'path' : 'volume';
    return [{ kind, nodeId, name, backupAtMs: 0, isEmpty: true }];
  });
}

function lostData(view: ReadView, service: string, data: readonly ServerData[]): Doubt[] {
  return data
    .filter(({ nodeId }) => isDown(view.get('node', nodeId)))
    .map(({ name: storage, nodeId }) =>
      view.get('node', nodeId)
        ? doubt('data-down', { service, storage, node: hostnameOf(view, nodeId) })
        : doubt('data-removed', { service, storage }),
    );
}

function mountDoubts(
  view: ReadView,
  owner: Service,
  data: readonly ServerData[],
  started: readonly Task[],
): Doubt[] {
  const { task, labels } = owner.spec ?? {};
  return (task?.container?.mounts ?? []).flatMap((mount) => {
    const { kind, name } = storageOf(mount);
    const subject = { service: nameOf(owner), storage: name };
    if (kind === 'memory' || kind === 'anonymous' || (kind === 'path' && !isDataPath(name)))
      return [];
    if (kind !== 'volume' && kind !== 'path')
      return kind === 'cluster' && view.byName('volume', name)?.replication
        ? []
        : doubt('data-foreign', subject);
    const isRemote = ({ nodeId }: Task) => isOnFileServer(view.get('node', nodeId), name);
    if (kind === 'path' && started.some(isRemote)) return doubt('data-foreign', subject);
    if (mount.readOnly)
      return data.some((one) => one.name === name) ? [] : doubt('data-read', subject);
    const isLocated =
      data.some((one) => one.kind === kind) ||
      started.length > 0 ||
      view.countByKey('location', 'volume', name) > 0;
    return isLocated || !isDataMount(mount, labels) ? [] : doubt('data-unlocated', subject);
  });
}
