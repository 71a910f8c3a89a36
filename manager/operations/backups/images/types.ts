import type { StoredImage } from '../../../../shared/backups/image-list.ts';
import type { StoredFile } from '../../../../shared/backups/names.ts';
import type {
  BackupSchedule,
  ImageBackupStatus,
  Node,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { BackupStore } from '../backup-store.ts';
import type { Needs } from './needs.ts';

export type Bytes = AsyncIterable<Uint8Array>;

/** Reads content from a node. A result is undefined if the node lacks it. Throws if the node is unreachable. */
export interface NodeImages {
  /** Looks up the image that a reference in a spec resolves to. */
  find(
    node: Node,
    name: string,
    signal: AbortSignal,
  ): Promise<Readonly<{ digest: string; isPulled: boolean }> | undefined>;
  blob(node: Node, image: string, digest: string, signal: AbortSignal): Promise<Bytes | undefined>;
  signatures(node: Node, image: string, signal: AbortSignal): Promise<StoredImage['signatures']>;
  shipped(node: Node, digest: string, signal: AbortSignal): Promise<Bytes | undefined>;
}

export type ImageRun = Readonly<{
  clusterId: string;
  schedule: BackupSchedule;
  files: BackupStore;
  passphrase: string;
  /** The time in the name of the backup of the cluster's state. */
  atMs: number;
  needs: Needs;
  /** The listing of the cluster's backups. `error` is set if the target cannot be listed. */
  series: Readonly<{ files: readonly StoredFile[]; error?: unknown }>;
}>;

export type ImageResult = Readonly<{
  /** Undefined if the services need no image or archive in the backup. */
  status: ImageBackupStatus | undefined;
  /** Removes the image lists and blobs that no backup needs. Call it after the expired backups are removed. */
  prune(): Promise<void>;
}>;

/** Stores the images of a backup. Failures are reported in the result. */
export type BackUpImages = (run: ImageRun, signal: AbortSignal) => Promise<ImageResult>;
