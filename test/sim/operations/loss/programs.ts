// A model of the programs in the tasks: the writes that they acknowledge, and the services that they connect to. It also
// reports the hosts' contents, as the agents do.
import {
  HeldStorage,
  type Mount,
  type NodeContents,
  type Task,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { PLACE_GROUP_LABEL, PLACE_VOLUME_LABEL } from '../../../../shared/labels/names.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { isWanted } from '../../../../shared/model/service/task-state.ts';
import {
  isAnonymousVolumeName,
  isBindVolumeName,
} from '../../../../shared/model/volume/derived-volumes.ts';
import { parseContentsQuery } from '../../../../shared/volumes/contents-request.ts';
import type { NodeGet } from '../../../../shared/volumes/node-report.ts';
import { contentsResponse } from '../../../support/server-loss.ts';
import { SlotData } from '../oracle/slot-data.ts';
import { FILE_SERVER } from '../world/disk.ts';
import type { Machine } from '../world/environment.ts';
import type { Host } from '../world/host.ts';
import type { Content } from '../world/lineage.ts';
import { expanded } from '../world/mounts.ts';
import type { World } from '../world/world.ts';
import { SCRATCH_TARGETS } from './specs.ts';

const REPORT_MS = 3_000;

/** Storage on a host's disk. `taskId` is set if it is deleted with that task. */
type Place = Readonly<{
  kind: 'volume' | 'anonymous' | 'path' | 'files' | 'plugin';
  name: string;
  service: string;
  taskId?: string;
  content: Content | undefined;
}>;

/** Acknowledged writes that only one host has. */
export type OnlyCopy = Pick<Place, 'kind' | 'name' | 'service'> &
  Readonly<{
    /** The storage on the same host that has all of these writes, including this one. */
    holders: readonly Pick<Place, 'kind' | 'name'>[];
  }>;

export class Programs {
  /** The services that write nothing, and those that also write outside of their mounts. */
  readonly silent = new Set<string>();
  readonly writingFiles = new Set<string>();
  /** The service of another stack that a service needs, by name. */
  readonly peers = new Map<string, string>();
  readonly slots: SlotData;
  readonly #world: World;
  /** The service that has acknowledged each write. */
  readonly #writers = new Map<number, string>();
  readonly #places = new Map<string, Map<string, Place>>();

  constructor(world: World) {
    this.#world = world;
    this.slots = new SlotData(world);
    world.ledger.write = (host, task) => this.#write(host, task);
    world.contentsOf = (host) => this.#contentsOf(host);
    this.#report();
  }

  readonly getFromNode: NodeGet = async ({ nodeId }, target) => {
    const { readyMs } = parseContentsQuery(new URLSearchParams(target.split('?')[1]));
    return contentsResponse(this.#contentsOf(this.#world.reach(nodeId), readyMs));
  };

  /** Returns the storage of a host with an acknowledged write that no other running host has. */
  onlyOn(host: Machine): OnlyCopy[] {
    const others = this.#world.hosts.filter((one) => one !== host && one.isOn);
    const kept = others.flatMap((one) => this.#storageOf(one));
    const own = this.#storageOf(host);
    return own.flatMap(({ kind, name, content, taskId }) => {
      // The files of a task that is being stopped end with it, whether or not the host is lost.
      const task = this.#world.store.get('task', taskId ?? '');
      if (kind === 'files' && task && !isWanted(task.desiredState)) return [];
      const lastWrite = content?.lastWrite ?? 0;
      const hasWrite = (one: Place) => this.#world.lineage.includes(one.content, lastWrite);
      const service = this.#writers.get(lastWrite);
      if (service === undefined || kept.some(hasWrite)) return [];
      return { kind, name, service, holders: own.filter(hasWrite) };
    });
  }

  /** Reports whether a service has no storage on a host, except for files that it can lose and volumes that it never writes. */
  isStateless(service: string): boolean {
    const { store } = this.#world;
    const { id = '', spec } = store.byName('service', service) ?? {};
    if (PLACE_VOLUME_LABEL in (spec?.labels ?? {}) || spec?.labels[PLACE_GROUP_LABEL]) return false;
    const isUnwritten = ({ source }: Mount) =>
      this.silent.has(service) && (isBindVolumeName(source) || isAnonymousVolumeName(source));
    return [spec?.task, ...[...store.tasksOfService(id)].map((task) => task.spec)]
      .flatMap((one) => one?.container?.mounts ?? [])
      .every((mount) => isScratch(mount) || isElsewhere(mount) || isUnwritten(mount));
  }

  #write(host: Machine, task: Task): void {
    const { replicated, lineage } = this.#world;
    const { serviceName: service, id: taskId, serviceLabels } = task;
    const places = this.#places.get(host.id) ?? new Map<string, Place>();
    this.#places.set(host.id, places);
    const isWriting = !this.silent.has(service);
    const store = (place: Omit<Place, 'service' | 'content'>) => {
      const key = place.taskId ? `${place.name} ${place.taskId}` : place.name;
      const content = (place.taskId ? undefined : host.disk.open(key)) ??
        places.get(key)?.content ?? { lastWrite: 0 };
      places.set(key, { ...place, service, content });
      return content;
    };
    const acknowledge = (content: Content) => this.#writers.set(content.lastWrite, service);
    // The owner of such a service has declared that its volumes are caches.
    const isIgnored = serviceLabels[PLACE_VOLUME_LABEL] === 'ignore';
    for (const mount of task.spec?.container?.mounts ?? []) {
      const place = placeOf(task, mount);
      if (place === undefined) continue;
      const content = store(place);
      const isCache = isIgnored && ['volume', 'anonymous'].includes(place.kind);
      const isBound = ['volume', 'path'].includes(place.kind) && !mount.source.includes('.Node.');
      if (isBound && !isScratch(mount))
        this.slots.use(host, task, place.name, isWriting && !isCache);
      else if (isWriting && !isCache) lineage.append(content);
      if (isWriting && !isCache && !isScratch(mount)) acknowledge(content);
    }
    const files = { kind: 'files', name: '/store', taskId } as const;
    const others = [
      ...(this.writingFiles.has(service) ? [store(files)] : []),
      ...replicated.volumesOf(task).flatMap(({ id }) => replicated.mounted(id, host.id) ?? []),
    ];
    for (const content of isWriting ? others : []) {
      lineage.append(content);
      acknowledge(content);
    }
  }

  /** Returns what is on a host's disk, without the current copies of replicated volumes. */
  #localOf({ id, disk, tasks }: Machine): Place[] {
    const places = this.#places.get(id) ?? new Map<string, Place>();
    const running = new Set(tasks.running.map((task) => task.id));
    const own = [...places.values()].filter(({ taskId = '' }) => running.has(taskId));
    // A move or a conversion changes the volumes without any task.
    const volumes = [...disk.volumes].flatMap(([name, content]): Place[] => {
      const place = places.get(name) ?? { kind: 'volume', name, service: '' };
      return places.has(name) || content.lastWrite > 0 ? [{ ...place, content }] : [];
    });
    return [...own, ...volumes];
  }

  #storageOf(host: Machine): Place[] {
    const { store, replicated } = this.#world;
    const copies = [...store.all('volume')]
      .filter(({ replication }) => replication?.current.includes(host.id))
      .map(
        ({ id, spec }): Place => ({
          kind: 'volume',
          name: spec?.name ?? '',
          service: '',
          content: replicated.contentOf(id),
        }),
      );
    return [...this.#localOf(host), ...copies];
  }

  #contentsOf(host: Machine, searched?: ReadonlyMap<string, number>): NodeContents {
    const storage = this.#localOf(host).flatMap(({ kind, name, service, taskId = '', content }) => {
      const hasData = Boolean(content?.lastWrite);
      if (kind === 'files' && !(hasData && searched?.has(taskId))) return [];
      const isOutdated = Boolean(host.disk.volumes.get(name)?.movedTo);
      return HeldStorage.fromPartial({
        kind: kind === 'plugin' ? 'volume' : kind,
        name,
        content:
          kind === 'plugin' ? 'unknown' : isOutdated ? 'outdated' : hasData ? 'data' : 'empty',
        isOpen: !hasData && host.tasks.running.some(({ serviceName }) => serviceName === service),
        service: kind === 'volume' || kind === 'plugin' ? '' : service,
      });
    });
    return { storage, problem: '' };
  }

  #peersOf({ tasks, description }: Host) {
    const lookups = tasks.running.flatMap(({ serviceName, serviceId, specVersion }) => {
      const peer = this.#world.store.byName('service', this.peers.get(serviceName) ?? '');
      return peer ? { serviceId, specVersion, peerId: peer.id } : [];
    });
    return {
      sinceMs: 0,
      lookups: lookups.length > 0 ? lookups : (description.peers?.lookups ?? []),
    };
  }

  #report(): void {
    for (const host of this.#world.hosts.filter(({ isConnected }) => isConnected)) {
      const peers = this.#peersOf(host);
      if (!sameValue(peers, host.description.peers)) host.describe({ peers });
    }
    this.#world.clock.after(REPORT_MS, () => this.#report());
  }
}

const isScratch = ({ target }: Mount) => SCRATCH_TARGETS.includes(target);

/** Reports whether a mount is in memory, is a socket, or is on another machine. */
function isElsewhere({ type, source, volume }: Mount): boolean {
  const { type: fileSystem = 'none' } = volume?.driverOptions ?? {};
  return (
    type === 'tmpfs' ||
    fileSystem !== 'none' ||
    source.endsWith('.sock') ||
    source.startsWith(FILE_SERVER)
  );
}

/** Returns where a task can write to a mount on its host, or undefined if it cannot. */
function placeOf(task: Task, mount: Mount) {
  const { type, source, target, readOnly, volume } = mount;
  const { driver = '', driverOptions: options = {} } = volume ?? {};
  if (readOnly || isElsewhere(mount)) return undefined;
  if (type === 'bind' || options.o === 'bind')
    return { kind: 'path', name: options.device ?? source } as const;
  if (type !== 'volume' || driver === 'replicated') return undefined;
  if (driver !== '') return { kind: 'plugin', name: source } as const;
  if (source === '')
    return { kind: 'anonymous', name: `${task.id}${target}`, taskId: task.id } as const;
  return { kind: 'volume', name: expanded(source, task) } as const;
}
