import type { Clock } from '../../../shared/clock.ts';
import { isShoalError, ShoalError } from '../../../shared/errors.ts';
import { requireResponding } from '../../../shared/io/user-paths.ts';
import type { Log } from '../../../shared/log.ts';
import { SIGKILL, SIGTERM, signalNumber } from '../../../shared/model/container/signal.ts';
import type { ContainerdClient } from '../../host/containerd/io/containerd.ts';
import {
  layerDirectories,
  syncLayer,
  syncLayerDirectory,
} from '../../host/containerd/io/snapshot-files.ts';
import { FileTool } from '../../host/file-tool/io/file-tool.ts';
import { replaceOomScore, signalMember } from '../../host/process/io/processes.ts';
import type { Image } from '../../image/types.ts';
import { cgroupLocation } from './cgroups/cgroup-location.ts';
import { enforceableLimits } from './cgroups/enforceable-limits.ts';
import { CgroupFiles, cgroupMounts } from './cgroups/io/cgroup-files.ts';
import { liftedLimits } from './cgroups/limit-change.ts';
import { limitedDevices, ociLimits } from './cgroups/limits.ts';
import { ContainerStore } from './containerd/io/container-store.ts';
import { chooseOciRuntime } from './containerd/io/oci-runtime.ts';
import { Entry } from './entry.ts';
import { Execs } from './exec/execs.ts';
import { Fifos } from './exec/io/fifos.ts';
import { ContainerDirectories } from './io/container-directories.ts';
import { coreCount, hostFacts } from './io/host.ts';
import {
  hangableFileSystems,
  hostSources,
  StoppedRoots,
  withRunningRoot,
} from './mounts/io/container-root.ts';
import { linkLayerRecords } from './mounts/io/docker-data-root.ts';
import { ImageMounts } from './mounts/io/image-mounts.ts';
import { labelledMounts } from './mounts/io/root-marker.ts';
import { SharedMemory } from './mounts/io/shared-memory.ts';
import { Subpaths } from './mounts/io/subpaths.ts';
import { VolumeContents } from './mounts/io/volume-contents.ts';
import { mounts } from './mounts/mounts.ts';
import type { ContainerDefaults, OciRuntimeName } from './options.ts';
import { INITIAL_STATUS, survivesReboot, withBootId } from './record.ts';
import { ApparmorHost, labelForContainers, selinuxHost } from './security/io/confinement.ts';
import { lookUpDevices } from './spec/io/devices.ts';
import { ImageUserFiles } from './spec/io/user-files.ts';
import { isSpecifiedAtStart } from './spec/namespaces.ts';
import type { HostFacts } from './spec/spec.ts';
import { SpecBuilder } from './spec/spec-builder.ts';
import { resolveUser } from './spec/user.ts';
import { StartSlots } from './start-slots.ts';
import { Starter } from './starter.ts';
import { LogHelper } from './streams/io/log-helper.ts';
import { LogSupervisor } from './streams/log-supervisor.ts';
import { ContainerStreams } from './streams/streams.ts';
import { ContainerTable, noSuchContainer } from './table.ts';
import type {
  AttachedStreams,
  Container,
  ContainerChange,
  ContainerConfig,
  ContainerExit,
  ContainerMount,
  ContainerResources,
  ContainerStats,
  ExecConfig,
  ExecProcess,
  LogFollower,
  LogLine,
  LogQuery,
  Runtime,
  RuntimeEvent,
  StreamChoice,
  VolumeMounter,
} from './types.ts';

