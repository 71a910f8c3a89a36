// The data of a service that only one server has. It follows from the records too, so it includes that of stopped services.

import { parseBackupName } from '../../shared/backups/names.ts';
import type { Mount, Service, Task } from '../../shared/gen/shoal/v1/objects.ts';
import { withReplicas } from '../../shared/model/service/replicas.ts';
import { isSystemPath } from '../../shared/model/volume/bind-paths.ts';
import { clusterMounts, isClusterMount } from '../../shared/model/volume/cluster-mounts.ts';
import { unwrittenOn } from '../../shared/model/volume/unwritten.ts';
import { isTrusted } from '../../shared/replication/record.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { identityOf } from '../model/volumes/locations/identity.ts';
import { slotCount } from '../model/volumes/locations/slot-volumes.ts';
import { nameOf } from '../model/volumes/locations/volume-set.ts';
import { type Write, writesOf, writesOfTask } from '../safety/written-data.ts';
import type { ReadView } from '../store/types.ts';
import { lastBackupOf } from './backup-advice.ts';

/** `copy` is a replicated volume that has one current copy. `backupAtMs` is 0 if no backup is known. */
export type ServerData = Readonly<{
  kind: 'volume' | 'path' | 'copy';
  nodeId: string;
  name: string;
  backupAtMs: number;
}>;

/** Returns the data of a service, whose running replicas are `tasks`. */
export function dataOfService(
  view: ReadView,
  service: Service,
  tasks: readonly Task[],
): ServerData[] {
  const all = [
    ...tasks.flatMap((task) => dataOfTask(view, task)),
    ...recordedVolumes(view, service),
    ...singleCopies(view, service),
  ];
  return [...new Map(all.map((one) => [`${one.nodeId} ${one.name}`, one])).values()];
}

export function dataOfTask(view: ReadView, task: Task): ServerData[] {
  const { nodeId } = task;
  const writes = writesOfTask(task);
  const named = (kind: Storage) => writes.filter(({ mount }) => storageOf(mount) === kind);
  const volumes = [
    ...(task.localVolumes?.uses ?? []).map(({ name }) => name),
    ...named('volume').map(({ source }) => source),
  ];
  const paths = named('path')
    .map(({ mount, source }) => mount.volume?.driverOptions.device ?? source)
    .filter((path) => !isSystemPath(path));
  return [
    ...volumes.flatMap((name) => localVolume(view, nodeId, name)),
    ...paths.map((name) => ({ kind: 'path' as const, nodeId, name, backupAtMs: 0 })),
  ];
}

/** Returns the written volumes whose driver or options keep the data where Shoal cannot see it. */
export function foreignVolumes(view: ReadView, service: Service): string[] {
  return writesOfService(service)
    .filter(({ mount }) => storageOf(mount) === 'foreign')
    .filter(
      ({ mount, source }) => !isClusterMount(mount) || !view.byName('volume', source)?.replication,
    )
    .map(({ source }) => source);
}

type Storage = 'volume' | 'path' | 'temporary' | 'foreign';

function storageOf(mount: Mount): Storage {
  if (mount.type === 'bind') return 'path';
  const { driver = '', driverOptions: options = {} } = mount.volume ?? {};
  if (isClusterMount(mount) || !['', 'local'].includes(driver)) return 'foreign';
  if (Object.keys(options).length === 0) return 'volume';
  if (options.type === 'tmpfs') return 'temporary';
  return /(^|,)r?bind(,|$)/.test(options.o ?? '') ? 'path' : 'foreign';
}

/** A service that is scaled to zero still has the data of its first slot. */
function writesOfService({ spec }: Service): readonly Write[] {
  return writesOf(spec && slotCount(spec) === 0 ? withReplicas(spec, 1) : spec);
}

function recordedVolumes(view: ReadView, service: Service): ServerData[] {
  return writesOfService(service)
    .filter(({ mount }) => storageOf(mount) === 'volume')
    .flatMap(({ source }) => {
      const records = view
        .byKey('location', 'volume', source)
        .filter(({ services }) => services.includes(nameOf(service)));
      const holders = identityOf(view, source)?.holders ?? [];
      const places =
        records.length > 0 ? records : holders.filter(({ serviceId }) => serviceId === service.id);
      return places.flatMap(({ nodeId }) => (nodeId ? localVolume(view, nodeId, source) : []));
    });
}

function localVolume(view: ReadView, nodeId: string, name: string): ServerData[] {
  if (unwrittenOn(view.get('node', nodeId), name) !== undefined) return [];
  const record = view.byKey('location', 'volume', name).find((one) => one.nodeId === nodeId);
  const backupAtMs = (record && lastBackupOf(view, record)?.atMs) ?? 0;
  return [{ kind: 'volume', nodeId, name, backupAtMs }];
}

function singleCopies(view: ReadView, { spec }: Service): ServerData[] {
  return clusterMounts(spec?.task).flatMap(({ source: name }) => {
    const record = view.byName('volume', name)?.replication;
    const trusted = record?.copies.filter((id) => isTrusted(record, id)) ?? [];
    const available = trusted.filter((id) => !isDown(view.get('node', id)));
    const nodeId = available[0] ?? trusted[0];
    if (nodeId === undefined || available.length > 1) return [];
    const times = (view.cluster()?.backupStatus?.lastOfVolumes ?? [])
      .flatMap((backup) => parseBackupName(backup) ?? [])
      .flatMap(({ volume, atMs }) => (volume === name ? atMs : []));
    return [{ kind: 'copy' as const, nodeId, name, backupAtMs: Math.max(0, ...times) }];
  });
}
