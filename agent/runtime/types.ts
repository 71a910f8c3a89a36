import type { LogDriverName } from '../../shared/model/log-driver.ts';
import type { Image } from '../image/types.ts';
import type { BlockCounter } from './cgroup.ts';
import type {
  BlockLimits,
  ContainerDevices,
  ContainerNamespaces,
  ContainerSecurity,
} from './options.ts';
import type { StandaloneRecord } from './standalone-record.ts';

export type ContainerMount =
  | Readonly<{
      type: 'bind';
      source: string;
      target: string;
      readOnly: boolean;
      propagation: string;
      recursive: boolean;
      /** A folder is made where the source is missing. */
      createSource?: boolean;
      /** Of a read-only mount; absent: `writable`. `read-only` needs Linux 5.12: only `forced` fails without it. */
      submounts?: 'writable' | 'read-only' | 'forced';
      /** For hosts with SELinux: its files become this container's, or those of all containers. */
      relabel?: 'private' | 'shared';
    }>
  | Readonly<{
      type: 'volume';
      name: string;
      source: string;
      target: string;
      readOnly: boolean;
      driver: string;
      /** The part of it that `source` ends with. */
      subpath?: string;
      /** It stays empty where the image has files in its place. */
      noCopy?: boolean;
    }>
  | Readonly<{
      type: 'tmpfs';
      target: string;
      readOnly: boolean;
      sizeBytes: number;
      mode: number;
      /** Further ones, as of mount(8). */
      options?: readonly string[];
    }>
  /** Files of another image. */
  | Readonly<{
      type: 'image';
      /** As asked for. */
      image: string;
      chainId: string;
      /** Of the image; empty: all of it. */
      subpath: string;
      target: string;
      readOnly: boolean;
      /** On the host, while the container is there. */
      source?: string;
    }>;

/** Limits of a container; 0 means none. */
export type ContainerResources = Readonly<{
  nanoCpus: number;
  memoryBytes: number;
  memoryReservationBytes: number;
  pids: number;
  /** Memory and swap together; -1: as much swap as there is. Absent: twice the memory. */
  memorySwapBytes?: number;
  /** 0 to 100. */
  memorySwappiness?: number;
  /** Out of memory, its processes wait instead of being killed. */
  oomKillDisable?: boolean;
  /** Relative to other containers; 1024 is usual. */
  cpuShares?: number;
  cpuPeriodUs?: number;
  cpuQuotaUs?: number;
  realtimePeriodUs?: number;
  realtimeRuntimeUs?: number;
  /** Processors it may use: `0-2,4`. */
  cpuset?: string;
  /** NUMA nodes whose memory it may use. */
  memoryNodes?: string;
  block?: BlockLimits;
}>;

export type ContainerNetwork =
  | Readonly<{ mode: 'none' }>
  | Readonly<{ mode: 'host' }>
  /** A namespace wired in advance; `endpoints` is what inspect shows. */
  | Readonly<{
      mode: 'netns';
      path: string;
      endpoints: readonly ContainerEndpoint[];
      /** Of a task: asked for names that are not containers'; absent: the host's own. */
      nameservers?: readonly string[];
    }>;

export type ContainerEndpoint = Readonly<{
  networkId: string;
  networkName: string;
  address: string; // CIDR
  gateway: string;
  macAddress: string;
  aliases: readonly string[];
  /** Absent where the data plane has wired a task. */
  endpointId?: string;
  /** CIDR; empty or absent without IPv6. */
  address6?: string;
  gateway6?: string;
  dnsNames?: readonly string[];
  /** Of a task whose service names an interface. */
  interfaceName?: string;
}>;

/** A port of the host that leads to one of the container. */
export type ContainerPort = Readonly<{
  protocol: string;
  target: number;
  published: number;
  /** Of the host; absent: all. */
  hostAddress?: string;
}>;

/**
 * Everything a container is made from: complete, so that a restarted daemon needs nothing else. Kept
 * beside containerd's record of the container.
 */
