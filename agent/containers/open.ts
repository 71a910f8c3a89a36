// Registers the container runtime, volumes and standalone containers, and starts them in phases.

import { cpus } from 'node:os';
import { within } from '../../shared/async/within.ts';
import type { PressureSettings } from '../../shared/disk/pressure.ts';
import { NANO_CPUS_PER_CPU } from '../../shared/docker/units.ts';
import { messageOf } from '../../shared/errors.ts';
import { newId } from '../../shared/ids.ts';
import { systemClock as clock, systemRandom as random } from '../../shared/io/system.ts';
import { SERVICE_ID_LABEL } from '../../shared/labels/names.ts';
import { isLogPlugin } from '../../shared/model/logging/log-driver.ts';
import type { ProxySettings } from '../../shared/model/network/http-proxy.ts';
import { DOCKER_PLUGIN_DIRECTORIES, PluginClient } from '../../shared/plugins/io/plugin-client.ts';
import { provide, resolve, token } from '../../shared/process/open.ts';
import { ContainerdClient } from '../host/containerd/io/containerd.ts';
import { taskLogInodes } from '../host/disk/limits.ts';
import { migrateHost } from '../host/migration/io/migrate.ts';
import { CONTAINERD, FILE_TOOL, FREE_SPACE, type OpenContext } from '../host/open.ts';
import { cpuDemandMs } from '../host/process/io/cpu-demand.ts';
import { StartLimit } from '../host/process/start-limit.ts';
import { IMAGES, REGISTRIES, TRUST } from '../image/open.ts';
import type { HostAttachment, NamedNetworkChange } from '../network/bridge/types.ts';
import { HOST_NETWORKS } from '../network/open.ts';
import { kernelFiles } from './capacity/io/kernel-files.ts';
import { CapacityMonitor } from './capacity/monitor.ts';
import { HealthStore } from './common/health-store.ts';
import { imageUsers } from './common/image-users.ts';
import { hostNameFiles } from './common/io/name-files.ts';
import type { TaskDefaults } from './common/task-defaults.ts';
import { VolumeClaims } from './common/volume-claims.ts';
import { DiskReserve } from './disk/io/reserve.ts';
import { stateDisks } from './disk/io/usage.ts';
import { DiskMonitor } from './disk/monitor.ts';
import { publishHealth, publishLifecycleEvents } from './events/container-events.ts';
import { eventedRuntime } from './events/evented-runtime.ts';
import { type EventBus, LocalEventBus } from './events/events.ts';
import { networkEvent } from './events/network-events.ts';
import { volumeEvent } from './events/volume-events.ts';
import { ContainerFiles } from './files/container-files.ts';
import { ContainerLayers } from './files/io/container-layers.ts';
import type { LogForwarders } from './log-drivers/forwarders.ts';
import { hostForwarders } from './log-drivers/io/host-forwarders.ts';
import { ManagedPlugins } from './plugins/io/managed-plugins.ts';
import { cgroupMounts } from './runtime/cgroups/io/cgroup-files.ts';
import { containerRecords } from './runtime/containerd/io/container-records.ts';
import { waitReady } from './runtime/containerd/io/containerd-daemon.ts';
import {
  type ContainerdPathName,
  ContainerdProcess,
} from './runtime/containerd/io/containerd-process.ts';
import { shimGroups } from './runtime/containerd/shim-group.ts';
import { coreCount, limitFacts } from './runtime/io/host.ts';
import { isShuttingDown } from './runtime/io/systemd.ts';
import { hangableFileSystems } from './runtime/mounts/io/container-root.ts';
import { dockerDataRootSource } from './runtime/mounts/io/docker-data-root.ts';
import { engineSocketSource } from './runtime/mounts/io/engine-socket.ts';
import type { OciRuntimeName } from './runtime/options.ts';
import { ContainerdRuntime, type RuntimeOptions } from './runtime/runtime.ts';
import { ApparmorHost, isSelinuxEnforcing } from './runtime/security/io/confinement.ts';
import type { ContainerConfig } from './runtime/types.ts';
import { HostConnections } from './standalone/connections.ts';
import { StandaloneContainers } from './standalone/containers.ts';
import { PendingOperationFiles } from './standalone/io/pending-operations.ts';
import { Lifecycle } from './standalone/lifecycle.ts';
import { removeStandalone } from './standalone/removal.ts';
import { KeptLogs } from './task-logs/io/kept-logs.ts';
import { NodeTaskLogs } from './task-logs/io/node-task-logs.ts';
import type { TaskLogs } from './task-logs/types.ts';
import { isStoredHistory } from './usage/history.ts';
import { readCounters, readSize, usageFile } from './usage/io/host-usage.ts';
import { isProfiles } from './usage/profile.ts';
import { UsageRecorder } from './usage/recorder.ts';
import { HostContents } from './volume/io/host-contents.ts';
import { isPlainDirectory, LocalVolumes } from './volume/io/local-volumes.ts';
import { kernelMounter } from './volume/io/mounter.ts';
import { PausedUsers } from './volume/io/paused-users.ts';
import { SlotVolumes } from './volume/io/slot-volumes.ts';
import { UnwrittenVolumes } from './volume/io/unwritten-volumes.ts';
import { VolumeArchives } from './volume/io/volume-archives.ts';
import { VolumeBackups } from './volume/io/volume-backups.ts';
import { VolumeCarrier } from './volume/io/volume-carrier.ts';
import { VolumeCopies } from './volume/io/volume-copies.ts';
import { VolumePlugins } from './volume/io/volume-plugins.ts';
import { MountedVolumes } from './volume/mounted-volumes.ts';

