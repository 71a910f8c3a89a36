// Rewrites the values that `docker compose` accepts in more spellings than the schema, the readers and the managers do.
import type { Note } from './check.ts';
import { splitCommand } from './command-words.ts';
import type { Meaning } from './meaning.ts';
import { below, childOf, entriesOf, isList, isMapping, type Node, withEntries } from './node.ts';
import { absolutePath } from './paths.ts';
import { partsOf } from './volumes-from.ts';

type Context = Readonly<{ meaning: Meaning; note: (node: Node, text: string) => void }>;

/** Returns the canonical form of a value, or undefined if the value counts as absent. */
type Rule = (node: Node, context: Context) => Node | undefined;

const synonyms =
  (words: Readonly<Record<string, string | number | boolean>>): Rule =>
  (node) => {
    const word = String(node.value).toLowerCase();
    return Object.hasOwn(words, word) ? { ...node, value: words[word] ?? null } : node;
  };

/** The value usually comes from a variable that is not set. */
const unlessEmpty: Rule = (node) => (node.value === '' ? undefined : node);

/** The rules by path within a service. `[]` stands for a list entry. All matching rules apply, in this order. */
const RULES: readonly (readonly [RegExp, Rule])[] = [
  [/^(dns|tmpfs|environment|cap_add|cap_drop)(\[\])?$/, unlessEmpty],
  [
    /^deploy\.(mode|endpoint_mode|\w+_config\.failure_action|restart_policy\.condition)$/,
    unlessEmpty,
  ],
  [/^(ports\[\]\.(protocol|mode)|volumes\[\]\.source)$/, unlessEmpty],
  [/^ports\[\]\.protocol$/, synonyms({ tcp: 'tcp', udp: 'udp', sctp: 'sctp' })],
  [/^ports\[\]$/, shortPort],
  [/^restart$/, synonyms({ none: 'no', any: 'always' })],
  [
    /^deploy\.restart_policy\.condition$/,
    synonyms({ no: 'none', always: 'any', 'unless-stopped': 'any' }),
  ],
  [/^deploy\.resources\.limits\.pids$/, synonyms({ '-1': 0 })],
  [/^mem_swappiness$/, (node) => (String(node.value) === '-1' ? undefined : node)],
  [/^(gpus|deploy\.resources\.reservations\.devices)\[\]\.count$/, synonyms({ all: 'all' })],
  [
    /^(depends_on\..+|env_file\[\])\.required$/,
    synonyms({ false: false, no: false, n: false, off: false }),
  ],
  [/^volumes\[\]$/, withOwnOptions],
  [/^volumes$/, withLastOfEachTarget],
  [/^((pre_start|pre_stop)\[\]\.)?(command|entrypoint)$/, command],
];

/** Returns a service in its canonical form. A value that deployed services can have changes only with the newest meaning. */
export function canonicalService(
  name: string,
  service: Node,
  meaning: Meaning,
  notes: Note[],
): Node {
  const visit = (given: Node, path: string): Node | undefined => {
    if (given.tag === 'reset' && meaning === 'compose') return undefined;
    const { value } = given;
    let node: Node | undefined = given;
    if (isList(value))
      node = { ...given, value: value.flatMap((item, at) => visit(item, `${path}[${at}]`) ?? []) };
    else if (isMapping(value)) {
      const entries = entriesOf(given).flatMap(([key, child]) => {
        const changed = visit(child, below(path, key));
        return changed === undefined ? [] : [[key, changed] as const];
      });
      node = withEntries(given, entries);
    }
    const note: Context['note'] = ({ place }, text) =>
      notes.push({ place, path: `services.${name}.${path}`, text });
    const general = path.replaceAll(/\[\d+\]/g, '[]');
    for (const [pattern, rule] of RULES)
      if (node && pattern.test(general)) node = rule(node, { meaning, note });
    return node;
  };
  return visit(service, '') ?? service;
}

/** Puts an IPv6 address in brackets, and removes an empty protocol. */
function shortPort(node: Node): Node {
  if (typeof node.value !== 'string') return node;
  const value = node.value
    .replace(/\/$/, '')
    .replace(/^([\da-f]*:[\da-f]*:[\da-f:]*)(?=:[\d-]*:[^:]+$)/i, '[$1]');
  return { ...node, value };
}

/** Removes the keys of a mount that belong to another type. */
function withOwnOptions(node: Node): Node {
  const type = childOf(node, 'type')?.value;
  const foreign = { volume: ['bind'], tmpfs: ['source'] };
  if (type !== 'volume' && type !== 'tmpfs') return node;
  return withEntries(
    node,
    entriesOf(node).filter(([key]) => !foreign[type].includes(key)),
  );
}

function withLastOfEachTarget(node: Node): Node {
  if (!isList(node.value)) return node;
  const byTarget = new Map(
    node.value.map((each) => [absolutePath('/', partsOf(each).target), each]),
  );
  return { ...node, value: [...byTarget.values()] };
}

function command(node: Node, { meaning, note }: Context): Node {
  const split = typeof node.value === 'string' && meaning === 'compose' && splitCommand(node.value);
  if (!split) return node;
  if (split.operator !== undefined) {
    note(
      node,
      `ends at the first "${split.operator}", as in Compose, because no shell runs it: use sh -c to run the rest`,
    );
  }
  return { ...node, value: split.words.map((value) => ({ value, place: node.place })) };
}
