import { existsSync, readFileSync, statSync } from 'node:fs';
import { basename, delimiter, dirname, resolve } from 'node:path';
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
import { UNSET_IN_DOTENV, unsetText } from '../../../shared/project/compose/unset-variables.ts';
import type { ProjectInputs } from '../../../shared/project/edit/capture.ts';
import type { Project } from '../../../shared/project/stack/client.ts';
import { fileReason } from '../../../shared/text/io/text-file.ts';
import { decodeText } from '../../../shared/text/text.ts';
import { inputFile } from '../../files/io/input-file.ts';

export type ProjectNames = Readonly<{
  /** `COMPOSE_PROJECT_NAME`, or else `fileName`. */
  name: string;
  /** The project name from the file, or the directory name if the file has none. */
  fileName: string;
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
  }>;

type Parsed = Readonly<{
  roots: readonly Node[];
  directory: string;
  /** The absolute path and the text of each file. */
  texts: readonly (readonly [string, string])[];
}>;

/** Stands for a required variable that is not set. No variable of the environment can contain this character. */
const MISSING = '\0';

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
 */
export async function readProject(
  given: readonly string[],
  profiles: readonly string[],
  envFiles: readonly string[] = [],
): Promise<ProjectFiles> {
  const listed =
    given.length > 0 ? [] : listedFiles(variablesIn(process.cwd(), envFiles, 'compose'));
  const paths = [given, listed].find((each) => each.length > 0) ?? defaultFiles();
  if (paths.length === 0) {
    throw new Error(
      `no Compose file found in the current directory: specify one with -c, or create ${DEFAULT_FILES[0]?.[0]}`,
    );
  }
  const { parseYaml } = await yaml();
  const own = await parsed(paths);
  // The Swarm meaning ignores COMPOSE_FILE.
  const older = listed.length > 0 && defaultFiles().length > 0 ? await parsed(defaultFiles()) : own;
  const swarm = { roots: older.roots, variables: variablesIn(older.directory, envFiles, 'swarm') };
  const dotenvNotes: Note[] = [];
  const project = variablesIn(own.directory, envFiles, 'compose', undefined, dotenvNotes);
  const { name, fileName } = namesOf(own, project);

  const [composeFiles, otherFiles] = [new Map(own.texts), new Map<string, string>()];
  const inputs: ProjectInputs = {
    directory: own.directory,
    roots: own.texts.map(([path]) => path),
    composeFiles,
    otherFiles,
    variablesFiles: variablesFiles(own.directory, envFiles, 'compose').map((path) => resolve(path)),
    profiles,
  };
  const recorded = (files: Map<string, string>, path: string) => {
    const text = readComposeText(path);
    files.set(path, text);
    return text;
  };

  const load = (meaningOf: MeaningOf = ALL_COMPOSE, stack = name): Project => {
    const variables: Variables = { ...project, COMPOSE_PROJECT_NAME: stack };
    const unset = new Map<string, Note>();
    const loaded = loadCompose(own.roots, {
      variables,
      meaningOf,
      ...(meaningOf !== ALL_COMPOSE && { swarm }),
      profiles: [...profiles, ...(variables.COMPOSE_PROFILES ?? '').split(',')]
        .map((profile) => profile.trim())
        .filter(Boolean),
      files: {
        parse: (path, base) => parseYaml(recorded(composeFiles, path), path, base),
        text: (path) => (existsSync(path) ? recorded(otherFiles, path) : undefined),
      },
      unset: (variable, location) => {
        const text = unsetText(variable);
        if (!unset.has(variable)) unset.set(variable, { place: location, path: '', text });
        return '';
      },
    });
    // Secrets take their content from these variables, and services of both meanings can share a secret.
    const isMixed = Object.keys(loaded.tree.services ?? {}).some(
      (key) => meaningOf(key) === 'swarm',
    );
    const shared = isMixed ? { ...variables, ...swarm.variables } : variables;
    return {
      ...loaded,
      notes: [...dotenvNotes, ...unset.values(), ...loaded.notes],
      variables: shared,
    };
  };
  return { name, fileName, directory: own.directory, load, inputs };
}

/**
 * Returns the names that `readProject` would, or undefined if there is no Compose file. A required variable that is not
 * set is an error only if a name depends on it.
 */
export async function readProjectNames(
  given: readonly string[],
): Promise<ProjectNames | undefined> {
  const variablesOf = (directory: string) => variablesIn(directory, [], 'compose', MISSING);
  const listed = given.length > 0 ? given : listedFiles(variablesOf(process.cwd()));
  const paths = listed.length > 0 ? listed : defaultFiles();
  if (paths.length === 0) return undefined;
  const requireKnown = (values: readonly string[]) => {
    if (values.some((value) => value.includes(MISSING)))
      throw new Error("the project's name depends on a required variable that is not set");
  };
  requireKnown(paths);
  const own = await parsed(paths);
  const names = namesOf(own, variablesOf(own.directory));
  requireKnown([names.name, names.fileName]);
  return names;
}

// Imported lazily, because most commands do not read YAML.
const yaml = () => import('../../../shared/project/compose/io/yaml.ts');

async function parsed(paths: readonly string[]): Promise<Parsed> {
  const { parseYamlDocuments } = await yaml();
  const [first = '-'] = paths;
  const directory = first === '-' ? process.cwd() : dirname(resolve(first));
  const roots: Node[] = [];
  const texts: [string, string][] = [];
  for (const path of paths) {
    const { text } = await inputFile(path);
    texts.push([resolve(path === '-' ? 'standard input' : path), text]);
    // As in Compose, each document of a file overrides the previous one.
    roots.push(...parseYamlDocuments(text, path === '-' ? 'standard input' : path, directory));
  }
  return { roots, directory, texts };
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
  envFiles: readonly string[],
  meaning: Meaning,
  missing?: string,
  notes: Note[] = [],
): Variables {
  let found: Variables = {};
  for (const path of variablesFiles(directory, envFiles, meaning)) {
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
  envFiles: readonly string[],
  meaning: Meaning,
): readonly string[] {
  const { COMPOSE_ENV_FILES = '', COMPOSE_DISABLE_ENV_FILE = '' } =
    meaning === 'swarm' ? {} : process.env;
  const named = envFiles.length > 0 ? envFiles : COMPOSE_ENV_FILES.split(',').filter(Boolean);
  // A directory named `.env` is usually a Python environment.
  const hasDefault =
    !/^(1|t|true)$/i.test(COMPOSE_DISABLE_ENV_FILE) &&
    statSync(`${directory}/.env`, { throwIfNoEntry: false })?.isDirectory() === false;
  return named.length === 0 && hasDefault ? [`${directory}/.env`] : named;
}

/** Derives a project name from a directory name, as Docker Compose does. */
function projectName(directory: string): string {
  return basename(directory)
    .toLowerCase()
    .replace(/[^a-z0-9_-]|^[_-]+/g, '');
}

function defaultFiles(): readonly string[] {
  const found = DEFAULT_FILES.find(([name]) => existsSync(name)) ?? [];
  return found.filter((name) => existsSync(name));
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
