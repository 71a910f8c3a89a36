import { basename, join, relative, resolve } from 'node:path';
import type { StringMap } from '../../../shared/docker/api/common.ts';
import { messageOf } from '../../../shared/errors.ts';
import { withPending } from '../../../shared/project/values/generation.ts';
import { storedNameOf, VARIABLES_FILE } from '../../../shared/project/values/names.ts';
import { printable } from '../../../shared/text/text.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { untrackedIn } from '../../files/io/checkout.ts';
import { warn } from '../../output/io/output.ts';
import { environmentOfFile } from '../../project/environment.ts';
import {
  importInputs,
  inputsOf,
  storeValues,
  variablesToImport,
} from '../../project/io/import-values.ts';
import { omittedVariables } from '../../project/io/omitted-variables.ts';
import { projectWithValues } from '../../project/io/project-values.ts';
import type { ProjectFiles } from '../../project/io/read-project.ts';
import { projectNames } from '../../project/io/selected-project.ts';
import type { ProjectFlags } from '../../project/project-flags.ts';
import { confirmOnTerminal } from '../../terminal/io/confirm.ts';

/** The variables of `.env` that an environment lacks, and the values that its stack has stored. */
type Copy = Readonly<{ stored: ProjectFiles['stored']; Variables: StringMap }>;

/**
 * Offers to store the inputs of the project in the working directory that Git does not track. Returns the values of
 * `--env-file` that name such a file, which a checkout will lack.
 */
export async function offerImport(
  engine: Engine,
  stack: string,
  flags: ProjectFlags,
): Promise<string[]> {
  const { environment } = flags;
  const load = () => checked(() => localProject(engine, stack, flags));
  const first = await load();
  if (first && environment !== undefined) requireTrackedEnvironment(first, environment);
  const isCopied = first && environment && (await offerCopy(engine, stack, first, environment));
  const project = isCopied ? await load() : first;
  if (project === undefined) return [];
  // Outside a clone and without Git, the content of the repository is unknown.
  const { checkout } = project;
  const untracked =
    (checkout && (await checked(() => untrackedIn(checkout, inputsOf(project))))) ?? [];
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

/** Throws if Git lacks the Compose file of an environment, which would then get production's host names and ports. */
function requireTrackedEnvironment({ checkout, inputs }: ProjectFiles, environment: string): void {
  const own = inputs.roots.filter((path) => environmentOfFile(basename(path)) === environment);
  const [path] = checkout ? untrackedIn(checkout, own) : [];
  if (path !== undefined)
    throw new Error(
      printable(
        `Git does not track ${relative(resolve(), path)}, so the cluster would deploy environment ${environment} without it. Commit the file, and push it to the environment's branch`,
      ),
    );
}

/** Offers to start an environment that has no env file with the variables of `.env`. Reports whether they were stored. */
async function offerCopy(
  engine: Engine,
  stack: string,
  project: ProjectFiles,
  environment: string,
): Promise<boolean> {
  const copy = await checked(() => omittedCopy(project, environment));
  if (copy === undefined) return false;
  const { stored, Variables } = copy;
  const question = `Environment ${environment} does not read .env, and lacks ${Object.keys(Variables).join(', ')}. Store a copy of these variables in stack ${stack}, including any credentials of production?`;
  if (!(await confirmOnTerminal(printable(question)))) return false;
  await storeValues(engine, stack, stored, { Variables, Imported: [VARIABLES_FILE] });
  return true;
}

async function omittedCopy(
  { directory, stored, generation }: ProjectFiles,
  environment: string,
): Promise<Copy | undefined> {
  const names = omittedVariables(directory, environment, withPending(stored, generation));
  if (names.length === 0) return undefined;
  const given = { ...stored.Variables, ...generation.pending };
  const all = await variablesToImport(join(directory, VARIABLES_FILE), given);
  const Variables = Object.fromEntries(
    Object.entries(all).filter(([name]) => names.includes(name)),
  );
  // A copy that refers to a generated variable is valid only with the value that was drawn for it.
  const needed = Object.entries(generation.drawn).filter(([, drawn]) =>
    Object.values(Variables).some((value) => value.includes(drawn)),
  );
  return { stored, Variables: { ...Variables, ...Object.fromEntries(needed) } };
}

/** Returns undefined outside a project. */
async function localProject(engine: Engine, stack: string, flags: ProjectFlags) {
  if ((await projectNames(flags)) === undefined) return undefined;
  return (await projectWithValues(engine, { flags: { ...flags, stack }, rest: [] })).source;
}

/** Turns an error into a warning, because the cluster deploys the branch and not this directory. */
async function checked<T>(read: () => T | Promise<T>): Promise<T | undefined> {
  try {
    return await read();
  } catch (error) {
    warn(`cannot check which files of this project the repository lacks: ${messageOf(error)}`);
    return undefined;
  }
}
