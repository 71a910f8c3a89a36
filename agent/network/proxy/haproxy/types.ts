import type { HttpProxy } from '../types.ts';
import type { HaproxyVersion } from './version.ts';

/** `id` changes when the file or one of its shared libraries is replaced. */
export type HaproxyBinary = Readonly<{ id: string; version: HaproxyVersion }>;

/** The ID of the master process, and the time that it and its newest worker have used or waited for a CPU. */
export type Activity = Readonly<{ pid: number; demandMs: number }>;

/** Starts, finds and stops the HAProxy master process. */
export interface ProxyProcess {
  /**
   * A directory on a tmpfs for the configuration and the private keys. Its files have mode 0644, so only root and the
   * proxy's user must be able to reach it. The process sees it under the same path.
   */
  readonly directory: string;
  /** A directory that only root and the proxy's user can access. HAProxy creates its Unix sockets there. */
  readonly socketDirectory: string;
  /**
   * The descriptor numbers under which the process inherits its listening sockets, and the address at which it listens for
   * internal routes. IPv6 sockets are IPv6-only.
   */
  readonly listeners: Readonly<{
    http: readonly number[];
    https: readonly number[];
    internal: string;
  }>;
  /** Returns the binary that the next start or reload executes. Throws if there is none that works. */
  binary(): Promise<HaproxyBinary>;
  /** Reports whether the process runs, including one that an earlier shoald started. */
  isRunning(): Promise<boolean>;
  /** Returns undefined if there is no master process, for example before a restart. */
  activity(): Activity | undefined;
  /** Kills the master process and its workers, as a crash would. */
  kill(): void;
  /** Starts `haproxy` in the foreground. The implementation can restart it with the same arguments when it exits. */
  start(args: readonly string[]): Promise<void>;
  /** Terminates the process and its workers, if they run, and waits for them to exit. */
  stop(): Promise<void>;
}

export interface Haproxy extends HttpProxy {
  /** True while the slow work of an update continues. */
  readonly isBusy: boolean;
  /** Reloads soon, after which the open connections close with their next response. */
  closeConnections(): void;
  /** Stops supervising the process and leaves it running. */
  close(): Promise<void>;
}

/** Writes files that the proxy's user can read. */
export interface Files {
  /** Replaces the file atomically. */
  write(path: string, content: string): void;
  /** Removes the file if it exists. */
  remove(path: string): void;
}
