import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { basename, delimiter, dirname, join, relative, resolve } from 'node:path';
import { ShoalError } from '../../../shared/errors.ts';
import type { Note } from '../../../shared/project/compose/check.ts';
import { parseDotenv } from '../../../shared/project/compose/dotenv.ts';
import { atFile } from '../../../shared/project/compose/environment.ts';
import { interpolated, type Variables } from '../../../shared/project/compose/interpolate.ts';
import { loadCompose } from '../../../shared/project/compose/load.ts';
import {
  ALL_COMPOSE,
  type Meaning,
  type MeaningOf,
} from '../../../shared/project/compose/meaning.ts';
import { childOf, type Node } from '../../../shared/project/compose/node.ts';
import { mountPathOf } from '../../../shared/project/compose/paths.ts';
import { UNSET_IN_DOTENV, unsetText } from '../../../shared/project/compose/unset-variables.ts';
import type { ProjectInputs } from '../../../shared/project/edit/capture.ts';
import type { Project } from '../../../shared/project/resolve/client.ts';
import { fileReason } from '../../../shared/text/io/text-file.ts';
import { decodeText } from '../../../shared/text/text.ts';
import { inputFile } from '../../files/io/input-file.ts';
import {
  declaredEnvironments,
  declaredNames,
  type Environment,
  environmentOf,
  environmentOfFile,
  environmentOfStack,
  rejectDefaultVariables,
  requireEnvironment,
  variablesFileOf,
} from '../environment.ts';

/** The values of `--project-directory` and `--environment`. */
export type ProjectOptions = Readonly<{
  directory?: string | undefined;
  environment?: string | undefined;
}>;

export type ProjectNames = Readonly<{
  /** The stack of the environment, or else `COMPOSE_PROJECT_NAME`, or else `fileName`. */
  name: string;
  /** The stack of the environment, or else the project name from the file, or else the directory name. */
  fileName: string;
  environment?: Environment;
}>;

/** The parsed Compose files of a project, before their variables are resolved. */
export type ProjectFiles = ProjectNames &
  Readonly<{
    /** The absolute path against which relative paths are resolved. */
    directory: string;
    /** `stack` is the value of `COMPOSE_PROJECT_NAME` in the files. */
    load(meaningOf?: MeaningOf, stack?: string): Project;
    /** The files that have been read so far. Each call of `load` can add some. */
    inputs: ProjectInputs;
    /**
     * Returns the absolute paths of all Compose files and env files that have been read so far.
     * Call it after `load`, which reads the files of `include`, `extends` and `env_file`.
     */
    filesRead(): string[];
    /** Returns the environment for which `x-environments` names a stack. */
    environmentOfStack(stack: string): string | undefined;
  }>;

/** Selects the env files that supply the variables of a project. */
type VariableSources = Readonly<{ envFiles: readonly string[]; environment: string | undefined }>;

type Located = Readonly<{
  own: Parsed;
  variables: Variables;
  /** The warnings about the lines of the env files. */
  dotenvNotes: readonly Note[];
  names: ProjectNames;
  /** The env files that have supplied `COMPOSE_FILE`. Undefined if that variable has not selected the files. */
  listedBy: readonly string[] | undefined;
}>;

type Parsed = Readonly<{
  roots: readonly Node[];
  directory: string;
  /** The absolute path and the text of each file. */
  texts: readonly (readonly [string, string])[];
}>;

/** Stands for a required variable that is not set. No variable of the environment can contain this character. */
const MISSING = '\0';

const STANDARD_INPUT = 'standard input';

/** The default Compose file names, each paired with the name of its override file. */
const DEFAULT_FILES = ['compose', 'docker-compose'].flatMap((name) =>
  ['yaml', 'yml'].map(
    (extension) => [`${name}.${extension}`, `${name}.override.${extension}`] as const,
  ),
);

/**
 * Reads the given Compose files. If none is given, reads those in `COMPOSE_FILE`, or else the default files of the
 * working directory. `-` means standard input. Relative paths are resolved against the directory of the first file.
 * `envFiles`, or else a `.env` file in that directory, supply variables that are not set in the environment.
 *
 * With an environment, `compose.NAME.yaml` replaces the override file, and `.env.NAME` replaces `.env`.
 */
