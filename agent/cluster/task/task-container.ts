import { doubledMs } from '../../../shared/async/backoff.ts';
import { finishAll, finishOrCancelAll } from '../../../shared/async/finish-all.ts';
import { sleep } from '../../../shared/clock.ts';
import { withoutDigest } from '../../../shared/docker/reference.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type {
  KeptFile,
  LocalVolumeUse,
  PortConfig,
  Task,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { clusterMounts } from '../../../shared/model/volume/cluster-mounts.ts';
import { ReasonError } from '../../../shared/reasons/error.ts';
import type { HealthStore } from '../../containers/common/health-store.ts';
import type { HostNameFiles } from '../../containers/common/name-files.ts';
import {
  type AnonymousVolumes,
  removeWithVolumes,
} from '../../containers/common/remove-container.ts';
import type { VolumeClaims } from '../../containers/common/volume-claims.ts';
import type { RunRecord } from '../../containers/runtime/run-record.ts';
import type {
  Container,
  ContainerChange,
  ContainerConfig,
  ContainerPriority,
} from '../../containers/runtime/types.ts';
import type { SlotVolume } from '../../containers/volume/types.ts';
import type { ImagePeers } from '../../image/peers/types.ts';
import type { ImageGate } from '../../image/trust/types.ts';
import type { Image, Images, RegistryAuth } from '../../image/types.ts';
import type { DataPlane, TaskNetworking } from '../../network/model/types.ts';
import type { ClusterMount } from '../volumes/backend.ts';
import {
  type AttachableContainer,
  type AttachDeps,
  attachTask,
  boundPorts,
  detachTask,
  nodeLocalAttachment,
} from './attach.ts';
import {
  containerConfig,
  containerSpec,
  networkSettings,
  type VolumeMount,
  type VolumeRequest,
  volumeRequests,
  withImageVolumes,
} from './container-config.ts';
import { withContainerOptions } from './container-options.ts';
import { canInitializeData, type IsEmpty, newDataPaths } from './import-watch.ts';
import { keepableVolumes } from './kept-volumes.ts';
import { type Note, Preparation, RETRY_DELAYS, whileUnavailable } from './preparation.ts';
import { priorityOf } from './priority.ts';
import {
  findNetworkOwner,
  inNetworkOf,
  networkOwnerName,
  type SharedNetworkDeps,
} from './shared-network.ts';
import { TaskFiles, type TaskFilesDeps } from './task-files.ts';
import { FIRST_RUN } from './task-runs.ts';

export type TaskContainerDeps = TaskFilesDeps &
  Readonly<{
    images: Images;
    gate: ImageGate;
    dataPlane: DataPlane;
    hostNetworks: AttachDeps['hostNetworks'];
    volumes: VolumeSource;
    volumeClaims: VolumeClaims;
    /** Provides the volumes whose location the managers track. If omitted, they are treated like other volumes. */
    volumeCopies?: Readonly<{
      use(use: LocalVolumeUse, request: VolumeRequest): Promise<VolumeMount>;
      setAsideIfOutdated?(name: string): Promise<void>;
      restartProblem?(name: string, use?: LocalVolumeUse): Promise<string | undefined>;
    }>;
    /** Keeps written anonymous volumes for their slot. If omitted, they are deleted with their task. */
    slotVolumes?: Readonly<{
      keep(containerId: string, select: (container: Container) => SlotVolume[]): Promise<void>;
    }>;
    /** If omitted, tasks cannot mount cluster volumes. */
    clusterVolumes?: Readonly<{
      mountpoint(
        volumeId: string,
        containerId: string,
        note: Note,
        signal: AbortSignal,
      ): Promise<ClusterMount>;
      release(containerId: string): Promise<void>;
    }>;
    /** Gives the tasks of CSI drivers their sockets and privileges. */
    driverTasks?: Readonly<{
      prepare(task: Task, config: ContainerConfig): Promise<ContainerConfig>;
      release(taskId: string): Promise<void>;
    }>;
    isEmpty: IsEmpty;
    /** Identifies the current boot of the host. If omitted, all containers are from this boot. */
    bootId?: string;
    /** Resets the TCP connections in the network namespace at `path`, and reports whether none is left. Never rejects. */
    clearSockets?(path: string): Promise<boolean>;
    health: HealthStore;
    /** Returns the node's memory for containers, if it is known. */
    nodeBytes?(): number | undefined;
    hostNames(): Promise<HostNameFiles>;
    network: AttachDeps['network'];
    startedTasks: SharedNetworkDeps['startedTasks'];
    newContainerId(): string;
    registryAuth(encoded: string): RegistryAuth | undefined;
    /** Returns the other hosts that may have the task's image. If omitted, there are none. */
    neighboursOf?(taskId: string): ImagePeers;
  }>;

