// Finds and parses the Compose files of a project, and derives its names.

import { existsSync, readdirSync } from 'node:fs';
import { basename, delimiter, dirname, join, relative, resolve } from 'node:path';
import { interpolated, type Variables } from '../../../shared/project/compose/interpolate.ts';
import { childOf, type Node } from '../../../shared/project/compose/node.ts';
import { readTextFile } from '../../../shared/text/io/text-file.ts';
import { noteRead } from '../../files/io/read-observer.ts';
import {
  declaredEnvironments,
  declaredNames,
  type Environment,
  environmentOf,
  environmentOfFile,
  requireEnvironment,
  variablesFileOf,
} from '../environment.ts';
import { type EnvFileSelection, variablesFiles, variablesIn } from './variables.ts';

export type ProjectNames = Readonly<{
  /** The stack of the environment, or else `COMPOSE_PROJECT_NAME`, or else `fileName`. */
  name: string;
  /** The stack of the environment, or else the project name from the file, or else the directory name. */
  fileName: string;
  environment?: Environment;
}>;

type Located = Readonly<{
  own: Parsed;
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

/** The environments that exist without a file of the project, with their stacks if those are known. */
const accepted = new Map<string, string | undefined>();

/**
 * Lets this process use an environment that follows a Git branch, or is about to. Its variables can be stored in the
 * cluster, so it needs no file. `stack` replaces the default name, which would depend on the checkout's directory.
 */
export function acceptEnvironment(name: string, stack?: string): void {
  accepted.set(name, stack);
}

/** Finds and parses the Compose files. Returns undefined if there are none. A required variable can still be missing, because the cluster may store it. */
export async function locate(
  given: readonly string[],
  sources: EnvFileSelection,
  directory: string | undefined,
): Promise<Located | undefined> {
  const { environment } = sources;
  const start = resolve(directory ?? '');
  const listed =
    given.length > 0 ? [] : listedFiles(variablesIn(start, sources, 'compose', MISSING));
  const paths =
    [given, listed].find((each) => each.length > 0) ??
    defaultFiles(directory).slice(0, environment === undefined ? undefined : 1);
  if (paths.length === 0) return undefined;
  requireKnown(paths);
  const base = await parsed(paths, directory);
  const listedBy = listed.length > 0 ? variablesFiles(start, sources, 'compose') : undefined;
  const variables = variablesIn(base.directory, sources, 'compose', MISSING);
  if (environment === undefined) return { own: base, names: namesOf(base, variables), listedBy };

  const known = [...new Set([...environmentsOf(base), ...accepted.keys()])];
  requireEnvironment(environment, known);
  const added = await parsed(environmentFiles(base, environment), base.directory);
  const own = {
    directory: base.directory,
    roots: [...base.roots, ...added.roots],
    texts: [...base.texts, ...added.texts],
  };
  const plain = { envFiles: [], environment: undefined };
  const declared = new Map(declaredEnvironments(own.roots, variables));
  const stack = accepted.get(environment);
  if (stack !== undefined) declared.set(environment, { stack, ...declared.get(environment) });
  const found = environmentOf(environment, {
    known,
    declared,
    projectName: namesOf(own, variables).name,
    defaultName: () => namesOf(base, variablesIn(base.directory, plain, 'compose', MISSING)).name,
  });
  const names = { name: found.stack, fileName: found.stack, environment: found };
  return { own, names, listedBy };
}

export function requireKnown(values: readonly string[]): void {
  if (values.some((value) => value.includes(MISSING)))
    throw new Error("the project's name depends on a required variable that is not set");
}

export function noComposeFile(directory = 'the current directory'): Error {
  return new Error(
    `no Compose file found in ${directory}: specify one with -c, or create ${DEFAULT_FILES[0]?.[0]}`,
  );
}

export function environmentsOf({ roots, directory }: Parsed): string[] {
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

// Imported lazily, because most commands do not read YAML.
export const yaml = () => import('../../../shared/project/compose/io/yaml.ts');

export async function parsed(paths: readonly string[], given: string | undefined): Promise<Parsed> {
  const { parseYamlDocuments } = await yaml();
  const [first = '-'] = paths;
  const directory = resolve(given ?? (first === '-' ? '' : dirname(first)));
  const roots: Node[] = [];
  const texts: [string, string][] = [];
  for (const path of paths) {
    const name = path === '-' ? STANDARD_INPUT : path;
    noteRead(path);
    const text = path === '-' ? await standardInput() : (await readTextFile(path)).text;
    texts.push([resolve(name), text]);
    // As in Compose, each document of a file overrides the previous one.
    roots.push(...parseYamlDocuments(text, name, directory));
  }
  return { roots, directory, texts };
}

let input: Promise<string> | undefined;

/** Returns the text of standard input. A command can read its project twice, first for the context of its environment. */
function standardInput(): Promise<string> {
  input ??= readTextFile('-').then(({ text }) => text);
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

/** Derives a project name from a directory name, as Docker Compose does. */
function projectName(directory: string): string {
  return basename(directory)
    .toLowerCase()
    .replace(/[^a-z0-9_-]|^[_-]+/g, '');
}

export function defaultFiles(directory = ''): readonly string[] {
  const pairs = DEFAULT_FILES.map((pair) => pair.map((name) => join(directory, name)));
  for (const path of pairs.flat()) noteRead(path);
  const found = pairs.find(([path = '']) => existsSync(path)) ?? [];
  return found.filter((path) => existsSync(path));
}
