import type { KeptFile } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ContainerConfig, ContainerMount } from '../runtime/types.ts';

/** A secret that holds a file or directory of a Compose project. */
export type ShippedSecret = Readonly<{
  id: string;
  name: string;
  /** The source of the bind, such as `./src`. */
  source: string;
  /** The path in the container. */
  target: string;
  value: Uint8Array;
  /** Empty unless the files are stored in a blob. */
  blobDigest: string;
}>;

export type Unpacked = Readonly<{
  /** The mounts of the files that are in memory. */
  mounts: readonly ContainerMount[];
  /** The files in volumes that keep what tasks have written, because of an undecided conflict. */
  kept: readonly KeptFile[];
}>;

export interface ShippedFiles {
  /**
   * Unpacks each secret into the volume that the container mounts at its target, or else into memory.
   * Throws ShoalError `unavailable` if no manager provides a blob.
   */
  prepare(
    taskId: string,
    config: ContainerConfig,
    secrets: readonly ShippedSecret[],
    signal: AbortSignal,
  ): Promise<Unpacked>;
  /** Frees the memory that no container uses. Call it after creating or removing a container. Never rejects. */
  release(containerId: string): Promise<void>;
}

/** The encrypted archives of large shipped files that a manager node stores, by their SHA-256 digest. */
export interface Blobs {
  /** Returns the digests of the blobs, and the names of files that an interrupted write has left. */
  names(): string[];
  has(digest: string): boolean;
  /** Throws ShoalError `not-found` if the blob is not stored. */
  read(digest: string): AsyncIterable<Uint8Array>;
  /** Stores a blob durably. Throws ShoalError `invalid-argument` if the content does not have the digest. */
  write(digest: string, chunks: AsyncIterable<Uint8Array | string>): Promise<void>;
  remove(name: string): Promise<void>;
}