export type ContainerConfig = Readonly<{
  /** 64 hex characters. */
  id: string;
  /** Without a leading slash. */
  name: string;
  /** As asked for. */
  image: string;
  imageId: string;
  chainId: string;
  createdAtMs: number;
  entrypoint: readonly string[];
  cmd: readonly string[];
  env: readonly string[];
  /** About containers that it is linked to; its own variables win. */
  linkEnv?: readonly string[];
  workingDir: string;
  /** name|uid[:group|gid] as given; resolved against the image's /etc/passwd at creation. */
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
  /** Written to a tmpfs of the host and bound read-only (secrets) or to the container's own layer (configs). */
  files: readonly ContainerFile[];
  resources: ContainerResources;
  capabilityAdd: readonly string[];
  capabilityDrop: readonly string[];
  sysctls: Readonly<Record<string, string>>;
  ulimits: readonly Readonly<{ name: string; soft: number; hard: number }>[];
  oomScoreAdj: number;
  security?: ContainerSecurity;
  namespaces?: ContainerNamespaces;
  devices?: ContainerDevices;
  /** Where its cgroup lies: a path from each hierarchy's root, or a slice of systemd's. Absent: with all others. */
  cgroupParent?: string;
  /** Size of /dev/shm. Absent: 64 MiB. */
  shmBytes?: number;
  /** Most that its own layer may hold. Absent: as much as the disk. */
  storageBytes?: number;
  /** Its NIS domain. */
  domainname?: string;
  /** For the OCI runtime and its hooks. */
  annotations?: Readonly<Record<string, string>>;
  network: ContainerNetwork;
  /** For people to see; the data plane has them open. Absent in containers that earlier versions made. */
  ports?: readonly ContainerPort[];
  /** Lines of /etc/resolv.conf and /etc/hosts. */
  resolvConf: string;
  hosts: string;
  /** Absent in containers that earlier versions made: json-file. */
  logDriver?: LogDriverName;
  /** As given, where they say more than how much is kept. */
  logOptions?: Readonly<Record<string, string>>;
  /** Log rotation: bytes per file and how many files are kept. */
  logMaxBytes: number;
  logMaxFiles: number;
  /** Rotated files are compressed. */
  logCompress?: boolean;
  /**
   * As much waits for the disk, what is more is lost: the container never waits for its log. Absent: it does, and loses nothing.
   */
  logBufferBytes?: number;
  /** Absent: it is a task's. */
  standalone?: StandaloneRecord;
}>;

/** The data is not part of the stored configuration: only where it goes. */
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
  /** 0 when it has not. */
  startedAtMs: number;
  finishedAtMs: number;
  error: string;
}>;

/** Keeps a container's volumes mounted while it is made or started; once it runs, its state says that they are used. */
export interface VolumeHolder {
  /** Mounts what is not mounted yet. To be released when the work is done. */
  hold(config: ContainerConfig): Promise<() => Promise<void>>;
  /** Unmounts what no container uses any more. */
  settle(): Promise<void>;
}

/** Reads logs while they are written, to send them elsewhere. */
export interface LogFollower {
  /** `folder`: the container's, with `logs` in it. Also called for those that an earlier daemon has made. */
  follow(config: ContainerConfig, folder: string): void;
  /** Resolves when the folder may go. */
  release(id: string): Promise<void>;
}

export type Container = Readonly<{ config: ContainerConfig; state: ContainerState }>;

export type RuntimeEvent =
  /** With the configuration: it may be gone by the time the event is read. */
  | Readonly<{
      kind: 'exit';
      id: string;
      exitCode: number;
      oomKilled: boolean;
      startedAtMs: number;
      atMs: number;
      config: ContainerConfig;
    }>
  /** A start comes before the exit of the same life, however short that is. */
  | Readonly<{ kind: 'start' | 'oom'; id: string; config: ContainerConfig }>
  /** containerd came back: list again, events may have been missed. */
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
  /** Chunks in the order they came; stream 1 stdout, 2 stderr (a tty has only 1). Ends when the process has. */
  output(): AsyncIterable<Readonly<{ stream: 1 | 2; data: Uint8Array }>>;
  writeStdin(data: Uint8Array): Promise<void>;
  closeStdin(): Promise<void>;
  resize(width: number, height: number): Promise<void>;
  /** The exit code, once all output was read. */
  wait(): Promise<number>;
  kill(signal: number): Promise<void>;
}

/** How a container's run ended. `error` is set when the runtime failed, as opposed to the container's process. */
export type ContainerEnd = Readonly<{
  exitCode: number;
  oomKilled: boolean;
  atMs: number;
  error?: string;
}>;

/** A connection to a server in a container. */
export type PortLink = Readonly<{
  output(): AsyncIterable<Uint8Array>;
  write(data: Uint8Array): Promise<void>;
  /** No more input comes; output may go on. */
  end(): void;
  /** Cuts both ways. */
  close(): void;
}>;

/**
 * Streams of a container's first process, as `ExecProcess` has them. Their output ends with the process, or with the signal.
 * `closeStdin` is the end of this client's input; the process sees one only with `stdinOnce`.
 */
export type AttachedStreams = Omit<ExecProcess, 'wait' | 'kill'> &
  Readonly<{
    /** What is in the log since then comes here too; 0 as long as the container has not started. */
    attachedAtMs: number;
  }>;

