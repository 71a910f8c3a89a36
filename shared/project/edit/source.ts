// Loads a project from the files that a release stores or a user has pasted. It reads nothing else.

import type { SourceValuesJson, StackSourceJson } from '../../docker/api/release.ts';
import { isShoalError, ShoalError } from '../../errors.ts';
import { sameValue } from '../../model/equal.ts';
import type { Note } from '../compose/check.ts';
import type { Variables } from '../compose/interpolate.ts';
import { parseYaml, parseYamlDocuments } from '../compose/io/yaml.ts';
import { loadCompose } from '../compose/load.ts';
import type { MeaningOf } from '../compose/meaning.ts';
import {
  childOf,
  eachOf,
  entriesOf,
  inside,
  isMapping,
  type Node,
  nodeOf,
  plain,
  withChild,
  withEntries,
} from '../compose/node.ts';
import { absolutePath, isWindowsPath } from '../compose/paths.ts';
import { activeProfiles } from '../compose/profiles.ts';
import { SINGLE_NODE_KEY } from '../compose/single-node.ts';
import { type Overrides, resolveVariables, type StoredReach } from '../compose/variable-list.ts';
import { REPLICATE_KEY } from '../compose/x-replicate.ts';
import type { Project } from '../resolve/client.ts';
import { storedNameOf, VARIABLES_FILE } from '../values/names.ts';
import { composeReferences, contentSources, envFileReferences } from './references.ts';

export type Source = StackSourceJson;

export type LoadContext = Readonly<{
  stack: string;
  meaningOf: MeaningOf;
  /** Changes each Compose file after it is parsed. */
  change?: (file: Node) => Node;
  /** Receives the name of each file that is requested, whether or not it exists. */
  onRead?: (name: string, kind: 'compose' | 'other') => void;
}>;

export const ROOT_FILE = 'compose.yaml';
/** The directory of a project that exists only in the dashboard. No node has it, so `./data` becomes a volume. */
const PASTED_DIRECTORY = '/shoal-dashboard/project';

const NO_SOURCE_VALUES: SourceValuesJson = {
  Stored: {},
  Digests: {},
  Defaults: '',
  ListFiles: [],
  Overrides: [],
};

export function valuesOfSource({ Values }: Pick<Source, 'Values'>): SourceValuesJson {
  return Values ?? NO_SOURCE_VALUES;
}

/** Returns the source with a change of its `Values`, which it omits if they are empty. */
export function withSourceValues(source: Source, change: Partial<SourceValuesJson>): Source {
  const { Values: _, ...rest } = source;
  const Values = { ...valuesOfSource(source), ...change };
  return sameValue(Values, NO_SOURCE_VALUES) ? rest : { ...rest, Values };
}

/** Returns the source of a project that consists of one Compose file. */
export function sourceWith(text: string, isGenerated = false): Source {
  return {
    Directory: PASTED_DIRECTORY,
    Roots: [ROOT_FILE],
    Files: { [ROOT_FILE]: text },
    Profiles: [],
    VariablesFile: VARIABLES_FILE,
    Generated: isGenerated,
    Variables: {},
    EnvFiles: {},
  };
}

/** Returns the name under which a source stores the file with an absolute path. */
export function fileNameOf(directory: string, path: string): string {
  const separator = isWindowsPath(directory) ? '\\' : '/';
  const prefix = directory.endsWith(separator) ? directory : directory + separator;
  return path.startsWith(prefix) ? path.slice(prefix.length) : path;
}

export function textOf({ Files, EnvFiles }: Source, name: string): string | undefined {
  if (Object.hasOwn(Files, name)) return Files[name];
  return Object.hasOwn(EnvFiles, name) ? EnvFiles[name] : undefined;
}

/**
 * Returns the variables that a source sets. `missing` replaces a required variable that is not set. Throws ShoalError
 * `invalid-argument` if the variables file is invalid.
 */
export function variablesOf(source: Source, missing?: string): Variables {
  const { Directory, VariablesFile, Variables } = source;
  const { Stored, Defaults } = valuesOfSource(source);
  const files = [
    { file: '', text: Defaults },
    { file: VariablesFile, text: textOf(source, VariablesFile) ?? '' },
  ];
  const shell = { PWD: Directory, ...Variables };
  const sources = { shell, files, stored: Stored, overrides: overridesOf(source) };
  const { PWD: _, ...variables } = resolveVariables(sources, { missing });
  return { ...variables, ...Variables };
}

function overridesOf(source: Source): Overrides {
  const { Overrides: all } = valuesOfSource(source);
  return ({ file, name }) =>
    all.some(({ File, Name }) => Name === name && File === fileNameOf(source.Directory, file));
}

