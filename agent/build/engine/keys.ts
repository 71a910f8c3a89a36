import { sha256 } from '../../image/io/digest.ts';
import type { KeyInputs } from './types.ts';

/** Changes when a step would leave other files for the same key: all that is kept is then done anew. */
const FORMAT = 2;

/** Two steps with the same `text` leave the same files, as far as their author cares. */
export type StepKey = Readonly<{
  text: string;
  /** Stands for all that goes into the step, but for what it starts from. */
  inputs: string;
}>;

/**
 * `base`: id of the files that the step starts from. They say what the step's programs are for: builds for several platforms do
 * the same step once.
 */
export function stepKey(base: string, inputs: KeyInputs): StepKey {
  const own = sha256(JSON.stringify([FORMAT, '', counted(inputs)]));
  return { text: sha256(`${base} ${own}`), inputs: own };
}

function counted(inputs: KeyInputs): unknown {
  switch (inputs.kind) {
    case 'run': {
      const { args, env, workingDir, user, isPrivileged, scripts } = inputs.step;
      // Neither `uncountedEnv`, nor what secrets and caches contain.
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
      // Files count by their content alone, wherever they come from.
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