export async function readProject(
  given: readonly string[],
  profiles: readonly string[],
  envFiles: readonly string[] = [],
  options: ProjectOptions = {},
): Promise<ProjectFiles> {
  const { environment } = options;
  const sources = { envFiles, environment };
  const located = await locate(given, sources, options.directory);
  if (located === undefined) throw noComposeFile(options.directory);
  const { own, variables: project, names, listedBy, dotenvNotes } = located;
  const { parseYaml } = await yaml();
  // The Swarm meaning ignores COMPOSE_FILE.
  const defaults = listedBy && environment === undefined ? defaultFiles(options.directory) : [];
  const older = defaults.length > 0 ? await parsed(defaults, options.directory) : own;
  const swarm = { roots: older.roots, variables: variablesIn(older.directory, sources, 'swarm') };
  let usesSwarm = false;

  const [composeFiles, otherFiles] = [new Map(own.texts), new Map<string, string>()];
  const substitutes = new Map<string, string>();
  const inputs: ProjectInputs = {
    directory: own.directory,
    roots: own.texts.map(([path]) => path),
    composeFiles,
    otherFiles,
    substitutes,
    variablesFiles: variablesFiles(own.directory, sources, 'compose').map((path) => resolve(path)),
    profiles,
  };
  const referenced = new Set<string>();
  const recorded = (files: Map<string, string>, path: string, actual = path) => {
    const text = readComposeText(actual);
    files.set(path, text);
    referenced.add(actual);
    if (actual !== path) substitutes.set(actual, path);
    return text;
  };
  const otherText = (path: string) => {
    const actual = inEnvironment(path, own.directory, environment);
    return existsSync(actual) ? recorded(otherFiles, path, actual) : undefined;
  };
  const variablesFile = environment === undefined ? '.env' : variablesFileOf(environment);

  const load = (meaningOf: MeaningOf = ALL_COMPOSE, stack = names.name): Project => {
    const variables: Variables = { ...project, COMPOSE_PROJECT_NAME: stack };
    const unset = new Map<string, Note>();
    const loaded = loadCompose(own.roots, {
      variables,
      variablesFile,
      meaningOf,
      ...(meaningOf !== ALL_COMPOSE && { swarm }),
      profiles: [...profiles, ...(variables.COMPOSE_PROFILES ?? '').split(',')]
        .map((profile) => profile.trim())
        .filter(Boolean),
      files: {
        parse: (path, base) => parseYaml(recorded(composeFiles, path), path, base),
        text: otherText,
      },
      unset: (variable, location) => {
        const text = unsetText(variable, variablesFile);
        if (!unset.has(variable)) unset.set(variable, { place: location, path: '', text });
        return '';
      },
    });
    if (environment !== undefined)
      rejectDefaultVariables(loaded, mountPathOf(join(own.directory, '.env')), environment);
    // Secrets take their content from these variables, and services of both meanings can share a secret.
    const isMixed = Object.keys(loaded.tree.services ?? {}).some(
      (key) => meaningOf(key) === 'swarm',
    );
    usesSwarm ||= isMixed;
    const shared = isMixed ? { ...variables, ...swarm.variables } : variables;
    return {
      ...loaded,
      notes: [...dotenvNotes, ...unset.values(), ...loaded.notes],
      variables: shared,
    };
  };
  const filesRead = () => {
    const ofSwarm = usesSwarm
      ? [...older.texts.map(([path]) => path), ...variablesFiles(older.directory, sources, 'swarm')]
      : [];
    const all = [
      ...inputs.roots,
      ...inputs.variablesFiles,
      ...(listedBy ?? []),
      ...referenced,
      ...ofSwarm,
    ];
    return [...new Set(all.map((path) => resolve(path)))];
  };
  return {
    ...names,
    directory: own.directory,
    load,
    inputs,
    filesRead,
    environmentOfStack: (stack) => environmentOfStack(own.roots, stack),
  };
}

/**
 * Returns the names that `readProject` would, or undefined if there is no Compose file. A required variable that is not
 * set is an error only if a name depends on it.
 */
export async function readProjectNames(
  given: readonly string[],
  envFiles: readonly string[] = [],
  { directory, environment }: ProjectOptions = {},
): Promise<ProjectNames | undefined> {
  const located = await locate(given, { envFiles, environment }, directory, MISSING);
  if (located === undefined) {
    if (directory === undefined && environment === undefined) return undefined;
    throw noComposeFile(directory);
  }
  const { name, fileName, environment: found } = located.names;
  requireKnown([name, fileName, found?.context ?? '']);
  return located.names;
}

