import { existsSync, readFileSync } from 'node:fs';
import { basename, dirname, resolve } from 'node:path';
import type { Note } from '../../../shared/compose/check.ts';
import { parseDotenv } from '../../../shared/compose/dotenv.ts';
import { interpolated } from '../../../shared/compose/interpolate.ts';
import { type Loaded, loadCompose } from '../../../shared/compose/load.ts';
import type { MeaningOf } from '../../../shared/compose/meaning.ts';
import { childOf, type Node } from '../../../shared/compose/node.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import { fileReason } from '../../../shared/io/text-file.ts';
import { decodeText } from '../../../shared/text.ts';
import { inputFile } from '../../files/io/input-file.ts';

export type Project = Loaded &
  Readonly<{ variables: Readonly<Record<string, string | undefined>> }>;

/** The parsed Compose files of a project, before their variables are resolved. */
export type ProjectFiles = Readonly<{
  /** The project name from the file, or the directory name if the file has none. */
  name: string;
  /** The absolute path against which relative paths are resolved. */
  directory: string;
  load(meaningOf?: MeaningOf): Project;
}>;

/** The default Compose file names, each paired with the name of its override file. */
const DEFAULT_FILES = ['compose', 'docker-compose'].flatMap((name) =>
  ['yaml', 'yml'].map(
    (extension) => [`${name}.${extension}`, `${name}.override.${extension}`] as const,
  ),
);

/**
 * Reads the given Compose files, or the default files of the working directory if none is given. `-` means standard
 * input. Relative paths are resolved against the directory of the first file. A `.env` file in that directory supplies
 * variables that are not set in the environment.
 */
export async function readProject(
  given: readonly string[],
  profiles: readonly string[],
): Promise<ProjectFiles> {
  const paths = given.length > 0 ? given : defaultFiles();
  const [first = '-'] = paths;
  const directory = first === '-' ? process.cwd() : dirname(resolve(first));
  // Imported lazily, because most commands do not read YAML.
  const { parseYaml } = await import('../../../shared/compose/io/yaml.ts');
  const roots: Node[] = [];
  for (const path of paths) {
    const { text } = await inputFile(path);
    roots.push(parseYaml(text, path === '-' ? 'standard input' : path, directory));
  }
  const variables = { ...dotenvIn(`${directory}/.env`), ...process.env };
  const load = (meaningOf?: MeaningOf): Project => {
    const unset = new Map<string, Note>();
    const loaded = loadCompose(roots, {
      variables,
      ...(meaningOf && { meaningOf }),
      profiles: [...profiles, ...(variables.COMPOSE_PROFILES ?? '').split(',')].filter(Boolean),
      files: { parse: (path, base) => parseYaml(textOf(path), path, base), text: optionalText },
      unset: (name, location) => {
        const text = `variable ${name} is not set: defaulting to an empty string`;
        if (!unset.has(name)) unset.set(name, { place: location, path: '', text });
        return '';
      },
    });
    return { ...loaded, notes: [...unset.values(), ...loaded.notes], variables };
  };
  const named = roots.map((root) => childOf(root, 'name')).findLast((node) => node !== undefined);
  const name = named && interpolated(named, variables, () => '').value;
  return { name: typeof name === 'string' ? name : projectName(directory), directory, load };
}

/** Derives a project name from a directory name, as Docker Compose does. */
function projectName(directory: string): string {
  return basename(directory)
    .toLowerCase()
    .replace(/[^a-z0-9_-]|^[_-]+/g, '');
}

function defaultFiles(): readonly string[] {
  const found = DEFAULT_FILES.find(([name]) => existsSync(name));
  if (found === undefined) {
    throw new Error(
      `no Compose file found in the current directory: specify one with -c, or create ${DEFAULT_FILES[0]?.[0]}`,
    );
  }
  return found.filter((name) => existsSync(name));
}

function dotenvIn(path: string): Readonly<Record<string, string | undefined>> {
  const text = optionalText(path);
  if (text === undefined) return {};
  try {
    return parseDotenv(text, process.env);
  } catch (error) {
    throw new Error(`${path}, ${messageOf(error)}`, { cause: error });
  }
}

function optionalText(path: string): string | undefined {
  return existsSync(path) ? textOf(path) : undefined;
}

function textOf(path: string): string {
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
