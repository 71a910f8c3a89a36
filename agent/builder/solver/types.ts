import type { CopySource, FilesFrom, MkdirStep, RunMount, RunStep } from '../plan-types.ts';
import type { BuildRequest } from '../types.ts';

/** A local file system tree, which is either the result of a step or the content of an image. */
export type Files = Readonly<{
  /** Uniquely identifies these files. Every run of a step gets a new id. */
  id: string;
  /** Name of the snapshot, or '' for an empty file system. */
  snapshot: string;
}>;

export const NO_FILES: Files = { id: 'scratch', snapshot: '' };

/**
 * A resolved reference to a source of files (`FilesFrom`), which is either a local file system tree or a build context.
 */
export type Source =
  | Readonly<{ kind: 'files'; files: Files }>
  | Readonly<{ kind: 'context'; name: string }>;

/** Resolves a build plan's reference to a source of files. If the source is a step, waits for that step. */
export type Sources = (from: FilesFrom) => Promise<Source>;

export type StepOutput = Readonly<{ stream: 'stdout' | 'stderr'; data: Uint8Array; atMs: number }>;

/** A layer available from a `--cache-from` source. */
export type ImportedStep = Readonly<{
  chainId: string;
  createdMs: number;
  layer: Readonly<{ diffId: string; digest: string; sizeBytes: number; mediaType: string }>;
  /** Downloads the layer under a lease and reports whether that succeeded. Undefined if the layer is already local. */
  fetch?: ((lease: string, signal: AbortSignal) => Promise<boolean>) | undefined;
}>;

/** The inputs and callbacks for executing a step in one build. */
export type StepWork = Readonly<{
  request: BuildRequest;
  base: Files;
  /** The step is expected to become a layer of an image. */
  isLayer: boolean;
  sources: Sources;
  /** Steps available from `--cache-from`, keyed by `importKey`. */
  imported: ReadonlyMap<string, ImportedStep>;
  onOutput: (output: StepOutput) => void;
  signal: AbortSignal;
}>;

export type CopyInput = Readonly<{ source: CopySource; digest: string }>;
export type MountInput = Readonly<{ mount: RunMount; digest: string }>;

/** The inputs that determine a step's cache key. */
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
  | Readonly<{ kind: 'folder'; step: MkdirStep }>;