/** Returns the environments of the project, or none if there is no Compose file. */
export async function readEnvironments(
  given: readonly string[],
  directory: string | undefined,
): Promise<string[]> {
  const paths = given.length > 0 ? given : defaultFiles(directory).slice(0, 1);
  return paths.length === 0 ? [] : environmentsOf(await parsed(paths, directory));
}

/** Finds and parses the Compose files. Returns undefined if there are none. `missing` replaces required variables. */
async function locate(
  given: readonly string[],
  sources: VariableSources,
  directory: string | undefined,
  missing?: string,
): Promise<Located | undefined> {
  const { environment } = sources;
  const start = resolve(directory ?? '');
  const listed =
    given.length > 0 ? [] : listedFiles(variablesIn(start, sources, 'compose', missing));
  const paths =
    [given, listed].find((each) => each.length > 0) ??
    defaultFiles(directory).slice(0, environment === undefined ? undefined : 1);
  if (paths.length === 0) return undefined;
  requireKnown(paths);
  const base = await parsed(paths, directory);
  const listedBy = listed.length > 0 ? variablesFiles(start, sources, 'compose') : undefined;
  const dotenvNotes: Note[] = [];
  const variables = variablesIn(base.directory, sources, 'compose', missing, dotenvNotes);
  if (environment === undefined)
    return { own: base, variables, dotenvNotes, names: namesOf(base, variables), listedBy };

  const known = environmentsOf(base);
  requireEnvironment(environment, known);
  const added = await parsed(environmentFiles(base, environment), base.directory);
  const own = {
    directory: base.directory,
    roots: [...base.roots, ...added.roots],
    texts: [...base.texts, ...added.texts],
  };
  const plain = { envFiles: [], environment: undefined };
  const found = environmentOf(environment, {
    known,
    declared: declaredEnvironments(own.roots, variables),
    projectName: namesOf(own, variables).name,
    defaultName: () => namesOf(base, variablesIn(base.directory, plain, 'compose', MISSING)).name,
  });
  const names = { name: found.stack, fileName: found.stack, environment: found };
  return { own, variables, dotenvNotes, names, listedBy };
}

function requireKnown(values: readonly string[]): void {
  if (values.some((value) => value.includes(MISSING)))
    throw new Error("the project's name depends on a required variable that is not set");
}

function noComposeFile(directory = 'the current directory'): Error {
  return new Error(
    `no Compose file found in ${directory}: specify one with -c, or create ${DEFAULT_FILES[0]?.[0]}`,
  );
}

function environmentsOf({ roots, directory }: Parsed): string[] {
  const ofFiles = readdirSync(directory).flatMap((file) => environmentOfFile(file) ?? []);
  return [...new Set([...ofFiles, ...declaredNames(roots)])].sort();
}

/** Returns the Compose file of an environment, unless it has none or the command line already includes it. */
function environmentFiles({ directory, texts }: Parsed, environment: string): string[] {
  const files = readdirSync(directory).filter(
    (file) => file !== variablesFileOf(environment) && environmentOfFile(file) === environment,
  );
  if (files.length > 1)
    throw new Error(`environment ${environment} has the files ${files.join(' and ')}: keep one`);
  return files
    .map((file) => join(directory, file))
    .filter((path) => !texts.some(([given]) => given === path))
    .map((path) => relative(process.cwd(), path));
}

/** Returns the file that is read for `path`. An `env_file: .env` must not pass the default variables to an environment. */
function inEnvironment(path: string, directory: string, environment: string | undefined): string {
  if (environment === undefined || resolve(path) !== join(directory, '.env')) return path;
  const own = join(directory, variablesFileOf(environment));
  if (existsSync(own) || !existsSync(path)) return own;
  throw new ShoalError(
    'invalid-argument',
    `the Compose files read .env, which ${variablesFileOf(environment)} replaces in environment ${environment}: create that file`,
  );
}

// Imported lazily, because most commands do not read YAML.
const yaml = () => import('../../../shared/project/compose/io/yaml.ts');

