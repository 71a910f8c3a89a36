export type HostDirectories = Readonly<{ stateDir: string; runDir: string }>;

/** The encoded configurations of this host's containers, by container ID. */
export interface ContainerRecords {
  list(): AsyncIterable<readonly [id: string, config: Uint8Array]>;
  /** Replaces a configuration atomically and durably. */
  replace(id: string, config: Uint8Array): Promise<void>;
}

/** Replaces a file atomically and durably. */
export type ReplaceFile = (path: string, content: string | Uint8Array) => Promise<void>;
