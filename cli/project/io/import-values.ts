// Stores the inputs of a project that its repository lacks.

import { existsSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import type { StackValuesChangeJson } from '../../../shared/docker/api/stack-values.ts';
import { loginKey } from '../../../shared/docker/login.ts';
import { isShoalError } from '../../../shared/errors.ts';
import { atFile, parseDotenv } from '../../../shared/project/compose/dotenv.ts';
import type { Variables } from '../../../shared/project/compose/interpolate.ts';
import { ALL_COMPOSE } from '../../../shared/project/compose/meaning.ts';
import { Entry } from '../../../shared/project/compose/reader.ts';
import { referencesOf } from '../../../shared/project/edit/source.ts';
import {
  SELECTING_VARIABLES,
  storedNameOf,
  VARIABLES_FILE,
} from '../../../shared/project/values/names.ts';
import { withPassword } from '../../../shared/project/values/repeated-passwords.ts';
import {
  changeValues,
  readValues,
  type StoredValues,
} from '../../../shared/project/values/stored.ts';
import { readTextFile } from '../../../shared/text/io/text-file.ts';
import { printable } from '../../../shared/text/text.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { isTracked } from '../../files/io/checkout.ts';
import { bytesIn } from '../../files/io/input-file.ts';
import { localLogin } from '../../image/io/registry-logins.ts';
import { printLine, warn } from '../../output/io/output.ts';
import { confirm, confirmOnTerminal } from '../../terminal/io/confirm.ts';
import type { ProjectFiles } from './read-project.ts';

type Consent = Readonly<{ isConfirmed?: boolean | undefined }>;

/** Returns the absolute paths of the existing env files of a project, and of the files of its secrets and configs. */
export function inputsOf(project: ProjectFiles): string[] {
  const all = new Set([...project.inputs.variablesFiles, ...referencedFiles(project)]);
  return [...all].filter((path) => existsSync(path));
}

/** Returns the files that the Compose files name, other than Compose files. */
function referencedFiles(project: ProjectFiles): string[] {
  const contents = contentFiles(project);
  const { substitutes = [], otherFiles } = project.inputs;
  const actual = new Map([...substitutes].map(([own, path]) => [path, own]));
  return [...otherFiles.keys(), ...contents].map((path) => actual.get(path) ?? path);
}

/** Returns the files of the secrets and configs. */
function contentFiles({ load }: ProjectFiles): string[] {
  const file = new Entry(load(ALL_COMPOSE).tree, '');
  return ['secrets', 'configs']
    .flatMap((part) => (file.at(part).isGiven ? file.at(part).entries : []))
    .flatMap(([, each]) => (each.at('file').isGiven ? each.at('file').text : []));
}

/** Reports whether a secret or config has a file as its content. A project may not load until its values are stored. */
function isContent(project: ProjectFiles, path: string): boolean {
  try {
    return contentFiles(project).includes(path);
  } catch (error) {
    if (!isShoalError(error, 'invalid-argument')) throw error;
    const { contentFiles: written } = referencesOf({
      Files: Object.fromEntries(project.inputs.composeFiles),
      EnvFiles: {},
    });
    return written.some((each) => resolve(project.directory, each) === path);
  }
}

/** A project may not load until its values are stored. Then a file counts if the text of a Compose file has its name. */
function referencedAmong(project: ProjectFiles, paths: readonly string[]): string[] {
  try {
    return referencedFiles(project);
  } catch (error) {
    if (!isShoalError(error, 'invalid-argument')) throw error;
    const words = [...project.inputs.composeFiles.values()].flatMap((text) =>
      text.replace(/(^|\s)#.*/g, '').split(/[^\p{L}\p{N}_.-]+/u),
    );
    return paths.filter((path) => words.includes(basename(path)));
  }
}

/**
 * Stores each file that the Compose files name, and the variables of every other file. An env file of the project, such as `.env`,
 * supplies variables even if it is also an `env_file`. Without a `project`, all files supply variables.
 */
export async function importInputs(
  engine: Engine,
  stack: string,
  project: ProjectFiles | undefined,
  paths: readonly string[],
  consent: Consent = {},
): Promise<void> {
  const stored = await readValues(engine, stack);
  const referenced = project
    ? referencedAmong(
        project,
        paths.map((path) => resolve(path)),
      )
    : [];
  const Variables: Record<string, string> = {};
  const Files: Record<string, string> = {};
  const Imported: string[] = [];
  /** The copies that version 0.7.0 has stored besides the variables. */
  const Unset: string[] = [];
  let hasKept = false;
  for (const given of paths) {
    const path = resolve(given);
    const name = storedNameOf(project?.directory ?? resolve(), path);
    const isList =
      !referenced.includes(path) ||
      name === VARIABLES_FILE ||
      project?.inputs.variablesFiles.includes(path);
    // While a manager runs 0.7.0, stored variables do not reach an `env_file`.
    const isFile =
      referenced.includes(path) &&
      (!isList || stored.Legacy === undefined || (project && isContent(project, path)));
    if (isFile) Files[name] = Buffer.from(bytesIn(path)).toString('base64');
    else if (Object.hasOwn(stored.Files, name) && stored.Imported.includes(name)) Unset.push(name);
    if (!isList) continue;
    const earlier = { ...stored.Variables, ...Variables };
    const found = await variablesToImport(given, process.env, earlier);
    const kept = consent.isConfirmed ? [] : await keptVariables(given, found, stored);
    for (const [key, value] of Object.entries(found))
      if (!kept.includes(key)) Variables[key] = value;
    hasKept ||= kept.length > 0;
    if (given !== '-') Imported.push(name);
  }
  // An empty value is a placeholder for a generated one.
  for (const name of [...stored.Generated, ...Object.keys(project?.generation.values ?? {})])
    if (Variables[name] === '') delete Variables[name];
  if (Object.keys({ ...Variables, ...Files }).length === 0 && !hasKept)
    throw new Error(`${paths.join(', ')} has no variables, so nothing was stored`);
  await storeValues(engine, stack, stored, { Variables, Files, Imported, Unset }, consent);
}

/** Returns the stored variables that a file does not replace. A committed file often has placeholders, so it needs consent. */
async function keptVariables(
  path: string,
  found: Readonly<Record<string, string>>,
  { Variables }: StoredValues,
): Promise<string[]> {
  const differing = Object.keys(found).filter(
    (name) => Object.hasOwn(Variables, name) && Variables[name] !== found[name],
  );
  if (differing.length === 0 || path === '-' || !isTracked(resolve(path))) return [];
  const names = differing.join(', ');
  const question = `Replace the stored ${names} with the committed values in ${path}?`;
  if (await confirmOnTerminal(printable(question))) return [];
  warn(printable(`keeping the stored ${names}, because ${path} is committed. --yes replaces them`));
  return differing;
}

/** Returns the variables of an env file. A reference uses `given`, then the file's own lines, and then `earlier`. */
export async function variablesToImport(
  path: string,
  given: Variables,
  earlier: Variables = {},
): Promise<Record<string, string>> {
  const { text } = await readTextFile(path);
  const unsetLines: number[] = [];
  const onUnset = (_: string, line: number) => unsetLines.push(line);
  const found = atFile(path, () => parseDotenv(text, given, { earlier, onUnset }));
  if (unsetLines.length > 0)
    throw new Error(
      `${path}, line ${unsetLines[0]}: the value has a "$" with the name of a variable that is not set, so nothing was stored. Set that variable first, or put the value in single quotes to keep it as written`,
    );
  const skipped = Object.keys(found).filter((name) => SELECTING_VARIABLES.includes(name));
  if (skipped.length > 0)
    warn(
      `not storing ${skipped.join(', ')}, which a client needs before it can read stored values`,
    );
  return Object.fromEntries(
    Object.entries(found).flatMap(([name, value]) =>
      value === undefined || skipped.includes(name) ? [] : [[name, value]],
    ),
  );
}

/** Stores the credentials that `shoal login` or `docker login` has saved for each registry. */
export async function importLogins(
  engine: Engine,
  stack: string,
  registries: readonly string[],
): Promise<void> {
  const Logins: Record<string, string> = {};
  for (const given of registries) {
    const login = await localLogin(loginKey(given));
    if (login === undefined)
      throw new Error(`there are no credentials for ${given}: run "shoal login ${given}" first`);
    Logins[loginKey(given)] = JSON.stringify(login);
  }
  await storeValues(engine, stack, await readValues(engine, stack), { Logins });
}

/** Applies a change, and prints its names. It asks first if the change discards a generated or rotated value. */
export async function storeValues(
  engine: Engine,
  stack: string,
  stored: StoredValues,
  change: StackValuesChangeJson,
  { isConfirmed }: Consent = {},
): Promise<void> {
  if (stored.Obstacle !== undefined) throw new Error(stored.Obstacle);
  const { Variables = {}, Files = {}, Logins = {}, Unset = [] } = change;
  const { Generated, Rotated = [] } = stored;
  const lost = [...new Set([...Generated, ...Rotated])].filter(
    (name) =>
      Unset.includes(name) ||
      (Object.hasOwn(Variables, name) && Variables[name] !== stored.Variables[name]),
  );
  if (lost.length > 0 && !isConfirmed) {
    const effect = lost.every((name) => Rotated.includes(name))
      ? "It has been rotated, so a database's password also changes with the next release"
      : 'A database does not change its password with the variable, but "shoal env rotate" changes both';
    warn(
      `this discards the current value of ${lost.join(', ')}, which the data of stack ${stack} can need. ${effect}`,
    );
    if (!(await confirm('Continue?', '--yes'))) throw new Error('nothing was changed');
  }
  await changeValues(engine, stack, change);
  const report = (verb: string, names: readonly string[], preposition = 'in') => {
    if (names.length > 0)
      printLine(printable(`${verb} ${names.join(', ')} ${preposition} stack ${stack}`));
  };
  report('Stored', Object.keys(Variables));
  report('Stored the content of', Object.keys(Files));
  report('Stored the login for', Object.keys(Logins));
  report('Removed', Unset, 'from');
  const after = Object.fromEntries(
    Object.entries({ ...stored.Variables, ...Variables }).filter(([name]) => !Unset.includes(name)),
  );
  for (const name of new Set(stored.History?.Accounts.flatMap((one) => one.Variables))) {
    const [earlier = '', next = earlier] = [stored.Variables[name], Variables[name]];
    const others = Object.keys(withPassword(after, earlier, next)).join(', ');
    if (others !== '') warn(printable(`the earlier value of ${name} is still in ${others}`));
  }
}