export type RuntimeOptions = Readonly<{
  client: ContainerdClient;
  /** On-disk directory for per-container files, including logs. */
  stateDir: string;
  /** Directory on a tmpfs for secrets and FIFOs. */
  runDir: string;
  /**
   * Returns the parent cgroup for new containers, relative to each hierarchy. It is created on demand and never
   * removed.
   */
  cgroupParent: () => string;
  /** State directory of the OCI runtime. It must be on a tmpfs and not shared with another containerd. */
  runcRoot: string;
  /**
   * State directory of the containerd that Shoal manages, used to clean up tasks that are orphaned when containerd dies
   * during a start. Undefined for an external containerd.
   */
  containerdState?: string | undefined;
  /** Absolute path of the log helper, `shoal-logger`. */
  loggerPath: string;
  /** Absolute path of `shoal-files`, which accesses files in containers. */
  fileToolPath: string;
  /** The OCI runtime for new containers. The default is crun, and runc replaces a crun that is missing or too old. */
  ociRuntime?: OciRuntimeName;
  /** Path of tini, for containers with `init`. Defaults to the first installed copy. */
  initPath?: string;
  /** Absolute path of `shoal-secret-env`. Without it, containers cannot use `secretEnv`. */
  secretEnvPath?: string;
  /**
   * Blocks 32-bit binaries, which Docker's seccomp profile allows. This saves 12 ms of CPU per start. Defaults to
   * false.
   */
  nativeSystemCallsOnly?: boolean;
  snapshotter?: string;
  /**
   * Additional host directories, such as the volume root, whose contents containers mount. They get the shared SELinux
   * label.
   */
  sharedDirectories?: readonly string[];
  /** The `DockerRootDir` that the API reports. Monitoring tools look for container records there. */
  dockerRoot?: string;
  /** Returns the host path to mount for a bind mount. Defaults to the mount's source. */
  bindSource?: (bind: Extract<ContainerMount, { type: 'bind' }>) => string;
  /** Mounts volumes on demand. If undefined, volumes are treated as plain directories. */
  volumes?: VolumeMounter;
  logFollower?: LogFollower;
  /** Called before a container's files are deleted. It can move the log directory away, and must not reject. */
  keepLog?: (container: Container, logDirectory: string) => Promise<void>;
  /**
   * Maximum number of concurrent container starts. Defaults to two per core. In measurements, a higher limit only made
   * each start slower.
   */
  startConcurrency?: number;
  /**
   * Returns a container's shim group, or undefined for a dedicated shim. Containers in a group share one shim process.
   * This saves 2 MB and 8 ms of CPU per container, but killing the shim kills them all.
   */
  shimGroup?: (config: ContainerConfig) => string | undefined;
  defaults?: ContainerDefaults;
  /** Provides the default AppArmor profile. Defaults to an instance that only this runtime uses. */
  apparmor?: ApparmorHost;
  clock: Clock;
  log: Log;
}>;

const STARTS_PER_CORE = 2;
const FORCE_KILL_MS = 10_000;
/** Maximum time for a shim to notice that a process has exited. */
const EXIT_NOTICE_MS = 2_000;

/** Implements `Runtime` on containerd. `table.ts` tracks the state of the containers. */
export class ContainerdRuntime implements Runtime {
  /** Name of the OCI runtime binary. */
  readonly ociRuntime: string;
  readonly #options: RuntimeOptions;
  readonly #host: Omit<HostFacts, 'apparmorProfile' | 'cgroupParent' | 'processOf'>;
  readonly #specBuilder: SpecBuilder;
  readonly #users: ImageUserFiles;
  readonly #sharedMemory: SharedMemory;
  readonly #imageMounts: ImageMounts;
  readonly #store: ContainerStore;
  readonly #directories: ContainerDirectories;
  readonly #cgroups: CgroupFiles;
  readonly #volumeContents: VolumeContents;
  readonly #subpaths: Subpaths;
  readonly #stoppedRoots: StoppedRoots;
  readonly #starts: StartSlots;
  readonly #table: ContainerTable;
  readonly #streams: ContainerStreams;
  readonly #logSupervisor: LogSupervisor;
  readonly #execs: Execs;
  readonly #starter: Starter;

