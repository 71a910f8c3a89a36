import type { VolumeOptions } from '../../shared/model/volume-options.ts';

/** A named volume of this host. */
export type Volume = Readonly<{
  name: string;
  driver: string;
  labels: Readonly<Record<string, string>>;
  /** As given; those that name a device have it mounted while a container uses the volume. */
  options: VolumeOptions;
  /** Where its files are. */
  mountpoint: string;
  createdAtMs: number;
  /** Made for one container that gave no name, and removed with it. */
  anonymous: boolean;
  /** Set in a list if the volume's record cannot be read. Only `name` is known then. */
  damage?: string;
}>;

export type VolumeChange = Readonly<{ action: 'create' | 'destroy'; volume: Volume }>;

/**
 * Local volumes: directories that containers share and that outlive them. Errors are ShoalError:
 * `not-found` ("get x: no such volume", a plugin that is not here), `invalid-argument` (name, options), `unavailable` (a plugin),
 * `failed-precondition` (in use), `already-exists` (with other options).
 */
export interface Volumes {
  list(): Promise<readonly Volume[]>;
  /** `local`, and the plugins for volumes. */
  drivers(): Promise<readonly string[]>;
  /** Why the last list may lack some: plugins that did not answer. */
  readonly warnings: readonly string[];
  get(name: string): Promise<Volume>;
  /**
   * The volume if it is there, else made now. An empty name makes an anonymous one. Without `options` any will do;
   * those of a volume never change.
   */
  ensure(
    name: string,
    wanted?: Readonly<{
      driver?: string;
      labels?: Readonly<Record<string, string>>;
      options?: VolumeOptions;
      /** Nobody chose its name: it goes with its container. */
      anonymous?: boolean;
    }>,
  ): Promise<Volume>;
  /** With its files. `users` are the containers that hold it: none may. No error with `force` when it is gone. */
  remove(
    name: string,
    options: Readonly<{ force: boolean; users: readonly string[] }>,
  ): Promise<void>;
  /** Of these volumes those that nobody named, with their files: their container is gone. */
  removeAnonymous(names: readonly string[]): Promise<void>;
  /** Bytes of its files on this host: none of a volume with a device. */
  sizeBytes(name: string): Promise<number>;
}

/** The mounts of volumes that have a device or a plugin; of others nothing is done. */
export interface MountedFolders {
  /** Volumes that are mounted. */
  mounted(): Promise<readonly string[]>;
  mount(name: string): Promise<void>;
  unmount(name: string): Promise<void>;
}
