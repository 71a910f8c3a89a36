import { sha256 } from '../../image/io/digest.ts';
import type { KeyInputs } from './types.ts';

/** Increment this when a step would produce different files for the same key. Doing so invalidates the whole cache. */
const FORMAT = 2;

/** The cache key of a step. Two steps with the same `text` are assumed to produce equivalent files. */
export type StepKey = Readonly<{
  text: string;
  /** Digest of all of the step's inputs except the files that it starts from. */
  inputs: string;
}>;

/**
 * Returns the cache key of a step. `base` is the id of the files that the step starts from. The base determines the
 * platform of the step's binaries, so the key omits the target platform and a multi-platform build runs a shared step
 * only once. Builds with different owners share no steps.
 */
export function stepKey(base: string, inputs: KeyInputs, owner?: string): StepKey {
  const own = sha256(JSON.stringify([FORMAT, '', keyMaterial(inputs)]));
  const text = sha256(owner === undefined ? `${base} ${own}` : `${base} ${own} ${owner}`);
  return { text, inputs: own };
}

function keyMaterial(inputs: KeyInputs): unknown {
  switch (inputs.kind) {
    case 'run': {
      const { args, env, workingDir, user, isPrivileged, scripts } = inputs.step;
      // The key excludes `uncountedEnv` and the contents of secrets and cache mounts.
      const mounts = inputs.mounts.map(({ mount, digest }) => ({
        ...mount,
        from: undefined,
        digest,
      }));
      const { network } = inputs;
      return ['run', args, env, workingDir, user, isPrivileged, scripts, network, mounts];
    }
    case 'copy': {
      const { target, owner, mode, isLinked, keepParents } = inputs;
      // Files are keyed by content alone, regardless of their source.
      const sources = inputs.inputs.map(({ source, digest }) => [
        source.kind === 'files' || source.kind === 'url' ? source.unpack : false,
        digest,
      ]);
      return ['copy', target, owner, mode, isLinked, keepParents, sources];
    }
    case 'folder':
      return ['folder', inputs.step.path, inputs.step.user];
    default:
      return inputs satisfies never;
  }
}
