// Reads the variables of a project from its env files and from the environment.

import { statSync } from 'node:fs';
import { join } from 'node:path';
import type { Note } from '../../../shared/project/compose/check.ts';
import { parseDotenv } from '../../../shared/project/compose/dotenv.ts';
import { atFile } from '../../../shared/project/compose/environment.ts';
import type { Variables } from '../../../shared/project/compose/interpolate.ts';
import type { Meaning } from '../../../shared/project/compose/meaning.ts';
import { UNSET_IN_DOTENV } from '../../../shared/project/compose/unset-variables.ts';
import { readComposeText } from '../../files/io/input-file.ts';
import { noteRead } from '../../files/io/read-observer.ts';
import { variablesFileOf } from '../environment.ts';

/** Selects the env files that supply the variables of a project. */
export type VariableSources = Readonly<{
  envFiles: readonly string[];
  environment: string | undefined;
  /** The variables from the cluster. `below` are defaults for the env files, and `above` override everything. */
  stored?: Readonly<Record<'below' | 'above', Variables>>;
}>;

/** Returns the variables of a project. The environment overrides the files, and a later file overrides an earlier one. */
export function variablesIn(
  directory: string,
  sources: VariableSources,
  meaning: Meaning,
  missing?: string,
  notes: Note[] = [],
): Variables {
  let found: Variables = {};
  const { below = {}, above = {} } = sources.stored ?? {};
  const given = { ...process.env, ...above };
  for (const path of variablesFiles(directory, sources, meaning)) {
    const text = readComposeText(path);
    const earlier = withDefaults(found, below);
    const onUnset = (_: string, line: number) => {
      const last = notes.at(-1)?.place;
      if (last?.file === path && last.line === line) return;
      notes.push({ place: { file: path, line, directory }, path: '', text: UNSET_IN_DOTENV });
    };
    found = {
      ...found,
      ...atFile(path, () => parseDotenv(text, given, { meaning, earlier, missing, onUnset })),
    };
  }
  return { ...withDefaults(found, below), ...given };
}

function withDefaults(variables: Variables, defaults: Variables): Variables {
  const missing = Object.entries(defaults).filter(([name]) => variables[name] === undefined);
  return { ...variables, ...Object.fromEntries(missing) };
}

/** Returns the env files that supply the variables of a project. */
export function variablesFiles(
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
  noteRead(path);
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() === false;
}
