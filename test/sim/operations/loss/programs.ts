// A model of the programs in the tasks: the writes that they acknowledge, and the services that they connect to. It also
// reports the hosts' contents, as the agents do.
import {
  HeldStorage,
  type Mount,
  type NodeContents,
  type Task,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { PLACE_VOLUME_LABEL } from '../../../../shared/labels/names.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { parseContentsQuery } from '../../../../shared/volumes/contents-request.ts';
import type { NodeGet } from '../../../../shared/volumes/node-report.ts';
import { contentsResponse } from '../../../support/server-loss.ts';
import type { Machine } from '../world/environment.ts';
import type { Host } from '../world/host.ts';
import type { World } from '../world/world.ts';

const REPORT_MS = 3_000;

/** `lastWrite` is the newest write in the content, or 0. */
type Content = { lastWrite: number };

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
  readonly #world: World;
  /** The write before each write in the same content. A number is the index of its write. */
  readonly #parents = [0];
  /** The service that has acknowledged each write. */
  readonly #writers = [''];
  readonly #places = new Map<string, Map<string, Place>>();

  constructor(world: World) {
    this.#world = world;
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
    const kept = this.#writesIn(others.flatMap((one) => this.#storageOf(one)));
    const own = this.#storageOf(host);
    return own.flatMap(({ kind, name, content }) => {
      const lastWrite = content?.lastWrite ?? 0;
      if (kept.has(lastWrite)) return [];
      const holders = own.filter((one) => this.#writesIn([one]).has(lastWrite));
      return { kind, name, service: this.#writers[lastWrite] ?? '', holders };
    });
  }

  #writesIn(places: readonly Place[]): Set<number> {
    const writes = new Set([0]);
    for (const { content } of places)
      for (
        let write = content?.lastWrite ?? 0;
        !writes.has(write);
        write = this.#parents[write] ?? 0
      )
        writes.add(write);
    return writes;
  }

  #write(host: Machine, task: Task): void {
    const { replicated } = this.#world;
    const { serviceName: service, id: taskId } = task;
    const places = this.#places.get(host.id) ?? new Map<string, Place>();
    this.#places.set(host.id, places);
    const files = { kind: 'files', name: '/store', taskId } as const;
    const contents = [
      ...(task.spec?.container?.mounts ?? []).flatMap((mount) => placeOf(task, mount) ?? []),
      ...(this.writingFiles.has(service) ? [files] : []),
    ].map((place) => {
      const key = 'diskName' in place ? place.diskName : `${place.name} ${place.taskId}`;
      const content = host.disk.volumes.get(key) ?? places.get(key)?.content ?? { lastWrite: 0 };
      places.set(key, { ...place, service, content });
      return content;
    });
    // The owner of such a service has declared that its volumes are caches, so it acknowledges nothing that it writes there.
    const isCache = (content: Content) =>
      task.serviceLabels[PLACE_VOLUME_LABEL] === 'ignore' &&
      [...places.values()].some(
        (one) => one.content === content && ['volume', 'anonymous'].includes(one.kind),
      );
    const shared = replicated
      .volumesOf(task)
      .flatMap(({ id }) => replicated.mounted(id, host.id) ?? []);
    for (const content of this.silent.has(service) ? [] : [...contents, ...shared]) {
      if (isCache(content)) continue;
      this.#writers.push(service);
      content.lastWrite = this.#parents.push(content.lastWrite) - 1;
    }
  }

  /** Returns what is on a host's disk, without the current copies of replicated volumes. */
  #localOf({ id, disk, tasks }: Machine): Place[] {
    const places = this.#places.get(id) ?? new Map<string, Place>();
    const running = new Set(tasks.running.map((task) => task.id));
    const own = [...places.values()].filter(
      ({ kind, taskId }) => kind !== 'volume' && (!taskId || running.has(taskId)),
    );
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
      const now = { contents: this.#contentsOf(host), peers: this.#peersOf(host) };
      const { contents, peers } = host.description;
      if (!sameValue(now, { contents, peers })) host.describe(now);
    }
    this.#world.clock.after(REPORT_MS, () => this.#report());
  }
}

/** Returns where a mount's files are on the task's host. The result is undefined for memory, a socket and other machines. */
function placeOf(task: Task, { type, source, target, readOnly, volume }: Mount) {
  const { id: taskId, slot, nodeId, jobIteration } = task;
  const { driver = '', driverOptions: options = {} } = volume ?? {};
  if (readOnly || source.endsWith('.sock')) return undefined;
  if (type === 'bind' || options.o === 'bind')
    return { kind: 'path', name: options.device ?? source, taskId: '' } as const;
  if (type !== 'volume' || options.type !== undefined || driver === 'replicated') return undefined;
  if (driver !== '') return { kind: 'plugin', name: source, taskId: '' } as const;
  if (source === '') return { kind: 'anonymous', name: `${taskId}${target}`, taskId } as const;
  // The templates of a job count its slots from 0. Without a slot, the template stands for the node.
  const index = slot === 0 ? nodeId : slot - Number(jobIteration !== undefined);
  const name = source.replace('{{.Task.Slot}}', String(index)).replace('{{.Node.ID}}', nodeId);
  const diskName = source.replace('{{.Task.Slot}}', String(slot));
  return { kind: 'volume', name, diskName, taskId: '' } as const;
}
