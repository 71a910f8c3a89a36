import {
  dump,
  EVENT_ID,
  type Event,
  getScalarValue,
  parseEvents,
  SCALAR_STYLE,
  YAMLException,
} from 'js-yaml';
import { type YamlEvents, yamlEvents } from '../../../yaml/io/yaml-events.ts';
import { withHeadersAsWritten } from '../header-texts.ts';
import { errorAt, type Mapping, type Node, type Place, type Scalar } from '../node.ts';
import { scalarOf } from '../scalar.ts';

export function yamlText(value: unknown): string {
  return dump(value, { lineWidth: -1, noRefs: true, quoteStyle: 'double' });
}

/** Maximum number of nodes after alias expansion. With anchors, a short file can expand to a huge one. */
const MAX_NODES = 1_000_000;
/** The keys that both a service and the top level of a file have. */
const SECTIONS = ['volumes', 'networks', 'secrets', 'configs'];

/**
 * Parses one YAML document as the docker CLI does. Scalars follow YAML 1.2, except that `0440` is octal. Throws
 * ShoalError `invalid-argument` that names the line.
 */
export function parseYaml(given: string, file = '', directory = ''): Node {
  const [first, second] = parseYamlDocuments(given, file, directory);
  if (second === undefined) return first;
  throw errorAt(
    second.place,
    'this file must contain a single YAML document: remove the "---" separator',
  );
}

/** Like `parseYaml`, but returns all documents that are not empty. */
export function parseYamlDocuments(given: string, file = '', directory = ''): [Node, ...Node[]] {
  const { text, events } = parsed(given, file, directory);
  const starts = [0];
  for (let at = text.indexOf('\n'); at >= 0; at = text.indexOf('\n', at + 1)) starts.push(at + 1);
  const placeAt = (position: number): Place => {
    const after = starts.findLastIndex((start) => start <= position);
    return { file, line: Math.max(after, 0) + 1, directory };
  };
  const [first = { value: null, place: placeAt(0) }, ...others] = new Builder(text, events, placeAt)
    .documents()
    .map(withHeadersAsWritten);
  return [first, ...others];
}

function parsed(input: string, file: string, directory: string): YamlEvents {
  try {
    return yamlEvents({ parseEvents, YAMLException }, input);
  } catch (error) {
    if (!(error instanceof YAMLException)) throw error;
    const index = error.mark?.line ?? 0;
    throw errorAt(
      { file, line: index + 1, directory },
      syntaxProblem(input.split('\n'), index, error.reason),
    );
  }
}

/** Describes a syntax error in the line at `index`, and names the causes that are typical of pasted text. */
function syntaxProblem(lines: readonly string[], index: number, reason: string): string {
  const line = lines[index] ?? '';
  if (/^ *\t/.test(line)) return 'tabs are not allowed in indentation: use spaces';
  if (line.startsWith('```')) return 'this line is a Markdown code fence: remove it';
  // The parser reads a no-break space as text, so it often fails only in a later line.
  const pasted = lines.slice(0, index + 1).findLastIndex((each) => /(^ *|[:-])\u00a0/.test(each));
  const hint = `. Line ${pasted + 1} has a no-break space (U+00A0): replace it with a space`;
  return `not valid YAML: ${reason}${pasted < 0 ? '' : hint}`;
}

class Builder {
  readonly #text: string;
  readonly #events: readonly Event[];
  readonly #placeAt: (position: number) => Place;
  readonly #anchors = new Map<string, Readonly<{ node: Node; size: number }>>();
  #next = 0;
  #size = 0;

  constructor(text: string, events: readonly Event[], placeAt: (position: number) => Place) {
    this.#text = text;
    this.#events = events;
    this.#placeAt = placeAt;
  }

