import type { BuildRequest } from '../types.ts';
import type { Dockerfile } from './dockerfile.ts';
import { buildArg } from './global-args.ts';
import { atLines, dockerfileError, TOP } from './source.ts';

/** Matches `docker/dockerfile:1` and its variants, including copies on a registry mirror. */
const BUILT_IN = /(^|\/)docker\/dockerfile(-upstream)?([:@].*)?$/;

/** Throws BuildError if the Dockerfile requests a custom frontend with `# syntax=`. */
export function checkFrontend(file: Dockerfile, request: BuildRequest): void {
  const [name = ''] = (buildArg(request, 'BUILDKIT_SYNTAX') || file.syntax).split(/\s/, 1);
  if (name === '' || BUILT_IN.test(name)) return;
  atLines(file.source, TOP, () => {
    throw dockerfileError(
      `the frontend "${name}" is not supported: only docker/dockerfile is built in`,
      'unimplemented',
    );
  });
}
