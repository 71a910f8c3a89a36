import { ShoalError } from '../../errors.ts';
import { printable } from '../../text/text.ts';
import type { Tree } from './reader.ts';

/**
 * The source location of a value. Relative paths are resolved against `directory`, which is empty for a file
 * that belongs to no project.
 */
export type Place = Readonly<{ file: string; line: number; directory: string }>;
export type Scalar = string | number | boolean | null;

/** A value in a Compose file with its source location, which is preserved when files are merged. */
export type Node = Readonly<{
  value: Scalar | readonly Node[] | ReadonlyMap<string, Node>;
  place: Place;
  /** The `!reset` or `!override` tag, which controls merging. */
  tag?: 'reset' | 'override';
  /** The source text of a number, if it differs from the value. For example, `0123` has the value 83. */
  written?: string;
}>;

export type Mapping = ReadonlyMap<string, Node>;

export const isMapping = (value: Node['value']): value is Mapping => value instanceof Map;
export const isList = (value: Node['value']): value is readonly Node[] => Array.isArray(value);

/** Returns the child with the given key, or undefined if it is missing or null. */
export function childOf(node: Node | undefined, key: string): Node | undefined {
  const child = node && isMapping(node.value) ? node.value.get(key) : undefined;
  return child === undefined || child.value === null ? undefined : child;
}

export function entriesOf(node: Node | undefined): readonly (readonly [string, Node])[] {
  return node && isMapping(node.value) ? [...node.value] : [];
}

/** Returns a copy of the node with different mapping entries. */
export function withEntries(node: Node, entries: Iterable<readonly [string, Node]>): Node {
  return { ...node, value: new Map(entries) };
}

export function withChild(node: Node, key: string, child: Node): Node {
  return withEntries(node, [...entriesOf(node), [key, child]]);
}

export type Change = (node: Node) => Node;

/** Applies a change to the child with the given key, if the node has one. */
export function inside(key: string, change: Change): Change {
  return (node) => {
    const child = childOf(node, key);
    return child === undefined ? node : withChild(node, key, change(child));
  };
}

/** Applies a change to the entries of a list or to the values of a mapping. */
export function eachOf(change: Change): Change {
  return (node) => {
    if (isList(node.value)) return { ...node, value: node.value.map(change) };
    if (!isMapping(node.value)) return node;
    return withEntries(
      node,
      entriesOf(node).map(([key, child]) => [key, change(child)]),
    );
  };
}

/** Returns the text of a list entry, for code that reads the entry before the file is validated. */
export function entryText({ value, place }: Node): string {
  if (isList(value)) throw errorAt(place, 'this list entry is a list: expected a string');
  if (isMapping(value)) throw errorAt(place, `this list entry is a mapping: ${ENTRY_ADVICE}`);
  return String(value);
}

/** The remedy for `- NAME: VALUE` in a list of strings. */
export const ENTRY_ADVICE =
  'expected a string. Write "- NAME=VALUE" for a pair, and put an entry that contains ": " in quotes';

/** Converts a plain value to a node tree in which every node has the same location. */
export function nodeOf(value: unknown, place: Place): Node {
  if (Array.isArray(value)) return { value: value.map((each) => nodeOf(each, place)), place };
  if (typeof value === 'object' && value !== null) {
    const entries = Object.entries(value).filter(([, each]) => each !== undefined);
    return { value: new Map(entries.map(([key, each]) => [key, nodeOf(each, place)])), place };
  }
  return { value: value as Scalar, place };
}

/** Converts a node tree to a plain value without locations. */
export function plain(node: Node): unknown {
  const { value } = node;
  if (isList(value)) return value.map(plain);
  if (!isMapping(value)) return value;
  return Object.fromEntries([...value].map(([key, each]) => [key, plain(each)]));
}

export const plainTree = (node: Node) => plain(node) as Tree;

export const below = (path: string, key: string) => (path === '' ? key : `${path}.${key}`);

/** Returns the location of every value, keyed by its `Entry` path. */
export function placesOf(node: Node): ReadonlyMap<string, Place> {
  const places = new Map<string, Place>();
  const visit = (each: Node, path: string): void => {
    places.set(path, each.place);
    const { value } = each;
    if (isList(value)) {
      for (const [index, item] of value.entries()) visit(item, `${path}[${index}]`);
    } else if (isMapping(value)) {
      for (const [key, item] of value) visit(item, below(path, key));
    }
  };
  visit(node, '');
  return places;
}

/** Formats a location as `compose.yaml:12`, or as `line 12` if there is no file name. */
export function placeText({ file, line }: Place): string {
  return file === '' ? `line ${line}` : `${file}:${line}`;
}

/** Returns an `invalid-argument` error whose message is prefixed with the location. */
export function errorAt(place: Place, text: string): ShoalError {
  return new ShoalError('invalid-argument', printable(`${placeText(place)}: ${text}`));
}
