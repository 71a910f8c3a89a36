import type { AssignedVolume } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { VolumeSpace } from '../../containers/volume/cluster-mounts.ts';

/** Provides one kind of cluster volume on this host. */
export interface VolumeBackend {
  /** Replaces the backend's volumes with those that the managers assign to this node. */
  assign(volumes: readonly AssignedVolume[]): void;
  /** Checks that the volume is still mounted, so that the next result of `mountpoint` is current. Ends the container's hold. */
  verify?(volumeId: string, containerId: string): Promise<void>;
  /** Returns the host path that tasks mount, or why the volume is not ready. */
  mountpoint(volumeId: string): Readonly<{ path: string } | { waiting: string }>;
  /** Keeps the volume mounted for a container that has just been given its path. The container might not exist yet. */
  hold?(volumeId: string, containerId: string): void;
  /** Ends the holds of a container whose task has terminated. */
  release?(containerId: string): Promise<void>;
  /** Returns the usage that the storage system reports, or undefined if it reports none. Never rejects. */
  usage?(volumeId: string): Promise<VolumeSpace | undefined>;
  /** Unmounts all volumes and keeps their data. Called when the node leaves the cluster. Kills the containers that still use a volume. */
  releaseAll(): Promise<void>;
  /** Stops the backend and leaves its volumes mounted. */
  close(): Promise<void>;
}

/** A backend that is loaded when the host first needs it. */
export type BackendLoader = Readonly<{
  handles(driver: string): boolean;
  /** Reports whether an earlier shoald process has left mounts or devices. */
  hasLeftovers(): boolean;
  /** The backend calls `onChange` whenever a result of `mountpoint` may have changed. */
  open(onChange: () => void): Promise<VolumeBackend>;
}>;

/** A cluster volume that is ready for a task. If `block` is true, `mountpoint` is a block device. */
export type ClusterMount = Readonly<{
  id: string;
  name: string;
  mountpoint: string;
  block: boolean;
}>;
