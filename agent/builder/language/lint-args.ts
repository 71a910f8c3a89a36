import { parseReference } from '../../../shared/docker/reference.ts';
import { isShoalError } from '../../../shared/errors.ts';
import type { Warning } from '../plan-types.ts';
import type { BuildRequest } from '../types.ts';
import type { PlanInputs } from './base-images.ts';
import type { Dockerfile } from './dockerfile.ts';
import { expand } from './expand.ts';
import { didYouMean } from './flags.ts';
import { globalArgs } from './global-args.ts';
import type { Instruction, InstructionOf } from './instructions.ts';
import { locationOf } from './lint.ts';
import type { Stage } from './stages.ts';
import type { Warnings } from './warnings.ts';

/** Warns about FROM instructions that use undeclared arguments or that are invalid without a `--build-arg`. */
export function lintFrom(
  file: Dockerfile,
  args: ReadonlyMap<string, string>,
  request: BuildRequest,
  known: PlanInputs,
  warnings: Warnings,
): void {
  const declared = new Set([...args.keys(), ...file.args.flatMap(argNames)]);
  const defaults = ifPossible(() => globalArgs(file, { ...request, args: {} }, known));
  for (const { from } of file.stages) {
    for (const name of variablesOf(`${from.image} ${from.platform ?? ''}`, file)) {
      if (declared.has(name)) continue;
      const hint = didYouMean(name, [...declared]);
      const text = `FROM argument '${name}' is not declared${hint}`;
      warnings.add('UndefinedArgInFrom', text, locationOf(from));
    }
    const isNamed = ifPossible(() =>
      parseReference(expand(from.image, (name) => defaults?.get(name), file)),
    );
    if (isNamed === undefined) {
      warnings.add(
        'InvalidDefaultArgInFrom',
        `Default value for ARG ${from.image} results in empty or invalid base image name`,
        locationOf(from),
      );
    }
    if (from.platform !== undefined) lintPlatform(from, from.platform, warnings);
  }
}

const BUILTIN_ARGS = /^(BUILDKIT_.*|SOURCE_DATE_EPOCH|(https?|ftp|no|all)_proxy)$/i;

/** Warns about each `--build-arg` that no ARG declares. */
export function unusedArgs(
  file: Dockerfile,
  stages: readonly Stage[],
  request: BuildRequest,
  args: ReadonlyMap<string, string>,
): readonly Warning[] {
  // An ARG in a stage that is not built also counts as a use.
  const all = [...file.args, ...[...file.stages, ...stages].flatMap((each) => each.instructions)];
  const used = new Set([...args.keys(), ...all.flatMap(argNames)]);
  const unused = Object.keys(request.args).filter(
    (name) => !used.has(name) && !BUILTIN_ARGS.test(name),
  );
  if (unused.length === 0) return [];
  return [{ message: `One or more build-args [${unused.join(' ')}] were not consumed` }];
}

function lintPlatform(from: InstructionOf<'from'>, platform: string, warnings: Warnings): void {
  if (/^\$(TARGETPLATFORM|\{TARGETPLATFORM\})$/.test(platform)) {
    warnings.add(
      'RedundantTargetPlatform',
      `Setting platform to predefined ${platform} in FROM is redundant as this is the default behavior`,
      locationOf(from),
    );
  }
  // A constant platform is intentional if the stage name mentions it, as in `FROM --platform=linux/arm64 alpine AS
  // files-arm64`.
  const isMeant = platform.split('/').some((part) => part !== '' && from.name.includes(part));
  if (platform.includes('$') || isMeant) return;
  warnings.add(
    'FromPlatformFlagConstDisallowed',
    `FROM --platform flag should not use constant value "${platform}"`,
    locationOf(from),
  );
}

const argNames = (instruction: Instruction) =>
  instruction.kind === 'arg' ? instruction.args.map(({ name }) => name) : [];

export function variablesOf(text: string, file: Dockerfile): ReadonlySet<string> {
  const names = new Set<string>();
  ifPossible(() =>
    expand(
      text,
      (name) => {
        names.add(name);
        return undefined;
      },
      file,
    ),
  );
  return names;
}

/** Returns undefined if `action` throws a ShoalError. Reporting invalid input is not the linter's job. */
function ifPossible<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch (error) {
    if (isShoalError(error)) return undefined;
    throw error;
  }
}
