// Compose accepts service names such as `laravel.test`, but the name of a cluster's service must be a DNS label.
import type { Note } from './check.ts';
import { pairsAsMapping } from './merge-files.ts';
import {
  type Change,
  childOf,
  eachOf,
  entriesOf,
  errorAt,
  inside,
  isList,
  isMapping,
  type Node,
  withChild,
  withEntries,
} from './node.ts';

/** Returns the key under which a service of the file is deployed, such as `laravel-test` for `laravel.test`. */
export function validServiceKey(key: string): string {
  return key.replace(/^[._-]+|[._-]+$/g, '').replaceAll('.', '-');
}

/**
 * Renames the services whose names the managers would reject, together with the references to them. The name in the
 * file becomes a network alias.
 */
export function withValidServiceKeys(file: Node, notes: Note[]): Node {
  const services = childOf(file, 'services');
  const taken = new Set(entriesOf(services).map(([key]) => key));
  const renamed = new Map<string, string>();
  for (const [key, { place }] of entriesOf(services)) {
    const valid = validServiceKey(key);
    if (valid === key || !/^[\w-]+$/.test(valid)) continue;
    if (taken.has(valid))
      throw errorAt(
        place,
        `services.${key} would be deployed as ${valid}, which is taken: rename it`,
      );
    taken.add(valid);
    renamed.set(key, valid);
    const text = `is deployed as ${valid}. Other services can still connect to ${key}`;
    notes.push({ place, path: `services.${key}`, text });
  }
  if (services === undefined || renamed.size === 0) return file;
  const keyOf = (key: string) => renamed.get(key) ?? key;
  const replacing =
    (pattern: RegExp): Change =>
    (node) =>
      typeof node.value === 'string'
        ? { ...node, value: node.value.replace(pattern, keyOf) }
        : node;
  const [leading, prefixed] = [replacing(/^[^:]+/), replacing(/(?<=^service:).+/)];
  const references: readonly (readonly [string, Change])[] = [
    [
      'depends_on',
      (node) => (isMapping(node.value) ? withKeys(node, keyOf) : eachOf(leading)(node)),
    ],
    ['links', eachOf(leading)],
    ['volumes_from', eachOf(leading)],
    ['network_mode', prefixed],
    ['build', inside('additional_contexts', (node) => eachOf(prefixed)(pairsAsMapping(node)))],
  ];
  const changed = entriesOf(services).map(([key, service]) => {
    const own = references.reduce((all, [name, change]) => inside(name, change)(all), service);
    return [keyOf(key), renamed.has(key) ? withAlias(own, key) : own] as const;
  });
  return withChild(file, 'services', withEntries(services, changed));
}

function withAlias(service: Node, alias: string): Node {
  if (!isMapping(service.value) || childOf(service, 'network_mode')?.value) return service;
  const { place } = service;
  const none: Node = { value: null, place };
  const given = childOf(service, 'networks');
  const listed = entriesOf(given && pairsAsMapping(given));
  const networks = (listed.length > 0 ? listed : [['default', none] as const]).map(
    ([name, options]) => {
      const aliases = childOf(options, 'aliases')?.value ?? [];
      const value = isList(aliases) ? [...aliases, { value: alias, place }] : aliases;
      return [name, withChild(options, 'aliases', { value, place })] as const;
    },
  );
  return withChild(service, 'networks', withEntries(given ?? none, networks));
}

const withKeys = (node: Node, keyOf: (key: string) => string): Node =>
  withEntries(
    node,
    entriesOf(node).map(([key, child]) => [keyOf(key), child]),
  );
