// Reads and changes the variables of a source, for the editor's form.

import { isShoalError } from '../../errors.ts';
import type { Variables } from '../compose/interpolate.ts';
import { DEFINITION, definitionsIn } from './definitions.ts';
import { envFileReferences } from './references.ts';
import { referencesOf, type Source, textOf, variablesOf } from './source.ts';

export type VariableRow = Readonly<{
  name: string;
  value: string | undefined;
  /** Whether the variable is the content of a secret or config. */
  isContent: boolean;
}>;

/** The variables that have a value unless the user sets one, or that only stand in for another one. */
const IMPLICIT = ['COMPOSE_PROJECT_NAME', 'PWD', 'USERPROFILE'];

/** Returns the variables that a source sets or refers to, sorted by name. */
export function variableRows(source: Source): VariableRow[] {
  const { interpolated, contents, contentFiles } = referencesOf({ ...source, EnvFiles: {} });
  // A password in the file of a secret would look like the name of a variable.
  const inEnvFiles = Object.entries(source.EnvFiles)
    .filter(
      ([name]) =>
        name === source.VariablesFile || !contentFiles.map(baseName).includes(baseName(name)),
    )
    .flatMap(([, text]) => envFileReferences(text));
  const values = validVariables(source) ?? source.Variables;
  const referenced = [...interpolated, ...inEnvFiles, ...contents].filter(
    (name) => !IMPLICIT.includes(name),
  );
  return [...new Set([...referenced, ...Object.keys(values)])].sort().map((name) => ({
    name,
    value: Object.hasOwn(values, name) ? values[name] : undefined,
    isContent: contents.has(name),
  }));
}

const baseName = (path: string) => path.split(/[/\\]/).at(-1);

/** Returns the source with a variable set or unset. Unless the variable overrides the variables file, that file changes. */
export function withVariable(source: Source, name: string, value: string | undefined): Source {
  const { VariablesFile, Variables, EnvFiles } = source;
  if (VariablesFile === '' || Object.hasOwn(Variables, name)) {
    const { [name]: _, ...others } = Variables;
    return { ...source, Variables: value === undefined ? others : { ...Variables, [name]: value } };
  }
  const text = textOf(source, VariablesFile) ?? '';
  const withText = (next: string): Source => ({
    ...source,
    EnvFiles: { ...EnvFiles, [VariablesFile]: next },
  });
  const line = value === undefined ? '' : `${name}=${quoted(value)}`;
  const replaced = withText(
    text.replace(DEFINITION, (all, prefix: string, found: string, _value, end: string) => {
      if (found !== name) return all;
      return line === '' ? '' : prefix + line + end;
    }),
  );
  if (value === undefined || definitionsIn(text).some(([found]) => found === name)) return replaced;
  return withText(`${text}${/(^|\n)$/.test(text) ? '' : '\n'}${line}\n`);
}

/**
 * Removes the overrides of the variables whose definitions differ between two versions of the variables file. Otherwise,
 * the edit of such a definition would have no effect.
 */
export function withoutOverrides(source: Source, before: Source, after: Source): Source {
  const [old, edited] = [before, after].map(
    (each) => new Map(definitionsIn(textOf(each, source.VariablesFile) ?? '')),
  );
  const kept = Object.entries(source.Variables).filter(
    ([name]) => !edited?.has(name) || edited.get(name) === old?.get(name),
  );
  return { ...source, Variables: Object.fromEntries(kept) };
}

const ESCAPES: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r' };

function quoted(value: string): string {
  if (/^[\w.,:/@%+=-]*$/.test(value)) return value;
  return `"${value.replace(/[\\"$\n\r]/g, (found) => ESCAPES[found] ?? `\\${found}`)}"`;
}

function validVariables(source: Source): Variables | undefined {
  try {
    return variablesOf(source, '');
  } catch (error) {
    if (!isShoalError(error)) throw error;
    return undefined;
  }
}
