import type { SecretVariable } from '../../../shared/model/container/container-options.ts';
import type { Image } from '../../image/types.ts';
import type { BlockCounter, OomKill } from './cgroups/cgroup.ts';
import type {
  BlockLimits,
  ContainerDevices,
  ContainerNamespaces,
  ContainerSecurity,
} from './options.ts';
import type { RunRecord } from './run-record.ts';
import type { StandaloneRecord } from './standalone-record.ts';

export type ContainerMount =
  | Readonly<{
      type: 'bind';
      source: string;
      target: string;
      readOnly: boolean;
      propagation: string;
      recursive: boolean;
      /** Creates the source as a directory if it does not exist. */
      createSource?: boolean;
      /**
       * Mode for submounts of a read-only mount. Defaults to `writable`. Read-only submounts require Linux 5.12. On
       * older kernels, `read-only` is ignored and `forced` fails.
       */
      submounts?: 'writable' | 'read-only' | 'forced';
      /** Options of the source's mount, such as `noexec`, which the runtime would clear when it makes the bind read-only. */
      restrictions?: readonly string[];
      /** Further mount options, such as `noatime`. */
      flags?: readonly string[];
      /** On SELinux hosts, relabels the files for this container only (`private`) or for all containers (`shared`). */
      relabel?: 'private' | 'shared';
    }>
  | Readonly<{
      type: 'volume';
      name: string;
      source: string;
      target: string;
      readOnly: boolean;
      driver: string;
      /** Set for a cluster volume. `path` is the volume's root on the host. */
      clusterVolume?: Readonly<{ id: string; name: string; path: string }>;
      /** Subdirectory of the volume to mount. `source` already includes it. */
      subpath?: string;
      /** Does not populate an empty volume with the image's files at the target. */
      noCopy?: boolean;
    }>
  | Readonly<{
      type: 'tmpfs';
      target: string;
      readOnly: boolean;
      sizeBytes: number;
      mode: number;
      /** Additional mount options, as in mount(8). */
      options?: readonly string[];
    }>
  /** Mounts the files of another image. */
  | Readonly<{
      type: 'image';
      /** The image reference as requested. */
      image: string;
      chainId: string;
      /** Path within the image to mount. Empty for the whole image. */
      subpath: string;
      target: string;
      readOnly: boolean;
      /** Host path at which the image is mounted, if it is. */
      source?: string;
    }>;

/** Resource limits of a container. 0 means unlimited. */
export type ContainerResources = Readonly<{
  nanoCpus: number;
  memoryBytes: number;
  memoryReservationBytes: number;
  pids: number;
  /** Limit for memory plus swap, or -1 for unlimited swap. Defaults to twice the memory limit. */
  memorySwapBytes?: number;
  /** How readily the kernel swaps out the container's memory, from 0 to 100. */
  memorySwappiness?: number;
  /** Makes processes block instead of being killed when the container runs out of memory. */
  oomKillDisable?: boolean;
  /** CPU weight relative to other containers. The default is 1024. */
  cpuShares?: number;
  cpuPeriodUs?: number;
  cpuQuotaUs?: number;
  realtimePeriodUs?: number;
  realtimeRuntimeUs?: number;
  /** CPUs that the container can use, such as `0-2,4`. */
  cpuset?: string;
  /** NUMA nodes whose memory the container can use. */
  memoryNodes?: string;
  block?: BlockLimits;
}>;

export type ContainerNetwork =
  | Readonly<{ mode: 'none' }>
  | Readonly<{ mode: 'host' }>
  /** A network namespace that is already attached to its networks. Inspect shows `endpoints`. */
  | Readonly<{
      mode: 'netns';
      path: string;
      endpoints: readonly ContainerEndpoint[];
      /** A task's upstream DNS servers for external names. Defaults to the host's DNS servers. */
      nameservers?: readonly string[];
    }>;

export type ContainerEndpoint = Readonly<{
  networkId: string;
  networkName: string;
  address: string; // In CIDR notation.
  gateway: string;
  macAddress: string;
  aliases: readonly string[];
  /** Absent for task endpoints that the overlay data plane created. */
  endpointId?: string;
  /** IPv6 address in CIDR notation. Empty or absent without IPv6. */
  address6?: string;
  gateway6?: string;
  dnsNames?: readonly string[];
  /** Set for a task whose service specifies an interface name. */
  interfaceName?: string;
}>;

