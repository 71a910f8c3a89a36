// Removes the values of variables, which are often passwords, from the Compose files that a diff compares.

import type { ContainerSpecJson, ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { HTTP_PREFIX } from '../../labels/names.ts';
import { splitCommand } from '../compose/command-words.ts';
import { escaped } from '../compose/interpolate.ts';
import { isTree, type Tree } from '../compose/reader.ts';

/** A variable, and a field in which a Compose file interpolates it. */
export type VariableUse = Readonly<{
  name: string;
  value: string;
  /** The result of `fieldAt`. */
  field: string;
  /** Whether the value can be part of a longer word in that field. */
  isInWord: boolean;
  /** Whether the field can be a command that is split into its arguments. */
  isSplit?: boolean;
}>;

type Path = readonly string[];
type Version = Readonly<{
  specs: readonly ServiceSpecJson[];
  write: (specs: readonly ServiceSpecJson[]) => Tree;
}>;
/** A text, split into the parts that stay and the values to hide. */
type Parts = (string | VariableUse)[];

/** A shorter value, such as `1` or `true`, also occurs by chance. It is hidden only in the fields that refer to its variable. */
const MIN_LENGTH = 6;
/** The fields with names and paths, in which a longer value such as `postgres` also occurs by chance. */
const NAME_FIELDS = ['volumes', 'working_dir', 'networks', 'secrets', 'configs'];
/** The plan names images, ports and the addresses of routes in any case. `environment` has no values left to hide. */
const UNTOUCHED_FIELDS = ['image', 'ports', 'environment'];
/** The fields whose keys can contain variables, because a file can write them as `KEY=VALUE`. */
const FIELDS_WITH_KEYS = ['labels', 'sysctls'];

/** Returns the field of a path in a Compose file. It is the same for a user's file and for the file that `writeStack` generates. */
export function fieldAt(path: Path): string {
  // Hooks are stored in a label.
  if (path[0] === 'services' && path[2] === 'pre_stop') return 'labels';
  const named = path.find((key, at) => at > 1 && /^(labels|driver_opts|environment)$/.test(key));
  const field = named ?? (path[0] === 'services' ? path[2] : path[0]) ?? '';
  if (field === 'tmpfs') return 'volumes';
  return field.startsWith('x-') ? 'labels' : field;
}

/** Returns the Compose files of two versions, with words that show whether a value has changed in place of each value. */
export function withoutValues(
  before: Version,
  after: Version,
  uses: readonly VariableUse[],
): [before: Tree, after: Tree] {
  const split = splitter([...uses, ...[...before.specs, ...after.specs].flatMap(environmentOf)]);
  const oldFile = before.write(withoutEnvironment(before.specs, after.specs, 'old'));
  const newFile = after.write(withoutEnvironment(after.specs, before.specs, 'new'));
  const [old, next] = [contentsOf(oldFile, split), contentsOf(newFile, split)];
  const wordsFor = ({ name, value }: VariableUse) =>
    `(${!next.values.has(value) ? 'old ' : old.values.has(value) ? '' : 'new '}value of ${name})`;
  const hide = (text: string, path: Path) =>
    split(text, path)
      .map((part) => (typeof part === 'string' ? part : wordsFor(part)))
      .join('');
  // If a field has a variable whose earlier value is unknown, any text that the field loses can contain that value.
  const hideOld = (text: string, path: Path, isKey: boolean) => {
    const [own, other] = [old, next].map(({ fields }) => fields.get(placeOf(path)));
    const isUnknown = [...(other?.names ?? [])].some((name) => !own?.names.has(name));
    return isUnknown && !isKey && !other?.texts.has(text) ? '(old value)' : hide(text, path);
  };
  return [mapTexts(oldFile, [], hideOld) as Tree, mapTexts(newFile, [], hide) as Tree];
}

const placeOf = (path: Path) => `${path[0]} ${path[1]} ${fieldAt(path)}`;

/** Returns the values that occur in a file, and the texts and the names of the variables in each field. */
function contentsOf(file: Tree, split: (text: string, path: Path) => Parts) {
  const values = new Set<string>();
  const fields = new Map<string, { names: Set<string>; texts: Set<string> }>();
  mapTexts(file, [], (text, path) => {
    const field = fields.get(placeOf(path)) ?? { names: new Set(), texts: new Set() };
    fields.set(placeOf(path), field);
    field.texts.add(text);
    for (const part of split(text, path)) {
      if (typeof part === 'string') continue;
      values.add(part.value);
      if (part.field === fieldAt(path)) field.names.add(part.name);
    }
    return text;
  });
  return { values, fields };
}

function mapTexts(
  value: unknown,
  path: Path,
  change: (text: string, path: Path, isKey: boolean) => string,
): unknown {
  const field = fieldAt(path);
  const isAddress = path.at(-1)?.startsWith(HTTP_PREFIX) && /\.(host|path)$/.test(`${path.at(-1)}`);
  if (UNTOUCHED_FIELDS.includes(field) || isAddress) return value;
  if (Array.isArray(value)) return value.map((each) => mapTexts(each, path, change));
  if (isTree(value)) {
    const entries = Object.entries(value).map(([key, each]) => [
      FIELDS_WITH_KEYS.includes(field) ? change(key, path, true) : key,
      mapTexts(each, [...path, key], change),
    ]);
    return Object.fromEntries(entries);
  }
  if (typeof value !== 'string' && typeof value !== 'number') return value;
  const changed = change(String(value), path, false);
  return changed === String(value) ? value : changed;
}

/** Returns a function that finds the values in a text. It serves both versions, so that equal texts stay equal. */
function splitter(uses: readonly VariableUse[]): (text: string, path: Path) => Parts {
  const sorted = uses
    .flatMap(formsOf)
    .sort((a, b) => b.value.length - a.value.length || +(a.field === '') - +(b.field === ''));
  return (text, path) => {
    const field = fieldAt(path);
    let parts: Parts = [text];
    for (const use of sorted) {
      const isLong = use.value.length >= MIN_LENGTH;
      const applies = use.field === field || (isLong && !NAME_FIELDS.includes(field));
      if (!applies || !text.includes(use.value)) continue;
      parts = parts.flatMap((part) =>
        typeof part === 'string' ? splitAt(part, use, isLong || use.isInWord) : part,
      );
    }
    return parts;
  };
}

/** Returns the texts that a value becomes in a generated file. A command that is one string is split into its arguments. */
function formsOf(use: VariableUse): VariableUse[] {
  const plain = [use.value, use.value.trim(), ...(use.isSplit ? argumentsOf(use.value) : [])];
  // A label can contain JSON.
  const forms = plain.flatMap((value) => [value, JSON.stringify(value).slice(1, -1)]);
  return [...new Set(forms)].filter(Boolean).map((value) => ({ ...use, value: escaped(value) }));
}

/** Returns what can remain of a value in a split command, which loses its quotes and backslashes, and ends at an operator. */
function argumentsOf(value: string): string[] {
  return [
    ...value.split(/[\s"'\\;&|<>]+/),
    ...value.replace(/\\(.)|["']/gs, '$1').split(/\s+/),
    ...['', '"', "'"].flatMap((quote) => splitCommand(quote + value + quote)?.words ?? []),
  ];
}

function splitAt(text: string, use: VariableUse, matchesInWords: boolean): Parts {
  const parts: Parts = [];
  let start = 0;
  for (let at = text.indexOf(use.value); at >= 0; ) {
    const end = at + use.value.length;
    if (matchesInWords || !/[a-z\d]/i.test((text[at - 1] ?? '') + (text[end] ?? ''))) {
      parts.push(text.slice(start, at), use);
      start = end;
    }
    at = text.indexOf(use.value, Math.max(start, at + 1));
  }
  return [...parts, text.slice(start)];
}

/** Replaces the values in `environment` with words that show whether they have changed. */
function withoutEnvironment(
  specs: readonly ServiceSpecJson[],
  others: readonly ServiceSpecJson[],
  word: string,
): ServiceSpecJson[] {
  const hide = <T extends Pick<ContainerSpecJson, 'Env'>>(owner: T, other: T | undefined): T => {
    const unchanged = new Set(other?.Env);
    const Env = owner.Env?.map((entry) =>
      entry.replace(/=.+/s, `=(${unchanged.has(entry) ? 'unchanged' : word} value)`),
    );
    return { ...owner, ...(Env && { Env }) };
  };
  return specs.map((spec) => {
    const other = others.find(({ Name }) => Name === spec.Name);
    const { TaskTemplate: task, PreStart } = spec;
    const ContainerSpec = hide(task.ContainerSpec ?? {}, other?.TaskTemplate.ContainerSpec);
    return {
      ...spec,
      TaskTemplate: { ...task, ContainerSpec },
      ...(PreStart && { PreStart: PreStart.map((step, at) => hide(step, other?.PreStart?.[at])) }),
    };
  });
}

/** Returns the variables in `environment`. They are also known for a version whose files are not available. */
function environmentOf({ TaskTemplate, PreStart = [] }: ServiceSpecJson): VariableUse[] {
  return [TaskTemplate.ContainerSpec, ...PreStart]
    .flatMap((one) => one?.Env ?? [])
    .map((entry) => {
      const [name = '', value = ''] = entry.split(/=(.*)/s);
      return { name, value, field: '', isInWord: false };
    });
}
