/** A local task whose service is being monitored. */
export type MeasuredTask = Readonly<{
  taskId: string;
  serviceId: string;
  /** Undefined until the task's container is created. */
  containerId: string | undefined;
  /** Whether to sample CPU, memory, network traffic, process count and open connections. */
  resources: boolean;
  /** Whether to count requests and connections. */
  requests: boolean;
}>;

/**
 * The counters and gauges of one container. Values that could not be read are absent. Counters only increase during a
 * container's lifetime.
 */
export type Resources = Readonly<{
  cpuNs?: number | undefined;
  /** The working set, which excludes inactive page cache. */
  memoryBytes?: number | undefined;
  /** The memory without any page cache. */
  sizeBytes?: number | undefined;
  /** Bytes received and sent on all interfaces except `lo`. */
  networkBytes?: number | undefined;
  pids?: number | undefined;
  openConnections?: number | undefined;
}>;

/** Reads the kernel's counters for containers. It is synchronous because these reads never touch a disk. */
export interface ResourceReader {
  hasContainer(containerId: string): boolean;
  /** Opens a container's counter files. `pid` is its main process. */
  open(containerId: string, pid: number): void;
  /** Returns the current values. If the container is gone, closes its files and returns undefined. */
  read(containerId: string): Resources | undefined;
  /** Closes the counter files of all containers that are not in `containerIds`. */
  keepOnly(containerIds: ReadonlySet<string>): void;
}
