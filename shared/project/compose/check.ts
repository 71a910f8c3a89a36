import { messageOf } from '../../errors.ts';
import { isOneTypo, nearest } from '../../text/nearest.ts';
import { printable } from '../../text/text.ts';
import { ALL_COMPOSE, type Meaning, type MeaningOf } from './meaning.ts';
import {
  below,
  childOf,
  ENTRY_ADVICE,
  isList,
  isMapping,
  type Node,
  type Place,
  placesOf,
  placeText,
} from './node.ts';
import { Entry } from './reader.ts';
import { COMPOSE, EXTENSIONS } from './schema.ts';
import type { Shape, Word } from './shape.ts';
import { SINGLE_NODE_KEY } from './single-node.ts';
import { REPLICATE_KEY } from './x-replicate.ts';

/** A message about a location in a Compose file. */
export type Note = Readonly<{
  place: Place;
  path: string;
  text: string;
  /** Marks a setting that is valid in Compose, and is not a mistake. */
  isStanding?: boolean;
  /** Marks a setting without which the file must not be deployed. Other commands can still read the file. */
  refuses?: boolean;
}>;

/** A note about no file has the line 0. */
export const noteText = ({ place, path, text }: Note) =>
  printable(
    `${place.line === 0 ? '' : `${placeText(place)}: `}${path === '' ? '' : `${path} `}${text}`,
  );

/** Returns the reasons for which a file must not be deployed. */
export const refusalsIn = (notes: readonly Note[]): string[] =>
  notes.filter(({ refuses }) => refuses).map(noteText);

/** Returns the texts of the notes that do not prevent a deployment. */
export const warningsIn = (notes: readonly Note[]): string[] =>
  notes.filter(({ refuses }) => !refuses).map(noteText);

/**
 * The result of validating a Compose file. `faults` are errors. `idle` are warnings about keys that have no effect and
 * values that are likely to be misread.
 */
export type Findings = Readonly<{ faults: readonly Note[]; idle: readonly Note[] }>;

/**
 * Validates a Compose file against the specification. Reports all problems, so that the user can fix them in one pass.
 */
export function check(file: Node, meaningOf: MeaningOf = ALL_COMPOSE): Findings {
  return checkAs(file, COMPOSE, meaningOf);
}

/** A mapping with known keys that encloses the visited node. */
type Section = Readonly<{ path: string; keys: Readonly<Record<string, Shape>> }>;

/** Returns the fault of an invalid entry that would be valid at another level. `outer` has the sections that enclose the entry. */
function misplacement(key: string, node: Node, outer: readonly Section[]): string | undefined {
  const home = outer.findLast(({ path, keys }) => {
    const shape = Object.hasOwn(keys, key) ? keys[key] : undefined;
    // A scalar such as `name` is rarely meant for the whole file.
    if (shape === undefined || (path === '' && !isMapping(node.value))) return false;
    return checkAs(node, shape, ALL_COMPOSE).faults.length === 0;
  });
  if (home === undefined) return undefined;
  return home.path === ''
    ? `is indented too far: to declare the ${key} of the file, start the line with "${key}:"`
    : `is not valid here: if it is a setting of ${home.path}, indent it less`;
}

/** The faults of the specification's keys that would be harmful to ignore. */
const UNSUPPORTED = new Map([
  [
    'jobs',
    'is an experimental part of Compose that Shoal does not support: declare the job as a service with "x-cron", or run its command with "shoal run"',
  ],
]);

/** Returns the fault of an unknown key that has the content of a service. */
function strayService(node: Node, file: Node): string | undefined {
  if (!childOf(node, 'image') && !childOf(node, 'build')) return undefined;
  return isMapping(file.value) && file.value.has('services')
    ? 'has the keys of a service, but is not directly below "services:": correct its indentation'
    : 'has the keys of a service, but the line "services:" is missing: add that line, and indent the services below it';
}

