// An environment does not read `.env`. This file finds the variables that an environment therefore lacks.

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ShoalError } from '../../../shared/errors.ts';
import { definitionsIn } from '../../../shared/project/edit/definitions.ts';
import { SELECTING_VARIABLES, VARIABLES_FILE } from '../../../shared/project/values/names.ts';
import type { StoredValues } from '../../../shared/project/values/stored.ts';
import { readComposeText } from '../../files/io/input-file.ts';
import { variablesFileOf } from '../environment.ts';
import { isFile } from './variables.ts';

/**
 * Returns the variables of `.env` that are not stored for an environment. Returns none if the environment has an env file of
 * its own or an imported one, because the user has then chosen its variables.
 */
export function omittedVariables(
  directory: string,
  environment: string | undefined,
  { Variables, Imported }: StoredValues,
): string[] {
  if (environment === undefined || Imported.length > 0) return [];
  const path = join(directory, VARIABLES_FILE);
  if (existsSync(join(directory, variablesFileOf(environment))) || !isFile(path)) return [];
  const names = new Set(definitionsIn(readComposeText(path)).map(([name]) => name));
  return [...names].filter(
    (name) => !Object.hasOwn(Variables, name) && !SELECTING_VARIABLES.includes(name),
  );
}

/** Returns the error for a service that reads `.env` in an environment that lacks `names`. */
export function omittedError(environment: string, names: readonly string[]): ShoalError {
  const file = variablesFileOf(environment);
  const lacking = names.length > 0 ? `, so the services would lack ${names.join(', ')}` : '';
  return new ShoalError(
    'invalid-argument',
    `the Compose files read .env, which ${file} replaces in environment ${environment}${lacking}. Create ${file}, or store a copy of the variables with "shoal env import --environment ${environment} .env"`,
  );
}