/** A container port that is published on the host. */
export type ContainerPort = Readonly<{
  protocol: string;
  target: number;
  published: number;
  /** Host address to bind to. Defaults to all addresses. */
  hostAddress?: string;
}>;

/** The part of a container's configuration that a log driver needs. */
export type LogSource = Pick<
  ContainerConfig,
  | 'id'
  | 'name'
  | 'image'
  | 'imageId'
  | 'entrypoint'
  | 'cmd'
  | 'createdAtMs'
  | 'labels'
  | 'env'
  | 'logDriver'
  | 'logOptions'
>;

/**
 * The complete configuration of a container, so that a restarted daemon needs no other input. It is stored in
 * containerd's container record.
 */
export type ContainerConfig = Readonly<{
  /** The container ID, which has 64 hex characters. */
  id: string;
  /** Container name without a leading slash. */
  name: string;
  /** The image reference as requested. */
  image: string;
  imageId: string;
  chainId: string;
  /** A host directory that is the writable root file system, in place of a snapshot of the image. Plugins use it. */
  rootDirectory?: string;
  createdAtMs: number;
  /**
   * The boot in which a task's container was created or last restarted (see `io/boot-id.ts`). The runtime sets this field
   * at the creation. The container counts as exited in any later boot.
   */
  bootId?: string;
  /** Set if the container's task restarts in place. */
  runs?: RunRecord;
  /** The labels of a task's service, which decide who is allowed to read the log after the service is gone. */
  serviceLabels?: Readonly<Record<string, string>>;
  /** The version of the service from which a task was created. Absent if it is unknown, or if the container is not a task's. */
  specVersion?: number;
  entrypoint: readonly string[];
  cmd: readonly string[];
  env: readonly string[];
  /** Environment variables that describe linked containers. `env` takes precedence. */
  linkEnv?: readonly string[];
  /** Variables that are set from secrets when a process starts. `file` is a path in the container. See `spec/secret-env.ts`. */
  secretEnv?: readonly SecretVariable[];
  workingDir: string;
  /** `name|uid[:group|gid]` as requested. It is resolved against the container's /etc/passwd. */
  user: string;
  groups: readonly string[];
  tty: boolean;
  openStdin: boolean;
  hostname: string;
  readOnly: boolean;
  init: boolean;
  labels: Readonly<Record<string, string>>;
  stopSignal: string;
  stopGraceMs: number;
  mounts: readonly ContainerMount[];
  /**
   * Secrets and configs, which are bind-mounted read-only. On the host, secrets are on a tmpfs and configs are on disk.
   */
  files: readonly ContainerFile[];
  resources: ContainerResources;
  capabilityAdd: readonly string[];
  capabilityDrop: readonly string[];
  sysctls: Readonly<Record<string, string>>;
  ulimits: readonly Readonly<{ name: string; soft: number; hard: number }>[];
  oomScoreAdj: number;
  /**
   * The CPU weight of a task, where 1024 is the default on both cgroup versions. `resources.cpuShares` is unsuitable,
   * because many OCI runtimes convert 1024 shares to less than half of the default weight of cgroup v2.
   */
  cpuWeight?: number | undefined;
  security?: ContainerSecurity;
  namespaces?: ContainerNamespaces;
  devices?: ContainerDevices;
  /**
   * Parent cgroup, as a path from the root of each hierarchy or as a systemd slice. Defaults to the host-wide parent
   * cgroup for containers.
   */
  cgroupParent?: string;
  /** Size of /dev/shm. Defaults to 64 MiB. */
  shmBytes?: number;
  /** Size limit of the writable layer. Unlimited by default. */
  storageBytes?: number;
  /** NIS domain name. */
  domainname?: string;
  /** Annotations for the OCI runtime and its hooks. */
  annotations?: Readonly<Record<string, string>>;
  network: ContainerNetwork;
  /** The container of another task whose network namespace, /etc/hosts and /etc/resolv.conf this task's container uses. */
  networkOwnerId?: string;
  /** The sources of a task's data mounts that were empty when its container was created. Cleared once the task has initialized them. */
  newDataPaths?: readonly string[];
  /** Published ports, for display only. The data plane does the publishing. */
  ports?: readonly ContainerPort[];
  /** Contents of /etc/resolv.conf and /etc/hosts. */
  resolvConf: string;
  hosts: string;
  /** The log driver or log plugin. */
  logDriver: string;
  /** Log driver options as requested. Set only if they go beyond the rotation limits. */
  logOptions?: Readonly<Record<string, string>>;
  /** Log rotation limits, as bytes per file and number of files. */
  logMaxBytes: number;
  logMaxFiles: number;
  /** Rotated files are compressed. */
  logCompress?: boolean;
  /**
   * Buffer size for non-blocking logging. Output that does not fit is dropped. If absent, the container blocks until
   * its output is written and nothing is lost.
   */
  logBufferBytes?: number;
  /** Absent if the container belongs to a task. */
  standalone?: StandaloneRecord;
}>;