function checkAs(file: Node, root: Shape, meaningOf: MeaningOf): Findings {
  const faults: Note[] = [];
  const idle: Note[] = [];
  const sections: Section[] = [];
  /** The meaning of the service that is being visited. */
  let meaning: Meaning = 'compose';

  /** Visits an entry of a mapping, and replaces its faults with their cause if the entry is only misplaced. */
  const visitEntry = (key: string, node: Node, shape: Shape, path: string): void => {
    const count = faults.length;
    visit(node, shape, path);
    const text = root === COMPOSE && faults.length > count && misplacement(key, node, sections);
    if (text) faults.splice(count, faults.length, { place: node.place, path, text });
  };

  const visit = (node: Node, shape: Shape, path: string): void => {
    const { value, place } = node;
    const fault = (text: string) => faults.push({ place, path, text });
    if (shape.kind === 'idle') {
      const text = `has no effect in a cluster: ${shape.instead}`;
      idle.push({ place, path, text, isStanding: true });
      return;
    }
    if (value === null || shape.kind === 'anything' || shape.kind === 'unapplied') return;
    switch (shape.kind) {
      case 'by-meaning':
        visit(node, meaning === 'swarm' ? shape.swarm : shape.compose, path);
        return;
      case 'either': {
        const fitting = shape.of.find((each) => kindOf(each) === kindOfValue(value));
        if (fitting) visit(node, fitting, path);
        else fault(`is ${describeValue(value)}: expected ${shape.of.map(nameOf).join(' or ')}`);
        return;
      }
      case 'list':
        if (!isList(value)) fault(`is ${describeValue(value)}: expected ${nameOf(shape)}`);
        else for (const [at, item] of value.entries()) visit(item, shape.of, `${path}[${at}]`);
        return;
      case 'map':
        if (!isMapping(value)) fault(`is ${describeValue(value)}: expected ${nameOf(shape)}`);
        else {
          for (const [key, each] of value) {
            if (path === 'services') meaning = meaningOf(key);
            visitEntry(key, each, shape.of, below(path, key));
          }
        }
        return;
      case 'keys':
        if (!isMapping(value)) {
          fault(`is ${describeValue(value)}: expected ${nameOf(shape)}`);
          return;
        }
        sections.push({ path, keys: shape.keys });
        for (const [key, each] of value) {
          const known = Object.hasOwn(shape.keys, key) ? shape.keys[key] : undefined;
          if (known) visitEntry(key, each, known, below(path, key));
          else if (!key.startsWith('x-')) {
            faults.push({
              place: each.place,
              path: below(path, key),
              text:
                UNSUPPORTED.get(below(path, key)) ??
                strayService(each, file) ??
                misplacement(key, each, sections) ??
                unknownKey(key, shape.keys),
            });
          } else {
            const meant = misspelledExtension(key, shape.keys);
            const advice = meant ? `did you mean "${meant}"?` : properPlace(key, each, path, file);
            const text = `is ignored: ${advice}`;
            if (advice) idle.push({ place: each.place, path: below(path, key), text });
          }
        }
        sections.pop();
        return;
      case 'choice':
        if (!shape.words.includes(String(value))) {
          fault(`is ${describeValue(value)}: expected ${shape.words.join(', ')}`);
        }
        return;
      case 'word': {
        if (isList(value) || isMapping(value)) {
          const isEntry = isMapping(value) && path.endsWith(']');
          fault(
            `is ${describeValue(value)}: ${isEntry ? ENTRY_ADVICE : `expected ${nameOf(shape)}`}`,
          );
          return;
        }
        if (shape.word === 'text' && node.written !== undefined) {
          idle.push({
            place,
            path,
            text: `is the number ${value}: put "${node.written}" in quotes to keep it as written`,
          });
        }
        const remark = shape.remark?.(String(value));
        if (remark !== undefined)
          idle.push({ place, path, text: remark, isStanding: meaning !== 'swarm' });
        try {
          READERS[shape.word](new Entry(value, ''));
        } catch (error) {
          fault(`is invalid: ${messageOf(error).replace(/^: /, '')}`);
        }
      }
    }
  };
  visit(file, root, '');
  return { faults: once(faults), idle: once(idle) };
}

