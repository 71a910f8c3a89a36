// Decides the value of each variable, for the client, the dashboard and deployments from Git. The precedence is: the shell, env
// files that are not committed, stored values, and committed env files.

import type { StringMap } from '../../docker/api/common.ts';
import { atFile, parseDotenv } from './dotenv.ts';
import { type Variables, valueIn } from './interpolate.ts';
import type { Meaning } from './meaning.ts';

/** The line of an env file that sets a variable. */
export type Definition = Readonly<{ file: string; name: string; value: string }>;

/** Reports whether a definition overrides the stored value of its name, as it does in a file that is not committed. */
export type Overrides = (definition: Definition) => boolean;

export type VariableSources = Readonly<{
  shell: Variables;
  /** The env files that supply the variables of the project. A later file overrides an earlier one. */
  files: readonly Readonly<{ file: string; text: string }>[];
  stored: StringMap;
  overrides: Overrides;
}>;

export type ResolveOptions = Readonly<{
  meaning?: Meaning;
  /** The substitute for a required variable that is not set. By default, such a reference is an error. */
  missing?: string | undefined;
  onUnset?: (name: string, file: string, line: number) => void;
  onConflict?: (conflict: Conflict) => void;
}>;

/** A definition with another value than the stored one. `isApplied` is false if the stored value replaces it. */
export type Conflict = Definition & Readonly<{ isApplied: boolean }>;

/** Returns the variables that the Compose files can refer to. Throws ShoalError `invalid-argument` if a file is invalid. */
export function resolveVariables(
  sources: VariableSources,
  options: ResolveOptions = {},
): Variables {
  const { shell, files, stored, overrides } = sources;
  const names = Object.keys(stored).filter((name) => valueIn(shell, name) === undefined);
  // Other lines can refer to a stored variable, so a first pass decides which of the stored values apply.
  const tentative = { meaning: options.meaning ?? 'compose', missing: '' };
  const { definitions } = parsed(names.length > 0 ? files : [], shell, stored, tentative);
  const byName = Map.groupBy(definitions, ({ name }) => name);
  const decided = names.flatMap((name) => {
    const own = byName.get(name) ?? [];
    const value = stored[name] ?? '';
    const winner = overriding(own, value, overrides, options.onConflict);
    return winner !== undefined && winner === own.at(-1) ? [] : [[name, winner?.value ?? value]];
  });
  const given = { ...shell, ...Object.fromEntries(decided) };
  return { ...parsed(files, given, stored, options).values, ...given };
}

/** How the stored variables of a stack reach the env files of its services. */
export type StoredReach = Readonly<{
  /** The stored variables that reach env files. */
  names: readonly string[];
  /** Reports whether a file supplies all of these variables. Any other file supplies those that it defines. */
  isListFile: (file: string) => boolean;
  overrides: Overrides;
}>;

/**
 * Returns the stored variables that a service gets through its env files. Each one has the value that the project's
 * `variables` have, unless one of the files' `definitions` overrides it.
 */
export function resolveEnvFiles(
  files: readonly string[],
  definitions: readonly Definition[],
  variables: Variables,
  { names, isListFile, overrides }: StoredReach,
): Readonly<{ values: ReadonlyMap<string, string>; conflicts: readonly Conflict[] }> {
  const byName = Map.groupBy(definitions, ({ name }) => name);
  const reached = files.some(isListFile) ? names : names.filter((name) => byName.has(name));
  const conflicts: Conflict[] = [];
  const entries = reached.toSorted().map((name) => {
    const value = valueIn(variables, name) ?? '';
    const winner = overriding(byName.get(name) ?? [], value, overrides, (one) =>
      conflicts.push(one),
    );
    return [name, winner?.value ?? value] as const;
  });
  return { values: new Map(entries), conflicts };
}

/** Returns the definition that takes precedence over a stored value. It calls `overrides`, which can be slow, only if they differ. */
function overriding(
  definitions: readonly Definition[],
  stored: string,
  overrides: Overrides,
  onConflict: ResolveOptions['onConflict'],
): Definition | undefined {
  if (definitions.every(({ value }) => value === stored)) return undefined;
  const winner = definitions.findLast(overrides);
  const shown = winner ?? definitions.at(-1);
  if (shown !== undefined && shown.value !== stored)
    onConflict?.({ ...shown, isApplied: winner !== undefined });
  return winner;
}

function parsed(
  files: VariableSources['files'],
  given: Variables,
  stored: StringMap,
  { meaning = 'compose', missing, onUnset }: ResolveOptions,
): Readonly<{ values: Variables; definitions: readonly Definition[] }> {
  let values: Variables = stored;
  const definitions: Definition[] = [];
  for (const { file, text } of files) {
    const report = (name: string, line: number) => onUnset?.(name, file, line);
    const options = { meaning, earlier: values, missing, onUnset: report };
    const own = atFile(file, () => parseDotenv(text, given, options));
    for (const [name, value] of Object.entries(own))
      if (value !== undefined) definitions.push({ file, name, value });
    values = { ...values, ...own };
  }
  return { values, definitions };
}
