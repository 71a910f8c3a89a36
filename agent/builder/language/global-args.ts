import type { BuildRequest } from '../types.ts';
import type { PlanInputs } from './base-images.ts';
import type { Dockerfile } from './dockerfile.ts';
import { expand } from './expand.ts';
import { type Platform, parsePlatform, platformArgs } from './platform.ts';
import { atLines, TOP } from './source.ts';

/** Returns the predefined arguments and the arguments declared before the first FROM. Throws BuildError. */
export function globalArgs(
  file: Dockerfile,
  request: BuildRequest,
  known: PlanInputs,
): ReadonlyMap<string, string> {
  const host = parsePlatform(known.hostPlatform, known.hostPlatform);
  const args = new Map(platformArgs(host, targetPlatform(file, request, known)));
  args.set('TARGETSTAGE', request.target || file.stages.at(-1)?.from.name || 'default');
  for (const name of args.keys()) {
    const given = buildArg(request, name);
    if (given !== undefined) args.set(name, given);
  }
  for (const instruction of file.args) {
    for (const { name, value } of instruction.args) {
      const given = buildArg(request, name);
      const chosen =
        given === undefined && value !== undefined
          ? atLines(file.source, instruction, () => expand(value, (other) => args.get(other), file))
          : given;
      if (chosen !== undefined) args.set(name, chosen);
    }
  }
  return args;
}

/** Returns the target platform of the build. Throws BuildError. */
export function targetPlatform(
  { source }: Dockerfile,
  { platform }: BuildRequest,
  { hostPlatform }: PlanInputs,
): Platform {
  return atLines(source, TOP, () => parsePlatform(platform || hostPlatform, hostPlatform));
}

/** Returns the request's value for a build argument, or undefined if the argument is absent or has no value. */
export function buildArg({ args }: BuildRequest, name: string): string | undefined {
  return Object.hasOwn(args, name) ? (args[name] ?? undefined) : undefined;
}