export const APPARMOR = token<ApparmorHost>('Apparmor');
export const CAPACITY = token<CapacityMonitor>('Capacity');
export const CONTAINERD_PROCESS = token<ContainerdProcess>('ContainerdProcess');
export const DISK = token<DiskMonitor>('Disk');
export const EVENTS = token<EventBus>('Events');
export const FILES = token<ContainerFiles>('Files');
export const HEALTH = token<HealthStore>('Health');
export const KEPT_LOGS = token<KeptLogs>('KeptLogs');
export const LIFECYCLE = token<Lifecycle>('Lifecycle');
export const PLUGINS = token<ManagedPlugins>('Plugins');
export const RUNTIME = token<ContainerdRuntime>('Runtime');
export const STANDALONE = token<StandaloneContainers>('Standalone');
export const TASK_LOGS = token<TaskLogs>('TaskLogs');
export const USAGE = token<UsageRecorder>('Usage');
export const VOLUMES = token<LocalVolumes>('Volumes');
export const VOLUME_ARCHIVES = token<VolumeArchives>('VolumeArchives');
export const VOLUME_BACKUPS = token<VolumeBackups>('VolumeBackups');
export const PAUSED_USERS = token<PausedUsers>('PausedUsers');
export const VOLUME_CLAIMS = token<VolumeClaims>('VolumeClaims');
export const VOLUME_CARRIER = token<VolumeCarrier>('VolumeCarrier');
export const VOLUME_COPIES = token<VolumeCopies>('VolumeCopies');
export const SLOT_VOLUMES = token<SlotVolumes>('SlotVolumes');
export const UNWRITTEN_VOLUMES = token<UnwrittenVolumes>('UnwrittenVolumes');
export const HOST_CONTENTS = token<HostContents>('HostContents');
const CONNECTIONS = token<HostConnections>('Connections');
export const LOG_FORWARDERS = token<LogForwarders>('LogForwarders');
const MOUNTED_VOLUMES = token<MountedVolumes>('MountedVolumes');
const PENDING_OPERATIONS = token<PendingOperationFiles>('PendingOperations');

/**
 * The owner name under which standalone containers share containerd shims. The containers of tasks share shims per
 * service.
 */
const STANDALONE_SHIMS = 'standalone';
/** The containerd namespace of managed plugins. */
const PLUGIN_NAMESPACE = 'shoal-plugins';
/** The maximum time that startup waits for standalone containers if a plugin or a file system can hang. */
const STANDALONE_WAIT_MS = 5_000;
/** The same limit while containers are running. A long wait would mark the node as down and replace its tasks. */
const WARM_STANDALONE_WAIT_MS = 500;

