import type { ReplacedVolume } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { SwapResult } from '../../../../shared/volumes/copy-protocol.ts';

/** The leader's calls to nodes for replacing a volume's content. Every call can be repeated. */
export interface VolumeReplacer {
  /** Reads a backup, and returns the space that its files need. Throws a TransferError if it cannot be read. */
  measure(
    backup: string,
    onProgress: (bytes: number) => void,
    signal: AbortSignal,
  ): Promise<number>;
  /** Prepares the new content as the copy `copyId`. Returns warnings. Throws a TransferError if there is no such content. */
  fill(
    target: ReplacedVolume,
    copyId: string,
    onProgress: (bytes: number) => void,
    signal: AbortSignal,
  ): Promise<string[]>;
  /**
   * Runs one pass of a copy between a local and a replicated volume of the target's node. The final pass puts the copy in
   * place. Throws a TransferError if the node refuses.
   */
  carry(
    target: ReplacedVolume,
    copyId: string,
    isFinal: boolean,
    signal: AbortSignal,
  ): Promise<void>;
  /** Renames the local volume that a conversion has copied. `replaced` means that it now has the name `setAside`. */
  setAside(target: ReplacedVolume, signal: AbortSignal): Promise<SwapResult>;
  /** Puts the copy in place. `replaced` means that the previous content now has the name `setAside`. */
  swap(target: ReplacedVolume, copyId: string, signal: AbortSignal): Promise<SwapResult>;
}
