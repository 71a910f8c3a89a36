import { createRequire } from 'node:module';
import type * as JsYaml from 'js-yaml';
import { ShoalError } from '../../errors.ts';
import { type YamlEvents, yamlEvents } from './yaml-events.ts';

const require = createRequire(import.meta.url);

export type YamlDocument = Readonly<{
  /** The document's value, which is null if the document is empty. */
  value: unknown;
  /** Returns the line number of a top-level key, or 1 if there is no such key. */
  lineOf(key: string): number;
}>;

/**
 * Parses a host's YAML file, such as shoald.yaml, with the YAML 1.2 core schema. Compose files follow other rules and
 * have their own parser. The library is loaded on first use, because most hosts have no YAML file. Throws
 * `invalid-argument` with `path` and the line number.
 */
export function parseYamlDocument(input: string, path: string): YamlDocument {
  const yaml: typeof JsYaml = require('js-yaml');
  const invalid = (line: number, reason: string) =>
    new ShoalError('invalid-argument', `${path}, line ${line}: not valid YAML: ${reason}`);
  try {
    const parsed = yamlEvents(yaml, input);
    const { text, events } = parsed;
    const documents = yaml.constructFromEvents(events, {
      source: text,
      schema: schemaOf(yaml, events),
    });
    if (documents.length > 1) throw invalid(secondDocumentLine(text), 'expected only one document');
    return {
      value: documents[0] ?? null,
      lineOf: (key) => lineAt(text, keyOffset(yaml, parsed, key)),
    };
  } catch (error) {
    if (!(error instanceof yaml.YAMLException)) throw error;
    throw invalid((error.mark?.line ?? 0) + 1, error.reason);
  }
}

/** Returns the schema for the document's `%YAML` version. Unknown tags such as `!custom` are ignored. */
function schemaOf(yaml: typeof JsYaml, [first]: readonly JsYaml.Event[]): JsYaml.Schema {
  const directives = first?.type === yaml.EVENT_ID.DOCUMENT ? first.directives : [];
  const isYaml11 = directives.some((each) => each.kind === 'yaml' && each.version === '1.1');
  const fallbacks = [yaml.strTag, yaml.seqTag, yaml.mapTag].map((tag) => ({
    ...tag,
    tagName: '!',
    matchByTagPrefix: true,
  }));
  return (isYaml11 ? yaml.YAML11_SCHEMA : yaml.CORE_SCHEMA).withTags(fallbacks);
}

/** Returns the offset of a key of the top-level mapping, or 0 if there is no such key. */
function keyOffset(yaml: typeof JsYaml, { text, events }: YamlEvents, key: string): number {
  const { POP, SCALAR, ALIAS } = yaml.EVENT_ID;
  let depth = 0;
  let isKey = true;
  for (const event of events) {
    // At depth 2, which is inside the document and its mapping, keys and values alternate.
    if (depth === 2 && event.type !== POP) {
      if (isKey && event.type === SCALAR && yaml.getScalarValue(text, event) === key) {
        return Math.max(event.valueStart, 0);
      }
      isKey = !isKey;
    }
    if (event.type === POP) depth--;
    else if (event.type !== SCALAR && event.type !== ALIAS) depth++;
  }
  return 0;
}

/** Returns the line of the first document marker that follows content. */
function secondDocumentLine(text: string): number {
  const lines = text.split('\n');
  const start = lines.findIndex((line) => !/^\s*(#|%|$)/.test(line));
  return lines.findIndex((line, index) => index > start && /^(---|\.\.\.)(\s|$)/.test(line)) + 1;
}

function lineAt(text: string, offset: number): number {
  return text.slice(0, offset).split('\n').length;
}