  documents(): Node[] {
    const documents: Node[] = [];
    while (this.#next < this.#events.length) {
      this.#next++; // Skip the document start event.
      if (this.#events[this.#next]?.type !== EVENT_ID.POP)
        documents.push(this.#node(this.#placeAt(0)));
      this.#next++;
    }
    return documents.filter(({ value }) => value !== null);
  }

  #node(near: Place): Node {
    const event = this.#events[this.#next++];
    switch (event?.type) {
      case EVENT_ID.ALIAS: {
        const name = this.#text.slice(event.anchorStart, event.anchorEnd);
        const found = this.#anchors.get(name);
        const place = this.#placeAt(event.anchorStart);
        if (found === undefined) throw errorAt(place, `*${name} has no anchor &${name} above it`);
        this.#count(found.size, place);
        return found.node;
      }
      case EVENT_ID.SCALAR: {
        const place = event.valueStart < 0 ? near : this.#placeAt(event.valueStart);
        const tag = this.#text.slice(event.tagStart, event.tagEnd);
        const text = getScalarValue(this.#text, event);
        const isPlain =
          event.style === SCALAR_STYLE.PLAIN && !/^!(!str|<tag:yaml.org,2002:str>)?$/.test(tag);
        const value: Scalar = isPlain ? scalarOf(text) : text;
        const isOther = typeof value === 'number' && String(value) !== text;
        return this.#registerAnchor(event, {
          value,
          place,
          ...tagOf(tag),
          ...(isOther && { written: text }),
        });
      }
      case EVENT_ID.SEQUENCE: {
        const place = this.#placeAt(event.start);
        const before = this.#size;
        const items: Node[] = [];
        while (this.#events[this.#next]?.type !== EVENT_ID.POP) items.push(this.#node(place));
        this.#next++;
        const tag = this.#text.slice(event.tagStart, event.tagEnd);
        return this.#registerAnchor(event, { value: items, place, ...tagOf(tag) }, before);
      }
      case EVENT_ID.MAPPING: {
        const place = this.#placeAt(event.start);
        const before = this.#size;
        const value = this.#mapping(place);
        const tag = this.#text.slice(event.tagStart, event.tagEnd);
        return this.#registerAnchor(event, { value, place, ...tagOf(tag) }, before);
      }
      default:
        throw errorAt(near, 'not valid YAML: a value is missing');
    }
  }

  /** Builds a mapping. Its own keys override keys merged with `<<`, and among merged mappings the first one wins. */
  #mapping(place: Place): Mapping {
    const own = new Map<string, Node>();
    const places = new Map<string, Place>();
    const merged: Node[] = [];
    while (this.#events[this.#next]?.type !== EVENT_ID.POP) {
      const key = this.#node(place);
      const value = this.#node(key.place);
      if (typeof key.value === 'object' && key.value !== null) {
        throw errorAt(key.place, 'a key must be a scalar, not a list or a mapping');
      }
      const name = key.written ?? String(key.value ?? '');
      const first = places.get(name);
      if (name === '<<') merged.push(...(Array.isArray(value.value) ? value.value : [value]));
      else if (first !== undefined) {
        // A service lists its volumes, and the file declares them in a mapping.
        const isSection =
          SECTIONS.includes(name) &&
          Array.isArray(own.get(name)?.value) &&
          value.value instanceof Map;
        const hint = isSection
          ? `. This line is indented too far: to declare the ${name} of the file, start it with "${name}:"`
          : '';
        throw errorAt(
          key.place,
          `duplicate key "${name}": first defined on line ${first.line}${hint}`,
        );
      } else {
        places.set(name, key.place);
        // If the value starts on a later line, report it at the line of its key.
        own.set(name, {
          ...value,
          place: value.place.line > key.place.line ? key.place : value.place,
        });
      }
    }
    this.#next++;
    for (const { value, place: from } of merged) {
      if (!(value instanceof Map))
        throw errorAt(from, '"<<" requires a mapping or a list of mappings');
      for (const [key, each] of value) if (!own.has(key)) own.set(key, each);
    }
    return own;
  }

  #registerAnchor(
    event: Readonly<{ anchorStart: number; anchorEnd: number }>,
    node: Node,
    before = this.#size,
  ): Node {
    this.#count(1, node.place);
    if (event.anchorStart >= 0) {
      const name = this.#text.slice(event.anchorStart, event.anchorEnd);
      this.#anchors.set(name, { node, size: this.#size - before });
    }
    return node;
  }

  #count(more: number, place: Place): void {
    this.#size += more;
    if (this.#size > MAX_NODES)
      throw errorAt(place, 'the file is too large after expanding YAML aliases');
  }
}

function tagOf(tag: string): Pick<Node, 'tag'> {
  return tag === '!reset' || tag === '!override'
    ? { tag: tag === '!reset' ? 'reset' : 'override' }
    : {};
}
