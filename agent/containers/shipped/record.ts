// The record of what was shipped into a volume. Its lists have lines of the form `VALUE PATH`.

import {
  arrayOf,
  isBoolean,
  isNumber,
  isString,
  objectWith,
  optional,
} from '../../../shared/json/shape.ts';
import type { ShippedEntry } from '../../../shared/shipped/archive.ts';
import { ABSENT, type Bases, type Merge, type Tree } from './merge.ts';

/** The record is part of its volume's backups, and one from a backup can have only `version` and `entries`. */
export type ShippedRecord = Readonly<{
  /** The version that the files have. It is empty while they are being updated. */
  version: string;
  /** The fingerprints of the shipped files. During an update, it covers both versions. */
  entries: readonly string[];
  /** Overrides `entries` for the paths of an update in progress, and for paths with unresolved conflicts. */
  bases?: readonly string[];
  /** The shipped modes and owners, as `MODE:UID:GID`. During an update, it covers both versions. */
  attributes?: readonly string[] | undefined;
  /** The data directories of databases. */
  databases?: readonly string[];
  /** Whether the version has files from a Git commit. */
  hasCommitted?: boolean;
  /** The owner of those files, once a task that does not run as root has mounted them for writing. */
  writer?: Writer | undefined;
}>;

/** The user of a task. `service` is empty for a `pre_start` step or a one-off command, whose user can differ from the service's. */
export type Writer = Readonly<{ service: string; uid: number; gid: number }>;

export type Attributes = Pick<ShippedEntry, 'mode' | 'uid' | 'gid'>;

const isLines = arrayOf(isString);

export const isRecord = objectWith({
  version: isString,
  entries: isLines,
  bases: optional(isLines),
  attributes: optional(isLines),
  databases: optional(isLines),
  hasCommitted: optional(isBoolean),
  writer: optional(objectWith({ service: isString, uid: isNumber, gid: isNumber })),
});

export const pathOf = (line: string) => line.slice(line.indexOf(' ') + 1);
const valueIn = (line: string) => line.slice(0, line.indexOf(' '));

export const treeOf = (lines: readonly string[]): Tree =>
  new Map(lines.map((line) => [pathOf(line), valueIn(line)]));

export function valuesByPath(lines: readonly string[]): Bases {
  return new Map(Array.from(Map.groupBy(lines, pathOf), ([path, own]) => [path, own.map(valueIn)]));
}

/** Without a record, nothing is known to have been shipped, so every file of the volume counts as written. */
export function basesOf(record: ShippedRecord | undefined): Bases {
  if (record === undefined) return new Map();
  const { version, entries, bases } = record;
  // Without `bases`, it is unknown which paths an interrupted update has reached.
  const gaps = version === '' && !bases ? entries.map((line) => `${ABSENT} ${pathOf(line)}`) : [];
  return new Map([...valuesByPath([...entries, ...gaps]), ...valuesByPath(bases ?? [])]);
}

/** Returns the record to store before the first replacement. It is valid after any number of them. */
export function recordDuring(
  before: ShippedRecord | undefined,
  after: ShippedRecord,
  { replacements }: Merge,
): ShippedRecord {
  const [bases, wanted] = [basesOf(before), treeOf(after.entries)];
  const replaced = new Set(replacements.map(({ path }) => path));
  const isReplaced = (path: string): boolean =>
    replaced.has(path) || (path.includes('/') && isReplaced(path.slice(0, path.lastIndexOf('/'))));
  const lines = [...new Set([...bases.keys(), ...wanted.keys()])].flatMap((path) => {
    const added = isReplaced(path) ? [ABSENT, wanted.get(path) ?? ABSENT] : [];
    const contents = new Set([...(bases.get(path) ?? [ABSENT]), ...added]);
    const isUnchanged = contents.size === 1 && contents.has(wanted.get(path) ?? '');
    return isUnchanged ? [] : Array.from(contents, (content) => `${content} ${path}`);
  });
  const union = (key: 'entries' | 'attributes') => [
    ...new Set([...(before?.[key] ?? []), ...(after[key] ?? [])]),
  ];
  return {
    ...after,
    version: '',
    entries: union('entries'),
    bases: lines,
    attributes: before && !before.attributes ? undefined : union('attributes'),
  };
}

/** Returns the lines that keep the earlier bases of paths, so that a later plan finds their conflicts again. */
export function keptBases(bases: Bases, wanted: Tree, paths: readonly string[]): string[] {
  return paths.flatMap((path) => {
    const own = bases.get(path) ?? [ABSENT];
    const isChanged = own.some((base) => base !== (wanted.get(path) ?? ABSENT));
    return isChanged ? own.map((base) => `${base} ${path}`) : [];
  });
}

export const attributesText = ({ mode, uid, gid }: Attributes) => `${mode}:${uid}:${gid}`;

/** Returns the mode and the owner of the project, unless a task has changed them from the `shipped` ones, as many images do at startup. */
export function mergedAttributes(
  shipped: readonly string[],
  local: Attributes,
  wanted: Attributes,
): Attributes {
  const hasMode = shipped.some((text) => text.startsWith(`${local.mode}:`));
  const hasOwner = shipped.some((text) => text.endsWith(`:${local.uid}:${local.gid}`));
  const { uid, gid } = hasOwner ? wanted : local;
  return { mode: hasMode ? wanted.mode : local.mode, uid, gid };
}