type Context = OpenContext<
  {
    hostname: string;
    hostGateway: string;
    cgroupParent: string;
    ociRuntime: OciRuntimeName;
    /** Socket of an external containerd. If empty, shoald starts a private one. */
    containerd: string;
    diskPressure: PressureSettings | undefined;
    proxies: ProxySettings;
    taskDefaults: TaskDefaults;
  },
  | ContainerdPathName
  | 'apiSocket'
  | 'containerRun'
  | 'containerState'
  | 'datagramProgram'
  | 'fileTool'
  | 'secretEnvProgram'
  | 'keptSocket'
  | 'pendingOperations'
  | 'pluginContainers'
  | 'pausedForBackup'
  | 'pluginRun'
  | 'plugins'
  | 'pluginVolumeMounts'
  | 'runcRoot'
  | 'runDir'
  | 'serviceUsage'
  | 'usageHistory'
  | 'usedStorage'
  | 'stateDir'
  | 'taskLogs'
  | 'volumeMounts'
  | 'volumes'
  | 'writtenVolumes'
>;

/** Callbacks into higher-level subsystems, which this module cannot import. */
type ContainersPorts = Readonly<{
  /**
   * Returns the settings with which a task's container is attached to host-local networks, or undefined if it uses
   * none.
   */
  taskAttachment: (config: ContainerConfig) => HostAttachment | undefined;
  /** Waits until the state disk is writable, and reports the reason to clients in the meantime. */
  waitForWritableDisk: () => Promise<void>;
}>;

export type RuntimeStart = Readonly<{
  containerdVersion: string;
  /** Whether containerd was not running yet, as after a reboot. */
  isColdStart: boolean;
}>;

export function openContainers(context: Context, ports: ContainersPorts) {
  const { lifetime, log } = context;
  const { signal } = lifetime;
  registerRuntime(context);
  registerTaskLogs(context);
  registerPlugins(context);
  registerStorage(context);
  registerStandalone(context);
  return {
    imageUsers: () => imageUsers(resolve(RUNTIME)),
    publishNetworkChange: (change: NamedNetworkChange) =>
      resolve(EVENTS).publish(networkEvent(change)),

    startRuntime: () => startRuntime(context, ports),

    /** Monitors the free space, and applies the limits of the kept task logs. */
    monitorDisk(): void {
      const kept = resolve(KEPT_LOGS);
      resolve(FREE_SPACE).addCollector('task logs', context.paths.taskLogs, (missingBytes) =>
        kept.free(missingBytes),
      );
      lifetime.background(kept.run(signal), 'cannot delete old logs of tasks');
      lifetime.background(
        resolve(DISK).run(signal),
        'cannot monitor the free space of the state directory',
      );
    },

    /** Publishes the runtime's events, records the usage of tasks, and unmounts the volumes of containers that exit. */
    followRuntime(): void {
      const runtime = resolve(RUNTIME);
      lifetime.background(
        publishLifecycleEvents({ runtime, events: resolve(EVENTS) }, signal),
        'cannot publish container events',
      );
      lifetime.background(
        resolve(MOUNTED_VOLUMES).follow(runtime.events(signal)),
        'cannot unmount the volumes of stopped containers',
      );
      lifetime.background(resolve(USAGE).run(signal), 'cannot record the usage of tasks');
    },

    /**
     * Adopts the network attachments of running containers. A failure is logged but does not stop the daemon from
     * starting, because the periodic network check repairs the attachments within a minute.
     */
    adoptAttachments: (): Promise<void> =>
      resolve(CONNECTIONS)
        .adopt(ports.taskAttachment)
        .catch((error: unknown) => {
          log.error('cannot restore the local networks', { error: messageOf(error) });
        }),

    /** Finishes interrupted operations on standalone containers, and applies their restart policies. */
    async startStandalone({ isColdStart }: RuntimeStart): Promise<void> {
      const standalone = resolve(STANDALONE);
      const lifecycle = resolve(LIFECYCLE);
      await standalone.open();
      lifetime.background(standalone.follow(signal), 'cannot remove partially created containers');
      lifetime.background(lifecycle.follow(signal), 'cannot watch for container exits');
      lifetime.defer(() => lifecycle.close());
      const canHang =
        resolve(PLUGINS).list().length > 0 ||
        (await resolve(RUNTIME).list()).some(({ config }) => hangableFileSystems(config) !== '') ||
        !(
          await resolve(VOLUMES)
            .listRecorded()
            .catch(() => [])
        ).every(isPlainDirectory);
      const opening = lifecycle.open(isColdStart);
      if (!canHang) return opening;
      // A container that waits for a hung plugin or file system must not keep shoald from starting.
      opening.catch((error: unknown) => {
        log.error('cannot apply the restart policies', { error: messageOf(error) });
      });
      const waitMs = isColdStart ? STANDALONE_WAIT_MS : WARM_STANDALONE_WAIT_MS;
      await within(clock, waitMs, Promise.allSettled([opening]));
    },

    removeInterruptedRestores(): void {
      lifetime.background(
        resolve(VOLUME_ARCHIVES).sweep(),
        'cannot remove the files of an interrupted volume restore',
      );
      lifetime.background(
        resolve(VOLUME_BACKUPS).sweep(),
        'cannot remove the files of an interrupted volume backup',
      );
      lifetime.background(
        resolve(VOLUME_COPIES).run(signal),
        'cannot remove abandoned copies of volumes',
      );
    },
  };
}