/** Location and permissions of a secret or config. The contents are not part of the stored configuration. */
export type ContainerFile = Readonly<{
  kind: 'secret' | 'config';
  /** Absolute path in the container. */
  target: string;
  uid: number;
  gid: number;
  mode: number;
}>;

export type ContainerState = Readonly<{
  status: 'created' | 'running' | 'paused' | 'exited' | 'dead';
  pid: number;
  exitCode: number;
  oomKilled: boolean;
  /** Start and exit times are 0 until the event has happened. */
  startedAtMs: number;
  finishedAtMs: number;
  error: string;
  /** Set if the container was stopped because the host was shutting down. */
  isHostShutdown?: boolean;
}>;

/**
 * Keeps a container's volumes mounted during creation and start. After that, the running state marks them as in use.
 */
export interface VolumeMounter {
  /** Mounts the container's volumes if necessary. Call the returned function when the operation is complete. */
  acquire(config: ContainerConfig): Promise<() => Promise<void>>;
  /** Unmounts volumes that no container uses. */
  unmountUnused(): Promise<void>;
}

/** Follows container logs to forward them to a log driver. */
export interface LogFollower {
  /**
   * Starts following a log. `directory` is the container's directory, which contains `logs`. This is also called for
   * containers that existed before the daemon started.
   */
  follow(config: ContainerConfig, directory: string): void;
  /** Stops following a log. Resolves when the container's directory can be deleted. */
  release(id: string): Promise<void>;
}

export type Container = Readonly<{
  config: ContainerConfig;
  state: ContainerState;
  /** The AppArmor profile of the container's current or last run. The default one has Docker's name. */
  apparmorProfile?: string | undefined;
}>;

export type { OomKill };

/** The cause of the last OOM kill before an exit, or `earlier` if that kill was too long ago to explain the exit. */
export type OomCause = OomKill['cause'] | 'earlier';

export type ContainerPriority = Pick<ContainerConfig, 'oomScoreAdj' | 'cpuWeight'>;

export type RuntimeEvent =
  /** An exit event. It includes the configuration, because the container may be removed before the event is read. */
  | Readonly<{
      kind: 'exit';
      id: string;
      exitCode: number;
      oomKilled: boolean;
      startedAtMs: number;
      atMs: number;
      config: ContainerConfig;
    }>
  /** A start event always precedes the exit event of the same run, however short the run is. */
  | Readonly<{ kind: 'start'; id: string; config: ContainerConfig }>
  /** `kill` is absent if the container has run out of memory, but its OOM killer is disabled. */
  | Readonly<{ kind: 'oom'; id: string; config: ContainerConfig; kill?: OomKill }>
  /**
   * Events may have been missed, for example because containerd restarted. The listener must list the containers again.
   */
  | Readonly<{ kind: 'resync' }>;

export type ExecConfig = Readonly<{
  cmd: readonly string[];
  env: readonly string[];
  workingDir: string;
  user: string;
  tty: boolean;
  attachStdin: boolean;
  attachStdout: boolean;
  attachStderr: boolean;
  privileged: boolean;
}>;

/** A process started in a running container. */
export interface ExecProcess {
  readonly pid: number;
  /**
   * Yields output chunks in order until the process exits. Stream 1 is stdout and 2 is stderr. A terminal has only
   * stream 1.
   */
  output(): AsyncIterable<Readonly<{ stream: 1 | 2; data: Uint8Array }>>;
  writeStdin(data: Uint8Array): Promise<void>;
  closeStdin(): Promise<void>;
  resize(width: number, height: number): Promise<void>;
  /** Resolves with the exit code after all output has been read. */
  wait(): Promise<number>;
  /** With the scope `session`, the signal also goes to the descendants that have not started a session of their own. */
  kill(signal: number, scope?: 'session'): Promise<void>;
}

