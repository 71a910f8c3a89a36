// Reads and changes the variables of a source, for the editor's form.

import { isShoalError } from '../../errors.ts';
import { atFile, dotenvLine, parseDotenv } from '../compose/dotenv.ts';
import type { Variables } from '../compose/interpolate.ts';
import { DEFINITION, definitionsIn } from './definitions.ts';
import { envFileReferences } from './references.ts';
import { referencesOf, type Source, textOf, valuesOfSource, variablesOf } from './source.ts';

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
  const inEnvFiles = envFilesOf(source, contentFiles).flatMap(([, text]) =>
    envFileReferences(text),
  );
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

/** Returns the stored files, except for those of secrets and configs. A password there would look like the name of a variable. */
function envFilesOf(
  source: Source,
  contentFiles: readonly string[],
): [name: string, text: string][] {
  return Object.entries(source.EnvFiles).filter(
    ([name]) =>
      name === source.VariablesFile || !contentFiles.map(baseName).includes(baseName(name)),
  );
}

export type StoredVariable = Readonly<{
  name: string;
  value: string;
  /** The stored file that defines the variable. Absent if only its value is stored. */
  file?: string;
  /** False for a variable of a service's `env_file`, which the Compose files cannot refer to. */
  isOfProject: boolean;
}>;

/** Returns the variables that have a value in a source. Those of the project come first. */
export function storedVariables(source: Source): StoredVariable[] {
  const { VariablesFile, Variables } = source;
  const project = validVariables(source) ?? Variables;
  const sorted = (values: Variables) =>
    Object.entries(values)
      .flatMap(([name, value]) => (value === undefined ? [] : { name, value }))
      .sort((a, b) => (a.name < b.name ? -1 : 1));
  const inFile = new Map(definitionsIn(textOf(source, VariablesFile) ?? ''));
  const ofProject = sorted(project).map((one) => ({
    ...one,
    ...(!Object.hasOwn(Variables, one.name) && inFile.has(one.name) && { file: VariablesFile }),
    isOfProject: true,
  }));
  const ofServices = envFilesOf(source, referencesOf(source).contentFiles)
    .filter(([file]) => file !== VariablesFile)
    .flatMap(([file, text]) => {
      const values = unlessInvalid(() =>
        atFile(file, () => parseDotenv(text, project, { missing: '' })),
      );
      return sorted(values ?? {}).map((one) => ({ ...one, file, isOfProject: false }));
    });
  return [...ofProject, ...ofServices];
}

const baseName = (path: string) => path.split(/[/\\]/).at(-1);

/** Returns the source with a variable set or unset. Unless the variable is stored or overrides the variables file, that file changes. */
export function withVariable(source: Source, name: string, value: string | undefined): Source {
  const { VariablesFile, Variables, EnvFiles } = source;
  const { Stored } = valuesOfSource(source);
  if (VariablesFile === '' || Object.hasOwn({ ...Variables, ...Stored }, name)) {
    const { [name]: _, ...others } = Variables;
    return { ...source, Variables: value === undefined ? others : { ...Variables, [name]: value } };
  }
  const text = textOf(source, VariablesFile) ?? '';
  const withText = (next: string): Source => ({
    ...source,
    EnvFiles: { ...EnvFiles, [VariablesFile]: next },
  });
  const line = value === undefined ? '' : dotenvLine(name, value);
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

/** Returns the variables that a source sets, or undefined if its variables file is invalid. */
export function validVariables(source: Source): Variables | undefined {
  return unlessInvalid(() => variablesOf(source, ''));
}

function unlessInvalid(parse: () => Variables): Variables | undefined {
  try {
    return parse();
  } catch (error) {
    if (!isShoalError(error)) throw error;
    return undefined;
  }
}
