import type { CsiDriver } from '../../../../shared/gen/shoal/v1/storage.ts';

/** The socket of a driver process on this host. The process is a service's task or a managed plugin. */
export type DriverEndpoint = Readonly<{
  /** Identifies the process among all endpoints. */
  key: string;
  name: string;
  socket: string;
  controller: boolean;
  node: boolean;
  fencesByDetach: boolean;
  /** The directory in which the driver mounts volumes, as a path on the host and as a path in the driver's container. */
  hostDir: string;
  driverDir: string;
}>;

/** An endpoint that has answered its probe. */
export type ReadyDriver = Readonly<{
  endpoint: DriverEndpoint;
  description: CsiDriver;
  /** Whether the node service has the capability STAGE_UNSTAGE_VOLUME. */
  stages: boolean;
}>;

/** The host paths at which a volume is staged and published. */
export type MountPaths = Readonly<{ staging: string; target: string }>;

/** A process that kills a volume's containers and unmounts the volume when its lease expires. */
export interface Watchdog {
  /** Returns the time on the clock of the deadlines. */
  uptimeMs(): number;
  state(volumeId: string): 'none' | 'armed' | 'expired';
  /** Resolves once the process monitors the lease. */
  arm(volumeId: string, paths: MountPaths, deadlineMs: number): Promise<void>;
  /** Extends an armed lease. An expired lease stays expired until it is disarmed. */
  renew(volumeId: string, deadlineMs: number): void;
  addUser(volumeId: string, containerId: string): void;
  removeUser(volumeId: string, containerId: string): void;
  disarm(volumeId: string): Promise<void>;
}