/** Starts or adopts containerd, migrates the stored data of this host, and loads the containers. */
async function startRuntime(context: Context, ports: ContainersPorts): Promise<RuntimeStart> {
  const { flags, paths, lifetime, log } = context;
  const containerd = resolve(CONTAINERD_PROCESS);
  const isRunning = await containerd.isRunning();
  if (!isRunning) await ports.waitForWritableDisk();
  resolve(DISK).ensureHeadroom();
  if (!isRunning) resolve(RUNTIME).beginWithoutContainerd();
  if (flags.containerd === '') {
    await containerd.supervise(isRunning);
    lifetime.defer(() => containerd.release());
  }
  const limit = new StartLimit(clock, () => cpuDemandMs(process.pid) + containerd.demandMs());
  const starting = AbortSignal.any([lifetime.signal, limit.signal]);
  const containerdVersion = await waitReady(paths.containerdSocket, starting);
  // The migration needs containerd for the container records. No stored record may be read before this line.
  await migrateHost(paths, containerRecords(resolve(CONTAINERD)), log);
  const plugins = resolve(PLUGINS);
  await plugins.open();
  const runtime = resolve(RUNTIME);
  await runtime.open(starting);
  limit.end();
  lifetime.defer(async () => {
    const isSystemShutdown = await isShuttingDown();
    await resolve(LOG_FORWARDERS).close();
    await runtime.close();
    if (isSystemShutdown) {
      log.info('stopping all containers, because the system is shutting down');
      await runtime.stopAll();
    }
    // Plugins stop last, because containers can use their volumes until they exit.
    await plugins.close(isSystemShutdown);
  });
  if (flags.containerd === '') {
    lifetime.background(
      containerd.followUpdates(resolve(CONTAINERD), lifetime.signal),
      'cannot follow updates of containerd',
    );
  }
  return { containerdVersion, isColdStart: !isRunning };
}