/** Which streams; `stdin` does nothing for a container without `openStdin`. */
export type StreamChoice = Readonly<{
  stdin: boolean;
  stdout: boolean;
  stderr: boolean;
  /** The process's stdin ends with this client's input, also when the client just goes away. */
  stdinOnce?: boolean;
}>;

/** What may be changed of a container that is there. */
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
  >
>;

/** One line (or part of a line longer than 16 KiB) of a container's log. */
export type LogLine = Readonly<{
  stream: 1 | 2;
  /** RFC 3339, nine digits, UTC. */
  at: string;
  data: Uint8Array;
  /** It goes on in the next one. */
  partial: boolean;
  /** The program ended without a newline after it. */
  isOpen?: boolean;
}>;

export type LogQuery = Readonly<{
  stdout: boolean;
  stderr: boolean;
  follow: boolean;
  /** Lines from the end; negative: all. */
  tail: number;
  /** Unix nanoseconds as strings would lose nothing, but milliseconds with a fraction suffice here. 0: no bound. */
  sinceMs: number;
  untilMs: number;
}>;

export type ContainerStats = Readonly<{
  readAtMs: number;
  cpuTotalNs: number;
  cpuKernelNs: number;
  cpuUserNs: number;
  /** CPU time of the whole machine, ns. */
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
  /** 0 with cgroup v2. */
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
 * Containers on this host. Containers outlive this process: what it says after a restart comes from
 * containerd. Errors are ShoalError: `not-found`, `failed-precondition` (wrong state), `invalid-argument`
 * (the process cannot be started: message as runc's, ends in ": unknown"), `unavailable` (containerd away).
 */
export interface Runtime {
  /** Makes the container (record, snapshot, mounts), nothing runs. `files` in the order of config.files. */
  create(
    config: ContainerConfig,
    image: Image,
    files: readonly Uint8Array[],
    signal: AbortSignal,
  ): Promise<void>;
  /** `change`: as by `configure`, in one go. */
  start(
    id: string,
    signal: AbortSignal,
    change?: ContainerChange,
  ): Promise<{ pid: number; startedAtMs: number }>;
  /** A signal to the first process, by number. No error when it has ended already. */
  kill(id: string, signal: number): Promise<void>;
  /** Removes it, its snapshot, its secret files and its log; kills it first when `force`. No error when it is gone. */
  remove(id: string, options: { force: boolean }): Promise<void>;
  /** All containers, each with what is known of its end. */
  list(): Promise<readonly Container[]>;
  get(id: string): Promise<Container | undefined>;
  /** Resolves when the container has ended; at once when it has already. */
  wait(id: string, signal: AbortSignal): Promise<ContainerEnd>;
  events(signal: AbortSignal): AsyncIterable<RuntimeEvent>;
  exec(id: string, exec: ExecConfig, signal: AbortSignal): Promise<ExecProcess>;
  /** The first process's streams. May be called before `start`: then nothing it prints is missed. */
  attach(id: string, streams: StreamChoice, signal: AbortSignal): Promise<AttachedStreams>;
  /** Of the first process's terminal; before the start it is the size to begin with. */
  resize(id: string, width: number, height: number): Promise<void>;
  pause(id: string): Promise<void>;
  unpause(id: string): Promise<void>;
  /** Changes limits of a container that may run. */
  update(id: string, resources: ContainerResources): Promise<void>;
  /** Replaces parts of the stored configuration. What the container's processes see of it changes at its next start. */
  configure(id: string, change: ContainerChange): Promise<void>;
  /**
   * Calls `use` with a folder that shows the container's files, its volumes too, whether or not it runs; writable unless
   * its root is read-only. Links in it are the container's own: an absolute one followed by the system leads into the host.
   */
  withRoot<T>(id: string, use: (root: string) => Promise<T>): Promise<T>;
  /**
   * Lines that were read at once come together: one by one they would cost several times the CPU. Throws
   * `unimplemented` at once where the log driver keeps nothing.
   */
  logs(id: string, query: LogQuery, signal: AbortSignal): AsyncIterable<readonly LogLine[]>;
  stats(id: string): Promise<ContainerStats | undefined>;
  /** Bytes in the container's own layer: what it wrote over its image. Reads the whole layer. */
  writtenBytes(id: string): Promise<number>;
  /** Where its log (`logs/log`), `hosts`, `hostname` and `resolv.conf` lie on the host. */
  folderOf(id: string): string;
  /** Pids of its processes, as this host counts them. */
  processes(id: string): Promise<readonly number[]>;
}
