// Finds the variables that the files of a project refer to, without interpolating them.
import { childOf, entriesOf, isList, isMapping, type Node } from '../compose/node.ts';
import { DEFINITION, definitionsIn } from './definitions.ts';

const REFERENCE = /\$\$|\$\{?([a-z_]\w*)/gi;
const BARE_NAME = /^[ \t]*(?:export[ \t]+)?([a-z_]\w*)[ \t]*(?:#.*)?\r?$/gim;

/** Returns the variables that a text interpolates. */
export const referencesIn = (text: string): string[] =>
  [...text.matchAll(REFERENCE)].flatMap(([, name]) => name ?? []);

/** Returns the variables that a Compose file interpolates or passes to containers. */
export function composeReferences(node: Node, key = ''): string[] {
  const { value } = node;
  if (typeof value === 'string')
    return [...referencesIn(value), ...(usesHome(value, key) ? ['HOME', 'USERPROFILE'] : [])];
  if (isList(value)) {
    const passed = key === 'environment' ? value.map((each) => String(each.value)) : [];
    return [...passed.filter(isName), ...value.flatMap((each) => composeReferences(each, key))];
  }
  if (!isMapping(value)) return [];
  return [...value].flatMap(([name, each]) =>
    // With the Swarm meaning, an empty value is also filled in.
    key === 'environment' && (each.value === null || each.value === '') && isName(name)
      ? [name]
      : composeReferences(each, name),
  );
}

/** Returns the variables that an env file interpolates, or names without a value. */
export function envFileReferences(text: string): string[] {
  return [
    ...definitionsIn(text).flatMap(([, value]) => definitionReferences(value)),
    ...[...text.replace(DEFINITION, '\n').matchAll(BARE_NAME)].flatMap(([, name]) => name ?? []),
  ];
}

/** Returns the variables that a value of an env file interpolates. `value` is as it is written, with its quotes. */
export function definitionReferences(value: string): string[] {
  return value.startsWith("'") ? [] : referencesIn(value.replace(/^".*/s, withoutEscapes));
}

/** Returns `names` and the variables from which the definitions of env files derive them, directly or not. */
export function withDependencies(
  names: Iterable<string>,
  definitions: readonly (readonly [name: string, value: string])[],
): Set<string> {
  const byName = Map.groupBy(definitions, ([name]) => name);
  const all = new Set(names);
  // The iterator of a set also visits the items that the loop adds.
  for (const name of all)
    for (const [, value] of byName.get(name) ?? [])
      for (const other of definitionReferences(value)) all.add(other);
  return all;
}

const withoutEscapes = (value: string) => value.replace(/\\[\\$]/g, ' ');

/** Returns the variables or the files from which the secrets and configs of a file take their content. */
export function contentSources(file: Node, kind: 'environment' | 'file'): string[] {
  return ['secrets', 'configs']
    .flatMap((part) => entriesOf(childOf(file, part)))
    .map(([, each]) => String(childOf(each, kind)?.value ?? ''))
    .filter(kind === 'file' ? Boolean : isName);
}

const isName = (text: string) => /^[a-z_]\w*$/i.test(text);

const PATH_KEYS = ['volumes', 'source', 'device', 'file', 'env_file', 'label_file', 'path'];

function usesHome(value: string, key: string): boolean {
  return PATH_KEYS.includes(key) && /(^|-)~([/\\:}]|$)/.test(value);
}