/** How a container's run ended. `error` is set when the runtime failed, as opposed to the container's process. */
export type ContainerExit = Readonly<{
  exitCode: number;
  oomKilled: boolean;
  oomCause?: OomCause;
  atMs: number;
  error?: string;
  isHostShutdown?: boolean;
}>;

/** A connection to a server in a container. */
export type PortLink = Readonly<{
  output(): AsyncIterable<Uint8Array>;
  write(data: Uint8Array): Promise<void>;
  /** Closes the sending side. The server can continue to send output. */
  end(): void;
  /** Resolves when both directions have ended and the input has been delivered, or the server has disconnected. */
  wait(): Promise<void>;
  /** Closes both directions. */
  close(): void;
}>;

/**
 * Streams of a container's init process. The output ends when the process exits or the abort signal fires. `closeStdin`
 * ends this client's input, but the process sees EOF only with `stdinOnce`.
 */
export type AttachedStreams = Omit<ExecProcess, 'wait' | 'kill'> &
  Readonly<{
    /**
     * Time from which this client receives the container's output live. Earlier output is only in the log. 0 until the
     * container has started.
     */
    attachedAtMs: number;
  }>;

/** Selects the streams to attach to. `stdin` has no effect on a container without `openStdin`. */
export type StreamChoice = Readonly<{
  stdin: boolean;
  stdout: boolean;
  stderr: boolean;
  /** Closes the process's stdin when this client ends its input or disconnects. */
  stdinOnce?: boolean;
}>;

/** Settings that can be changed on an existing container. */
export type ContainerChange = Partial<
  Pick<
    ContainerConfig,
    | 'name'
    | 'standalone'
    | 'resources'
    | 'network'
    | 'ports'
    | 'sysctls'
    | 'hosts'
    | 'resolvConf'
    | 'linkEnv'
    | 'newDataPaths'
    | 'mounts'
    | 'hostname'
    | 'networkOwnerId'
    | 'bootId'
    | 'runs'
    | keyof ContainerPriority
  >
>;

/** One line (or part of a line longer than 16 KiB) of a container's log. */
export type LogLine = Readonly<{
  stream: 1 | 2;
  /** RFC 3339 timestamp in UTC with nine fractional digits. */
  at: string;
  data: Uint8Array;
  /** Whether this is a part of a long line that continues in the next `LogLine`. */
  partial: boolean;
  /** Whether the process exited without terminating this line with a newline. */
  isOpen?: boolean;
}>;

export type LogQuery = Readonly<{
  stdout: boolean;
  stderr: boolean;
  follow: boolean;
  /** Number of lines to return from the end of the log. Negative for all lines. */
  tail: number;
  /** Time bounds in fractional Unix milliseconds, which is precise enough here. 0 means unbounded. */
  sinceMs: number;
  untilMs: number;
}>;

export type ContainerStats = Readonly<{
  readAtMs: number;
  cpuTotalNs: number;
  cpuKernelNs: number;
  cpuUserNs: number;
  /** Total CPU time of the host in nanoseconds. */
  systemCpuNs: number;
  onlineCpus: number;
  throttledPeriods: number;
  periods: number;
  throttledNs: number;
  memoryUsageBytes: number;
  memoryInactiveFileBytes: number;
  memoryLimitBytes: number;
  pids: number;
  pidsLimit: number;
  blockReadBytes: number;
  blockWriteBytes: number;
  /** Empty with cgroup v2. */
  cpuPerCoreNs: readonly number[];
  /** The counters of the cgroup's memory.stat. */
  memoryStat: ReadonlyMap<string, number>;
  /** Peak memory usage. Always 0 with cgroup v2. */
  memoryPeakBytes: number;
  /** Number of times that the memory limit was reached. */
  memoryFailures: number;
  blockBytes: readonly BlockCounter[];
  /** Empty with cgroup v2. */
  blockRequests: readonly BlockCounter[];
  networks: Readonly<
    Record<
      string,
      Readonly<{
        rxBytes: number;
        rxPackets: number;
        txBytes: number;
        txPackets: number;
        rxErrors: number;
        txErrors: number;
        rxDropped: number;
        txDropped: number;
      }>
    >
  >;
  cgroupVersion: 1 | 2;
}>;