async function parsed(paths: readonly string[], given: string | undefined): Promise<Parsed> {
  const { parseYamlDocuments } = await yaml();
  const [first = '-'] = paths;
  const directory = resolve(given ?? (first === '-' ? '' : dirname(first)));
  const roots: Node[] = [];
  const texts: [string, string][] = [];
  for (const path of paths) {
    const name = path === '-' ? STANDARD_INPUT : path;
    const text = path === '-' ? await standardInput() : (await inputFile(path)).text;
    texts.push([resolve(name), text]);
    // As in Compose, each document of a file overrides the previous one.
    roots.push(...parseYamlDocuments(text, name, directory));
  }
  return { roots, directory, texts };
}

let input: Promise<string> | undefined;

/** Returns the text of standard input. A command can read its project twice, first for the context of its environment. */
function standardInput(): Promise<string> {
  input ??= inputFile('-').then(({ text }) => text);
  return input;
}

function namesOf({ roots, directory }: Parsed, variables: Variables): ProjectNames {
  const named = roots.map((root) => childOf(root, 'name')).findLast((node) => node !== undefined);
  const written = named && interpolated(named, variables, () => '').value;
  const fileName = typeof written === 'string' && written !== '' ? written : projectName(directory);
  return { name: variables.COMPOSE_PROJECT_NAME || fileName, fileName };
}

function listedFiles({ COMPOSE_FILE = '', COMPOSE_PATH_SEPARATOR }: Variables): string[] {
  return COMPOSE_FILE.split(COMPOSE_PATH_SEPARATOR || delimiter).filter(Boolean);
}

/** Returns the variables of a project. The environment overrides the files, and a later file overrides an earlier one. */
function variablesIn(
  directory: string,
  sources: VariableSources,
  meaning: Meaning,
  missing?: string,
  notes: Note[] = [],
): Variables {
  let found: Variables = {};
  for (const path of variablesFiles(directory, sources, meaning)) {
    const text = readComposeText(path);
    const earlier = found;
    const onUnset = (_: string, line: number) => {
      if (notes.some(({ place }) => place.file === path && place.line === line)) return;
      notes.push({ place: { file: path, line, directory }, path: '', text: UNSET_IN_DOTENV });
    };
    found = {
      ...found,
      ...atFile(path, () => parseDotenv(text, process.env, { meaning, earlier, missing, onUnset })),
    };
  }
  return { ...found, ...process.env };
}

/** Returns the env files that supply the variables of a project. */
function variablesFiles(
  directory: string,
  { envFiles, environment }: VariableSources,
  meaning: Meaning,
): readonly string[] {
  if (environment !== undefined) {
    const own = [join(directory, variablesFileOf(environment))].filter(isFile);
    return [...own, ...envFiles];
  }
  const { COMPOSE_ENV_FILES = '', COMPOSE_DISABLE_ENV_FILE = '' } =
    meaning === 'swarm' ? {} : process.env;
  const named = envFiles.length > 0 ? envFiles : COMPOSE_ENV_FILES.split(',').filter(Boolean);
  if (named.length > 0) return named;
  return /^(1|t|true)$/i.test(COMPOSE_DISABLE_ENV_FILE)
    ? []
    : [join(directory, '.env')].filter(isFile);
}

/** A directory named `.env` is usually a Python environment. */
function isFile(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() === false;
}

/** Derives a project name from a directory name, as Docker Compose does. */
function projectName(directory: string): string {
  return basename(directory)
    .toLowerCase()
    .replace(/[^a-z0-9_-]|^[_-]+/g, '');
}

function defaultFiles(directory = ''): readonly string[] {
  const pairs = DEFAULT_FILES.map((pair) => pair.map((name) => join(directory, name)));
  const found = pairs.find(([path = '']) => existsSync(path)) ?? [];
  return found.filter((path) => existsSync(path));
}

function readComposeText(path: string): string {
  return withPathInError(path, () => decodeText(readFileSync(path)).text);
}

/** Reads a file that a Compose file refers to. */
export function bytesIn(path: string): Uint8Array {
  return withPathInError(path, () => readFileSync(path));
}

/** Calls `read` and adds the path to any error, because a project can involve many files. */
function withPathInError<T>(path: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw new ShoalError('invalid-argument', `cannot read ${path}: ${fileReason(error)}`, {
      cause: error,
    });
  }
}
