// The data of a service that only one server has. It follows from the records too, so it includes that of stopped services.

import type { Mount, Service, Task, VolumeLocation } from '../../shared/gen/shoal/v1/objects.ts';
import { withReplicas } from '../../shared/model/service/replicas.ts';
import { isDataPath } from '../../shared/model/volume/classify.ts';
import { clusterMounts, isClusterMount } from '../../shared/model/volume/cluster-mounts.ts';
import { unwrittenOn } from '../../shared/model/volume/unwritten.ts';
import { isTrusted } from '../../shared/replication/record.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { lastBackupOf, lastBackupsNamed } from '../model/volumes/last-backups.ts';
import { identityOf } from '../model/volumes/locations/identity.ts';
import { slotCount, slotVolumes } from '../model/volumes/locations/slot-volumes.ts';
import { hasStarted, isActive, nameOf } from '../model/volumes/locations/volume-set.ts';
import { type Write, writesOf, writesOfTask } from '../safety/written-data.ts';
import type { ReadView } from '../store/types.ts';

/** `copy` is a replicated volume that has one current copy. `backupAtMs` is 0 if no backup is known. */
export type ServerData = Readonly<{
  kind: 'volume' | 'path' | 'copy';
  nodeId: string;
  name: string;
  backupAtMs: number;
}>;

/** Returns the data of a service. `tasks` are its current and past tasks. */
export function dataOfService(
  view: ReadView,
  service: Service,
  tasks: readonly Task[],
): ServerData[] {
  // A task that has exited has left its files, but only the records know whether a volume has moved since.
  const ofTask = (task: Task) =>
    isActive(task)
      ? dataOfTask(view, task)
      : dataOfTask(view, task).filter(({ kind, name }) => kind === 'path' || !isRecorded(name));
  const isRecorded = (name: string) => view.countByKey('location', 'volume', name) > 0;
  const slotOf = ({ slot, nodeId }: Task) => slot || nodeId;
  const started = tasks.filter((task) => task.nodeId !== '' && hasStarted(task));
  const occupied = new Set(started.filter(isActive).map(slotOf));
  const all = [
    ...started.filter((task) => isActive(task) || !occupied.has(slotOf(task))).flatMap(ofTask),
    ...recordedVolumes(view, service),
    ...singleCopies(view, service),
  ];
  return [...new Map(all.map((one) => [`${one.nodeId} ${one.name}`, one])).values()];
}

/**
 * Returns the data on a node that no record tracks, such as host paths and the copies of several replicas. It stays on the node
 * after its task was replaced elsewhere.
 */
export function untrackedData(view: ReadView, nodeId: string): ServerData[] {
  return [...view.tasksOfNode(nodeId)].filter(hasStarted).flatMap((task) => {
    const isTracked = (name: string) => task.localVolumes?.uses.some((use) => use.name === name);
    return dataOfTask(view, task).filter(({ name }) => !isTracked(name));
  });
}

function dataOfTask(view: ReadView, task: Task): ServerData[] {
  const { nodeId } = task;
  const writes = writesOfTask(task);
  const named = (kind: Storage) => writes.filter(({ mount }) => storageOf(mount) === kind);
  const volumes = [
    ...(task.localVolumes?.uses ?? []).map(({ name }) => name),
    ...named('volume').map(({ source }) => source),
  ];
  const paths = named('path').map(({ mount, source }) => pathOf(mount, source));
  return [
    ...volumes.flatMap((name) => localVolume(view, nodeId, name)),
    ...paths.map((name) => ({ kind: 'path' as const, nodeId, name, backupAtMs: 0 })),
  ];
}

/** Returns what is unknown about the mounts of a service. `data` is the result of `dataOfService`. */
export function mountDoubts(
  view: ReadView,
  service: Service,
  data: readonly ServerData[],
): string[] {
  const has = (kind: Storage) => data.some((one) => one.kind === kind);
  return (service.spec?.task?.container?.mounts ?? []).flatMap((mount) => {
    const { source, readOnly } = mount;
    const kind = storageOf(mount);
    const name = pathOf(mount, source);
    if (kind === 'temporary') return [];
    if (kind === 'foreign')
      return isClusterMount(mount) && view.byName('volume', source)?.replication
        ? []
        : `Shoal cannot see where ${source} is stored`;
    if (readOnly && !data.some((one) => one.name === name))
      return `${nameOf(service)} reads ${name}, which other servers may lack`;
    // A record without data means that no task has written to the volume.
    const isEmpty =
      view.countByKey('location', 'volume', source) > 0 ||
      Iterator.from(view.tasksOfService(service.id)).some(hasStarted);
    return has(kind) || (kind === 'volume' && isEmpty)
      ? []
      : `no record shows which server has ${name}`;
  });
}

