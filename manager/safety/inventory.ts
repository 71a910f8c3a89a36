// Lists what would be lost with a node or a task. It combines the node's own report with the records in the store.

import {
  type Mount,
  type NodeContents,
  type Service,
  type Task,
  TaskState,
} from '../../shared/gen/shoal/v1/objects.ts';
import { isTerminal } from '../../shared/model/service/task-state.ts';
import { isHostPath, normalizedPath } from '../../shared/model/volume/bind-paths.ts';
import { classifyMount, hasCacheVolumes, storageOf } from '../../shared/model/volume/classify.ts';
import { boundServices, isLeftCopy } from '../../shared/model/volume/copy-records.ts';
import { isOnFileServer } from '../../shared/model/volume/file-servers.ts';
import { sourceOnNode, usesOfVolume } from '../../shared/model/volume/service-volumes.ts';
import { unwrittenOn } from '../../shared/model/volume/unwritten.ts';
import { nameBeforeSetAside } from '../../shared/model/volume/volume-name.ts';
import { isTrusted } from '../../shared/replication/record.ts';
import type { Inventory, InventoryItem } from '../../shared/volumes/inventory.ts';
import { isSuperseded } from '../../shared/volumes/retired-copies.ts';
import { isDown } from '../model/nodes/node-state.ts';
import {
  holdsBackups,
  lastBackupsNamed,
  lastScheduledBackup,
} from '../model/volumes/last-backups.ts';
import { nameOf, usersOf } from '../model/volumes/locations/bindings.ts';
import { currentCopies } from '../model/volumes/locations/copies.ts';
import { deletingNodes } from '../model/volumes/locations/deletions.ts';
import { transferredData } from '../model/volumes/locations/identity.ts';
import { hasStarted, isActive } from '../model/volumes/locations/volume-set.ts';
import type { ReadView } from '../store/types.ts';
import { volumesOfTask, writesOfTask } from './written-data.ts';

/** Storage that a node has, or can have according to the store. */
type Candidate = {
  kind: InventoryItem['kind'];
  name: string;
  /** The services whose tasks have used it on this node. */
  services: Set<string>;
  /** Whether a task mounts it now, so that the node's last report can be too old to list it. */
  isMounted: boolean;
  /** Set if the node has not reported the end of a task that mounts it, even if the managers have replaced that task. */
  hasUnendedTask?: boolean;
  /** Undefined if no task on the node writes to it. */
  isDisposable?: boolean;
  held?: NodeContents['storage'][number];
};

type TaskStorage = Readonly<{
  kind: 'volume' | 'path';
  name: string;
  source: string;
  isDisposable: boolean;
}>;

const UNREPORTED = 'the node has not reported its data yet';

/** Returns what is lost with a node unless it moves first. `fresh` replaces the report that the node has last stored. */
export function nodeInventory(view: ReadView, nodeId: string, fresh?: NodeContents): Inventory {
  const contents = fresh ?? view.get('node', nodeId)?.description?.contents;
  const candidates = candidatesOf(view, nodeId, view.tasksOfNode(nodeId), contents);
  const items = [
    ...candidates.flatMap((one) => itemOf(view, nodeId, one, contents)),
    ...view.byKey('volume', 'copy', nodeId).flatMap(({ id }) => replicatedItem(view, nodeId, id)),
  ];
  const unknown = contents === undefined ? UNREPORTED : contents.problem;
  return { items, ...(unknown !== '' && { unknown }) };
}

/** Returns the part of its node's inventory that a task mounts. A replacement on another node lacks it, unless it moves too. */
export function taskInventory(view: ReadView, task: Task): InventoryItem[] {
  const { nodeId, serviceName, spec } = task;
  const contents = view.get('node', nodeId)?.description?.contents;
  const names = new Set([
    ...volumesOfTask(onItsNode(view, task)),
    ...storageOfTask(view, task).map(({ name }) => name),
  ]);
  const isOwn = ({ kind, name, services }: Candidate) =>
    kind === 'anonymous' ? services.has(serviceName) : names.has(name);
  const replicated = (spec?.container?.mounts ?? []).flatMap((mount) =>
    storageOf(mount).kind === 'cluster' ? (view.byName('volume', mount.source) ?? []) : [],
  );
  return [
    ...candidatesOf(view, nodeId, [task], contents)
      .filter(isOwn)
      .flatMap((one) => itemOf(view, nodeId, one, contents)),
    ...replicated.flatMap(({ id }) => replicatedItem(view, nodeId, id)),
  ];
}

/** Returns a task whose mounts have the names that they get on its node. */
function onItsNode(view: ReadView, task: Task): Task {
  const { spec, nodeId } = task;
  if (!spec?.container?.mounts.some(({ source }) => source.includes('{{'))) return task;
  const node = view.get('node', nodeId);
  const mounts = spec.container.mounts.map((mount) => ({
    ...mount,
    source: sourceOnNode(mount.source, node, task.slot === 0),
  }));
  return { ...task, spec: { ...spec, container: { ...spec.container, mounts } } };
}