export interface VolumeSource extends AnonymousVolumes {
  /** Returns the named volume, creating it if necessary. An empty name creates an anonymous volume. */
  ensure(name: string, request: VolumeRequest): Promise<VolumeMount>;
}

/** Acquires and releases the resources of one task, which are its container, network attachments and volumes. */
export class TaskContainer {
  readonly #deps: TaskContainerDeps;
  readonly #task: () => Task;
  readonly #stop: AbortSignal;
  readonly #files: TaskFiles;
  readonly #adopted: Container['config'] | undefined;
  #id: string | undefined;
  #hostname: string | undefined;
  #priority: ContainerPriority | undefined;
  #ports: readonly PortConfig[] = [];
  /** The id of the container whose networks are attached or being attached. */
  #attachedId: string | undefined;
  /** Whether the attachment is complete. That of a container that was adopted after its exit has been removed. */
  #isAttached = false;
  /** The id of the container that holds cluster volumes. */
  #holderId: string | undefined;
  /** The boot in which the container's files in memory were written. */
  #bootId: string | undefined;
  /** The attachment for the next run. `networking` is undefined for a task without a namespace of its own. */
  #next: Readonly<{ networking: TaskNetworking | undefined }> | undefined;
  /** The settings of the next run. */
  #change: ContainerChange | undefined;

  /** `task` returns the latest version of the task, and `stop` cancels the preparation. */
  constructor(
    deps: TaskContainerDeps,
    task: () => Task,
    existing: Container | undefined,
    stop: AbortSignal,
  ) {
    this.#deps = deps;
    this.#task = task;
    this.#stop = stop;
    this.#adopted = existing?.config;
    this.#files = new TaskFiles(deps, task, stop);
    this.#bootId = existing?.config.bootId ?? deps.bootId;
    if (existing === undefined) return;
    const { config, state } = existing;
    this.#id = config.id;
    this.#hostname = config.hostname;
    this.#priority = config;
    this.#isAttached = state.pid > 0;
    this.#ports = boundPorts(config);
    this.#files.kept = task().status?.keptFiles?.files ?? [];
    if (state.status !== 'created' && config.network.mode === 'netns') this.#attachedId = config.id;
  }

  /** The container's id. It is set before the container is created, so that a partial container is removed too. */
  get id(): string | undefined {
    return this.#id;
  }

  /** The files of writable binds that lack the task's version because of a conflict. */
  get keptFiles(): readonly KeptFile[] {
    return this.#files.kept;
  }

  get inheritedReadyAtMs(): number | undefined {
    return this.#files.inheritedReadyAtMs;
  }

  get hostname(): string | undefined {
    return this.#hostname;
  }

  /** The host ports that are bound for the task. */
  get ports(): readonly PortConfig[] {
    return this.#ports;
  }

  get isFromEarlierBoot(): boolean {
    return this.#deps.bootId !== undefined && this.#bootId !== this.#deps.bootId;
  }

