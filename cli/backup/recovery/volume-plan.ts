// Decides which stored backup each volume of a lost cluster is restored from, and which services wait for it.

import { type NamedBackup, nodeKeyOf } from '../../../shared/backups/names.ts';
import { clusterSeries, localSeries, recordedSeries } from '../../../shared/backups/series.ts';
import type { VolumeSeriesJson } from '../../../shared/docker/api/volume-overview.ts';
import {
  type Mount,
  type Service,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { newestFirst } from '../../../shared/model/service/task-order.ts';
import {
  clusterMounts,
  REPLICATED_DRIVER,
  sourceOfGroup,
} from '../../../shared/model/volume/cluster-mounts.ts';
import {
  boundServices,
  isBoundTo,
  recordsByState,
} from '../../../shared/model/volume/copy-records.ts';
import { expandedName } from '../../../shared/model/volume/expanded-name.ts';
import { UsageError } from '../../command-line/arguments.ts';
import { type LostCluster, nodeName, serviceName } from './state.ts';

export type StoredBackup = NamedBackup & Readonly<{ bytes: number | undefined }>;

export type PlannedVolume = Readonly<{
  name: string;
  /** A `kept` volume is still in its storage system. A `cluster` volume is created again. */
  kind: 'local' | 'cluster' | 'kept';
  /** The lost node of a local volume. Empty if no task has shown where the volume was. */
  nodeId: string;
  /** The names of the services that wait for the volume. */
  services: readonly string[];
  /** Newest first. The later entries are used only if the earlier ones are damaged. */
  backups: readonly StoredBackup[];
  /** True if the managers must record which node has the restored volume. */
  needsRecord: boolean;
}>;

export type VolumePlan = Readonly<{
  volumes: readonly PlannedVolume[];
  /** The newest backup of each volume that is not restored, because it was removed or was not the current copy. */
  unused: readonly StoredBackup[];
}>;

export type VolumePlanOptions = Readonly<{
  /** The time in the name of the cluster's backup. */
  stateAtMs: number;
  /** The CSI volumes whose storage is lost. */
  recreated: readonly string[];
}>;

type Copy = Readonly<{ name: string; nodeId: string; services: Set<string> }>;

/** `backups` are the backups of the cluster's volumes that can be used. */
export function planVolumes(
  state: LostCluster,
  backups: readonly StoredBackup[],
  { stateAtMs, recreated }: VolumePlanOptions,
): VolumePlan {
  const sorted = backups.toSorted((a, b) => b.atMs - a.atMs);
  const unclaimed = new Set(sorted);
  const claim = (matches: (one: StoredBackup) => boolean): StoredBackup[] => {
    const found = [...unclaimed].filter(matches);
    for (const one of found) unclaimed.delete(one);
    return found;
  };
  const lostNodeOf = (backup: StoredBackup | undefined) =>
    state.nodes.find(({ id }) => nodeKeyOf(id) === backup?.nodeKey)?.id ?? '';

  const copies = localCopies(state);
  const local = copies.map((copy): PlannedVolume => {
    const { name, nodeId, services } = copy;
    const { wasReplicated } = state.locations.find(({ volume }) => volume === name) ?? {};
    const stored = sorted.filter((one) => one.volume === name && (one.nodeKey || wasReplicated));
    const siblings = copies.filter((other) => other !== copy && other.name === name);
    const series = describeLostSeries(
      state,
      copy,
      siblings,
      stored.filter(({ atMs }) => atMs === stateAtMs),
    );
    const [newest] = stored;
    const claimSeries = (of: VolumeSeriesJson) => {
      const { has, isGivenUp } = localSeries(newest?.clusterId ?? '', name, of, stored);
      return claim(has).filter((one) => !isGivenUp(one));
    };
    let found = claimSeries(series);
    // The state does not show where the only copy of a volume was when it was last backed up.
    if (found.length === 0 && siblings.length === 0 && newest !== undefined)
      found = claimSeries({ ...series, NodeKey: newest.nodeKey, DataKey: newest.dataKey });
    return {
      name,
      kind: 'local',
      nodeId: nodeId || lostNodeOf(found[0]),
      services: [...services],
      backups: found,
      needsRecord: !state.nodes.some(({ id }) => id === nodeId),
    };
  });
  const ofCluster = clusterVolumes(state, recreated).map((volume) => ({
    ...volume,
    backups: claim((one) => {
      const labels = state.volumes.find(({ spec }) => spec?.name === volume.name)?.spec?.labels;
      return clusterSeries(one.clusterId, volume.name, labels).has(one);
    }),
  }));
  const others: PlannedVolume[] = [];
  const unused: StoredBackup[] = [];
  for (const series of Map.groupBy(unclaimed, (one) => `${one.volume} ${one.nodeKey}`).values()) {
    const [newest] = series;
    if (newest === undefined) continue;
    const { volume: name, atMs } = newest;
    const nodeId = lostNodeOf(newest);
    const isRecorded = state.locations.some(({ volume }) => volume === name);
    if (nodeId === '' || atMs < stateAtMs || isRecorded) unused.push(newest);
    else
      others.push({
        name,
        kind: 'local',
        nodeId,
        services: [],
        backups: series,
        needsRecord: false,
      });
  }
  return { volumes: [...local, ...ofCluster, ...others], unused };
}

/** Returns the paths on the lost hosts in which a service can have stored data. No backup contains them. */
export function hostPathsOf(service: Service): string[] {
  return mountsOf(service).flatMap(({ type, source, volume }) => {
    const { o = '', device = '' } = volume?.driverOptions ?? {};
    const path = type === 'bind' ? source : /\br?bind\b/.test(o) ? device : '';
    return path.startsWith('/') && !/^\/(dev|proc|sys|run|var\/run)(\/|$)|\{\{/.test(path)
      ? [path]
      : [];
  });
}

/** Returns the volumes of a service that a plugin or a file server provides. A recovery does not touch them. */
export function externalVolumesOf(service: Service): string[] {
  const cluster = clusterMounts(service.spec?.task);
  return mountsOf(service)
    .filter((mount) => mount.type === 'volume' && mount.source !== '')
    .filter((mount) => !isPlain(mount) && !cluster.includes(mount))
    .map(({ source }) => source);
}

/** Names a volume for the user. */
export function volumeTitle({ nodes }: LostCluster, { name, nodeId }: PlannedVolume): string {
  const node = nodes.find(({ id }) => id === nodeId);
  return node === undefined ? name : `${name} of ${nodeName(node)}`;
}

/**
 * `siblings` are the other copies with the same name that services use. `withState` are the backups of that name from the
 * same run as the state. They show the copies that no service uses.
 */
function describeLostSeries(
  { locations, formerCopies }: LostCluster,
  { name, nodeId }: Copy,
  siblings: readonly Copy[],
  withState: readonly StoredBackup[],
): VolumeSeriesJson {
  const records = recordsByState(
    [...locations, ...formerCopies].filter(({ volume }) => volume === name),
  );
  const own = records.current.find((record) => record.nodeId === nodeId);
  return {
    ...recordedSeries(nodeId, own, records),
    Follows: siblings.length === 0 && nodeId !== '',
    OtherNodeKeys: withState.filter(({ dataKey }) => dataKey === '').map(({ nodeKey }) => nodeKey),
  };
}

function clusterVolumes(
  { volumes, services }: LostCluster,
  recreated: readonly string[],
): Omit<PlannedVolume, 'backups'>[] {
  const specs = volumes.flatMap(({ spec, pendingDelete }) =>
    spec && !pendingDelete ? [spec] : [],
  );
  const unknown = recreated.find((name) => !specs.some((spec) => spec.name === name));
  if (unknown !== undefined)
    throw new UsageError(`invalid --recreate-volume: the backup has no cluster volume ${unknown}`);
  return specs.map(({ name, driver, group }) => ({
    name,
    kind: driver === REPLICATED_DRIVER || recreated.includes(name) ? 'cluster' : 'kept',
    nodeId: '',
    services: services
      .filter(({ spec }) =>
        clusterMounts(spec?.task).some(({ source }) =>
          [name, sourceOfGroup(group)].includes(source),
        ),
      )
      .map(serviceName),
    needsRecord: false,
  }));
}

/** Returns the local volumes that services use, from the managers' records or else from the nodes of the tasks. */
function localCopies({ services, tasks, locations }: LostCluster): Copy[] {
  const copies = new Map<string, Copy>();
  const add = (name: string, nodeId: string, users: readonly string[]) => {
    const key = `${name}/${nodeId}`;
    const copy = copies.get(key) ?? { name, nodeId, services: new Set<string>() };
    for (const user of users) copy.services.add(user);
    copies.set(key, copy);
  };
  const tasksOf = Map.groupBy(tasks, ({ serviceId }) => serviceId);
  for (const service of services) {
    const user = serviceName(service);
    const started = lastStarted(tasksOf.get(service.id) ?? []);
    const count = Math.max(1, replicasOf(service.spec) ?? 1);
    const slots = started.length > 0 ? started : unplacedSlots(count);
    for (const { source } of mountsOf(service).filter(isPlain)) {
      for (const { slot, nodeId } of slots) {
        const name = expandedName(service, source, slot) ?? source;
        const own = locations.filter((one) => one.volume === name && isBoundTo(one, user));
        const record = own.find((one) => isBoundTo(one, user, slot)) ?? own[0];
        add(name, record?.nodeId ?? nodeId, [user]);
      }
    }
  }
  // A record also outlives the tasks of its slot, and its service.
  for (const copy of locations) {
    const { volume, nodeId } = copy;
    const existing = boundServices(copy).filter((user) =>
      services.some((one) => serviceName(one) === user && mountsOf(one).some(isPlain)),
    );
    if (nodeId !== '' && !copies.has(`${volume}/${nodeId}`)) add(volume, nodeId, existing);
  }
  // A service that has never run shares the copy of the others.
  for (const [key, { name, nodeId, services: users }] of copies) {
    const placed = [...copies.values()].filter((one) => one.name === name && one.nodeId !== '');
    if (nodeId !== '' || placed.length === 0) continue;
    for (const one of placed) add(name, one.nodeId, [...users]);
    copies.delete(key);
  }
  return [...copies.values()];
}

function unplacedSlots(count: number): Pick<Task, 'slot' | 'nodeId'>[] {
  return Array.from({ length: count }, (_, index) => ({ slot: index + 1, nodeId: '' }));
}

/** Returns the newest task that has had a container, for each slot or, for a global service, for each node. */
function lastStarted(tasks: readonly Task[]): Task[] {
  const started = tasks.filter(({ nodeId, status }) => {
    const state = status?.state ?? TaskState.NEW;
    if (state === TaskState.SHUTDOWN || state === TaskState.ORPHANED)
      return status?.container !== undefined;
    return nodeId !== '' && state >= TaskState.STARTING && state !== TaskState.REJECTED;
  });
  const slots = Map.groupBy(started, ({ slot, nodeId }) => slot || nodeId);
  return [...slots.values()]
    .flatMap((ofSlot) => ofSlot.sort(newestFirst).slice(0, 1))
    .sort((a, b) => a.slot - b.slot);
}

function mountsOf({ spec }: Service): readonly Mount[] {
  return spec?.task?.container?.mounts ?? [];
}

function isPlain({ type, source, volume }: Mount): boolean {
  const isLocal = ['', 'local'].includes(volume?.driver ?? '');
  const hasOptions = Object.keys(volume?.driverOptions ?? {}).length > 0;
  return type === 'volume' && source !== '' && isLocal && !hasOptions;
}