/** Returns the volumes and host paths on its node that a task can write to. */
export function storageOfTask(view: ReadView, task: Task): TaskStorage[] {
  // A change of labels replaces no task.
  const labels = view.get('service', task.serviceId)?.spec?.labels ?? task.serviceLabels;
  return writesOfTask(onItsNode(view, task)).flatMap(({ mount, source }): TaskStorage[] => {
    const { kind, name } = storageOf({ ...mount, source });
    const isDisposable = classifyMount({ ...mount, source }, labels) === 'disposable';
    if (kind === 'path') return [{ kind, name: normalizedPath(name), source, isDisposable }];
    return kind === 'volume' ? [{ kind, name, source, isDisposable }] : [];
  });
}

function isUnended({ status }: Task): boolean {
  const state = status?.state ?? TaskState.NEW;
  return state === TaskState.ORPHANED || !isTerminal(state);
}

function candidatesOf(
  view: ReadView,
  nodeId: string,
  tasks: Iterable<Task>,
  contents: NodeContents | undefined,
): Candidate[] {
  const found = new Map<string, Candidate>();
  const candidate = (kind: Candidate['kind'], name: string, owner = '') => {
    const key = `${kind} ${kind === 'path' ? normalizedPath(name) : name} ${owner}`;
    const one = found.get(key) ?? { kind, name, services: new Set(), isMounted: false };
    found.set(key, one);
    return one;
  };
  for (const held of contents?.storage ?? []) {
    const kind = (['anonymous', 'path', 'files'] as const).find((one) => one === held.kind);
    const owner = kind === 'files' ? held.service + held.container : '';
    const one = candidate(kind ?? 'volume', held.name, owner);
    one.held = held;
    if (held.service !== '') one.services.add(held.service);
  }
  const left = view.byKey('location', 'formerNode', nodeId).filter(isLeftCopy);
  for (const record of [...view.byKey('location', 'node', nodeId), ...left]) {
    if (record.nodeId !== nodeId) continue;
    if (!isHostPath(record.volume)) {
      candidate('volume', record.volume);
      continue;
    }
    const current = view.get('location', record.succession?.currentId ?? record.id);
    const users = current ? usersOf(view, current).map(({ service }) => service) : [];
    const isOfVolume = ({ spec }: Service) =>
      spec?.task?.container?.mounts.some(
        (mount) => found.has(`volume ${mount.source} `) && isMountOfPath(mount, record.volume),
      );
    if (users.some(isOfVolume)) continue;
    const one = candidate('path', record.volume);
    for (const service of users) one.services.add(nameOf(service));
  }
  for (const task of tasks) {
    if (!hasStarted(task)) continue;
    for (const { kind, name, source, isDisposable } of storageOfTask(view, task)) {
      // The records show where the data of a task that has exited is now.
      const isRecorded = view.countByKey('location', 'volume', name) > 0;
      if (isRecorded && !isActive(task) && !found.has(`${kind} ${name} `)) continue;
      // A node reports a volume with the option `bind` under the volume's name.
      const one = found.get(`volume ${source} `) ?? candidate(kind, name);
      one.services.add(task.serviceName);
      one.isMounted ||= isActive(task);
      one.hasUnendedTask ||= isUnended(task);
      one.isDisposable = isDisposable && one.isDisposable !== false;
    }
  }
  return [...found.values()];
}

function isMountOfPath(mount: Mount, path: string): boolean {
  const { kind, name } = storageOf(mount);
  return kind === 'path' && normalizedPath(name) === path;
}

/** Returns the role of a node's host path that services or containers use. */
function roleOfPath(view: ReadView, nodeId: string, candidate: Candidate): InventoryItem['role'] {
  const { name, services, isMounted, held } = candidate;
  const copies = currentCopies(view, normalizedPath(name)).filter((copy) =>
    usersOf(view, copy).some(({ service }) => services.has(nameOf(service))),
  );
  if (copies.some((copy) => copy.nodeId === nodeId)) return 'current';
  return copies.length > 0 && !isMounted && !held?.container ? 'left' : 'own';
}