/** Removes duplicate notes, which occur when services share a section through a YAML anchor. */
export function once(notes: readonly Note[]): readonly Note[] {
  const keyOf = ({ place, path, text }: Note) =>
    `${placeText(place)} ${path.slice(path.lastIndexOf('.') + 1)} ${text}`;
  return [...new Map(notes.toReversed().map((note) => [keyOf(note), note])).values()].toReversed();
}

const READERS: Readonly<Record<Word, (entry: Entry) => unknown>> = {
  text: (entry) => entry.text,
  flag: (entry) => entry.flag,
  number: (entry) => entry.number,
  count: (entry) => entry.count,
  mode: (entry) => entry.mode,
  duration: (entry) => entry.durationNs,
  bytes: (entry) => entry.bytes,
};

type Kind = 'word' | 'list' | 'mapping';

function kindOf(shape: Shape): Kind {
  const { kind } = shape.kind === 'by-meaning' ? shape.compose : shape;
  if (kind === 'list') return 'list';
  return kind === 'map' || kind === 'keys' ? 'mapping' : 'word';
}

function kindOfValue(value: Node['value']): Kind {
  if (isList(value)) return 'list';
  return isMapping(value) ? 'mapping' : 'word';
}

function describeValue(value: Node['value']): string {
  if (isList(value)) return 'a list';
  return isMapping(value) ? 'a mapping' : JSON.stringify(value);
}

function nameOf(shape: Shape): string {
  if (shape.kind === 'choice') return shape.words.join(', ');
  if (shape.kind === 'keys')
    return `a mapping with ${Object.keys(shape.keys).slice(0, 3).join(', ')}`;
  return { list: 'a list', mapping: 'a mapping', word: 'a scalar' }[kindOf(shape)];
}

function unknownKey(key: string, known: Readonly<Record<string, Shape>>): string {
  const suggestion = nearest(key, Object.keys(known));
  return `is unknown${suggestion === undefined ? ': see the Compose Specification for its keys' : `: did you mean "${suggestion}"?`}`;
}

/** Returns where one of Shoal's extensions belongs, for a key below `path` that is not known there. */
function properPlace(key: string, node: Node, path: string, file: Node): string | undefined {
  if (key === SINGLE_NODE_KEY) return 'move it to the top level of the file';
  if (key === REPLICATE_KEY)
    return 'set it on a volume or a mount, or for the whole stack at the top level of the file';
  if (!Object.hasOwn(EXTENSIONS, key)) return undefined;
  const services = childOf(file, 'services');
  if (path === '' && services !== undefined) {
    // A top-level extension often only holds an anchor for the services.
    const used = [...placesOf(services)];
    const lines = new Set([...placesOf(node).values()].map(placeText));
    const isUse = ([at, place]: readonly [string, Place]) =>
      at.endsWith(`.${key}`) || lines.has(placeText(place));
    if (used.some(isUse)) return undefined;
  }
  return 'move it into a service, at the level of "image"';
}

/** Returns the known extension that `key` resembles. Only near misses count, because other tools have extensions too. */
function misspelledExtension(
  key: string,
  known: Readonly<Record<string, Shape>>,
): string | undefined {
  const names = Object.keys(known).flatMap((each) => (each.startsWith('x-') ? each.slice(2) : []));
  const given = key.slice(2).toLowerCase();
  const name = names.find((each) => isOneTypo(given, each) || isOtherForm(given, each));
  if (name !== undefined) return `x-${name}`;
  // `nearest` allows two edits, which would turn `x-icon` into `x-cron`.
  const near = nearest(given, names);
  return near && given.startsWith(near.slice(0, 3)) ? `x-${near}` : undefined;
}

/** Reports whether `given` is `name` with another ending, such as `autoscaling` or `cronjob`. */
function isOtherForm(given: string, name: string): boolean {
  const stem = name.replace(/[ey]$/, '');
  return (
    given.replace(/[-_]/g, '').startsWith(stem) &&
    given.length <= name.length + 4 &&
    stem.length > 3
  );
}