  /** Creates the container and everything that it needs. `onSlow` receives the steps that are delaying it. */
  async prepare(onSlow: (steps: string) => void): Promise<void> {
    const deps = this.#deps;
    const signal = this.#stop;
    const spec = containerSpec(this.#task());
    const id = deps.newContainerId();
    const steps = new Preparation(deps.clock, onSlow);
    const anonymous: string[] = [];
    const createVolumes = (requests: readonly VolumeRequest[]) =>
      steps.during('creating volumes', () =>
        finishAll(
          requests.map(async (request) => {
            deps.volumeClaims.add(id, [request.name]);
            const use = this.#task().localVolumes?.uses.find(({ name }) => name === request.name);
            if (use === undefined && request.name !== '')
              await deps.volumeCopies?.setAsideIfOutdated?.(request.name);
            const volume = await ((use && deps.volumeCopies?.use(use, request)) ??
              deps.volumes.ensure(request.name, request));
            deps.volumeClaims.add(id, [volume.name]);
            if (request.name === '') anonymous.push(volume.name);
            return volume;
          }),
        ),
      );
    try {
      const [image, networking, volumes] = await finishOrCancelAll(signal, (within) => [
        // Do not retry the pull. The operator must see an unreachable registry, and the restart policy decides whether
        // a replacement task tries again.
        steps.during(`pulling image ${withoutDigest(spec.image)}`, async () => {
          const pulled = await this.pull(spec, within);
          deps.runtime.prefetch(pulled);
          return pulled;
        }),
        steps.during('attaching networks', (note) =>
          this.#retry(() => this.#attach({ id }, within), note, within),
        ),
        createVolumes(volumeRequests(this.#task(), deps.host)),
      ]);
      const task = withImageVolumes(this.#task(), deps.host, image);
      volumes.push(...(await createVolumes(volumeRequests(task, deps.host).slice(volumes.length))));
      const files = await this.#files.fetch(steps);
      const clusterVolumes = await this.#clusterVolumes(id, steps);
      const plain = containerConfig({
        ...(await this.#networkInputs(id, networking)),
        task,
        nowMs: deps.clock.now(),
        image,
        volumes,
        clusterVolumes,
        files,
        nodeBytes: deps.nodeBytes?.(),
      });
      const own = await this.#joinNetwork(withContainerOptions(plain, task), steps);
      const packed = (await deps.driverTasks?.prepare(task, own)) ?? own;
      const { config: unpacked, contents } = await this.#files.unpack(packed, files, steps);
      const paths = canInitializeData(task) ? await newDataPaths(task, unpacked, deps.isEmpty) : [];
      const config = {
        ...unpacked,
        ...(paths.length > 0 && { newDataPaths: paths }),
        ...(deps.bootId !== undefined && { bootId: deps.bootId }),
        ...(task.restartsInPlace && { runs: FIRST_RUN }),
      };
      signal.throwIfAborted();
      this.#id = id;
      this.#hostname = config.hostname;
      this.#priority = config;
      await steps.during('creating the container', (note) =>
        this.#retry(() => deps.runtime.create(config, image, contents, signal), note),
      );
      await this.#files.inherit(config, steps);
    } catch (error) {
      // No container refers to these volumes, so the removal of the task would not find them.
      if (anonymous.length > 0) await this.#removeUnused(anonymous);
      throw error;
    } finally {
      deps.volumeClaims.release(id);
      void deps.shipped?.release(id);
      steps.end();
    }
  }

  /** Returns an image that the node's policy admits, and downloads it if necessary. */
  async pull(
    { image: name, registryAuth }: Readonly<{ image: string; registryAuth: string }>,
    signal: AbortSignal,
  ): Promise<Image> {
    const deps = this.#deps;
    const auth = deps.registryAuth(registryAuth);
    const neighbours = deps.neighboursOf?.(this.#task().id);
    const image = await deps.images.ensure(name, auth, signal, neighbours);
    await deps.gate.admit({ image, name, auth, neighbours }, signal);
    return image;
  }

  /** Starts the process. A restart stores `runs` before that. */
  async start(id: string, runs: RunRecord): Promise<{ pid: number; startedAtMs: number }> {
    await this.waitForVolumes(id);
    const { runtime } = this.#deps;
    const change = this.#change;
    if (change === undefined) return runtime.start(id, this.#stop);
    await this.#checkVolumes();
    return this.#retry(() => runtime.start(id, this.#stop, { ...change, runs }));
  }

  /**
   * Releases what the last run has used, and resets its connections. A leftover socket or interface can keep a process from
   * starting, so the network namespace is kept only if it is as good as a new one. That saves about 0.1 s.
   */
  async releaseRun(): Promise<void> {
    const { clearSockets, dataPlane } = this.#deps;
    const config = await this.#config();
    const { network, networkOwnerId } = config;
    const hasNamespace = network.mode === 'netns' && networkOwnerId === undefined;
    const isClear = hasNamespace && this.#isAttached && (await clearSockets?.(network.path));
    const isBroken = await Promise.race([dataPlane.untilBroken(this.#task().id), undefined]);
    const isKept = isClear && isBroken === undefined && !canChangeNetwork(config);
    this.#next = undefined;
    await Promise.all([this.#releaseStorage(), isKept || this.#detachNetworks()]);
  }

  /**
   * Attaches the networks for the next run during the restart delay, so that connections are refused instead of timing out.
   * Never rejects, because `prepareRestart` tries again.
   */
  async attachEarly(): Promise<void> {
    await this.#attachAgain().catch(() => undefined);
  }

  /** Provides everything that the next run of the existing container needs. `onSlow` is as for `prepare`. */
  async prepareRestart(onSlow: (steps: string) => void): Promise<void> {
    const deps = this.#deps;
    const steps = new Preparation(deps.clock, onSlow);
    try {
      const config = await this.#config();
      const networking = await steps.during('attaching networks', (note) =>
        this.#retry(() => this.#attachAgain(), note),
      );
      if (this.isFromEarlierBoot) await this.#files.restore(config, steps);
      else await this.#files.refreshSecrets(config, steps);
      this.#bootId = deps.bootId;
      await this.#clusterVolumes(config.id, steps);
      await deps.driverTasks?.prepare(this.#task(), config);
      const own = networkSettings(await this.#networkInputs(config.id, networking));
      const { network, networkOwnerId, hostname, hosts, resolvConf } = await this.#joinNetwork(
        { ...config, ...own },
        steps,
      );
      // As for a new task, the data that an earlier run has written is not new.
      const paths = config.newDataPaths ?? [];
      const isEmpty = await Promise.all(paths.map(deps.isEmpty));
      this.#hostname = hostname;
      this.#change = {
        ...own,
        ...{ network, hostname, hosts, resolvConf },
        ...(networkOwnerId !== undefined && { networkOwnerId }),
        ...(deps.bootId !== undefined && { bootId: deps.bootId }),
        newDataPaths: paths.filter((_, index) => isEmpty[index]),
      };
    } finally {
      steps.end();
    }
  }

  /** Applies a changed OOM score or CPU weight to the running container. Never rejects. */
  async updatePriority(): Promise<void> {
    const { runtime, nodeBytes, log } = this.#deps;
    const [id, before] = [this.#id, this.#priority];
    const wanted = priorityOf(this.#task(), nodeBytes?.() ?? 0);
    if (id === undefined || before === undefined) return;
    if (wanted.oomScoreAdj === before.oomScoreAdj && wanted.cpuWeight === before.cpuWeight) return;
    this.#priority = wanted;
    try {
      await runtime.configure(id, wanted);
    } catch (error) {
      this.#priority = before;
      log.warn('failed to change the OOM score or the CPU weight of a task', {
        task: this.#task().id,
        error: messageOf(error),
      });
    }
  }

  /** Gives the anonymous volumes that hold data the names of the task's slot. Never rejects. */
  async keepVolumes(): Promise<void> {
    if (this.#id === undefined) return;
    await this.#deps.slotVolumes?.keep(this.#id, ({ config }) =>
      keepableVolumes(this.#task(), config),
    );
  }

  /** Attaches the networks of an adopted container that was never started, and waits for its cluster volumes. */
  async reattach(): Promise<void> {
    const config = this.#adopted;
    if (config === undefined) return;
    await this.#retry(() => this.#attach(config, this.#stop));
    const steps = new Preparation(this.#deps.clock, () => undefined);
    await this.#files.inherit(config, steps).finally(() => steps.end());
    await this.waitForVolumes(config.id);
  }

  /** Waits until the cluster volumes are mounted. A mount can be lost between the creation of a container and its start. */
  async waitForVolumes(containerId: string): Promise<void> {
    if (clusterMounts(this.#task().spec).length === 0) return;
    const steps = new Preparation(this.#deps.clock, () => undefined);
    await this.#clusterVolumes(containerId, steps).finally(() => steps.end());
  }

  /** Releases the cluster volumes, and detaches the networks if any are attached. Never rejects. */
  async detach(): Promise<void> {
    void this.#releaseStorage();
    await this.#detachNetworks();
  }

  async #detachNetworks(): Promise<void> {
    if (this.#attachedId === undefined) return;
    this.#isAttached = false;
    try {
      await detachTask(this.#deps, this.#task().id, this.#attachedId);
    } catch (error) {
      // A failed detach does not fail the task. Network reconciliation removes any leftovers.
      this.#deps.log.warn('failed to detach the networks of a task', {
        task: this.#task().id,
        error: messageOf(error),
      });
    }
  }

  /** Removes the container and the volumes that are still anonymous, retrying until that succeeds. */
  async remove(): Promise<void> {
    void this.#releaseStorage();
    const id = this.#id;
    if (id === undefined) return;
    for (let failures = 1; ; failures += 1) {
      try {
        await removeWithVolumes(this.#deps, id);
        // Detach explicitly. After a daemon restart, `HostNetworks` may have adopted the container's attachments
        // although the container exited before this runner adopted it.
        await this.#deps.hostNetworks.detach(id);
        this.#deps.health.forget(id);
        await this.#deps.shipped?.release(id);
        return;
      } catch (error) {
        this.#deps.log.warn('failed to remove the container of a task, retrying', {
          container: id,
          error: messageOf(error),
        });
        await sleep(this.#deps.clock, doubledMs(failures, RETRY_DELAYS));
      }
    }
  }

  /** Never rejects. A volume stays mounted after this call for as long as the container is running. */
  async #releaseStorage(): Promise<void> {
    const { clusterVolumes, driverTasks, log } = this.#deps;
    const task = this.#task().id;
    try {
      await Promise.all([
        this.#holderId !== undefined && clusterVolumes?.release(this.#holderId),
        driverTasks?.release(task),
      ]);
    } catch (error) {
      log.warn('failed to release the storage of a task', { task, error: messageOf(error) });
    }
  }

  /** Never rejects. */
  async #removeUnused(names: readonly string[]): Promise<void> {
    await this.#deps.volumes.removeAnonymous(names).catch((error: unknown) => {
      this.#deps.log.warn('failed to remove the anonymous volumes of a task', {
        task: this.#task().id,
        error: messageOf(error),
      });
    });
  }

  async #config(): Promise<ContainerConfig> {
    const container = await this.#deps.runtime.get(this.#id ?? '');
    if (container !== undefined) return container.config;
    throw cannotRestart('it was removed');
  }

  /** Throws if a local volume of the container no longer has the data of the task's slot. */
  async #checkVolumes(): Promise<void> {
    for (const mount of (await this.#config()).mounts) {
      if (mount.type !== 'volume' || mount.driver !== 'local' || mount.clusterVolume) continue;
      const use = this.#task().localVolumes?.uses.find(({ name }) => name === mount.name);
      const problem = await this.#deps.volumeCopies?.restartProblem?.(mount.name, use);
      if (problem !== undefined) throw cannotRestart(problem);
    }
  }

  async #networkInputs(containerId: string, wiring: TaskNetworking | undefined) {
    const { host, network, hostNames } = this.#deps;
    const networkName = (id: string) => network(id)?.spec?.name ?? id;
    return { task: this.#task(), containerId, host, wiring, networkName, names: await hostNames() };
  }

  async #attachAgain(): Promise<TaskNetworking | undefined> {
    const config = await this.#config();
    this.#next ??= {
      networking: await this.#attach(config, this.#stop).catch((error: unknown) => {
        // Another container can have taken the address on a node-local network.
        if (this.#stop.aborted || !nodeLocalAttachment(config)) throw error;
        return this.#attach({ id: config.id, network: { mode: 'none' } }, this.#stop);
      }),
    };
    return this.#next.networking;
  }

  async #attach(
    container: AttachableContainer,
    signal: AbortSignal,
  ): Promise<TaskNetworking | undefined> {
    const networks = this.#task().spec?.networks ?? [];
    if (networks.some(({ target }) => target === 'host' || target === 'none')) return undefined;
    this.#attachedId = container.id;
    const networking = await attachTask(this.#deps, this.#task(), container, signal);
    this.#isAttached = true;
    this.#ports = networking.hostPorts;
    return networking;
  }

  /** Waits for the task whose network namespace this task joins, if any. */
  async #joinNetwork(config: ContainerConfig, steps: Preparation): Promise<ContainerConfig> {
    const service = networkOwnerName(this.#task());
    if (service === undefined) return config;
    const owner = await steps.during(`joining the network of ${service}`, (note) =>
      this.#retry(() => findNetworkOwner(this.#deps, service, this.#task().slot), note),
    );
    return inNetworkOf(config, owner);
  }

  async #clusterVolumes(containerId: string, steps: Preparation): Promise<ClusterMount[]> {
    const { clusterVolumes } = this.#deps;
    const task = this.#task();
    const mounted: ClusterMount[] = [];
    for (const { source, target } of clusterMounts(task.spec)) {
      const id = task.volumes?.attachments.find(
        (attachment) => attachment.target === target,
      )?.volumeId;
      if (id === undefined || clusterVolumes === undefined) {
        throw new ShoalError(
          'failed-precondition',
          `no cluster volume was assigned for mount target ${target}`,
        );
      }
      this.#holderId = containerId;
      mounted.push(
        await steps.during(`mounting volume ${source}`, (note) =>
          clusterVolumes.mountpoint(id, containerId, note, this.#stop),
        ),
      );
    }
    return mounted;
  }

  #retry<T>(attempt: () => Promise<T>, note?: Note, signal = this.#stop): Promise<T> {
    return whileUnavailable(this.#deps.clock, attempt, note, signal);
  }
}

/** Reports whether a container is allowed to change the interfaces, routes or firewall rules of its network namespace. */
function canChangeNetwork({ security, capabilityAdd }: ContainerConfig): boolean {
  const isAdmin = (name: string) => /^(CAP_)?(ALL|NET_ADMIN|SYS_ADMIN)$/i.test(name);
  return security?.privileged === true || capabilityAdd.some(isAdmin);
}

function cannotRestart(why: string): ShoalError {
  return new ReasonError('failed-precondition', { code: 'cannot-restart', why });
}
