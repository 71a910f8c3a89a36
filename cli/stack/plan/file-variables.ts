import type { ReleaseJson } from '../../../shared/docker/api/release.ts';
import { referencesOf } from '../../../shared/project/edit/source.ts';
import { storedVariables } from '../../../shared/project/edit/variables.ts';
import type { Project } from '../../../shared/project/resolve/client.ts';
import type { FileVariables, NamedValue } from '../../../shared/project/steps/hidden-values.ts';
import { stackPath } from '../../../shared/project/steps/release.ts';
import type { Engine } from '../../engine/io/engine.ts';
import type { ProjectFiles } from '../../project/io/read-project.ts';
import { releasesOf } from '../history.ts';

/**
 * Returns the variables that a project's Compose files refer to. With `hasStored`, it also returns those of the stack's
 * newest release, if the user is allowed to read them.
 */
export async function fileVariables(
  engine: Engine,
  stack: string,
  { inputs }: ProjectFiles,
  { variables }: Project,
  hasStored: boolean,
): Promise<FileVariables> {
  const files = { Files: Object.fromEntries(inputs.composeFiles), EnvFiles: {} };
  const after = [...referencesOf(files).interpolated]
    .filter((name) => name !== 'COMPOSE_PROJECT_NAME' && Object.hasOwn(variables, name))
    .map((name): NamedValue => [name, variables[name] ?? '']);
  return { before: hasStored ? await newestVariables(engine, stack) : [], after };
}

async function newestVariables(engine: Engine, stack: string): Promise<NamedValue[]> {
  const [newest] = await releasesOf(engine, stack);
  if (newest === undefined) return [];
  const path = `${stackPath(stack)}/releases/${newest.Number}?source=1`;
  const { Source } = await engine.get<ReleaseJson>(path);
  return Source ? storedVariables(Source).map(({ name, value }) => [name, value]) : [];
}
