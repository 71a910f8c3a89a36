import type { UnwrittenVolume, WrittenVolume } from '../../../shared/gen/shoal/v1/objects.ts';
import type { VolumeOptions } from '../../../shared/model/volume/volume-options.ts';
import type { Container } from '../runtime/types.ts';

/** Identifies one physical copy of a volume whose location the managers track. Other volumes have no marks. */
export type CopyMarks = Readonly<{
  copyId?: string | undefined;
  /** Set on a retired copy. It is the name of the node that received the data. */
  movedTo?: string | undefined;
  /** The name that the volume had before another copy took its place. */
  setAsideFrom?: string | undefined;
  /** Whether the files came from another node. Such a volume never gets an image's files, even if it is empty. */
  wasMoved?: boolean | undefined;
}>;

/** The anonymous volume of a task from which the volume of a slot has come. */
type VolumeOrigin = Readonly<{
  formerName: string;
  taskId: string;
  /** The path in the task's container. */
  target: string;
  /** Whether it is for a `VOLUME` of the image that the task's spec does not list. */
  isOfImage: boolean;
}>;

/** The name and the labels that an anonymous volume gets once it holds data. */
export type SlotVolume = Readonly<{
  name: string;
  labels: Readonly<Record<string, string>>;
  origin: VolumeOrigin;
}>;

/** A volume on this host. */
export type Volume = CopyMarks &
  Readonly<{
    name: string;
    driver: string;
    labels: Readonly<Record<string, string>>;
    /** The driver options as given. If they name a device, it is mounted while a container uses the volume. */
    options: VolumeOptions;
    /** Host path of the volume's files. */
    mountpoint: string;
    createdAtMs: number;
    /** Whether the volume was created without a name for one container, and is removed with that container. */
    anonymous: boolean;
    /** Set if the volume was anonymous until its task wrote to it. */
    origin?: VolumeOrigin | undefined;
    /** Whether the volume's plugin has the scope `global`, so that every host has the same volume. */
    isGlobal?: boolean | undefined;
    /** Set by `list` if the volume's metadata cannot be read. Only `name` is valid in that case. */
    damage?: string;
    /** Set by `list` if the volume's plugin is missing, is disabled or does not respond. */
    driverProblem?: string;
  }>;

export type VolumeChange = Readonly<{ action: 'create' | 'destroy'; volume: Volume }>;

/**
 * Manages volumes, which containers can share and which outlive them. Methods throw ShoalError with these codes:
 * - `not-found` for a missing volume ("get x: no such volume") or plugin
 * - `invalid-argument` for an invalid name or options
 * - `unavailable` for an unreachable plugin
 * - `failed-precondition` if the volume is in use
 * - `already-exists` if the volume exists with different options
 */
export interface Volumes {
  list(): Promise<readonly Volume[]>;
  /** Returns `local` and the names of the volume plugins. */
  drivers(): Promise<readonly string[]>;
  /** Reasons why the last list() may be incomplete, such as a plugin that did not respond. */
  readonly warnings: readonly string[];
  get(name: string): Promise<Volume>;
  /**
   * Returns the volume, creating it if necessary. An empty name creates an anonymous volume. If `options` is omitted,
   * an existing volume matches regardless of its options. Existing options are never changed, unless the volume's plugin has
   * lost the volume and creates it again.
   */
  ensure(
    name: string,
    wanted?: Readonly<{
      driver?: string;
      labels?: Readonly<Record<string, string>>;
      options?: VolumeOptions;
      /** Whether the name was generated, so that the volume is removed with its container. */
      anonymous?: boolean;
    }>,
  ): Promise<Volume>;
  /** Adds labels to a volume of this host, and replaces those with the same keys. */
  addLabels(name: string, labels: Volume['labels']): Promise<void>;
  /**
   * Removes a volume and its files. Fails if `users`, the containers that use it, is not empty. With `force`, a missing
   * volume is not an error.
   */
  remove(
    name: string,
    options: Readonly<{ force: boolean; users: readonly string[] }>,
  ): Promise<void>;
  /** Removes those of the given volumes that are anonymous. Call it after removing their container. */
  removeAnonymous(names: readonly string[]): Promise<void>;
  /** Returns the total size of a volume's files, or 0 for a device or plugin volume. */
  sizeBytes(name: string): Promise<number>;
}

/** Mounts and unmounts device and plugin volumes. The methods do nothing for plain directory volumes. */
export interface VolumeMounts {
  /** Returns the names of the mounted volumes. */
  mounted(): Promise<readonly string[]>;
  mount(name: string): Promise<void>;
  unmount(name: string): Promise<void>;
}

/** The volumes that can be unwritten, by state. A volume whose state is unknown is in neither list. */
export type WriteReport = Readonly<{ unwritten: UnwrittenVolume[]; written: WrittenVolume[] }>;

/** Notices the first write to each volume that can be unwritten. */
export interface WriteTracker {
  /** The last known states. Volumes without a name are omitted, because the managers have no record of them. */
  readonly report: WriteReport;
  /** Watches the volumes until the signal aborts, and calls `onReport` whenever the report changes. */
  follow(onReport: () => void, signal: AbortSignal): Promise<void>;
  /** Handles the creation or the start of a container, which can have brought other shipped files. */
  prepared(container: Container): Promise<void>;
  /** Resolves when the report includes all earlier writes of the containers. A volume that takes too long becomes unknown. */
  settle(containers: readonly Container[]): Promise<void>;
}
