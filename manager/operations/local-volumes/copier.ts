import type { VolumeFacts } from '../../../shared/volumes/copy-protocol.ts';

export type { VolumeFacts };

export type CopyPass = Readonly<{
  volume: string;
  fromNodeId: string;
  toNodeId: string;
  /** The id of the new copy. Volumes that move together have the same id, so it is unique only for one name. */
  copyId: string;
  /** A final pass fails if a container uses the source. It syncs the new copy to disk and marks it as finished. */
  isFinal: boolean;
}>;

export type CopyReference = Readonly<{ nodeId: string; volume: string; copyId: string }>;

/** The leader's calls to nodes for moving local volumes. Every call can be repeated, and ends if a node stalls. */
export interface VolumeCopier {
  inspect(nodeId: string, volume: string, signal: AbortSignal): Promise<VolumeFacts>;
  /** Makes a hidden, staged copy on the destination equal to the source. `onProgress` gets the total of this pass. */
  copy(pass: CopyPass, onProgress: (bytes: number) => void, signal: AbortSignal): Promise<void>;
  /** Makes a node fetch the image of a task whose volumes are moving to it. */
  fetchImage(nodeId: string, taskId: string, signal: AbortSignal): Promise<void>;
  /**
   * Renames a finished staged copy into place and sets aside the present volume, as the start of a task does.
   * Does nothing if the node has no such staged copy.
   */
  activate(copy: CopyReference, signal: AbortSignal): Promise<void>;
  /** Marks the volume with this id, or without an id, as outdated. It keeps its name. A missing volume is not an error. */
  retire(copy: CopyReference & Readonly<{ movedTo: string }>, signal: AbortSignal): Promise<void>;
  /** Removes a staged copy. It never removes a volume that is in place. */
  discard(copy: CopyReference, signal: AbortSignal): Promise<void>;
  /** Deletes a volume with its data, unless it was created at another time. Fails while a container uses it. */
  delete(nodeId: string, volume: string, createdAtMs: number, signal: AbortSignal): Promise<void>;
  /** Removes an anonymous volume of a stack, or the volume of an image, if it is empty and no container mounts it. */
  collect(nodeId: string, volume: string, signal: AbortSignal): Promise<void>;
}