function registerRuntime({ flags, paths, log }: Context): void {
  provide(EVENTS, () => new LocalEventBus(clock));
  provide(
    CONTAINERD_PROCESS,
    () => new ContainerdProcess({ paths, cgroupParent: flags.cgroupParent, clock, log }),
  );
  provide(LOG_FORWARDERS, () =>
    hostForwarders({
      hostname: flags.hostname,
      datagramProgram: paths.datagramProgram,
      proxies: flags.proxies,
      pluginDestination: async (config) =>
        (await resolve(PLUGINS).manager()).logDestination(config),
      log: log.with({ part: 'log drivers' }),
    }),
  );
  provide(APPARMOR, () => new ApparmorHost(log.with({ part: 'apparmor' })));
  provide(RUNTIME, () => {
    const containerd = resolve(CONTAINERD_PROCESS);
    return new ContainerdRuntime({
      client: resolve(CONTAINERD),
      stateDir: paths.containerState,
      runDir: paths.containerRun,
      cgroupParent: () => containerd.cgroupParent(),
      runcRoot: paths.runcRoot,
      ociRuntime: flags.ociRuntime,
      // Only the private containerd has a known state directory. For an external containerd, only the socket is known.
      ...(flags.containerd === '' ? { containerdState: paths.containerdRun } : {}),
      loggerPath: paths.logger,
      fileToolPath: paths.fileTool,
      secretEnvPath: paths.secretEnvProgram,
      sharedDirectories: [paths.volumes],
      volumes: resolve(MOUNTED_VOLUMES),
      defaults: flags.taskDefaults,
      apparmor: resolve(APPARMOR),
      logFollower: resolve(LOG_FORWARDERS),
      keepLog: (container, directory) => resolve(KEPT_LOGS).keep(container, directory),
      dockerRoot: paths.stateDir,
      bindSource: bindSourceOf(paths),
      shimGroup: shimGroups(
        (config) => config.labels[SERVICE_ID_LABEL] ?? STANDALONE_SHIMS,
        newId(random),
        coreCount(),
      ),
      clock,
      log,
    });
  });
  provide(USAGE, () => {
    const runtime = resolve(RUNTIME);
    const mounts = cgroupMounts();
    return new UsageRecorder({
      runtime,
      read: (id) => readCounters(mounts, runtime.cgroupOf(id)),
      readSize: (id) => readSize(mounts, runtime.cgroupOf(id)),
      file: usageFile(paths.serviceUsage, isProfiles),
      historyFile: usageFile(paths.usageHistory, isStoredHistory),
      clock,
      log,
    });
  });
  provide(
    CAPACITY,
    () =>
      new CapacityMonitor({
        files: kernelFiles(cgroupMounts()),
        cgroupParent: () => resolve(CONTAINERD_PROCESS).cgroupParent(),
        hostNanoCpus: cpus().length * NANO_CPUS_PER_CPU,
        peakOf: (id) => resolve(USAGE).peakOf(id),
        runtime: resolve(RUNTIME),
        clock,
      }),
  );
  provide(HEALTH, () => {
    const deps = { runtime: resolve(RUNTIME), events: resolve(EVENTS), log };
    return new HealthStore((id, status) => void publishHealth(deps, id, status));
  });
}

function registerTaskLogs({ paths, log }: Context): void {
  provide(KEPT_LOGS, () => {
    const space = resolve(FREE_SPACE);
    const limits = () => ({
      sizeBytes: space.limitBytes('task-logs', paths.taskLogs),
      inodes: taskLogInodes(space.of(paths.taskLogs).totalInodes),
    });
    return new KeptLogs({ directory: paths.taskLogs, limits, clock, log });
  });
  provide(TASK_LOGS, () => new NodeTaskLogs(resolve(RUNTIME), resolve(KEPT_LOGS)));
}

/** Returns a function that redirects bind mounts of Docker's socket and data directory to Shoal's. */
function bindSourceOf(paths: Context['paths']): NonNullable<RuntimeOptions['bindSource']> {
  return (bind) =>
    engineSocketSource(dockerDataRootSource(bind, { own: paths.stateDir }), {
      own: paths.apiSocket,
      kept: paths.keptSocket,
    });
}

/** Creates a runtime for a containerd namespace other than that of the users' containers. */
export function separateRuntime(
  { flags, paths, log }: Pick<Context, 'flags' | 'paths' | 'log'>,
  own: Pick<RuntimeOptions, 'client' | 'stateDir' | 'runDir'>,
): ContainerdRuntime {
  return new ContainerdRuntime({
    ...own,
    cgroupParent: () => resolve(CONTAINERD_PROCESS).cgroupParent(),
    runcRoot: paths.runcRoot,
    ociRuntime: flags.ociRuntime,
    ...(flags.containerd === '' ? { containerdState: paths.containerdRun } : {}),
    loggerPath: paths.logger,
    fileToolPath: paths.fileTool,
    bindSource: bindSourceOf(paths),
    apparmor: resolve(APPARMOR),
    clock,
    log,
  });
}

