// Builds the parts of a JSON Schema (draft 7). They accept what the loader accepts, including empty values and variables.
import type { Shape } from '../../../shared/project/compose/shape.ts';
import { descriptionOfKey } from '../../../shared/project/compose/unapplied-keys.ts';
import { unreachable } from '../../../shared/unreachable.ts';

type Schemas = Readonly<Record<string, JsonSchema>>;

export type JsonSchema = Readonly<{
  description?: string;
  type?: readonly string[];
  enum?: readonly string[];
  pattern?: string;
  anyOf?: readonly JsonSchema[];
  items?: JsonSchema;
  properties?: Schemas;
  patternProperties?: Schemas;
  additionalProperties?: JsonSchema | false;
  $ref?: string;
}>;

export const SCALAR: JsonSchema = { type: ['string', 'number', 'boolean', 'null'] };

export const anyOf = (...of: readonly JsonSchema[]): JsonSchema => ({ anyOf: of });
export const listOf = (items: JsonSchema): JsonSchema => ({ type: ['array', 'null'], items });
export const SCALARS = anyOf(SCALAR, listOf(SCALAR));

export function mapOf(additionalProperties: JsonSchema): JsonSchema {
  return { type: ['object', 'null'], additionalProperties };
}

/** Returns a mapping with these keys, which can also be written with underscores. `others` is a pattern for further keys. */
export function objectOf(properties: Schemas, others?: string): JsonSchema {
  const spellings = Object.keys(properties)
    .filter((key) => key.includes('-') && !key.startsWith('x-'))
    .map((key) => key.replaceAll('-', '_'));
  const patterns = [...(spellings.length > 0 ? [`^(${spellings.join('|')})$`] : []), others ?? []];
  return {
    type: ['object', 'null'],
    properties,
    patternProperties: Object.fromEntries(patterns.flat().map((pattern) => [pattern, {}])),
    additionalProperties: false,
  };
}

/** Adds a description in Markdown, without its links, because an editor cannot follow them. */
export function described(schema: JsonSchema, markdown: string): JsonSchema {
  return { description: markdown.replace(/\[([^\]]+)\]\([^)]+\)|\*\*/g, '$1'), ...schema };
}

/** Returns the schemas that the `x-` keys of a mapping have, in place of or in addition to the keys of its shape. */
export type ExtensionsAt = (path: string, keys: Readonly<Record<string, Shape>>) => Schemas;

/** Converts a shape of the loader. In `path`, `*` stands for a name and `[]` for the entries of a list. */
export function schemaOf(shape: Shape, path: string, extensionsAt: ExtensionsAt): JsonSchema {
  const inner = (of: Shape, suffix = '') => schemaOf(of, `${path}${suffix}`, extensionsAt);
  switch (shape.kind) {
    case 'word':
      return shape.word === 'flag' ? { type: ['boolean', 'string', 'number', 'null'] } : SCALAR;
    case 'choice':
      return anyOf({ enum: shape.words }, { type: ['string', 'null'], pattern: '\\$' });
    case 'list':
      return listOf(inner(shape.of, '[]'));
    case 'map':
      return mapOf(inner(shape.of, '.*'));
    case 'keys': {
      const own = Object.entries(shape.keys).map(([key, of]) => [
        key,
        inner(of, path === '' ? key : `.${key}`),
      ]);
      return objectOf({ ...Object.fromEntries(own), ...extensionsAt(path, shape.keys) }, '^x-');
    }
    case 'either':
      return anyOf(...shape.of.map((of) => inner(of)));
    case 'by-meaning':
      return inner(shape.compose);
    case 'unapplied':
      return { description: descriptionOfKey(path) };
    case 'idle':
    case 'anything':
      return {};
    default:
      return unreachable(shape);
  }
}