function itemOf(
  view: ReadView,
  nodeId: string,
  candidate: Candidate,
  contents: NodeContents | undefined,
): InventoryItem[] {
  const { kind, name, held } = candidate;
  const content = contentOf(view, nodeId, candidate, contents);
  if (content === undefined || isRetired(view, nodeId, name)) return [];
  const item = { kind, nodeId, name, content, container: held?.container ?? '' };
  if (kind !== 'volume') {
    const services = [...candidate.services].sort();
    const specs = services.flatMap((one) => view.byName('service', one)?.spec ?? []);
    if (kind === 'anonymous' && specs.some(({ labels }) => hasCacheVolumes(labels))) return [];
    const isUsed = item.container !== '' || specs.length > 0;
    const elsewhere = { nodeIds: [], backupAtMs: 0 };
    const role = kind === 'path' ? roleOfPath(view, nodeId, candidate) : 'own';
    return [{ ...item, role: isUsed ? role : 'unused', services, elsewhere }];
  }
  if (deletingNodes(view, nameBeforeSetAside(name) ?? name).includes(nodeId)) return [];
  const { role, services, isDisposable } = useOf(view, nodeId, candidate);
  if (isDisposable && item.container === '') return [];
  const backup = lastScheduledBackup(view, { volume: name, nodeId });
  const backupAtMs = holdsBackups(view, nodeId) ? 0 : (backup?.atMs ?? 0);
  const isCovered = backupAtMs > 0 && held?.isUnchanged === true;
  const elsewhere = { nodeIds: [], backupAtMs, ...(isCovered && { isBackupCurrent: true }) };
  return [{ ...item, role, services, elsewhere }];
}

/** Returns undefined if the storage is known to hold no data. */
function contentOf(
  view: ReadView,
  nodeId: string,
  { kind, name, held, isMounted, hasUnendedTask, isDisposable }: Candidate,
  contents: NodeContents | undefined,
): InventoryItem['content'] | undefined {
  const node = view.get('node', nodeId);
  if (held?.content === 'data' || held?.content === 'unknown') return held.content;
  if (kind === 'volume' && unwrittenOn(node, name) !== undefined) return undefined;
  // A node that is down can have received writes after its last report.
  const isOpen = held?.isOpen || (held?.content === 'empty' && hasUnendedTask);
  if (held) return isOpen && isDown(node) ? 'unknown' : undefined;
  if (kind === 'path' && (isDisposable || isOnFileServer(node, name))) return undefined;
  return isMounted || isDown(node) || contents?.problem !== '' ? 'unknown' : undefined;
}

/** Reports whether a deployment has copied the storage to another volume, which the services use now. */
function isRetired(view: ReadView, nodeId: string, name: string): boolean {
  return transferredData(view).some(({ retired }) =>
    retired.some(
      (copy) => copy.source === name && copy.nodeIds.includes(nodeId) && isSuperseded(copy),
    ),
  );
}

/** Relates a node's copy of a local volume to the services. */
function useOf(
  view: ReadView,
  nodeId: string,
  { name, held, services: writers, isMounted, isDisposable }: Candidate,
): Pick<InventoryItem, 'role' | 'services'> & Readonly<{ isDisposable: boolean }> {
  if (held?.isSetAside) return { role: 'set-aside', services: [], isDisposable: false };
  const locations = view.byKey('location', 'volume', name);
  const node = view.get('node', nodeId);
  const record = locations.find((one) => one.nodeId === nodeId);
  // A pass over all services is needed only for a volume that neither a record nor a task explains.
  const recorded = locations.flatMap(boundServices);
  const named = [...new Set([...writers, ...recorded])];
  const known = named.flatMap((one) => view.byName('service', one) ?? []);
  const specs = known.length > 0 ? known : [...view.all('service')];
  const users = (on: typeof node) =>
    usesOfVolume({ services: specs, locations }, name, on).map(({ service }) => service);
  const [own, all] = [users(node), users(undefined)];
  if (own.length === 0 && all.length > 0 && record === undefined && !isMounted)
    return { role: 'left', services: all, isDisposable: isDisposable ?? false };
  const services = own.length === 0 && isMounted ? [...writers].sort() : own;
  const isUsed = services.length > 0 || Boolean(held?.container);
  const role = !isUsed ? 'unused' : record && services.length > 0 ? 'current' : 'own';
  const mounts = specs.flatMap(({ spec }) =>
    (spec?.task?.container?.mounts ?? [])
      .filter(({ source, readOnly }) => source === name && !readOnly)
      .map((mount) => classifyMount(mount, spec?.labels)),
  );
  const isCache = mounts.length > 0 && mounts.every((one) => one === 'disposable');
  return { role, services, isDisposable: isDisposable ?? isCache };
}

function replicatedItem(view: ReadView, nodeId: string, volumeId: string): InventoryItem[] {
  const { spec, replication: record, pendingDelete } = view.get('volume', volumeId) ?? {};
  if (spec === undefined || pendingDelete || !record?.copies.includes(nodeId)) return [];
  const { name } = spec;
  const nodeIds = record.copies.filter(
    (id) => id !== nodeId && isTrusted(record, id) && !isDown(view.get('node', id)),
  );
  const backups = holdsBackups(view, nodeId) ? [] : lastBackupsNamed(view, name);
  const backupAtMs = Math.max(0, ...backups.map(({ atMs }) => atMs));
  const services = view.byKey('service', 'volume', name).map((one) => one.spec?.name ?? '');
  const role = services.length > 0 ? 'current' : 'unused';
  const item = { kind: 'replicated', nodeId, name, content: 'data', container: '' } as const;
  return [{ ...item, role, services, elsewhere: { nodeIds, backupAtMs } }];
}
