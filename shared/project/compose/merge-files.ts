import { sameValue } from '../../model/equal.ts';
import {
  childOf,
  entriesOf,
  entryText,
  errorAt,
  isList,
  isMapping,
  type Mapping,
  type Node,
  plain,
  withEntries,
} from './node.ts';
import { absolutePath } from './paths.ts';
import { shortPorts } from './ports.ts';

/** Paths within a service whose values are replaced instead of merged. */
const REPLACED = /^(command|entrypoint|healthcheck\.test|ulimits\.[^.]+|env_file\.path)$/;
const PAIRS =
  /^(environment|annotations|sysctls|(build\.|deploy\.)?labels|build\.(args|ssh|additional_contexts))$/;
const NAMES = /^(networks|depends_on|models)$/;

/** Functions that return the merge key of a list entry. A later entry overrides an earlier one with the same key. */
const IDENTITIES: Readonly<Record<string, (entry: Node) => string>> = {
  ports: portOf,
  volumes: (entry) => targetOf(entry, (text) => text.split(':')[1] ?? text).replace(/\/+$/, ''),
  secrets: (entry) => absolutePath('/run/secrets', targetOf(entry, String)),
  configs: (entry) => absolutePath('/', targetOf(entry, String)),
};

/** Merges an override file into a base file according to the Compose Specification. */
export function mergedFiles(base: Node, over: Node): Node {
  return merged(base, over, []);
}

/** Adds the definitions of an included project to a file. If both define a name, the file's settings override the others. */
export function withIncluded(file: Node, included: Node): Node {
  const result = new Map(entriesOf(file));
  for (const [part, node] of entriesOf(included)) {
    if (part === 'name' || part === 'version') continue;
    const own = childOf(file, part);
    if (own === undefined) result.set(part, node);
    if (own === undefined || !isMapping(own.value)) continue;
    const all = new Map(own.value);
    for (const [name, each] of entriesOf(node)) {
      const over = all.get(name);
      const isSame = over === undefined || sameValue(plain(over), plain(each));
      all.set(name, isSame ? each : merged(each, over, [part, name]));
    }
    result.set(part, withEntries(own, all));
  }
  return withEntries(file, result);
}

/** Merges two definitions of a service, for `extends`. */
export function mergedServices(base: Node, over: Node): Node {
  return merged(base, over, ['services', '']);
}

function merged(base: Node, over: Node, path: readonly string[]): Node {
  const key = path.slice(2).join('.');
  const isService = path[0] === 'services' && path.length > 2;
  if (over.tag === 'override' || base.value === null) return over;
  if (over.value === null) return base;
  if (isService && REPLACED.test(key)) return over;
  const [first, second] =
    isService && NAMES.test(key)
      ? [namesAsMapping(base, key), namesAsMapping(over, key)]
      : PAIRS.test(key)
        ? [pairsAsMapping(base), pairsAsMapping(over)]
        : isService && key === 'build'
          ? [contextAsMapping(base), contextAsMapping(over)]
          : [base, over];
  if (isMapping(first.value) && isMapping(second.value)) {
    const drivers =
      isService && key === 'logging' ? [first, second].map((each) => childOf(each, 'driver')) : [];
    if (drivers[0] && drivers[1] && drivers[0].value !== drivers[1].value) return over;
    return { ...withEntries(second, mergedEntries(first.value, second.value, path)) };
  }
  if (isList(first.value) || isList(second.value)) {
    if (isMapping(first.value) || isMapping(second.value)) {
      throw errorAt(
        over.place,
        `${path.join('.')} is a list in one file and a mapping in the other`,
      );
    }
    const listOf = ({ value }: Node, node: Node) => (isList(value) ? value : [node]);
    const identity =
      (isService && IDENTITIES[key]) || ((entry: Node) => JSON.stringify(plain(entry)));
    return { ...second, value: mergedLists(listOf(first, base), listOf(second, over), identity) };
  }
  return over;
}

function mergedEntries(base: Mapping, over: Mapping, path: readonly string[]): Mapping {
  const result = new Map(base);
  for (const [key, node] of over) {
    const before = result.get(key);
    if (node.tag === 'reset') result.delete(key);
    else result.set(key, before === undefined ? node : merged(before, node, [...path, key]));
  }
  return result;
}

function mergedLists(
  base: readonly Node[],
  over: readonly Node[],
  identity: (entry: Node) => string,
): readonly Node[] {
  const result = new Map(base.map((entry) => [identity(entry), entry]));
  for (const entry of over) {
    const key = identity(entry);
    const before = result.get(key);
    const areBoth = before !== undefined && isMapping(before.value) && isMapping(entry.value);
    result.set(key, areBoth ? merged(before, entry, ['', '', '']) : entry);
  }
  return [...result.values()];
}

/** Converts the list form `[a, b]` to the mapping form `{a: , b: }`. */
function namesAsMapping(node: Node, key: string): Node {
  if (!isList(node.value)) return node;
  const started = new Map([['condition', { value: 'service_started', place: node.place }]]);
  const nothing = key === 'depends_on' ? started : null;
  return withEntries(
    node,
    node.value.map((each) => [entryText(each), { value: nothing, place: each.place }] as const),
  );
}

/** Converts the list form `[A=1, B]` to the mapping form `{A: 1, B: }`. */
export function pairsAsMapping(node: Node): Node {
  if (!isList(node.value)) return node;
  const entries = node.value.map((each) => {
    const text = entryText(each);
    const at = text.indexOf('=');
    const value = at < 0 ? null : text.slice(at + 1);
    return [at < 0 ? text : text.slice(0, at), { value, place: each.place }] as const;
  });
  return withEntries(node, entries);
}

function contextAsMapping(node: Node): Node {
  return isMapping(node.value) ? node : withEntries(node, [['context', node]]);
}

function targetOf(entry: Node, ofText: (text: string) => string): string {
  if (!isMapping(entry.value)) return ofText(String(entry.value));
  const target = childOf(entry, 'target') ?? childOf(entry, 'source');
  return String(target?.value ?? '');
}

function portOf(entry: Node): string {
  if (!isMapping(entry.value)) {
    const { address, ports } = shortPorts(String(entry.value)) ?? { address: '', ports: [] };
    const [first] = ports;
    if (first === undefined) return String(entry.value);
    const { PublishedPort = '', TargetPort, Protocol } = first;
    return `${address}|${PublishedPort}|${TargetPort}|${Protocol}|${ports.length}`;
  }
  const at = (key: string, other = '') => String(childOf(entry, key)?.value ?? other);
  return `${at('host_ip')}|${at('published')}|${at('target')}|${at('protocol', 'tcp')}|1`;
}
