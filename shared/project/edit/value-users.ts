// Finds the services that get each variable and file of a source.

import { isShoalError } from '../../errors.ts';
import { parseYamlDocuments } from '../compose/io/yaml.ts';
import { childOf, entriesOf, isList, type Node } from '../compose/node.ts';
import { absolutePath } from '../compose/paths.ts';
import { Entry } from '../compose/reader.ts';
import type { Project } from '../resolve/client.ts';
import { storedNameOf } from '../values/names.ts';
import type { StoredValues } from '../values/stored.ts';
import { definitionsIn } from './definitions.ts';
import { composeReferences, envFileReferences, withDependencies } from './references.ts';
import { fileNameOf, referencesOf, type Source, textOf, valuesOfSource } from './source.ts';

/** The sections whose entries a service refers to by their keys. */
const SECTIONS = ['secrets', 'configs', 'volumes', 'networks'];

/** Returns the services that use each variable and file, by its stored name. `project` is the loaded source. */
export function valueUsers(
  source: Source,
  project: Project,
): ReadonlyMap<string, readonly string[]> {
  const { Directory } = source;
  const documents = documentsOf(source);
  const definitions = projectDefinitions(source);
  const entriesIn = (section: string, key: string) =>
    documents.flatMap((file) => childOf(childOf(file, section), key) ?? []);
  const tree = new Entry(project.tree, '');
  const uses = tree.at('services').entries.flatMap(([service, settings]) => {
    const { files = [], names = [] } = project.envFileUses.get(service) ?? {};
    const ofSections = SECTIONS.flatMap((section) =>
      keysIn(settings.at(section).value).flatMap((key) => {
        const { file, environment } = Object(Object(project.tree[section])[key]);
        return [
          ...entriesIn(section, key).flatMap((node) => composeReferences(node)),
          ...(typeof environment === 'string' ? [environment] : []),
          ...(typeof file === 'string' ? [storedNameOf(Directory, file)] : []),
        ];
      }),
    );
    const used = [
      ...withExtended(service, (key) => entriesIn('services', key)).flatMap((node) =>
        composeReferences(node),
      ),
      ...names,
      ...files.map((path) => storedNameOf(Directory, path)),
      ...files.flatMap((path) =>
        envFileReferences(textOf(source, fileNameOf(Directory, path)) ?? ''),
      ),
      ...ofSections,
    ];
    return [...withDependencies(used, definitions)].map((name) => ({ name, service }));
  });
  const byName = Map.groupBy(uses, ({ name }) => name);
  return new Map(
    [...byName].map(([name, own]) => [name, own.map(({ service }) => service).sort()]),
  );
}

/**
 * Returns the values whose changes an edit cannot apply. These are the inputs of builds, and the removed values for which
 * the source has no replacement.
 */
export function inputsBeyondEdits(source: Source, stored: StoredValues): Set<string> {
  const documents = documentsOf(source);
  const builds = documents.flatMap((file) =>
    entriesOf(childOf(file, 'services')).flatMap(([, service]) => childOf(service, 'build') ?? []),
  );
  const ofBuilds = builds.flatMap((build) => {
    const secrets = childOf(build, 'secrets')?.value ?? null;
    const contents = (isList(secrets) ? secrets : [])
      .map((each) => String((childOf(each, 'source') ?? each).value))
      .flatMap((key) => documents.flatMap((file) => childOf(childOf(file, 'secrets'), key) ?? []))
      .flatMap((secret) => [childOf(secret, 'environment')?.value, childOf(secret, 'file')?.value]);
    const args = childOf(build, 'args');
    return [
      ...composeReferences(build),
      // An argument without a value gets the variable of its name, as in `environment`.
      ...(args ? composeReferences(args, 'environment') : []),
      ...contents.flatMap((text) => (typeof text === 'string' ? storedName(source, text) : [])),
    ];
  });
  const { contents, contentFiles } = referencesOf(source);
  const files = [...Object.keys(source.EnvFiles), ...contentFiles].map((path) =>
    storedName(source, path),
  );
  const definitions = projectDefinitions(source);
  const undefinedContents = [...contents].filter(
    (name) => !definitions.some(([own]) => own === name),
  );
  const removed = [...undefinedContents, ...files].filter(
    (name) => !Object.hasOwn(stored.Variables, name) && !Object.hasOwn(stored.Files, name),
  );
  return new Set([...withDependencies(ofBuilds, definitions), ...removed]);
}

/** The name of a variable is unchanged. */
function storedName({ Directory }: Source, path: string): string {
  return storedNameOf(Directory, absolutePath(Directory, path));
}

function documentsOf({ Files }: Source): Node[] {
  return Object.values(Files).flatMap((text) => {
    try {
      return parseYamlDocuments(text);
    } catch (error) {
      if (!isShoalError(error)) throw error;
      return [];
    }
  });
}

function projectDefinitions(source: Source): [name: string, value: string][] {
  return [valuesOfSource(source).Defaults, textOf(source, source.VariablesFile) ?? ''].flatMap(
    definitionsIn,
  );
}

/** Returns the entries of a service in all files, and those of the services that it extends. */
function withExtended(service: string, entriesOfService: (key: string) => Node[]): Node[] {
  const keys = new Set([service]);
  for (const key of keys)
    for (const extended of entriesOfService(key).flatMap((node) => childOf(node, 'extends') ?? []))
      keys.add(String((childOf(extended, 'service') ?? extended).value));
  return [...keys].flatMap(entriesOfService);
}

/** Returns the keys that a service's list or mapping of secrets, configs, volumes or networks refers to. */
function keysIn(value: unknown): string[] {
  if (!Array.isArray(value)) return Object.keys(value ?? {});
  return value.map((each) =>
    typeof each === 'string' ? each.replace(/:.*/s, '') : String(each?.source),
  );
}