/**
 * Manages the containers on this host. Containers outlive shoald, which recovers their state from containerd after a
 * restart.
 *
 * Methods throw `ShoalError` with these codes:
 * - `not-found` if the container does not exist.
 * - `failed-precondition` if the container is in the wrong state.
 * - `invalid-argument` if the process cannot start. The message uses runc's wording and ends in ": unknown".
 * - `unavailable` if containerd is down.
 */
export interface Runtime {
  /** Begins to read what `create` needs of an image, so that this overlaps with the caller's other preparations. */
  prefetch(image: Image): void;
  /** Resolves the user of a container that is yet to be created. Throws ShoalError `invalid-argument` for an unknown name. */
  userOf(config: ContainerConfig): Promise<Readonly<{ uid: number; gid: number }>>;
  /**
   * Creates the container's record, snapshot and mounts without starting it. `files` is in the order of `config.files`.
   */
  create(
    config: ContainerConfig,
    image: Image,
    files: readonly Uint8Array[],
    signal: AbortSignal,
  ): Promise<void>;
  /** Writes a container's secrets again after a reboot. `files` is as for `create`, but only the secrets are used. */
  restoreSecrets(id: string, files: readonly Uint8Array[]): Promise<void>;
  /** Starts a container. `change` is applied as by `configure`, in the same operation. */
  start(
    id: string,
    signal: AbortSignal,
    change?: ContainerChange,
  ): Promise<{ pid: number; startedAtMs: number }>;
  /** Sends a signal to the init process. Succeeds if the process has already exited. */
  kill(id: string, signal: number): Promise<void>;
  /** Removes a container with its snapshot, secrets and log. `force` kills it first. Succeeds if it does not exist. */
  remove(id: string, options: { force: boolean }): Promise<void>;
  /** Returns all containers with their current state. */
  list(): Promise<readonly Container[]>;
  get(id: string): Promise<Container | undefined>;
  /** Resolves when the container exits, or immediately if it has already exited. */
  wait(id: string, signal: AbortSignal): Promise<ContainerExit>;
  events(signal: AbortSignal): AsyncIterable<RuntimeEvent>;
  exec(id: string, exec: ExecConfig, signal: AbortSignal): Promise<ExecProcess>;
  /** Attaches to the streams of the init process. Call this before `start` to receive all output. */
  attach(id: string, streams: StreamChoice, signal: AbortSignal): Promise<AttachedStreams>;
  /** Resizes the container's terminal. Before the start, this sets the initial size. */
  resize(id: string, width: number, height: number): Promise<void>;
  pause(id: string): Promise<void>;
  unpause(id: string): Promise<void>;
  /** Changes the resource limits of a running or stopped container. */
  update(id: string, resources: ContainerResources): Promise<void>;
  /**
   * Replaces parts of the stored configuration. Changes that are visible inside the container apply at its next start.
   */
  configure(id: string, change: ContainerChange): Promise<void>;
  /**
   * Calls `use` with a directory that contains the file system of a running or stopped container, including its
   * volumes. The directory is writable unless the container's root is read-only.
   *
   * The container controls the symlinks in this directory. Do not let the kernel follow them, because an absolute
   * symlink would resolve against the host's root.
   */
  withRoot<T>(id: string, use: (root: string) => Promise<T>): Promise<T>;
  /**
   * Yields log lines in batches, because yielding them one by one would cost several times the CPU. Throws
   * `unimplemented` immediately if the log driver stores no logs.
   */
  logs(id: string, query: LogQuery, signal: AbortSignal): AsyncIterable<readonly LogLine[]>;
  stats(id: string): Promise<ContainerStats | undefined>;
  /** Returns the size of the container's writable layer. This walks the whole layer. */
  writtenBytes(id: string): Promise<number>;
  /** Returns the host directory that contains the container's `logs/log`, `hosts`, `hostname` and `resolv.conf`. */
  directoryOf(id: string): string;
  /** Returns the host PIDs of the container's processes. */
  processes(id: string): Promise<readonly number[]>;
}
