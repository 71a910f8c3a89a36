// Derives schemas from the types in shared/docker/api/. The schema `Release` describes the type `ReleaseJson`.

import { fileURLToPath } from 'node:url';
import { createGenerator } from 'ts-json-schema-generator';
import { ref, type Schema } from './schema.ts';

const TYPES = fileURLToPath(new URL('../../../shared/docker/api/*.ts', import.meta.url));
const SUFFIX = 'Json';

type Schemas = Readonly<Record<string, Schema>>;

/** Returns `written`, and a derived schema for each other name that it or `document` refers to. */
export function withDerivedSchemas(written: Schemas, document: object): Schemas {
  const generator = createGenerator({
    path: TYPES,
    skipTypeCheck: true,
    sortProps: false,
    additionalProperties: true,
  });
  const schemas = { ...written };
  // The loop also visits the names that it adds.
  const names = new Set(referencedNames([written, document]));
  for (const name of names) {
    if (Object.hasOwn(schemas, name)) continue;
    const definitions = generator.createSchema(`${name}${SUFFIX}`).definitions as Schemas;
    schemas[name] = converted(definitions[`${name}${SUFFIX}`] ?? {}, definitions);
    for (const each of referencedNames(schemas[name])) names.add(each);
  }
  return schemas;
}

function referencedNames(value: object): string[] {
  const references = JSON.stringify(value).matchAll(/"#\/components\/schemas\/(\w+)"/g);
  return [...references].map(([, name = '']) => name);
}

/** Refers to the types whose names end in `Json`, and inlines the others. */
function converted({ $ref, ...schema }: Schema, definitions: Schemas): Schema {
  const convert = (each: Schema) => converted(each, definitions);
  if ($ref !== undefined) {
    const name = decodeURIComponent($ref.split('/').at(-1) ?? '');
    if (name.endsWith(SUFFIX)) return ref(name.slice(0, -SUFFIX.length), schema.description);
    return { ...convert(definitions[name] ?? {}), ...schema };
  }
  const { description, items, properties, additionalProperties, anyOf } = schema;
  const fields = Object.entries(properties ?? {}).map(([name, each]) => [name, convert(each)]);
  return {
    ...(description !== undefined && { description }),
    ...schema,
    ...(items && { items: convert(items) }),
    ...(properties && { properties: Object.fromEntries(fields) }),
    ...(typeof additionalProperties === 'object' && {
      // An empty schema stands for `unknown`.
      additionalProperties:
        Object.keys(additionalProperties).length === 0 || convert(additionalProperties),
    }),
    ...(anyOf && { anyOf: anyOf.map(convert) }),
  };
}