function registerPlugins({ flags, paths, lifetime, log: daemonLog }: Context): void {
  const log = daemonLog.with({ part: 'plugins' });
  const newRuntime = () =>
    separateRuntime(
      { flags, paths, log },
      {
        client: new ContainerdClient({
          address: paths.containerdSocket,
          namespace: PLUGIN_NAMESPACE,
        }),
        stateDir: paths.pluginContainers,
        runDir: `${paths.pluginRun}/runtime`,
      },
    );
  const driversInUse = async () => [
    ...(await resolve(VOLUMES).driversInUse()).filter((name) => name.includes(':')),
    ...(await resolve(RUNTIME).list())
      .filter(({ state }) => state.status === 'running' || state.status === 'paused')
      .map(({ config }) => config.logDriver)
      .filter(isLogPlugin),
  ];
  provide(
    PLUGINS,
    () =>
      new ManagedPlugins(paths.plugins, () => ({
        runDir: paths.pluginRun,
        newRuntime,
        driversInUse,
        registries: resolve(REGISTRIES),
        trust: resolve(TRUST),
        tool: resolve(FILE_TOOL),
        events: resolve(EVENTS),
        signal: lifetime.signal,
        clock,
        random,
        log,
      })),
  );
}

function registerStorage({ flags, paths, log }: Context): void {
  provide(
    DISK,
    () =>
      new DiskMonitor({
        read: () => stateDisks(paths.stateDir),
        settings: flags.diskPressure ?? {},
        reserve: new DiskReserve(paths.stateDir, clock),
        space: resolve(FREE_SPACE),
        events: resolve(EVENTS),
        hostname: flags.hostname,
        clock,
        log,
      }),
  );
  provide(VOLUMES, () => {
    const events = resolve(EVENTS);
    return new LocalVolumes(paths.volumes, {
      mounter: kernelMounter(paths.volumeMounts),
      clock,
      random,
      plugins: new VolumePlugins(
        resolve(PLUGINS).volumeClient(new PluginClient(DOCKER_PLUGIN_DIRECTORIES)),
        paths.pluginVolumeMounts,
        random,
      ),
      driverName: (name) => resolve(PLUGINS).volumeDriverName(name),
      onChange(change) {
        events.publish(volumeEvent(change));
        // Each run of a job can create and remove an anonymous volume.
        resolve(HOST_CONTENTS).wake({ isUrgent: !change.volume.anonymous });
        resolve(UNWRITTEN_VOLUMES).wake();
      },
      onMark() {
        resolve(HOST_CONTENTS).wake({ isUrgent: true });
        resolve(UNWRITTEN_VOLUMES).wake();
      },
    });
  });
  provide(
    MOUNTED_VOLUMES,
    () =>
      new MountedVolumes({
        folders: resolve(VOLUMES),
        // Resolve the container runtime lazily. It depends on MountedVolumes, so it does not exist yet.
        containers: () => resolve(RUNTIME).list(),
        clock,
        log,
      }),
  );
  provide(VOLUME_CLAIMS, () => new VolumeClaims());
  provide(
    VOLUME_ARCHIVES,
    () =>
      new VolumeArchives({
        directory: paths.volumes,
        volumes: resolve(VOLUMES),
        tool: resolve(FILE_TOOL),
      }),
  );
  provide(
    PAUSED_USERS,
    () => new PausedUsers({ runtime: resolve(RUNTIME), marker: paths.pausedForBackup, clock, log }),
  );
  provide(
    VOLUME_BACKUPS,
    () =>
      new VolumeBackups({
        directory: paths.volumes,
        archives: resolve(VOLUME_ARCHIVES),
        pausedUsers: resolve(PAUSED_USERS),
        tool: resolve(FILE_TOOL),
        containers: () => resolve(RUNTIME).list(),
        space: () => resolve(VOLUME_COPIES).space(),
        clock,
        random,
        log,
      }),
  );
  provide(
    UNWRITTEN_VOLUMES,
    () =>
      new UnwrittenVolumes({
        file: paths.writtenVolumes,
        volumes: resolve(VOLUMES),
        containers: () => resolve(RUNTIME).list(),
        clock,
        log,
      }),
  );
  provide(
    HOST_CONTENTS,
    () =>
      new HostContents({
        file: paths.usedStorage,
        volumes: resolve(VOLUMES),
        runtime: resolve(RUNTIME),
        unwritten: resolve(UNWRITTEN_VOLUMES),
        writtenFiles: (id, signal, readyAtMs) => resolve(FILES).written(id, signal, readyAtMs),
        clock,
        log,
      }),
  );
  provide(
    VOLUME_COPIES,
    () =>
      new VolumeCopies({
        directory: paths.volumes,
        volumes: resolve(VOLUMES),
        tool: resolve(FILE_TOOL),
        containers: () => resolve(RUNTIME).list(),
        isUnwritten: (volume) => resolve(UNWRITTEN_VOLUMES).isUnwritten(volume),
        isClaimed: (name) => resolve(VOLUME_CLAIMS).usersOf(name).length > 0,
        space: () => resolve(FREE_SPACE).of(paths.volumes),
        clock,
        log,
      }),
  );
  provide(
    SLOT_VOLUMES,
    () =>
      new SlotVolumes({
        volumes: resolve(VOLUMES),
        copies: resolve(VOLUME_COPIES),
        runtime: resolve(RUNTIME),
        isUnwritten: (volume) => resolve(UNWRITTEN_VOLUMES).isUnwritten(volume),
        // A search of the volume updates the report.
        report: (volume) => resolve(UNWRITTEN_VOLUMES).isUnwritten(volume),
        log,
      }),
  );
  provide(
    VOLUME_CARRIER,
    () =>
      new VolumeCarrier({
        volumes: resolve(VOLUMES),
        copies: resolve(VOLUME_COPIES),
        tool: resolve(FILE_TOOL),
        containers: () => resolve(RUNTIME).list(),
        isUnwritten: (volume) => resolve(UNWRITTEN_VOLUMES).isUnwritten(volume),
        space: () => resolve(VOLUME_COPIES).space(),
        clock,
      }),
  );
  provide(
    FILES,
    () =>
      new ContainerFiles({
        runtime: resolve(RUNTIME),
        tool: resolve(FILE_TOOL),
        layers: new ContainerLayers(resolve(CONTAINERD)),
        isUnwritten: async (name) =>
          resolve(UNWRITTEN_VOLUMES).isUnwritten(await resolve(VOLUMES).get(name)),
      }),
  );
}

