import { isShoalError } from '../../errors.ts';
import { sameValue } from '../../model/equal.ts';
import type { Variables } from '../compose/interpolate.ts';
import { isTree, type Tree } from '../compose/reader.ts';
import type { Project } from '../resolve/client.ts';
import { MAX_SOURCE_BYTES, sourceBytes } from '../steps/release-limits.ts';
import { VARIABLES_FILE } from '../values/names.ts';
import { digestsOf, listedVariables, type StoredValues } from '../values/stored.ts';
import { definitionsIn } from './definitions.ts';
import { definitionReferences, withDependencies } from './references.ts';
import {
  fileNameOf,
  type LoadContext,
  loadSource,
  referencesOf,
  type Source,
  variablesOf,
  withSourceValues,
} from './source.ts';
import { withUsedValues } from './stored-values.ts';

/** The inputs that the CLI has read for a project. All paths are absolute. */
export type ProjectInputs = Readonly<{
  directory: string;
  roots: readonly string[];
  composeFiles: ReadonlyMap<string, string>;
  /** The files of `env_file`, `label_file` and seccomp profiles. */
  otherFiles: ReadonlyMap<string, string>;
  /** The env files that have supplied variables for interpolation. */
  variablesFiles: readonly string[];
  /** Maps a file of an environment to the path in `otherFiles` in whose place it was read. */
  substitutes?: ReadonlyMap<string, string>;
  profiles: readonly string[];
  /** Absent if the managers cannot record how a source depends on stored values. */
  values?: ValueInputs;
}>;

type ValueInputs = Readonly<{
  /** The stack's values, including those that the deployment generates. */
  stored: StoredValues;
  /** As in `SourceValuesJson`. */
  listFiles: readonly string[];
  /** The text of each file in `variablesFiles`. */
  variablesTexts: readonly string[];
}>;

/**
 * Returns the source to store with a release. Of the user's variables, it has only those that the files refer to. Returns
 * undefined if the source is too large, or if it does not load to the same project.
 */
export function captureSource(
  inputs: ProjectInputs,
  project: Project,
  context: LoadContext,
): Source | undefined {
  const nameOf = (path: string) => fileNameOf(inputs.directory, path);
  const named = (files: ReadonlyMap<string, string>) =>
    Object.fromEntries([...files].map(([path, text]) => [nameOf(path), text]));
  const [Files, EnvFiles] = [named(inputs.composeFiles), named(inputs.otherFiles)];
  const used = inputs.variablesFiles.map((path) => nameOf(inputs.substitutes?.get(path) ?? path));
  const stored = used.length === 1 ? used.find((name) => Object.hasOwn(EnvFiles, name)) : undefined;
  const files: Source = {
    Directory: inputs.directory,
    Roots: inputs.roots.map(nameOf),
    Files,
    Profiles: inputs.profiles,
    VariablesFile: stored ?? (Object.hasOwn(EnvFiles, VARIABLES_FILE) ? '' : VARIABLES_FILE),
    Generated: false,
    Variables: {},
    EnvFiles,
  };
  try {
    const bare = inputs.values ? withValues(files, inputs.values, project) : files;
    const names = [
      ...referencesOf(bare).interpolated,
      ...Object.keys(bare.Values?.Stored ?? {}),
      ...definitionsIn(bare.Values?.Defaults ?? '').map(([name]) => name),
      'COMPOSE_PROFILES',
    ];
    const source = { ...bare, Variables: overrides(bare, names, project.variables) };
    if (sourceBytes(source) > MAX_SOURCE_BYTES) return undefined;
    const { tree } = loadSource(source, context);
    return sameValue(comparable(tree), comparable(project.tree)) ? source : undefined;
  } catch (error) {
    if (!isShoalError(error, 'invalid-argument')) throw error;
    return undefined;
  }
}

/** Adds what `shoal env apply` and the dashboard need to resolve the variables again with other stored values. */
function withValues(
  source: Source,
  { stored, listFiles, variablesTexts }: ValueInputs,
  project: Project,
): Source {
  const { Directory, VariablesFile, EnvFiles } = source;
  const conflicts = [...project.envFileUses.values()].flatMap((use) => use.conflicts);
  const Overrides = conflicts
    .filter(({ isApplied }) => isApplied)
    .map(({ file, name }) => ({ File: fileNameOf(Directory, file), Name: name }));
  const complete = withSourceValues(source, {
    Stored: listedVariables(stored),
    Digests: digestsOf(stored),
    Defaults: Object.hasOwn(EnvFiles, VariablesFile)
      ? ''
      : neededDefinitions(source, variablesTexts),
    ListFiles: listFiles.filter((name) => name !== VARIABLES_FILE),
    Overrides: [...new Map(Overrides.map((one) => [JSON.stringify(one), one])).values()],
  });
  return withUsedValues(complete, project);
}

/** Returns the definitions that a source refers to. It has the content of a secret only if that derives from other variables. */
function neededDefinitions(source: Source, texts: readonly string[]): string {
  const definitions = texts.flatMap(definitionsIn);
  const { interpolated, contents } = referencesOf(source);
  const derived = definitions.flatMap(([name, value]) =>
    contents.has(name) && definitionReferences(value).length > 0 ? name : [],
  );
  const needed = withDependencies([...interpolated, ...derived], definitions);
  return definitions
    .flatMap(([name, value]) => (needed.has(name) ? `${name}=${value}\n` : []))
    .join('');
}

/** Returns the named variables, except for those to which the source already gives the same value. */
function overrides(
  source: Source,
  names: readonly string[],
  variables: Variables,
): Source['Variables'] {
  const all = names
    .filter((name) => name !== 'COMPOSE_PROJECT_NAME' && Object.hasOwn(variables, name))
    .flatMap((name) => (variables[name] === undefined ? [] : [[name, variables[name]] as const]));
  const defined = variablesOf({ ...source, Variables: {} }, '');
  const external = Object.fromEntries(all.filter(([name]) => defined[name] === undefined));
  const given = variablesOf({ ...source, Variables: external });
  return {
    ...external,
    ...Object.fromEntries(all.filter(([name, value]) => given[name] !== value)),
  };
}

/** Removes the parts that `loadSource` replaces. */
function comparable(tree: Tree): Tree {
  const services = Object.entries(isTree(tree.services) ? tree.services : {}).map(
    ([name, service]) => [name, isTree(service) ? { ...service, build: undefined } : service],
  );
  const parts = Object.entries(tree).filter(
    ([key, value]) => !(key.startsWith('x-') && isTree(value)),
  );
  return { ...Object.fromEntries(parts), services: Object.fromEntries(services) };
}