function reachOf(source: Source): StoredReach {
  const { Directory, VariablesFile } = source;
  const { Stored, ListFiles } = valuesOfSource(source);
  const overrides = overridesOf(source);
  return {
    names: Object.keys(Stored),
    isListFile: (path) => [VARIABLES_FILE, ...ListFiles].includes(storedNameOf(Directory, path)),
    // The project's variables already have the values of its own env file.
    overrides: (one) => fileNameOf(Directory, one.file) !== VariablesFile && overrides(one),
  };
}

/** Loads a project as the CLI does from a directory with the same files. Throws ShoalError `invalid-argument`. */
export function loadSource(source: Source, context: LoadContext): Project {
  const { stack, meaningOf, change = (file) => file, onRead } = context;
  const { Directory, Roots, Profiles } = source;
  const variables: Variables = {
    PWD: Directory,
    ...variablesOf(source),
    COMPOSE_PROJECT_NAME: stack,
  };
  const read = (path: string, kind: 'compose' | 'other') => {
    const name = fileNameOf(Directory, path);
    onRead?.(name, kind);
    return textOf(source, name);
  };
  const composeText = (path: string) => read(path, 'compose') ?? missingFile(Directory, path);
  const prepared = (file: Node) => change(withoutBuildSettings(file));
  const roots = Roots.map((name) => absolutePath(Directory, name)).flatMap((path) =>
    parseYamlDocuments(composeText(path), path, Directory).map(prepared),
  );
  const unset = new Map<string, Note>();
  const loaded = loadCompose(roots, {
    variables,
    meaningOf,
    stored: reachOf(source),
    profiles: activeProfiles(Profiles, variables),
    files: {
      parse: (path, directory) => prepared(parseYaml(composeText(path), path, directory)),
      text: (path) => read(path, 'other'),
    },
    unset: (name, place) => {
      const text = `variable ${name} is not set: defaulting to an empty string. Set it, or write $$ for a literal dollar sign`;
      if (!unset.has(name)) unset.set(name, { place, path: '', text });
      return '';
    },
  });
  const notes = [...unset.values(), ...loaded.notes];
  return { ...loaded, notes, variables, unsetVariables: [...unset.keys()] };
}

export function missingFile(directory: string, path: string): never {
  throw new ShoalError(
    'invalid-argument',
    `the file ${fileNameOf(directory, path)} does not exist`,
  );
}

export type References = Readonly<{
  interpolated: ReadonlySet<string>;
  /** The variables that are the content of a secret or config. */
  contents: ReadonlySet<string>;
  /** The paths of the files that are the content of a secret or config, as they are written. */
  contentFiles: readonly string[];
}>;

/** Parses Compose files without their build settings. A file that cannot be parsed becomes one string. */
export function parsedFiles(files: Source['Files']): Node[] {
  return Object.values(files).flatMap((text) => {
    try {
      return parseYamlDocuments(text).map(withoutBuildSettings);
    } catch (error) {
      if (!isShoalError(error)) throw error;
      return nodeOf(text, { file: '', line: 1, directory: '' });
    }
  });
}

/** Returns the variables that a source refers to. */
export function referencesOf(source: Pick<Source, 'Files' | 'EnvFiles' | 'Values'>): References {
  const { Files, EnvFiles } = source;
  const files = parsedFiles(Files);
  return {
    interpolated: new Set([
      ...files.flatMap((file) => composeReferences(file)),
      ...[...Object.values(EnvFiles), valuesOfSource(source).Defaults].flatMap(envFileReferences),
    ]),
    contents: new Set(files.flatMap((file) => contentSources(file, 'environment'))),
    contentFiles: files.flatMap((file) => contentSources(file, 'file')),
  };
}

/**
 * Replaces the settings of each build with a label that changes with them. Builds need the CLI, and their arguments can be
 * credentials, which a release must not store.
 */
function withoutBuildSettings(file: Node): Node {
  const services = entriesOf(childOf(file, 'services'));
  if (!services.some(([, service]) => childOf(service, 'build'))) return file;
  const replaced = (build: Node): Node => {
    const marker = nodeOf(
      { context: '.', labels: { [JSON.stringify(plain(build))]: '' } },
      build.place,
    );
    const kept = entriesOf(build).filter(([key]) => key === 'tags' || key === 'secrets');
    return kept.reduce((all, [key, node]) => withChild(all, key, node), {
      ...build,
      value: marker.value,
    } as Node);
  };
  // The aliases of these anchors are already expanded.
  const isAnchor = (key: string, { value }: Node) =>
    key.startsWith('x-') && ![SINGLE_NODE_KEY, REPLICATE_KEY].includes(key) && isMapping(value);
  const entries = entriesOf(file).filter(([key, node]) => !isAnchor(key, node));
  return inside('services', eachOf(inside('build', replaced)))(withEntries(file, entries));
}
