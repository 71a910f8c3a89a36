import { Limiter } from '../../../../shared/async/limiter.ts';
import { type Clock, sleepOrAbort } from '../../../../shared/clock.ts';
import type { WrittenFilesJson } from '../../../../shared/docker/api/written-files.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { HeldStorage, type NodeContents } from '../../../../shared/gen/shoal/v1/objects.ts';
import { fileSystemTypeOf } from '../../../../shared/io/file-systems.ts';
import { hasChangedSince, hasFiles, PROBE_TIMEOUT_MS } from '../../../../shared/io/user-paths.ts';
import { SERVICE_NAME_LABEL } from '../../../../shared/labels/names.ts';
import type { Log } from '../../../../shared/log.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { isHostPath } from '../../../../shared/model/volume/bind-paths.ts';
import {
  isDataPath,
  isRemoteFileSystem,
  storageOf,
} from '../../../../shared/model/volume/classify.ts';
import type { ContentsQuery } from '../../../../shared/volumes/contents-request.ts';
import { awaitsNextRun } from '../../runtime/run-record.ts';
import type { Container, ContainerConfig, Runtime } from '../../runtime/types.ts';
import {
  canHaveUnsavedData,
  isRunning,
  type StorageWrite,
  writesOfContainer,
} from '../container-writes.ts';
import type { Volume } from '../types.ts';
import { hasOnlyMovedData, type LocalVolumes } from './local-volumes.ts';
import type { UnwrittenVolumes } from './unwritten-volumes.ts';
import { UsedStorage } from './used-storage.ts';

type Deps = Readonly<{
  /** The file of `UsedStorage`. */
  file: string;
  volumes: Pick<LocalVolumes, 'listRecorded'>;
  runtime: Pick<Runtime, 'list' | 'events'>;
  unwritten: Pick<UnwrittenVolumes, 'isUnwritten'>;
  writtenFiles(
    containerId: string,
    signal: AbortSignal,
    readyAtMs?: number,
  ): Promise<WrittenFilesJson>;
  clock: Clock;
  log: Log;
}>;

type User = StorageWrite & Readonly<{ container: Container }>;
type Content = 'data' | 'unknown' | 'empty' | 'disposable' | 'outdated';

/** Each change of the report is a write to the cluster's store. */
const MIN_PAUSE_MS = 3_000;
const IDLE_PAUSE_MS = 60_000;
/** The pause after a check is this multiple of its duration, unless an urgent request shortens it. */
const PAUSE_FACTOR = 50;
const MAX_REPORTED = 512;
const MAX_SEARCHED_CONTAINERS = 50;
/** A backup's name has its time in whole seconds. */
const TIME_PRECISION_MS = 1_000;

