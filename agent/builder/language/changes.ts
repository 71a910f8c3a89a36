import type { RawImageConfig } from '../../image/raw-config.ts';
import { configure } from './configure.ts';
import { expand, type Lookup } from './expand.ts';
import { type InstructionText, readLines } from './lines.ts';
import { parseInstruction } from './parse.ts';
import { inDirectory } from './paths.ts';
import { dockerfileError } from './source.ts';
import { splitInstruction } from './split.ts';
import { configOf, stateOf, workingDirOf } from './stage-state.ts';

/**
 * Applies the instructions of `docker import --change` or `docker commit --change` to an image configuration. Variables
 * expand to the values set by `ENV`. Throws `invalid-argument`.
 */
export function applyChanges(
  changes: readonly string[],
  base: RawImageConfig = {},
): RawImageConfig {
  const file = readLines({ name: '--change', content: changes.join('\n') });
  const { escapeChar } = file.directives;
  const state = stateOf(base);
  const lookup: Lookup = (name) => state.variables.get(name);
  for (const text of file.instructions) {
    rejectUnsupported(text, escapeChar);
    const instruction = parseInstruction(file.source, text, escapeChar);
    switch (instruction.kind) {
      case 'onbuild':
        state.config.OnBuild = [...(state.config.OnBuild ?? []), instruction.trigger];
        break;
      case 'workdir': {
        const path = expand(instruction.value, lookup, { escapeChar });
        state.config.WorkingDir = inDirectory(workingDirOf(state), path);
        break;
      }
      // These instructions only apply to builds, and rejectUnsupported() has already rejected them.
      case 'from':
      case 'arg':
      case 'run':
      case 'copy':
        break;
      default:
        configure(state, instruction, lookup, { escapeChar });
    }
  }
  const { Env = [], ...config } = configOf(state, {});
  return Env.length > 0 ? { ...config, Env } : config;
}

const ALLOWED = new Set([
  'CMD',
  'ENTRYPOINT',
  'ENV',
  'EXPOSE',
  'HEALTHCHECK',
  'LABEL',
  'ONBUILD',
  'STOPSIGNAL',
  'USER',
  'VOLUME',
  'WORKDIR',
]);

function rejectUnsupported({ text }: InstructionText, escapeChar: string): void {
  const { word } = splitInstruction(text, escapeChar);
  if (ALLOWED.has(word.toUpperCase())) return;
  throw dockerfileError(`${word.toLowerCase()} is not a valid change command`);
}
