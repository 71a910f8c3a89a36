import type { CopySource, FilesFrom, FolderStep, RunMount, RunStep } from '../plan-types.ts';
import type { BuildRequest } from '../types.ts';

/** A file system that is here: what a step left, or an image has. */
export type Files = Readonly<{
  /** Stands for exactly these files: no two runs of a step have the same. */
  id: string;
  /** Name of its snapshot; '' for an empty one. */
  snapshot: string;
}>;

export const NO_FILES: Files = { id: 'scratch', snapshot: '' };

/** `FilesFrom`, looked up. */
export type Source =
  | Readonly<{ kind: 'files'; files: Files }>
  | Readonly<{ kind: 'context'; name: string }>;

/** Looks up what the plan refers to. Steps are waited for. */
export type Sources = (from: FilesFrom) => Promise<Source>;

export type StepOutput = Readonly<{ stream: 'stdout' | 'stderr'; data: Uint8Array; atMs: number }>;

/** A layer that a cache of `--cache-from` has. */
export type ImportedStep = Readonly<{
  chainId: string;
  createdMs: number;
  layer: Readonly<{ diffId: string; digest: string; sizeBytes: number; mediaType: string }>;
  /** Brings it under a lease; answers whether that worked. Undefined where it is here. */
  fetch?: ((lease: string, signal: AbortSignal) => Promise<boolean>) | undefined;
}>;

/** What a step is done with, for one build. */
export type StepWork = Readonly<{
  request: BuildRequest;
  base: Files;
  /** The step is expected to become a layer of an image. */
  isLayer: boolean;
  sources: Sources;
  /** Steps of other images, by `importKey`. */
  imported: ReadonlyMap<string, ImportedStep>;
  onOutput: (output: StepOutput) => void;
  signal: AbortSignal;
}>;

export type CopyInput = Readonly<{ source: CopySource; digest: string }>;
export type MountInput = Readonly<{ mount: RunMount; digest: string }>;

/** Everything that counts for a step's key. */
export type KeyInputs =
  | Readonly<{ kind: 'run'; step: RunStep; mounts: readonly MountInput[]; network: string }>
  | Readonly<{
      kind: 'copy';
      target: string;
      owner: string;
      mode: string;
      isLinked: boolean;
      keepParents: boolean;
      inputs: readonly CopyInput[];
    }>
  | Readonly<{ kind: 'folder'; step: FolderStep }>;