/** Finds out what the volumes of this host hold, and the host paths to which its containers can have written. */
export class HostContents {
  readonly #deps: Deps;
  readonly #used: UsedStorage;
  readonly #turns = new Limiter(1);
  /** The directories in which files were found. While others are polled, these are not searched again. */
  readonly #filled = new Set<string>();
  #requested = new AbortController();
  #urgent = new AbortController();

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#used = new UsedStorage(deps.file);
  }

  /** Checks the storage now. A failure is reported as the `problem` of the result. */
  read(query: ContentsQuery, signal: AbortSignal): Promise<NodeContents> {
    this.#filled.clear();
    return this.#check(query, signal);
  }

  async #check(query: ContentsQuery, signal: AbortSignal): Promise<NodeContents> {
    try {
      const containers = await this.#deps.runtime.list();
      const all = await this.#turns.run(() => this.#storage(containers, query), signal);
      const files = await this.#files(containers, query, signal);
      const problem =
        all.length > MAX_REPORTED
          ? `the node has more than ${MAX_REPORTED} volumes and host paths`
          : '';
      return { storage: [...all.slice(0, MAX_REPORTED), ...files], problem };
    } catch (error) {
      return { storage: [], problem: `the node cannot check its data: ${messageOf(error)}` };
    }
  }

  /** Requests a check, because a volume or its users have changed. An urgent one waits only for the minimum pause. */
  wake({ isUrgent = false } = {}): void {
    this.#filled.clear();
    if (isUrgent) this.#urgent.abort();
    this.#requested.abort();
  }

  /** Calls `report` with the first result, and with each one that differs. */
  async follow(report: (contents: NodeContents) => void, signal: AbortSignal): Promise<void> {
    await Promise.all([this.#followContainers(signal), this.#followStorage(report, signal)]);
  }

  /** A short task can be gone before the next check, so its host paths are recorded when it starts. */
  async #followContainers(signal: AbortSignal): Promise<void> {
    const { runtime, clock, log } = this.#deps;
    while (!signal.aborted) {
      try {
        for await (const event of runtime.events(signal)) {
          if (event.kind !== 'resync') {
            if (writesOfContainer(event.config).length === 0) continue;
            this.#rememberPaths(event.config);
          }
          this.wake();
        }
      } catch (error) {
        if (!signal.aborted) log.warn('cannot follow the containers', { error: messageOf(error) });
      }
      await sleepOrAbort(clock, MIN_PAUSE_MS, signal);
    }
  }

  async #followStorage(report: (contents: NodeContents) => void, signal: AbortSignal) {
    const { clock } = this.#deps;
    let reported: NodeContents | undefined;
    let fullCheckMs = clock.monotonicMs();
    signal.addEventListener('abort', () => this.wake({ isUrgent: true }), { once: true });
    while (!signal.aborted) {
      this.#requested = new AbortController();
      this.#urgent = new AbortController();
      const startMs = clock.monotonicMs();
      if (startMs >= fullCheckMs + IDLE_PAUSE_MS) {
        this.#filled.clear();
        fullCheckMs = startMs;
      }
      const found = await this.#check({}, signal);
      if (signal.aborted) return;
      if (!sameValue(found, reported)) report(found);
      reported = found;
      const pauseMs = Math.min(IDLE_PAUSE_MS, (clock.monotonicMs() - startMs) * PAUSE_FACTOR);
      await sleepOrAbort(clock, MIN_PAUSE_MS, signal);
      if (pauseMs > MIN_PAUSE_MS)
        await sleepOrAbort(clock, pauseMs - MIN_PAUSE_MS, this.#urgent.signal);
      if (found.problem === '' && !found.storage.some(({ isOpen }) => isOpen))
        await sleepOrAbort(clock, IDLE_PAUSE_MS, this.#requested.signal);
    }
  }

  #rememberPaths(config: ContainerConfig): void {
    if (config.standalone !== undefined) return;
    for (const { name } of writesOfContainer(config))
      if (isHostPath(name)) this.#used.set(name, serviceOf(config));
  }

  async #storage(containers: readonly Container[], query: ContentsQuery): Promise<HeldStorage[]> {
    const used = await this.#used.load();
    for (const { config } of containers) this.#rememberPaths(config);
    const users = Map.groupBy(
      containers.flatMap((container) =>
        writesOfContainer(container.config).map((write): User => ({ ...write, container })),
      ),
      ({ name }) => name,
    );
    const volumes = await this.#deps.volumes.listRecorded();
    const found: HeldStorage[] = [];
    for (const volume of volumes) {
      const { name } = volume;
      const own = users.get(name) ?? [];
      const [first] = own;
      if (own.some(({ isData }) => isData)) this.#used.delete(name);
      else if (first) this.#used.set(name, serviceOf(first.container.config));
      const held = await this.#ofVolume(volume, own, used.has(name), query.sinceMs?.get(name));
      // Each run of a job can leave an anonymous volume, which would change the report.
      if (held.kind !== 'anonymous' || held.isOpen || holdsData(held)) found.push(held);
    }
    const names = new Set(volumes.map(({ name }) => name));
    for (const name of new Set([...used.keys(), ...users.keys()])) {
      const own = users.get(name) ?? [];
      const content = isHostPath(name) ? await this.#pathContent(name, own) : undefined;
      const isGone = content === undefined ? !names.has(name) : content === 'empty';
      if (isGone && own.length === 0) this.#used.delete(name);
      else if (content) found.push(heldOf({ kind: 'path', name, content }, own, used.get(name)));
    }
    await this.#used.save().catch((error: unknown) => {
      this.#deps.log.warn('cannot record the used host paths', { error: messageOf(error) });
    });
    const rank = (one: HeldStorage) => `${holdsData(one) ? 0 : 1}${one.name}`;
    return found.sort((a, b) => (rank(a) < rank(b) ? -1 : 1));
  }

  async #ofVolume(
    volume: Volume,
    users: readonly User[],
    isGenerated: boolean,
    sinceMs: number | undefined,
  ): Promise<HeldStorage> {
    const { name, anonymous, setAsideFrom, mountpoint } = volume;
    const content = isGenerated ? 'disposable' : await this.#volumeContent(volume, users);
    const held = heldOf({ kind: anonymous ? 'anonymous' : 'volume', name, content }, users);
    const isUnchanged =
      sinceMs !== undefined &&
      content === 'data' &&
      !users.some(({ container }) => isRunning(container)) &&
      !(await hasChangedSince(mountpoint, sinceMs + TIME_PRECISION_MS).catch(() => true));
    const service = anonymous ? held.service : '';
    return { ...held, service, isSetAside: setAsideFrom !== undefined, isUnchanged };
  }

  async #volumeContent(volume: Volume, users: readonly User[]): Promise<Content> {
    const { name, driver, options, mountpoint, damage, isGlobal } = volume;
    if (damage) return 'unknown';
    // A copy that cannot be searched is examined like any other volume.
    if (await hasOnlyMovedData(volume).catch(() => false)) return 'outdated';
    const storage = storageOf({
      type: 'volume',
      source: name,
      volume: { driver, driverOptions: options },
    });
    if (storage.kind === 'path')
      return isDataPath(storage.name) ? this.#pathContent(storage.name, users) : 'disposable';
    if (storage.kind === 'foreign') return isGlobal ? 'disposable' : 'unknown';
    if (storage.kind !== 'volume') return 'disposable';
    const isUnwritten = await this.#deps.unwritten.isUnwritten(volume, { trustsWatch: true });
    return isUnwritten ? emptyContent(users) : this.#directoryContent(mountpoint, users);
  }

  async #pathContent(path: string, users: readonly User[]): Promise<Content> {
    const isRemote = isRemoteFileSystem(fileSystemTypeOf(path) ?? '');
    return isRemote ? 'disposable' : this.#directoryContent(path, users);
  }

  async #directoryContent(path: string, users: readonly User[]): Promise<Content> {
    try {
      if (!this.#filled.has(path) && !(await hasFiles(path, { timeoutMs: PROBE_TIMEOUT_MS })))
        return emptyContent(users);
      this.#filled.add(path);
      return 'data';
    } catch (error) {
      this.#deps.log.debug('cannot check a directory', { path, error: messageOf(error) });
      return 'unknown';
    }
  }

  /**
   * Lists the directories outside the mounts of the containers in `readyMs`, with an `unknown` entry for an incomplete search.
   * `withFiles` selects the running and restarting tasks, and all standalone containers.
   */
  async #files(
    containers: readonly Container[],
    { withFiles, readyMs }: ContentsQuery,
    signal: AbortSignal,
  ): Promise<HeldStorage[]> {
    const searched = withFiles
      ? containers
          .filter(
            (one) => one.config.standalone !== undefined || isRunning(one) || awaitsNextRun(one),
          )
          .slice(0, MAX_SEARCHED_CONTAINERS)
      : containers.filter(({ config }) => readyMs?.has(config.id));
    const found: HeldStorage[] = [];
    for (const container of searched) {
      const add = (name: string, content: Content) =>
        found.push(heldOf({ kind: 'files', name, content }, [{ container }]));
      // A container that was removed meanwhile has no files.
      const written = await this.#deps
        .writtenFiles(container.config.id, signal, readyMs?.get(container.config.id))
        .catch((error: unknown) => {
          this.#deps.log.debug('cannot search a container', { error: messageOf(error) });
        });
      for (const { Path } of written?.Directories ?? []) add(Path, 'data');
      if (!withFiles && !written?.Complete) add('/', 'unknown');
    }
    return found;
  }
}

const holdsData = ({ content }: HeldStorage) => content === 'data' || content === 'unknown';

const serviceOf = ({ labels }: ContainerConfig) => labels[SERVICE_NAME_LABEL] ?? '';

const emptyContent = (users: readonly User[]): Content =>
  users.some(({ container }) => canHaveUnsavedData(container)) ? 'unknown' : 'empty';

function heldOf(
  found: Readonly<{ kind: string; name: string; content: Content }>,
  users: readonly Pick<User, 'container'>[],
  formerService = '',
): HeldStorage {
  const configs = users.map(({ container }) => container.config);
  const task = configs.find(({ standalone }) => standalone === undefined);
  return HeldStorage.fromPartial({
    ...found,
    isOpen: found.content === 'empty' && users.some(({ container }) => isRunning(container)),
    service: task ? serviceOf(task) : formerService,
    container: configs.find(({ standalone }) => standalone !== undefined)?.name ?? '',
  });
}