function registerStandalone({ flags, paths, log }: Context): void {
  provide(
    CONNECTIONS,
    () =>
      new HostConnections({
        runtime: resolve(RUNTIME),
        networks: resolve(HOST_NETWORKS),
        host: async () => ({ gateway: flags.hostGateway, ...(await hostNameFiles()) }),
        defaultDns: flags.taskDefaults,
        events: resolve(EVENTS),
      }),
  );
  provide(PENDING_OPERATIONS, () => new PendingOperationFiles(paths.pendingOperations));
  provide(LIFECYCLE, () => {
    const runtime = resolve(RUNTIME);
    const events = resolve(EVENTS);
    const removal = {
      runtime,
      events,
      volumes: resolve(VOLUMES),
      pendingOperations: resolve(PENDING_OPERATIONS),
    };
    return new Lifecycle({
      runtime: eventedRuntime(runtime, events),
      connections: resolve(CONNECTIONS),
      health: resolve(HEALTH),
      events,
      remove: (id, guard) => removeStandalone(removal, guard, id, { force: false, volumes: true }),
      clock,
      log,
    });
  });
  provide(STANDALONE, () => {
    const runtime = resolve(RUNTIME);
    // Read the host's cgroup limits and SELinux mode only once. Reading them for each container would get slower
    // over time, because every running container adds mounts.
    const limits = limitFacts(cgroupMounts());
    const selinux = isSelinuxEnforcing();
    return new StandaloneContainers({
      runtime,
      lifecycle: resolve(LIFECYCLE),
      images: resolve(IMAGES),
      gate: resolve(TRUST),
      checkLogPlugin: (name) => resolve(PLUGINS).checkLogDriver(name),
      volumes: resolve(VOLUMES),
      volumeClaims: resolve(VOLUME_CLAIMS),
      networks: resolve(HOST_NETWORKS),
      pendingOperations: resolve(PENDING_OPERATIONS),
      events: resolve(EVENTS),
      host: async () => ({
        hostname: flags.hostname,
        gateway: flags.hostGateway,
        defaults: flags.taskDefaults,
        limits,
        confinement: { apparmor: resolve(APPARMOR).status(), selinux },
        ociRuntime: runtime.ociRuntime,
        ...(await hostNameFiles()),
      }),
      clock,
      random,
      log,
    });
  });
}