/** `temporary` storage has nothing that a new task would miss. Shoal cannot see where `foreign` storage is. */
type Storage = 'volume' | 'path' | 'temporary' | 'foreign';

function storageOf(mount: Mount): Storage {
  const { type, source } = mount;
  const ofPath = (path: string) => (isDataPath(path) ? 'path' : 'temporary');
  if (type === 'tmpfs') return 'temporary';
  if (type === 'bind') return ofPath(source);
  const { driver = '', driverOptions: options = {} } = mount.volume ?? {};
  if (type !== 'volume' || !['', 'local'].includes(driver)) return 'foreign';
  if (Object.keys(options).length === 0)
    return source === '' || /\.Task\.(ID|Name)/.test(source) ? 'temporary' : 'volume';
  if (options.type === 'tmpfs') return 'temporary';
  return /(^|,)r?bind(,|$)/.test(options.o ?? '') ? ofPath(pathOf(mount, source)) : 'foreign';
}

function pathOf({ volume }: Mount, source: string): string {
  return volume?.driverOptions.device ?? source;
}

/** A service that is scaled to zero still has the data of its first slot. */
function writesOfService({ spec }: Service): readonly Write[] {
  return writesOf(spec && slotCount(spec) === 0 ? withReplicas(spec, 1) : spec);
}

function recordedVolumes(view: ReadView, service: Service): ServerData[] {
  // A record also counts if its slot was removed, or if the service only reads the volume.
  const isMounted = (volume: string) =>
    [1, ...(volume.match(/\d{1,9}/g) ?? []).map(Number)].some((slot) =>
      slotVolumes(service, service.spec?.task, slot).includes(volume),
    );
  const written = writesOfService(service)
    .filter(({ mount }) => storageOf(mount) === 'volume')
    .map(({ source }) => source);
  const names = new Set(written);
  const records = view
    .byKey('location', 'service', nameOf(service))
    .filter(({ volume }) => names.has(volume) || isMounted(volume));
  for (const { volume } of records) names.delete(volume);
  const held = [...names].flatMap((volume) =>
    (identityOf(view, volume)?.holders ?? [])
      .filter(({ serviceId }) => serviceId === service.id)
      .map(({ nodeId }) => ({ nodeId, volume })),
  );
  return [...records, ...held].flatMap((place) => dataOfRecord(view, place));
}

/** Returns the data of a recorded volume, unless no task has written to it. */
export function dataOfRecord(
  view: ReadView,
  { nodeId, volume }: Pick<VolumeLocation, 'nodeId' | 'volume'>,
): ServerData[] {
  return nodeId === '' ? [] : localVolume(view, nodeId, volume);
}

function localVolume(view: ReadView, nodeId: string, name: string): ServerData[] {
  if (unwrittenOn(view.get('node', nodeId), name) !== undefined) return [];
  const record = view.byKey('location', 'volume', name).find((one) => one.nodeId === nodeId);
  // The backups of a volume without a record are named after its node.
  const backupAtMs = lastBackupOf(view, record ?? { id: '', volume: name, nodeId })?.atMs ?? 0;
  return [{ kind: 'volume', nodeId, name, backupAtMs }];
}

function singleCopies(view: ReadView, { spec }: Service): ServerData[] {
  return clusterMounts(spec?.task).flatMap(({ source }) => singleCopy(view, source));
}

/** Returns a replicated volume if fewer than two nodes that are up have its current content. */
export function singleCopy(view: ReadView, name: string): ServerData[] {
  const record = view.byName('volume', name)?.replication;
  const trusted = record?.copies.filter((id) => isTrusted(record, id)) ?? [];
  const available = trusted.filter((id) => !isDown(view.get('node', id)));
  const nodeId = available[0] ?? trusted[0] ?? record?.copies[0];
  if (nodeId === undefined || available.length > 1) return [];
  const times = lastBackupsNamed(view, name).map(({ atMs }) => atMs);
  return [{ kind: 'copy', nodeId, name, backupAtMs: Math.max(0, ...times) }];
}
