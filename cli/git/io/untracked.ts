import { relative, resolve } from 'node:path';
import { messageOf } from '../../../shared/errors.ts';
import { storedNameOf } from '../../../shared/project/values/names.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { isTracked } from '../../files/io/checkout.ts';
import { warn } from '../../output/io/output.ts';
import { importInputs, inputsOf } from '../../project/io/import-values.ts';
import { projectWithValues } from '../../project/io/project-values.ts';
import { projectNames } from '../../project/io/selected-project.ts';
import type { ProjectFlags } from '../../project/project-flags.ts';
import { confirmOnTerminal } from '../../terminal/io/confirm.ts';

/**
 * Offers to store the inputs of the project in the working directory that Git does not track. Returns the values of
 * `--env-file` that name such a file, which a checkout will lack.
 */
export async function offerImport(
  engine: Engine,
  stack: string,
  flags: ProjectFlags,
): Promise<string[]> {
  const found = await untrackedInputs(engine, stack, flags).catch((error: unknown) => {
    warn(`cannot check which files of this project the repository lacks: ${messageOf(error)}`);
    return undefined;
  });
  if (found === undefined) return [];
  const { project, untracked } = found;
  const { Files, Imported } = project.stored;
  const missing = untracked.filter((path) => {
    const name = storedNameOf(project.directory, path);
    return !Object.hasOwn(Files, name) && !Imported.includes(name);
  });
  const names = missing.map((path) => relative(resolve(), path));
  const question = `Git does not track ${names.join(', ')}. Store the content in the cluster, where the operators of stack ${stack} can read it?`;
  if (missing.length > 0 && (await confirmOnTerminal(question)))
    await importInputs(engine, stack, project, missing);
  else if (missing.length > 0)
    warn(
      `deployments from Git lack ${names.join(', ')}: run "shoal env import --stack ${stack} ${names.join(' ')}"`,
    );
  return (flags['env-file'] ?? []).filter((file) => untracked.includes(resolve(file)));
}

/** Returns undefined outside a project. */
async function untrackedInputs(engine: Engine, stack: string, flags: ProjectFlags) {
  if ((await projectNames(flags)) === undefined) return undefined;
  const { source: project } = await projectWithValues(engine, {
    flags: { ...flags, stack },
    rest: [],
  });
  // Outside a clone and without Git, the content of the repository is unknown.
  return { project, untracked: inputsOf(project).filter((path) => isTracked(path) === false) };
}
