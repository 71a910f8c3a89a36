import { parseIgnore } from '../../../shared/docker/dockerignore.ts';
import type { Plan } from '../plan-types.ts';
import type { BuildRequest } from '../types.ts';
import type { NeededImage, PlanInputs } from './base-images.ts';
import type { Dockerfile } from './dockerfile.ts';
import { checkFrontend } from './frontend.ts';
import { buildArg, targetPlatform } from './global-args.ts';
import { lintFile, lintStage } from './lint.ts';
import { lintFrom, unusedArgs } from './lint-args.ts';
import { Planner } from './planner.ts';
import { platformName } from './platform.ts';
import { atLines, dockerfileError, TOP } from './source.ts';
import { resolveStages } from './stages.ts';
import { Warnings } from './warnings.ts';

/**
 * Returns the images whose configuration `planBuild` needs and `known` lacks. Add them to `known` and call again until
 * the result is empty, because ONBUILD triggers can require more images. Throws BuildError.
 */
export function imagesNeeded(
  file: Dockerfile,
  request: BuildRequest,
  known: PlanInputs,
): readonly NeededImage[] {
  checkFrontend(file, request);
  return resolveStages(file, request, known).missing;
}

/** Returns the build plan. Throws BuildError if the Dockerfile is invalid or `known` lacks a required image. */
export function planBuild(file: Dockerfile, request: BuildRequest, known: PlanInputs): Plan {
  checkFrontend(file, request);
  const stages = resolveStages(file, request, known);
  const [missing] = stages.missing;
  if (missing !== undefined) {
    atLines(file.source, missing, () => {
      throw dockerfileError(
        `image ${missing.reference} has not been resolved yet`,
        'failed-precondition',
      );
    });
  }
  const check = buildArg(request, 'BUILDKIT_DOCKERFILE_CHECK') ?? file.check;
  const warnings = atLines(file.source, TOP, () => new Warnings(check));
  const plan = new Planner(file, request, known, stages, warnings).plan();
  lintFile(file, warnings);
  lintFrom(file, stages.args, request, known, warnings);
  const ignore = parseIgnore(request.ignore);
  for (const stage of stages.stages) lintStage(stage, ignore, warnings);
  const unused = unusedArgs(file, stages.stages, request, stages.args);
  if (!request.isCheck) atLines(file.source, TOP, () => warnings.enforce());
  const { platform } = request;
  const result = {
    ...plan.result,
    ...(platform === '' ? {} : { platform: platformName(targetPlatform(file, request, known)) }),
    ...createdAt(file, request, stages.args),
  };
  return { ...plan, result, warnings: [...unused, ...warnings.all()] };
}

/** Returns the creation time set by `SOURCE_DATE_EPOCH` (in seconds), which makes images reproducible. */
function createdAt(
  { source }: Dockerfile,
  request: BuildRequest,
  args: ReadonlyMap<string, string>,
): { createdMs?: number } {
  const text = buildArg(request, 'SOURCE_DATE_EPOCH') ?? args.get('SOURCE_DATE_EPOCH') ?? '';
  if (text === '') return {};
  return atLines(source, TOP, () => {
    if (!/^\d{1,12}$/.test(text)) {
      throw dockerfileError(`invalid SOURCE_DATE_EPOCH: "${text}": use seconds since 1970`);
    }
    return { createdMs: Number(text) * 1000 };
  });
}
