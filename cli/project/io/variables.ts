// Reads the variables of a project from its env files and from the environment.

import { statSync } from 'node:fs';
import { join } from 'node:path';
import type { Variables } from '../../../shared/project/compose/interpolate.ts';
import type { Meaning } from '../../../shared/project/compose/meaning.ts';
import {
  type ResolveOptions,
  resolveVariables,
  type VariableSources,
} from '../../../shared/project/compose/variable-list.ts';
import { readComposeText } from '../../files/io/input-file.ts';
import { noteRead } from '../../files/io/read-observer.ts';
import { variablesFileOf } from '../environment.ts';

/** Selects the env files that supply the variables of a project. */
export type EnvFileSelection = Readonly<{
  envFiles: readonly string[];
  environment: string | undefined;
  /** The variables of the shell and of the cluster. By default, only the shell has variables. */
  others?: Omit<VariableSources, 'files'>;
}>;

/** Returns the variables of a project. */
export function variablesIn(
  directory: string,
  selection: EnvFileSelection,
  meaning: Meaning,
  missing?: string,
  options: Pick<ResolveOptions, 'onUnset' | 'onConflict'> = {},
): Variables {
  const { others = { shell: process.env, stored: {}, overrides: () => true } } = selection;
  const files = variablesFiles(directory, selection, meaning).map((file) => ({
    file,
    text: readComposeText(file),
  }));
  return resolveVariables({ ...others, files }, { ...options, meaning, missing });
}

/** Returns the env files that supply the variables of a project. */
export function variablesFiles(
  directory: string,
  { envFiles, environment }: EnvFileSelection,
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
export function isFile(path: string): boolean {
  noteRead(path);
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() === false;
}
