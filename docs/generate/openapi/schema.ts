import type { Codec, Shape } from '../../../shared/json/codec.ts';

type JsonType = 'string' | 'boolean' | 'number' | 'integer' | 'array' | 'object' | 'null';

/** The subset of JSON Schema that the API description uses. */
export type Schema = Readonly<{
  $ref?: string;
  description?: string;
  type?: JsonType;
  format?: string;
  enum?: readonly string[];
  minimum?: number;
  maximum?: number;
  items?: Schema;
  properties?: Readonly<Record<string, Schema>>;
  required?: readonly string[];
  additionalProperties?: Schema | boolean;
  anyOf?: readonly Schema[];
}>;

function described(schema: Schema, description: string | undefined): Schema {
  return description === undefined ? schema : { description, ...schema };
}

export const string = (description?: string) => described({ type: 'string' }, description);
export const boolean = (description?: string) => described({ type: 'boolean' }, description);
export const number = (description?: string) => described({ type: 'number' }, description);
export const integer = (description?: string) =>
  described({ type: 'integer', format: 'int64' }, description);
export const time = (description?: string) =>
  described({ type: 'string', format: 'date-time' }, description);
export const oneOf = (values: readonly string[], description?: string) =>
  described({ type: 'string', enum: values }, description);
export const array = (items: Schema, description?: string) =>
  described({ type: 'array', items }, description);
export const stringMap = (description?: string) =>
  described({ type: 'object', additionalProperties: string() }, description);
export const ref = (name: string, description?: string) =>
  described({ $ref: `#/components/schemas/${name}` }, description);
export const nullable = (schema: Schema, description?: string) =>
  described({ anyOf: [schema, { type: 'null' }] }, description);

/** Returns an object schema. A field is required unless its name ends in `?`. */
export function object(fields: Readonly<Record<string, Schema>>, description?: string): Schema {
  const entries = Object.entries(fields);
  const required = entries.map(([name]) => name).filter((name) => !name.endsWith('?'));
  const properties = Object.fromEntries(entries.map(([name, v]) => [name.replace(/\?$/, ''), v]));
  return described(
    { type: 'object', properties, ...(required.length > 0 && { required }) },
    description,
  );
}

/** Like `object`, for an object that also has fields that are specified elsewhere, for example by Docker. */
export function openObject(fields: Readonly<Record<string, Schema>>, description?: string): Schema {
  return { ...object(fields, description), additionalProperties: true };
}

/** Returns an object schema with additional fields. */
export function withFields(base: Schema, fields: Readonly<Record<string, Schema>>): Schema {
  const more = object(fields);
  const required = [...(base.required ?? []), ...(more.required ?? [])];
  return { ...base, properties: { ...base.properties, ...more.properties }, required };
}

/**
 * Derives a schema from a codec. `notes` has a description for every field, or a schema that replaces the derived one.
 * A key is the end of a field's path, such as `Stream` or `Nats.Stream`, and the longest matching key applies. Throws
 * if a field has no note or a note has no field, so that the description cannot diverge from the codec.
 */
export function fromCodec(
  { shape }: Pick<Codec<unknown>, 'shape'>,
  notes: Readonly<Record<string, string | Schema>>,
): Schema {
  const unused = new Set(Object.keys(notes));
  const schema = fromShape(shape, [], (path) => {
    const endings = path.map((_, start) => path.slice(start).join('.'));
    const key = endings.find((ending) => Object.hasOwn(notes, ending)) ?? '';
    const note = notes[key];
    if (note === undefined) throw new Error(`the API field ${path.join('.')} has no description`);
    unused.delete(key);
    return note;
  });
  if (unused.size > 0) throw new Error(`no API field is named ${[...unused].join(', ')}`);
  return schema;
}

function fromShape(
  shape: Shape | undefined,
  path: readonly string[],
  noteOf: (path: readonly string[]) => string | Schema,
): Schema {
  if (shape === undefined) throw new Error(`the codec of ${path.join('.')} has no shape`);
  if (typeof shape === 'string') return { type: shape };
  switch (shape.kind) {
    case 'integer':
      return {
        ...integer(),
        ...(shape.low > Number.MIN_SAFE_INTEGER && { minimum: shape.low }),
        ...(shape.high < Number.MAX_SAFE_INTEGER && { maximum: shape.high }),
      };
    case 'list':
      return array(fromShape(shape.item, path, noteOf));
    case 'map':
      return { type: 'object', additionalProperties: fromShape(shape.item, path, noteOf) };
    case 'struct':
    case 'exact': {
      const fields = Object.values(shape.table).map(([name, codec]) => {
        const at = [...path, name];
        const note = noteOf(at);
        if (typeof note !== 'string') return [name, note];
        return [name, described(fromShape(codec.shape, at, noteOf), note)];
      });
      return {
        type: 'object',
        properties: Object.fromEntries(fields),
        ...(shape.kind === 'exact' && { additionalProperties: false }),
      };
    }
  }
}