  constructor(options: RuntimeOptions) {
    const { client, stateDir, runDir, snapshotter = 'overlayfs' } = options;
    const hierarchies = cgroupMounts();
    this.#options = options;
    const selinux = selinuxHost(options.log);
    this.#host = hostFacts(hierarchies, { ...options, selinux });
    this.#cgroups = new CgroupFiles(hierarchies);
    this.#directories = new ContainerDirectories(stateDir, runDir);
    if (options.dockerRoot) linkLayerRecords(options.dockerRoot, this.#directories.directory(''));
    if (selinux !== undefined)
      labelForContainers(
        selinux,
        [...this.#directories.roots, ...(options.sharedDirectories ?? [])],
        options.log,
      );
    const fifos = new Fifos(`${runDir}/fifos`);
    const logHelper = new LogHelper(options.loggerPath);
    const ociRuntime = chooseOciRuntime(options.ociRuntime, `${stateDir}/bin`, options.loggerPath);
    this.ociRuntime = ociRuntime.slice(ociRuntime.lastIndexOf('/') + 1);
    const fileTool = new FileTool(options.fileToolPath);
    this.#store = new ContainerStore(client, {
      snapshotter,
      runcRoot: options.runcRoot,
      ociRuntime,
      containerdState: options.containerdState,
      fileTool,
    });
    this.#users = new ImageUserFiles(client, snapshotter);
    this.#sharedMemory = new SharedMemory(`${runDir}/shm`);
    this.#imageMounts = new ImageMounts(client, snapshotter, `${runDir}/images`);
    this.#specBuilder = new SpecBuilder({
      host: this.#host,
      apparmor: options.apparmor ?? new ApparmorHost(options.log),
      folders: this.#directories,
      users: this.#users,
      fileTool,
      sharedMemory: this.#sharedMemory,
      defaults: options.defaults ?? {},
      shimGroup: options.shimGroup,
    });
    this.#volumeContents = new VolumeContents(`${runDir}/image-view`, options.fileToolPath);
    this.#subpaths = new Subpaths(`${runDir}/subpaths`, fileTool);
    this.#stoppedRoots = new StoppedRoots(`${runDir}/roots`, fileTool);
    const width = options.startConcurrency ?? STARTS_PER_CORE * coreCount();
    this.#starts = new StartSlots(width);
    this.#table = new ContainerTable({
      client,
      store: this.#store,
      folders: this.#directories,
      cgroups: this.#cgroups,
      cgroupOf: (id) => this.#newCgroup({ id }),
      width,
      clock: options.clock,
      log: options.log,
    });
    this.#logSupervisor = new LogSupervisor({
      folders: this.#directories,
      logHelper,
      clock: options.clock,
      log: options.log,
    });
    this.#streams = new ContainerStreams({
      table: this.#table,
      store: this.#store,
      folders: this.#directories,
      fifos,
      logHelper,
      logSupervisor: this.#logSupervisor,
      ociRuntime,
      log: options.log,
    });
    this.#starter = new Starter({
      table: this.#table,
      store: this.#store,
      folders: this.#directories,
      streams: this.#streams,
      logSupervisor: this.#logSupervisor,
      specifier: this.#specBuilder,
      sharedMemory: this.#sharedMemory,
      imageMounts: this.#imageMounts,
      subpaths: this.#subpaths,
      withBoundSources: (config) => this.#withBoundSources(config),
      selinux,
      shmBytes: options.defaults?.shmBytes,
      clock: options.clock,
      log: options.log,
    });
    this.#execs = new Execs({
      client,
      store: this.#store,
      fifos,
      fileTool,
      capabilities: this.#host.capabilities,
      log: options.log,
    });
  }

  /**
   * Call this before starting containerd. It preserves the exit codes of containers that exit before `open` completes.
   */
  beginWithoutContainerd(): void {
    this.#table.beginWithoutContainerd();
  }

  /** Loads all existing containers. Call this once, before any container operation. */
  async open(signal: AbortSignal): Promise<void> {
    await this.#table.open(signal);
    for (const { config } of this.#table.all()) this.#followLog(config);
    const running = this.#table.all().filter(({ alive }) => alive);
    await Promise.all(running.map(({ config }) => this.#logSupervisor.supervise(config.id)));
  }

  /** Stops tracking containers. They keep running. */
  async close(): Promise<void> {
    this.#logSupervisor.close();
    await this.#table.close();
    this.#cgroups.close();
  }

  /**
   * Stops all containers with their stop signals when the host shuts down. Call this after `close`, so that the exits
   * are not handled before the next start, where they count as interrupted by the shutdown rather than as completed.
   */
  async stopAll(): Promise<void> {
    const running = this.#table.all().filter(({ alive }) => alive);
    await Promise.all(
      running.map(async (entry) => {
        const { id, stopSignal, stopGraceMs } = entry.config;
        // systemd can kill shoald and the container before the grace period ends.
        await this.#table.saveShutdownExit(entry);
        await this.#store.kill(id, signalNumber(stopSignal) ?? SIGTERM);
        if (!(await this.#store.waitForExit(id, stopGraceMs))) return this.#store.kill(id, SIGKILL);
        await this.#table.saveShutdownExit(entry, (await this.#store.task(id))?.exitStatus);
      }),
    );
  }

  prefetch({ chainId }: Image): void {
    // A failure is not cached, so `create` repeats the read and reports the error.
    void this.#users.get(chainId);
  }

  async userOf({ user, chainId }: ContainerConfig): ReturnType<Runtime['userOf']> {
    return resolveUser(user, [], await this.#users.get(chainId));
  }

  async create(
    requested: ContainerConfig,
    _image: Image | undefined,
    files: readonly Uint8Array[],
    signal: AbortSignal,
  ): Promise<void> {
    signal.throwIfAborted();
    const config = withBootId(requested, this.#directories.bootId);
    const { id } = config;
    if (this.#table.get(id) !== undefined) {
      throw new ShoalError('already-exists', `container ${id} already exists`);
    }
    for (const warning of enforceableLimits(config.resources, this.#host.abilities).warnings) {
      this.#options.log.warn(warning, { id });
    }
    const cgroup = this.#newCgroup(config);
    const entry = new Entry(config, INITIAL_STATUS, cgroup);
    this.#table.add(entry);
    await entry.serial.run(async () => {
      let release: (() => Promise<void>) | undefined;
      try {
        release = await this.#options.volumes?.acquire(config);
        const processOf = (other: string) => this.#table.need(other).state.pid;
        const bound = this.#withBoundSources(config);
        this.#directories.create(config, files);
        const spec = await this.#specBuilder.build(entry, bound, processOf, signal);
        entry.mounts = await this.#store.create(config, spec, this.#streams.runtimeFor(config));
        entry.apparmorProfile = spec.process.apparmorProfile;
        await this.#volumeContents.populate(entry.mounts, config.mounts, signal);
        if (survivesReboot(config)) {
          await Promise.all([
            this.#directories.sync(config),
            syncLayer(layerDirectories(entry.mounts)[0]),
          ]);
        }
        entry.isSpecified = !isSpecifiedAtStart(config);
        signal.throwIfAborted();
        entry.isClean = true;
        this.#followLog(config);
      } catch (error) {
        // Roll back the container's creation. If that fails because containerd is down, the leftovers are found when
        // the containers are next listed from containerd.
        await this.#discard(entry).catch(() => undefined);
        this.#table.drop(entry);
        throw error;
      } finally {
        await release?.();
      }
    });
  }

  async restoreSecrets(id: string, files: readonly Uint8Array[]): Promise<void> {
    const entry = this.#table.need(id);
    await entry.serial.run(async () => {
      if (!this.#table.holds(entry)) throw noSuchContainer(id);
      this.#directories.writeFiles(entry.config, files, 'secret');
    });
  }

  async start(
    id: string,
    signal: AbortSignal,
    change?: ContainerChange,
  ): Promise<{ pid: number; startedAtMs: number }> {
    const entry = this.#table.need(id);
    const release = await this.#options.volumes?.acquire(entry.config);
    try {
      // The OCI runtime would wait for a hung file system without a deadline, and would block the container's removal.
      const sources = entry.alive ? [] : hostSources(entry.config);
      await Promise.all(sources.map((source) => requireResponding(source, { signal })));
      return await entry.serial.run(() =>
        this.#starts.run(
          hangableFileSystems(entry.config),
          async () => {
            if (change !== undefined) await this.#syncIfNeeded(entry, change);
            // Apply the configuration change in memory only. Starting the container regenerates the OCI spec and stores
            // it together with the configuration.
            if (change !== undefined && !entry.alive) this.#change(entry, change);
            return this.#starter.start(entry, signal);
          },
          signal,
        ),
      );
    } finally {
      await release?.();
    }
  }

  async kill(id: string, signal: number): Promise<void> {
    const entry = this.#table.need(id);
    if (entry.state.status === 'created') {
      throw new ShoalError('failed-precondition', `container ${id} is not running`);
    }
    if (!entry.alive) return;
    const isLast = signal === SIGKILL || signal === signalNumber(entry.config.stopSignal || 'TERM');
    entry.wasStopped ||= isLast;
    await this.#signal(entry, signal);
    // A paused container receives signals only after it resumes. As in Docker, SIGKILL and the stop signal unpause it.
    if (isLast && entry.state.status === 'paused') await this.#unlessExited(id, this.unpause(id));
  }

  async remove(id: string, { force }: { force: boolean }): Promise<void> {
    for (;;) {
      const entry = this.#table.get(id);
      if (entry === undefined) return;
      if (entry.alive) {
        if (!force) {
          throw new ShoalError(
            'failed-precondition',
            `cannot remove container "${entry.config.name}": container is running: stop the container before removing or force remove`,
          );
        }
        await this.#forceKill(entry);
      }
      // Retry if the container was started while this removal was queued.
      if (await entry.serial.run(() => this.#removeStopped(entry))) return;
    }
  }

  async list(): Promise<readonly Container[]> {
    return this.#table.all().map((entry) => entry.toContainer());
  }

  async get(id: string): Promise<Container | undefined> {
    return this.#table.get(id)?.toContainer();
  }

  async wait(id: string, signal: AbortSignal): Promise<ContainerExit> {
    const entry = this.#table.need(id);
    return entry.state.status === 'exited' ? entry.end() : entry.nextExit(signal);
  }

  events(signal: AbortSignal): AsyncIterable<RuntimeEvent> {
    return this.#table.listen(signal);
  }

  async exec(id: string, exec: ExecConfig, signal: AbortSignal): Promise<ExecProcess> {
    return this.#execs.start(this.#table.running(id), exec, signal);
  }

  attach(id: string, streams: StreamChoice, signal: AbortSignal): Promise<AttachedStreams> {
    return this.#streams.attach(id, streams, signal);
  }

  resize(id: string, width: number, height: number): Promise<void> {
    return this.#streams.resize(id, width, height);
  }

  async pause(id: string): Promise<void> {
    const entry = this.#table.need(id);
    await entry.serial.run(async () => {
      if (entry.state.status === 'paused') {
        throw new ShoalError('failed-precondition', `Container ${id} is already paused`);
      }
      this.#table.running(id);
      try {
        await this.#store.pauseTask(id);
      } catch (error) {
        // The process may have exited before its exit event arrived. Report that the container is not running.
        if (isShoalError(error, 'unavailable')) throw error;
        await this.#store.waitForExit(id, EXIT_NOTICE_MS);
        await this.#table.refresh(entry);
        this.#table.running(id);
        throw error;
      }
      entry.paused(true);
    });
  }

  async unpause(id: string): Promise<void> {
    const entry = this.#table.need(id);
    await entry.serial.run(async () => {
      // A container whose shim did not respond at startup counts as running, but may be paused.
      if (entry.alive && entry.state.pid === 0 && !(await this.#table.refresh(entry)))
        throw new ShoalError('unavailable', `the shim of container ${id} does not respond`);
      if (entry.state.status !== 'paused') {
        throw new ShoalError('failed-precondition', `Container ${id} is not paused`);
      }
      await this.#store.resumeTask(id);
      entry.paused(false);
    });
  }

  async update(id: string, resources: ContainerResources): Promise<void> {
    const entry = this.#table.need(id);
    const { cgroupVersion } = this.#host;
    await entry.serial.run(async () => {
      const paths = [entry.config.resources, resources].flatMap(limitedDevices);
      const host = { ...this.#host, devices: await lookUpDevices(this.#host.devices, paths) };
      const before = ociLimits(entry.config.resources, host);
      const after = ociLimits(resources, host);
      if (entry.alive) {
        this.#cgroups.write(entry.cgroup, liftedLimits(before, after, cgroupVersion));
        await this.#store.updateTask(id, { devices: [], ...after });
      }
      await this.#configure(entry, { resources });
    });
  }

  async configure(id: string, change: ContainerChange): Promise<void> {
    const entry = this.#table.need(id);
    await entry.serial.run(async () => {
      const before = entry.config;
      await this.#configure(entry, change);
      if (!entry.alive) return;
      const { cpuWeight, oomScoreAdj } = entry.config;
      if (cpuWeight !== before.cpuWeight) this.#table.applyCpuWeight(entry);
      if (oomScoreAdj === before.oomScoreAdj) return;
      for (const pid of await this.#cgroups.processes(entry.cgroup))
        replaceOomScore(pid, before.oomScoreAdj, oomScoreAdj);
    });
  }

  /** Emits an `oom` event for each running container with a kill that containerd has not reported. */
  findOomKills(): void {
    this.#table.findOomKills();
  }

  async withRoot<T>(id: string, use: (root: string) => Promise<T>): Promise<T> {
    const entry = this.#table.need(id);
    if (entry.alive) return withRunningRoot(entry.state.pid, use);
    return entry.serial.run(async () => {
      if (entry.alive) return withRunningRoot(entry.state.pid, use);
      // Rebuild the OCI spec at the next start, because the caller may change /etc/passwd or /etc/group.
      entry.isSpecified = false;
      const release = await this.#options.volumes?.acquire(entry.config);
      try {
        return await this.#withStoppedRoot(entry, use);
      } finally {
        await release?.();
      }
    });
  }

  logs(id: string, query: LogQuery, signal: AbortSignal): AsyncIterable<readonly LogLine[]> {
    return this.#streams.logs(id, query, signal);
  }

  /** Like `logs`, but yields blocks in the format of the log files, and does not filter them by stream or time. */
  logBlocks(id: string, query: LogQuery, signal: AbortSignal): AsyncIterable<Uint8Array> {
    return this.#streams.logBlocks(id, query, signal);
  }

  async stats(id: string): Promise<ContainerStats | undefined> {
    const entry = this.#table.need(id);
    if (!entry.alive) return undefined;
    return this.#cgroups.stats(entry.cgroup, entry.state.pid, this.#options.clock.now());
  }

  /** Returns a container's cgroup path relative to each hierarchy, or undefined if the container does not exist. */
  cgroupOf(id: string): string | undefined {
    return this.#table.get(id)?.cgroup;
  }

  directoryOf(id: string): string {
    return this.#directories.directory(id);
  }

  logDirectoryOf(id: string): string {
    return this.#directories.logs(id);
  }

  async writtenBytes(id: string): Promise<number> {
    this.#table.need(id);
    return this.#store.writtenBytes(id);
  }

  async processes(id: string): Promise<readonly number[]> {
    return this.#cgroups.processes(this.#table.running(id).cgroup);
  }

  async #configure(entry: Entry, change: ContainerChange): Promise<void> {
    if (!this.#table.holds(entry)) throw noSuchContainer(entry.config.id);
    await this.#syncIfNeeded(entry, change);
    await this.#store.configure({ ...entry.config, ...change });
    this.#change(entry, change);
  }

  /** Syncs the files of a task's container before the change is stored that allows its start after a power loss. */
  async #syncIfNeeded(entry: Entry, change: ContainerChange): Promise<void> {
    const config = { ...entry.config, ...change };
    if (survivesReboot(entry.config) || !survivesReboot(config)) return;
    entry.mounts ??= await this.#store.mounts(config);
    await Promise.all([
      this.#directories.sync(config),
      this.#directories.storeStatus(config, entry.life),
      syncLayerDirectory(layerDirectories(entry.mounts)[0]),
    ]);
  }

  #change(entry: Entry, change: ContainerChange): void {
    const config = { ...entry.config, ...change };
    if (change.hosts !== undefined) {
      this.#directories.restore(config);
      this.#directories.writeNames(config);
    } else if (change.resolvConf !== undefined) {
      this.#directories.replaceResolvConf(entry.config, change.resolvConf);
    }
    entry.isSpecified = false;
    entry.config = config;
  }

  async #withStoppedRoot<T>(entry: Entry, use: (root: string) => Promise<T>): Promise<T> {
    const { config } = entry;
    const held = await this.#subpaths.pin(config);
    try {
      entry.mounts ??= await this.#store.mounts(config);
      this.#directories.restore(config);
      const bound = this.#withBoundSources({ ...config, mounts: held.mounts });
      const paths = { ...this.#directories.paths(bound), init: undefined };
      const binds = mounts(bound, paths).filter(({ type }) => type === 'bind');
      const root = labelledMounts(entry.mounts, this.#host.selinux, bound);
      return await this.#stoppedRoots.withMounted(root, binds, config, use);
    } finally {
      await held.release();
    }
  }

  /** Signals the process directly if it is visible, because going through containerd would spawn the OCI runtime. */
  async #signal(entry: Entry, signal: number): Promise<void> {
    const { id } = entry.config;
    entry.wasKilled ||= signal === SIGKILL;
    if (!signalMember(entry.state.pid, id, signal)) await this.#store.kill(id, signal);
  }

  /** Ignores the failure to resume a container that has exited. On cgroup v2, a fatal signal also kills a frozen process. */
  async #unlessExited(id: string, resuming: Promise<void>): Promise<void> {
    try {
      await resuming;
    } catch (error) {
      if (!(await this.#store.waitForExit(id, EXIT_NOTICE_MS))) throw error;
    }
  }

  async #forceKill(entry: Entry): Promise<void> {
    entry.removing = true;
    const { id } = entry.config;
    const timeout = new AbortController();
    const timer = this.#options.clock.after(FORCE_KILL_MS, () =>
      timeout.abort(
        new ShoalError('deadline-exceeded', `container ${id} did not exit after being killed`),
      ),
    );
    const end = entry.nextExit(timeout.signal);
    end.catch(() => undefined);
    try {
      await this.#signal(entry, SIGKILL);
      if (entry.state.status === 'paused') await this.#unlessExited(id, this.#store.resumeTask(id));
      if (entry.alive) await end;
    } finally {
      timer.cancel();
      timeout.abort();
    }
  }

  async #removeStopped(entry: Entry): Promise<boolean> {
    if (entry.alive) return false;
    if (!this.#table.holds(entry)) return true;
    entry.removing = true;
    if (entry.taskLeft) await this.#table.dropTask(entry, 'kill');
    await this.#discard(entry);
    this.#table.drop(entry);
    // A container that never ran had no exit event to trigger the unmounting of its volumes.
    if (entry.config.mounts.length > 0) await this.#options.volumes?.unmountUnused();
    return true;
  }

  /**
   * Deletes a container's resources. The containerd record goes last, so that an interrupted removal can be retried.
   */
  async #discard(entry: Entry): Promise<void> {
    const { id } = entry.config;
    await this.#options.logFollower?.release(id);
    await this.#options.keepLog?.(entry, this.#directories.logs(id));
    await this.#directories.remove(id);
    await this.#sharedMemory.remove(id);
    await this.#imageMounts.remove(id);
    if (!entry.isClean) {
      await this.#cgroups.remove(entry.cgroup);
      await this.#store.removeRuntimeState(id);
    }
    await this.#store.remove(id);
  }

  #followLog(config: ContainerConfig): void {
    this.#options.logFollower?.follow(config, this.#directories.directory(config.id));
  }

  #withBoundSources(config: ContainerConfig): ContainerConfig {
    return { ...config, mounts: config.mounts.map((mount) => this.#bound(mount)) };
  }

  #bound(mount: ContainerMount): ContainerMount {
    const { bindSource } = this.#options;
    if (mount.type !== 'bind' || bindSource === undefined) return mount;
    return { ...mount, source: bindSource(mount) };
  }

  #newCgroup(config: Pick<ContainerConfig, 'id' | 'cgroupParent'>): string {
    return cgroupLocation(config, this.#options.cgroupParent()).path;
  }
}
