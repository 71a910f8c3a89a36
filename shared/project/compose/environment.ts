import type { Note } from './check.ts';
import { atFile, parseDotenv } from './dotenv.ts';
import { envLinesOf } from './env-file.ts';
import type { Variables } from './interpolate.ts';
import type { Meaning } from './meaning.ts';
import { pairsAsMapping } from './merge-files.ts';
import {
  childOf,
  entriesOf,
  entryText,
  errorAt,
  isList,
  isMapping,
  type Node,
  type Place,
  withEntries,
} from './node.ts';
import { absolutePath, directoryOf, homeOf } from './paths.ts';
import {
  type Conflict,
  type Definition,
  resolveEnvFiles,
  type StoredReach,
} from './variable-list.ts';

/** What the `env_file` of a service has supplied. All files have absolute paths. */
export type EnvFileUse = Readonly<{
  files: readonly string[];
  /** The variables that the service gets from the files, including the stored ones. */
  names: readonly string[];
  conflicts: readonly Conflict[];
}>;

type Context = Readonly<{
  meaning: Meaning;
  /** The variables of the project. */
  variables: Variables;
  files: Readonly<{ text(path: string): string | undefined }>;
  unset: (name: string, place: Place) => string;
  notes: Note[];
  stored?: StoredReach | undefined;
  onEnvFiles: (use: EnvFileUse) => void;
}>;

type Pairs = readonly (readonly [string, Node])[];

/** Merges a service's `env_file` into its `environment`, and its `label_file` into its `labels`. */
export function withEnvironment(service: Node, context: Context): Node {
  if (!isMapping(service.value)) return service;
  const entries = new Map(entriesOf(service));
  for (const [key, into] of [
    ['env_file', 'environment'],
    ['label_file', 'labels'],
  ] as const) {
    const files = childOf(service, key);
    const own = childOf(service, into);
    entries.delete(key);
    if (files === undefined && (own === undefined || into === 'labels')) continue;
    const isEnvironment = into === 'environment';
    const given = entriesOf(own && pairsAsMapping(own));
    const inline = isEnvironment ? withValues(given, context) : given;
    const known = { ...(isEnvironment && valuesOf(inline)), ...context.variables };
    const found = new Map<string, Node>();
    const stored = isEnvironment ? context.stored : undefined;
    const [paths, definitions]: [string[], Definition[]] = [[], []];
    for (const entry of files === undefined ? [] : isList(files.value) ? files.value : [files]) {
      const file = pathOf(entry, context);
      paths.push(file);
      for (const [name, node] of fileEntries(
        entry,
        { ...context, stored },
        known,
        valuesOf([...found]),
      )) {
        found.set(name, node);
        if (node.value !== null) definitions.push({ file, name, value: String(node.value) });
      }
    }
    if (isEnvironment && files !== undefined) {
      const { values = [], conflicts = [] } = stored
        ? resolveEnvFiles(paths, definitions, context.variables, stored)
        : {};
      for (const [name, value] of values) found.set(name, { value, place: files.place });
      const inlineNames = new Set(inline.map(([name]) => name));
      context.onEnvFiles({
        files: paths,
        names: [...found.keys()].filter((name) => !inlineNames.has(name)),
        conflicts: conflicts.filter(({ name }) => !inlineNames.has(name)),
      });
    }
    // `docker stack deploy` also fills in the empty values that come from a file.
    const fromFiles =
      isEnvironment && context.meaning === 'swarm' ? withValues([...found], context) : found;
    const place = own?.place ?? files?.place ?? service.place;
    entries.set(into, { value: new Map([...fromFiles, ...inline]), place });
  }
  const steps = childOf(service, 'pre_start');
  if (steps !== undefined && isList(steps.value)) {
    const value = steps.value.map((step) => withStepValues(step, context));
    entries.set('pre_start', { ...steps, value });
  }
  return withEntries(service, entries);
}

function withStepValues(step: Node, context: Context): Node {
  const own = childOf(step, 'environment');
  if (own === undefined) return step;
  const value = new Map(withValues(entriesOf(pairsAsMapping(own)), context));
  return withEntries(step, new Map([...entriesOf(step), ['environment', { ...own, value }]]));
}

const valuesOf = (pairs: Pairs): Variables =>
  Object.fromEntries(
    pairs.flatMap(([name, { value }]) => (value === null ? [] : [[name, String(value)]])),
  );

/**
 * Gives each name without a value the value of the project's variable. `docker stack deploy` treats an empty string
 * like a missing value, but `docker compose` keeps it.
 */
function withValues(pairs: Pairs, { variables, meaning }: Context): Pairs {
  return pairs.map(([name, each]) => {
    const isMissing = each.value === null || (each.value === '' && meaning === 'swarm');
    const value = isMissing && Object.hasOwn(variables, name) ? variables[name] : undefined;
    return [name, value === undefined ? each : { value, place: each.place }];
  });
}

/** Matches `NAME = value` and `export NAME=value`, which `docker stack deploy` rejects. */
const COMPOSE_ONLY_LINE = /^[ \t]*(export[ \t]+[\w.-]+[ \t]*|[\w.-]+[ \t]+)=/m;

function pathOf(entry: Node, { variables }: Context): string {
  const given = isMapping(entry.value) ? childOf(entry, 'path') : entry;
  return absolutePath(entry.place.directory, entryText(given ?? entry), homeOf(variables));
}

/** Reads one `env_file` entry. References use `known`, then the file's earlier lines, then `earlier`. */
function fileEntries(entry: Node, context: Context, known: Variables, earlier: Variables): Pairs {
  const { files, variables, meaning, stored } = context;
  const isLong = isMapping(entry.value);
  const path = pathOf(entry, context);
  const text = files.text(path);
  if (text === undefined) {
    if (String(childOf(entry, 'required')?.value) === 'false') return [];
    if (stored !== undefined && stored.names.length > 0 && stored.isListFile(path)) return [];
    throw errorAt(entry.place, `${path} does not exist`);
  }
  const place: Place = { file: path, line: 1, directory: directoryOf(path) };
  const isRaw = isLong
    ? childOf(entry, 'format')?.value === 'raw'
    : meaning === 'swarm' && !COMPOSE_ONLY_LINE.test(text);
  if (isRaw) return rawEntries(text, place, context);
  if (meaning === 'swarm') {
    const found = atFile(path, () => parseDotenv(text, variables, { meaning }));
    return Object.entries(found).map(([name, value]) => [name, { value: value ?? null, place }]);
  }
  const onUnset = (name: string, line: number) => context.unset(name, { ...place, line });
  const found = atFile(path, () => parseDotenv(text, known, { earlier, onUnset }));
  return Object.entries(found).flatMap(([name, value]) =>
    value === undefined ? [] : [[name, { value, place }] as const],
  );
}

/** Reads a file as `docker run --env-file` does, which keeps quotes, comments and dollar signs in values. */
function rawEntries(text: string, place: Place, { variables, meaning, notes }: Context): Pairs {
  return atFile(place.file, () => envLinesOf(text, variables)).map(({ entry, line }) => {
    const at = entry.indexOf('=');
    const [name, value] = [entry.slice(0, at), entry.slice(at + 1)];
    const kept = /^(["']).*\1$/.test(value) ? 'quotes' : / #/.test(value) ? 'comment' : '';
    if (kept !== '' && meaning === 'swarm') {
      notes.push({
        place: { ...place, line },
        path: name,
        text: `includes the ${kept} as part of its value`,
      });
    }
    return [name, { value, place }];
  });
}
